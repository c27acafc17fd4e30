package cosmos_test

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
	"oneeffect/test/fixture"
)

func TestOpen_ReportsAllErrors(t *testing.T) {
	_, err := cosmos.Open(cosmos.Options{
		Endpoint: "account.example/path", Key: "%", Credential: token{}, Timeout: -1,
		ApplicationID: "a name that is longer than allowed",
	})
	if err == nil {
		t.Fatal("got no error")
	}
	for _, want := range []string{"endpoint", "base64", "either a key or a credential", "application id", "timeout"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q does not mention the %s", err, want)
		}
	}
}

func TestOpen_DoesNoIO(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccount(t)
		if operations, discoveries := w.wire.requests(); len(operations)+len(discoveries) != 0 {
			t.Errorf("%d requests were sent", len(operations)+len(discoveries))
		}
	})
}

// A failure to read the Cosmos DB account's properties is not cached: the next operation tries again (cosmos/K7).
func TestDiscovery_IsRetriedAfterFailure(t *testing.T) {
	refused := &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	for name, c := range map[string]struct {
		down func(*http.Request) (*http.Response, error)
		want error
	}{
		"refuses connections": {func(*http.Request) (*http.Response, error) { return nil, refused }, message.ErrTransient},
		"is silent":           {silent, message.ErrTransient},
		"is not ready": {func(r *http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: 503, Status: "503 Service Unavailable", Body: http.NoBody, Header: http.Header{}, Request: r}, nil
		}, message.ErrTransient},
		"is another service": {func(r *http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: 404, Status: "404 Not Found", Body: http.NoBody, Header: http.Header{}, Request: r}, nil
		}, message.ErrRefused},
		"responds with HTML": {func(r *http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: 200, Status: "200 OK", Body: io.NopCloser(strings.NewReader("<html>")), Header: http.Header{}, Request: r}, nil
		}, message.ErrTransient},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				db := w.open(nil)
				w.wire.intercept(c.down)
				w.wire.reset()
				start := time.Now()
				_, err := db.Claims().Record("82f3").Create(t.Context(), sample("82f3"))
				wantError(t, err, c.want)
				if took := time.Since(start); took > 10*time.Second {
					t.Errorf("the first operation took %v, want at most its timeout", took)
				}
				w.wire.wantOperations(t, 0)
				w.wire.intercept(nil)
				if _, err := db.Claims().Record("82f3").Create(t.Context(), sample("82f3")); err != nil {
					t.Errorf("after the database started: %v", err)
				}
			})
		})
	}
}

// Operations that start together share one read of the Cosmos DB account's properties (cosmos/K7).
func TestDiscovery_IsSharedByConcurrentOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var logged strings.Builder
		db := w.open(func(o *cosmos.Options) { o.Log = slog.New(slog.NewTextHandler(&logged, nil)) })
		w.wire.intercept(silent)
		w.wire.reset()
		var waiting sync.WaitGroup
		for i := range 8 {
			waiting.Go(func() {
				if _, err := db.Claims().Record(fmt.Sprint(i)).Read(t.Context()); !errors.Is(err, message.ErrTransient) {
					t.Errorf("got %v, want %v", err, message.ErrTransient)
				}
			})
		}
		waiting.Wait()
		if _, discoveries := w.wire.requests(); len(discoveries) != 1 {
			t.Errorf("%d discoveries were made, want one for all", len(discoveries))
		}
		if n := strings.Count(logged.String(), "account discovery failed"); n != 1 {
			t.Errorf("it was logged %d times:\n%s", n, logged.String())
		}
	})
}

// A background account discovery that gets no response does not block Close (cosmos/K3).
func TestClose_CancelsBackgroundDiscovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		db := w.open(nil)
		record := db.Claims().Record("82f3")
		if _, err := record.Create(t.Context(), sample("82f3")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(6 * time.Minute) // the next request starts a background refresh of the account
		w.wire.intercept(func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/" || r.URL.Path == "" {
				return silent(r)
			}
			return nil, nil
		})
		if _, err := record.Read(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		w.wire.reset()
		start := time.Now()
		db.Close()
		if took := time.Since(start); took != 0 {
			t.Errorf("closing took %v, want it to end the refresh", took)
		}
		_, err := record.Read(t.Context())
		wantError(t, err, message.ErrRefused)
	})
}

