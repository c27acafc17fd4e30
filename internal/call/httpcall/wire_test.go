package httpcall

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// do sends a request, reads its response and returns the status. An empty key is omitted.
func do(ctx context.Context, via http.RoundTripper, method, url, body, key string) (int, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	resp, err := via.RoundTrip(r)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, err
}

// net/http must not resend a request that it has started to write. The exception is a read-only request without an
// idempotency key (httpcall/H1).
func TestTransport_DoesNotResendOnHTTP1(t *testing.T) {
	for name, test := range map[string]struct {
		method, body, key string
		kind              Kind
		wrapped, resent   bool
	}{
		"key and body":       {method: "POST", body: "{}", key: "k"},
		"key without a body": {method: "DELETE", key: "k"},
		"wrapped transport":  {method: "POST", key: "k", wrapped: true},
		"GET with a key":     {method: "GET", key: "k"},
		"GET that is a call": {method: "GET", kind: Effects},
		"a read is resent":   {method: "GET", resent: true},
	} {
		t.Run(name, func(t *testing.T) {
			var requests, connections atomic.Int32
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/break" && requests.Add(1) == 1 {
					panic(http.ErrAbortHandler)
				}
			}))
			server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
				if state == http.StateNew {
					connections.Add(1)
				}
			}
			server.Start()
			defer server.Close()
			// Leave two idle connections in the pool, so that a resend finds one ready. That is the harder case for the
			// Transport: a resend that has to dial can be stopped just by cancelling its context.
			pool := Managed(NewPool(0)).(*Connections)
			defer pool.CloseIdleConnections()
			fillPool(t, pool, server.URL)
			var base http.RoundTripper = pool
			if test.wrapped {
				base = roundTripFunc(pool.RoundTrip)
			}
			via := New(base, Options{Kind: test.kind})
			for range 3 {
				if _, err := do(t.Context(), via, test.method, server.URL, test.body, test.key); err != nil || connections.Load() != 2 {
					t.Fatalf("error %v with %d connections, want the 2 of the pool", err, connections.Load())
				}
			}
			_, err := do(t.Context(), via, test.method, server.URL+"/break", test.body, test.key)
			server.Close() // waits for a resend that is still on its way
			if resent := requests.Load() > 1; resent != test.resent || (err == nil) != test.resent || unsent(err) {
				t.Errorf("%d requests, error %v, unsent %t", requests.Load(), err, unsent(err))
			}
		})
	}
}

// fillPool leaves two idle connections in pool.
func fillPool(t *testing.T, pool http.RoundTripper, url string) {
	t.Helper()
	var second error
	nested := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		_, second = do(t.Context(), pool, "GET", url, "", "")
	}})
	if _, err := do(nested, pool, "GET", url, "", ""); errors.Join(err, second) != nil {
		t.Fatal(err, second)
	}
}

// resetStreams is an HTTP/2 server that resets the first stream with code, and responds to the others.
func resetStreams(code byte, streams *atomic.Int32) func(*http.Server, *tls.Conn, http.Handler) {
	const preface, headers, reset, settings, endStreamAndHeaders, status200 = 24, 1, 3, 4, 5, 0x88
	return func(_ *http.Server, conn *tls.Conn, _ http.Handler) {
		_, err := io.CopyN(io.Discard, conn, preface)
		if err == nil {
			_, err = conn.Write([]byte{0, 0, 0, settings, 0, 0, 0, 0, 0})
		}
		for frame := make([]byte, 9); err == nil; {
			if _, err = io.ReadFull(conn, frame); err != nil {
				return
			}
			_, err = io.CopyN(io.Discard, conn, int64(frame[1])<<8|int64(frame[2]))
			switch stream := frame[8]; {
			case frame[3] != headers:
			case streams.Add(1) == 1:
				_, err = conn.Write([]byte{0, 0, 4, reset, 0, 0, 0, 0, stream, 0, 0, 0, code})
			default:
				_, err = conn.Write([]byte{0, 0, 1, headers, endStreamAndHeaders, 0, 0, 0, stream, status200})
			}
		}
	}
}

