package cosmos_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
)

const west, east = "west.example", "east.example"

// twoRegions puts an account endpoint and two regions in front of the emulator.
type twoRegions struct {
	*world
	failed, moved atomic.Bool // failed: the region west is down; moved: the account has failed over to east
	outage        func(*http.Request) (*http.Response, error)
}

func newTwoRegions(t *testing.T, outage func(*http.Request) (*http.Response, error)) *twoRegions {
	t.Helper()
	a := &twoRegions{world: newWorld(t), outage: outage}
	a.wire.intercept(a.route)
	return a
}

func (a *twoRegions) route(r *http.Request) (*http.Response, error) {
	if isAccountRead(r) {
		r = r.Clone(r.Context())
		// The emulator reports the request's host as the account's region, so set the host to the current region.
		if r.Host = west; a.moved.Load() {
			r.Host = east
		}
		r.URL.Host = r.Host
		return a.wire.next.Do(r)
	}
	if r.URL.Host == west && a.failed.Load() {
		return a.outage(r)
	}
	return nil, nil
}

func isAccountRead(r *http.Request) bool { return strings.Trim(r.URL.Path, "/") == "" }

// status responds to every request with a status.
func status(code int, substatus string) func(*http.Request) (*http.Response, error) {
	return func(r *http.Request) (*http.Response, error) {
		header := http.Header{"X-Ms-Substatus": {substatus}}
		if code == http.StatusTooManyRequests {
			header.Set("X-Ms-Retry-After-Ms", "500")
		}
		return &http.Response{StatusCode: code, Status: http.StatusText(code), Header: header, Body: http.NoBody, Request: r}, nil
	}
}

// failWith returns a round trip function that fails every request with the given network error.
func failWith(op string, errno syscall.Errno) func(*http.Request) (*http.Response, error) {
	return func(*http.Request) (*http.Response, error) {
		return nil, &net.OpError{Op: op, Net: "tcp", Err: os.NewSyscallError(op, errno)}
	}
}

func createClaim(ctx context.Context, db *cosmos.Database, id string) error {
	return errorOf(db.Claims().Record(id).Create(ctx, sample(id)))
}

// Whichever way a region fails, operations succeed within a minute of the failover (cosmos/K10).
func TestFailover_ResumesWithinAMinute(t *testing.T) {
	outages := map[string]func(*http.Request) (*http.Response, error){
		"silent": silent, "refused": failWith("dial", syscall.ECONNREFUSED), "reset": failWith("read", syscall.ECONNRESET),
		"400": status(400, ""), "401": status(401, ""), "403": status(403, ""), "403.3": status(403, "3"), "403.1008": status(403, "1008"),
		"404.1002": status(404, "1002"), "404.1003": status(404, "1003"), "408": status(408, ""), "410": status(410, ""),
		"429": status(429, ""), "500": status(500, ""), "503": status(503, ""),
	}
	for name, work := range map[string]func(ctx context.Context, db *cosmos.Database, id string) error{
		"write": createClaim,
		"read": func(ctx context.Context, db *cosmos.Database, _ string) error {
			return errorOf(db.Types().Pauses(ctx))
		},
		"outbox": func(ctx context.Context, db *cosmos.Database, id string) error {
			ctx, cancel := context.WithTimeout(ctx, cosmos.DefaultTimeout)
			defer cancel()
			items, err := db.Receipts(inventory.Layout).Container(ctx)
			if err != nil {
				return err
			}
			return errorOf(items.NewQueryItemsPager("SELECT * FROM c", azcosmos.NewPartitionKeyString(id), nil).NextPage(ctx))
		},
		"change feed": func(ctx context.Context, db *cosmos.Database, _ string) error {
			_, _, _, err := db.Executions().Changed(ctx, time.Now(), "", 10)
			return err
		},
	} {
		for how, outage := range outages {
			t.Run(name+"/"+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					a := newTwoRegions(t, outage)
					var logged bytes.Buffer
					endpoint := a.CosmosOptions("").Endpoint
					db := a.open(func(o *cosmos.Options) { o.Endpoint, o.Log = endpoint, slog.New(slog.NewTextHandler(&logged, nil)) })
					// The SDK shares its caches among all clients of one endpoint. This second client keeps the old
					// caches alive when db replaces its own clients after the failover. db must recover all the same.
					idle := a.open(func(o *cosmos.Options) { o.Endpoint = endpoint })
					a.Must(createClaim(t.Context(), idle, "idle"))
					a.Must(createClaim(t.Context(), db, "before"))
					// For the change feed, let the SDK read the container. The first request to fail is then the SDK's
					// request for the partition key ranges.
					if name == "change feed" {
						a.outage = func(r *http.Request) (*http.Response, error) {
							if strings.HasSuffix(r.URL.Path, "/colls/executions") {
								return nil, nil
							}
							return outage(r)
						}
					}
					a.failed.Store(true)
					movedAt := time.Now().Add(25 * time.Second)
					time.AfterFunc(time.Until(movedAt), func() { a.moved.Store(true) })
					for i := 0; ; i++ {
						err := work(t.Context(), db, fmt.Sprint(i))
						if time.Since(movedAt) > time.Minute {
							t.Fatalf("work has not resumed within a minute: %v", err)
						}
						if err == nil {
							break
						}
						time.Sleep(time.Second)
					}
					if !a.moved.Load() {
						t.Fatal("the failed region served a request")
					}
					t.Logf("resumed after %v", time.Since(movedAt))
					db.Close()
					if n := strings.Count(logged.String(), "changed its region"); n != 1 {
						t.Errorf("the move was logged %d times:\n%s", n, logged.String())
					}
				})
			})
		}
	}
}