// A process retains the session tokens of only the newest 1,024 executions (cosmos/K5).
func TestSession_CacheIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.create("e1")
		session := func() string {
			w.wire.reset()
			w.load("e1")
			return w.wire.wantOperations(t, 1)[0].Header.Get("X-Ms-Session-Token")
		}
		if session() == "" {
			t.Error("the session token was not cached")
		}
		absent := respondWith(404, "", "")
		w.wire.intercept(func(r *http.Request) (*http.Response, error) {
			response, err := absent(r)
			response.Header.Set("X-Ms-Session-Token", "0:-1#7")
			return response, err
		})
		for i := range 1024 {
			_, err := w.db.Executions().Load(t.Context(), fmt.Sprintf("other-%04d", i))
			wantError(t, err, message.ErrNotFound)
		}
		w.wire.intercept(nil)
		if token := session(); token != "" {
			t.Errorf("the session token %q is still cached after 1024 others", token)
		}
	})
}

func TestOperation_WrongKeyIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		db := w.open(func(o *cosmos.Options) { o.Key = "d3Jvbmc=" })
		_, err := db.Claims().Record("82f3").Read(t.Context())
		wantError(t, err, message.ErrRefused)
	})
}

func TestWrite_FromIsolatedProcessIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.Hub.Isolate("worker-1")
		_, err := w.db.Claims().Record("82f3").Create(t.Context(), sample("82f3"))
		wantError(t, err, message.ErrUnknown)
		other := w.open(func(o *cosmos.Options) { o.ApplicationID = "worker-2" })
		_, err = other.Claims().Record("82f3").Read(t.Context())
		wantError(t, err, message.ErrNotFound)
	})
}

// Over real TCP too, a write whose response is lost returns ErrUnknown and is not resent (claim/C9, cosmos/K1,
// K2).
func TestWrite_LostResponseOverTCPIsUnknown(t *testing.T) {
	f := fixture.New(t, fixture.Options{})
	var creates atomic.Int32
	endpoint := f.ListenHTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/colls/claims/docs") {
			creates.Add(1)
		}
		f.Cosmos.ServeHTTP(w, r)
	}))
	db := f.OpenCosmos("worker-1", func(o *cosmos.Options) { o.Endpoint, o.Transport = endpoint, nil })
	f.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "create", Entity: "claims"}, When: "after", Do: "drop", Times: 1})
	record := db.Claims().Record("82f3")
	_, err := record.Create(t.Context(), sample("82f3"))
	wantError(t, err, message.ErrUnknown)
	if n := creates.Load(); n != 1 {
		t.Errorf("the create was sent %d times, want once", n)
	}
	stored, err := record.Read(t.Context())
	if err != nil || stored.Claim.Nonce != sample("82f3").Nonce {
		t.Errorf("the write was not applied: %v", err)
	}
}

// conn counts the calls of its Write method.
type conn struct {
	net.Conn
	writes *atomic.Int32
}

func (c conn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

// ReadFrom sends its data through Write, so that those writes are counted too. net/http calls it for a body that it has
// not buffered with the headers.
func (c conn) ReadFrom(r io.Reader) (int64, error) {
	return io.Copy(struct{ io.Writer }{c}, r)
}

func TestBufferBody_SendsRequestInOneWrite(t *testing.T) {
	w := newWorld(t)
	endpoint := w.ListenHTTP(w.Cosmos)
	var writes atomic.Int32
	transport := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		return conn{c, &writes}, err
	}}
	defer transport.CloseIdleConnections()
	db := w.open(func(o *cosmos.Options) { o.Endpoint, o.Transport = endpoint, &http.Client{Transport: transport} })
	record := db.Claims().Record("82f3")
	c := sample("82f3")
	etag, err := record.Create(t.Context(), c) // the first request also discovers the account
	if err != nil {
		t.Fatal(err)
	}
	for length, want := range map[int]int32{0: 1, 2 << 10: 1, 32 << 10: 0, 200 << 10: 0} {
		writes.Store(0)
		c.Result = &claim.Result{Value: jsontext.Value(`"` + strings.Repeat("a", length) + `"`)}
		if etag, err = record.Replace(t.Context(), c, etag); err != nil {
			t.Fatal(err)
		}
		if got := writes.Load(); want > 0 && got != want {
			t.Errorf("a claim with a result of %d bytes was sent in %d writes, want %d", length, got, want)
		}
		stored, err := record.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := len(stored.Claim.Result.Value); got != length+2 {
			t.Errorf("a result of %d bytes was stored with %d", length+2, got)
		}
	}
}