// After a refused stream, net/http resends a POST. The Transport must resend after no HTTP/2 stream error (httpcall/H1).
func TestTransport_DoesNotResendOnHTTP2(t *testing.T) {
	for name, code := range map[string]byte{"PROTOCOL_ERROR": 1, "REFUSED_STREAM": 7} {
		for _, body := range []string{"", "{}"} {
			for _, guarded := range []bool{false, true} {
				var streams atomic.Int32
				server := httptest.NewUnstartedServer(nil)
				server.EnableHTTP2 = true
				server.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){"h2": resetStreams(code, &streams)}
				server.StartTLS()
				via, want := server.Client().Transport, int32(1)
				if guarded {
					via = New(via, Options{})
				} else if name == "REFUSED_STREAM" {
					want = 2
				}
				_, err := do(t.Context(), via, "POST", server.URL, body, "")
				if streams.Load() != want || (err != nil) != (want == 1) || unsent(err) {
					t.Errorf("%s, body %q, guarded %t: %d requests, error %v", name, body, guarded, streams.Load(), err)
				}
				if status, err := do(t.Context(), via, "POST", server.URL, body, ""); status != 200 || streams.Load() != want+1 {
					t.Errorf("%s: the next request got %d, %v, as request %d", name, status, err, streams.Load())
				}
				server.CloseClientConnections()
				server.Close()
			}
		}
	}
}

// pipeListener serves connections in memory.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error { close(l); return nil }
func (pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func TestTransport_StaleConnectionLosesNoRequest(t *testing.T) {
	for key, wantRequests := range map[string]int32{"k": 2, "": 1} {
		synctest.Test(t, func(t *testing.T) {
			var requests atomic.Int32
			listener := make(pipeListener)
			server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) })}
			go func() { _ = server.Serve(listener) }()
			defer server.Close()
			var remote net.Conn
			pool := &http.Transport{DialContext: func(context.Context, string, string) (local net.Conn, _ error) {
				local, remote = net.Pipe()
				listener <- remote
				return local, nil
			}}
			defer pool.CloseIdleConnections()
			via := New(pool, Options{})
			if _, err := do(t.Context(), via, "POST", "http://api", "{}", key); err != nil {
				t.Fatal(err)
			}
			closesIdle := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
				if info.Reused {
					remote.Close()
					synctest.Wait()
				}
			}})
			// net/http resends the request on a new connection only if the request has an idempotency key.
			_, err := do(closesIdle, via, "POST", "http://api", "{}", key)
			if requests.Load() != wantRequests || key != "" && err != nil || key == "" && !unsent(err) {
				t.Errorf("key %q: %d requests, error %v, unsent %t", key, requests.Load(), err, unsent(err))
			}
		})
	}
}

func TestTransport_WrapperMayFetchATokenFirst(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	pool := server.Client().Transport
	via := New(roundTripFunc(func(r *http.Request) (*http.Response, error) {
		if _, err := do(r.Context(), pool, "POST", server.URL+"/token", "{}", ""); err != nil {
			return nil, err
		}
		return pool.RoundTrip(r)
	}), Options{})
	if status, err := do(t.Context(), via, "POST", server.URL, "{}", "k"); status != 200 {
		t.Errorf("status %d, error %v", status, err)
	}
}

func TestTransport_SendsTheWholeBodyOnce(t *testing.T) {
	for _, size := range []int{1, maxInspected - 1, maxInspected, 3 * maxInspected} {
		want := strings.Repeat("0123456789", size)[:size]
		via := New(roundTripFunc(func(r *http.Request) (*http.Response, error) {
			if got, err := io.ReadAll(r.Body); string(got) != want {
				t.Errorf("sent %d of %d bytes: %v", len(got), size, err)
			}
			return &http.Response{StatusCode: 200, Body: http.NoBody}, nil
		}), Options{})
		if _, err := do(t.Context(), via, "POST", "http://api", want, ""); err != nil {
			t.Error(err)
		}
	}
}