// After a failover, the reading of the change feed must restart (cosmos/K10). Here the failover is hard to notice: the
// former region still serves reads, and its session tokens do not reveal the failover.
func TestFailover_RestartsTheChangeFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTwoRegions(t, nil)
		db, position := a.open(nil), ""
		readForAMinute := func() (err error) {
			for i := 0; i < 60 && err == nil; i++ {
				time.Sleep(time.Second)
				_, position, _, err = db.Executions().Changed(t.Context(), time.Now(), position, 10)
			}
			return err
		}
		a.Must(readForAMinute())
		a.wire.reset()
		a.Must(readForAMinute())
		if _, discoveries := a.wire.requests(); len(discoveries) != 2 {
			t.Errorf("a minute of reads started %d discoveries, want 2", len(discoveries))
		}
		a.moved.Store(true)
		wantError(t, readForAMinute(), message.ErrRefused)
		a.outage = status(503, "")
		a.failed.Store(true)
		a.Must(readForAMinute())
	})
}

// After failed requests, the client rereads the account's regions at most every ten seconds (cosmos/K10).
func TestFailover_LimitsDiscoveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTwoRegions(t, status(503, ""))
		db := a.open(nil)
		a.Must(createClaim(t.Context(), db, "taken"))
		run := func(ctx context.Context, want error) (discoveries int) {
			a.wire.reset()
			for range 60 {
				time.Sleep(time.Second)
				wantError(t, createClaim(ctx, db, "taken"), want)
				synctest.Wait()
			}
			operations, all := a.wire.requests()
			if len(operations) > 60 {
				t.Errorf("60 operations sent %d requests", len(operations))
			}
			return len(all)
		}
		if n := run(t.Context(), message.ErrExists); n != 0 {
			t.Errorf("conflicts started %d discoveries", n)
		}
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		if n := run(cancelled, message.ErrTransient); n != 0 {
			t.Errorf("cancelled operations started %d discoveries", n)
		}
		a.failed.Store(true)
		if n := run(t.Context(), message.ErrUnknown); n != 6 {
			t.Errorf("a minute of failures started %d discoveries, want 6", n)
		}
	})
}

// After a failed request, the account's regions are read again in the background. If that read gets no response, the
// current client stays in use (cosmos/K3, K10).
func TestFailover_RetainsClientIfAccountIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		time.Sleep(time.Minute)
		var failed atomic.Bool
		w.wire.intercept(func(r *http.Request) (*http.Response, error) {
			switch {
			case isAccountRead(r):
				return silent(r)
			case !failed.Swap(true):
				return status(503, "")(r)
			}
			return nil, nil
		})
		start := time.Now()
		wantError(t, createClaim(t.Context(), w.db, "first"), message.ErrUnknown)
		synctest.Wait()
		if _, discoveries := w.wire.requests(); len(discoveries) != 1 {
			t.Errorf("%d discoveries are in progress, want 1", len(discoveries))
		}
		w.Must(createClaim(t.Context(), w.db, "second"))
		w.db.Close()
		if took := time.Since(start); took != 0 {
			t.Errorf("two operations and Close took %v, want them not to wait for the discovery", took)
		}
	})
}

// A read of the account document closes its connection. After a failover, only a new connection resolves the
// account's name to the new region (cosmos/K10).
func TestDiscovery_ClosesItsConnection(t *testing.T) {
	w := newWorld(t)
	var wrong atomic.Bool
	endpoint := w.ListenHTTP(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if isAccountRead(r) != r.Close {
			wrong.Store(true)
		}
		w.Cosmos.ServeHTTP(out, r)
	}))
	w.Must(createClaim(t.Context(), w.open(func(o *cosmos.Options) { o.Endpoint, o.Transport = endpoint, nil }), "82f3"))
	if wrong.Load() {
		t.Error("want the discovery, and no other request, to close its connection")
	}
}
