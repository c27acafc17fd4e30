package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/execution"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/apitest"
)

const sessionHeader = "X-Ms-Session-Token"

// roundTrip is a transport of the Cosmos DB client.
type roundTrip func(*http.Request) (*http.Response, error)

func (do roundTrip) Do(r *http.Request) (*http.Response, error) { return do(r) }

// followThrough starts a server that reads the change feed through the given transport. It counts how often the
// server loads its in-memory index.
func followThrough(t *testing.T, f *fixture.Fixture, transport roundTrip) (env *apitest.Env, loads *atomic.Int64) {
	t.Helper()
	env, loads = apitest.New(t, f, func(o *cosmos.Options) { o.Transport = transport }), new(atomic.Int64)
	env.Changed = func(page []execution.Summary) {
		if len(page) == 0 {
			loads.Add(1)
		}
	}
	f.Go(env.Follow)
	return env, loads
}

// The Cosmos DB account is replaced by a copy that lacks the last writes. The server must reload its in-memory index of
// executions (catalog/O3).
func TestFollow_ReloadsAfterLostWrites(t *testing.T) {
	for name, c := range map[string]struct {
		written int    // executions written to the replacement account before the next read of the change feed
		version string // the version number in the session tokens of the replacement account
	}{
		"a restore": {1, "-1"},
		"a failover whose new writes pass the position": {8, "2"},
	} {
		t.Run(name, func(t *testing.T) {
			fixture.Run(t, fixture.Options{}, func(t *testing.T, f *fixture.Fixture) {
				other := fixture.New(t, fixture.Options{})
				var replaced atomic.Bool
				env, loads := followThrough(t, f, func(r *http.Request) (*http.Response, error) {
					if !replaced.Load() {
						return f.Cosmos.Transport().Do(r)
					}
					response, err := other.Cosmos.Transport().Do(r)
					if err == nil {
						response.Header.Set(sessionHeader, strings.Replace(response.Header.Get(sessionHeader), ":-1#", ":"+c.version+"#", 1))
					}
					return response, err
				})
				for i := range 4 {
					env.Create(fmt.Sprint("lost", i))
				}
				time.Sleep(3 * time.Second)
				writer := apitest.New(t, other)
				for i := range c.written {
					writer.Create(fmt.Sprint("new", i))
				}
				replaced.Store(true)
				time.Sleep(time.Minute)
				got := ids(getPage(env, "/v1/executions"))
				if strings.Count(got, "new") != c.written || strings.Contains(got, "lost") || loads.Load() != 2 {
					t.Errorf("the list has %q after %d loads, want only the %d new executions after 2", got, loads.Load(), c.written)
				}
			})
		})
	}
}

// A lagging Cosmos DB replica lacks the last writes, as a restored account does. The server must tell the two apart,
// and not reload its in-memory index for mere lag (catalog/O3).
func TestFollow_DoesNotReloadForALaggingReplica(t *testing.T) {
	fixture.Run(t, fixture.Options{}, func(t *testing.T, f *fixture.Fixture) {
		f.Must(f.Hub.SetLag("", control.Lag{Commits: 100}))
		var lagging atomic.Bool
		env, loads := followThrough(t, f, func(r *http.Request) (*http.Response, error) {
			if r.Header.Get("A-Im") != "" && !lagging.Load() {
				// Keep this change feed read (header A-Im) away from the lagging replica. After the first write, this
				// session token makes the emulator use the primary replica.
				r.Header.Set(sessionHeader, "0:-1#1")
			}
			return f.Cosmos.Transport().Do(r)
		})
		env.Create("first")
		time.Sleep(3 * time.Second)
		lagging.Store(true)
		env.Create("second")
		time.Sleep(time.Minute)
		if got := ids(getPage(env, "/v1/executions")); !strings.Contains(got, "first") || !strings.Contains(got, "second") || loads.Load() != 1 {
			t.Errorf("the list has %q after %d loads, want both executions after 1", got, loads.Load())
		}
	})
}
