package httpcall

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/test/support/pki"
)

// backend is an HTTPS server in memory. It responds after the duration in the request's query.
type backend struct {
	client       *http.Transport
	dialled      atomic.Int32
	open         atomic.Int32
	last, oldest atomic.Int64 // the number of the last request's connection, and the greatest age of any request's
}

type accepted struct {
	number int64
	at     time.Time
}

func eachProtocol(t *testing.T, test func(*testing.T, *backend)) {
	for major := 1; major <= 2; major++ {
		t.Run(fmt.Sprint("HTTP", major), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newBackend(t, major)) })
		})
	}
}

func newBackend(t *testing.T, major int) *backend {
	ca, listener, b := pki.New(t), make(pipeListener), &backend{client: NewPool(0)}
	server := &http.Server{
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{ca.Valid("api"), ca.Valid("other")}}, ErrorLog: log.New(io.Discard, "", 0),
		Protocols: new(http.Protocols),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			conn := r.Context().Value(accepted{}).(accepted)
			b.last.Store(conn.number)
			b.oldest.Store(max(b.oldest.Load(), int64(time.Since(conn.at))))
			if r.ProtoMajor != major {
				t.Errorf("the request uses %s", r.Proto)
			}
			wait, _ := time.ParseDuration(r.URL.RawQuery)
			time.Sleep(wait / 2)
			w.(http.Flusher).Flush()
			time.Sleep(wait / 2)
			fmt.Fprint(w, "done")
		}),
		ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
			b.open.Add(1)
			return context.WithValue(ctx, accepted{}, accepted{int64(b.dialled.Add(1)), time.Now()})
		},
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				b.open.Add(-1)
			}
		},
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetHTTP2(major == 2)
	go func() { _ = server.ServeTLS(listener, "", "") }()
	t.Cleanup(func() { server.Close(); time.Sleep(time.Minute) })
	b.client.Proxy, b.client.TLSClientConfig = nil, &tls.Config{RootCAs: ca.Roots()}
	b.client.DialContext = func(context.Context, string, string) (net.Conn, error) {
		local, remote := net.Pipe()
		listener <- remote
		return local, nil
	}
	return b
}

// No request starts on a connection that is older than 30 seconds, and none is cut off for that (httpcall/H6).
func TestConnections_ReplaceBusyConnections(t *testing.T) {
	eachProtocol(t, func(t *testing.T, b *backend) {
		via := New(b.client, Options{})
		var slow sync.WaitGroup
		post := func(wait string) {
			if status, err := do(t.Context(), via, "POST", "https://api/?"+wait, "{}", "k"); status != 200 || err != nil {
				t.Errorf("status %d, error %v", status, err)
			}
		}
		for second := range 120 {
			synctest.Wait() // a request at the very moment of a retirement would dial in both generations
			if post("1s"); second%40 == 0 {
				slow.Go(func() { post("80s") }) // outlasts its generation before the headers, and in the body
				synctest.Wait()
			}
		}
		if oldest := time.Duration(b.oldest.Load()); oldest > 30*time.Second || b.dialled.Load() > 8 {
			t.Errorf("a request started on a connection of age %v; %d connections for 5 generations and 3 slow requests", oldest, b.dialled.Load())
		}
		slow.Wait()
		if time.Sleep(time.Second); b.open.Load() != 0 {
			t.Errorf("%d retired connections are still open", b.open.Load())
		}
	})
}

// A circuit breaker's trial uses a new connection (httpcall/H6). Later calls must not return to the old one.
func TestConnections_TrialUsesANewConnection(t *testing.T) {
	eachProtocol(t, func(t *testing.T, b *backend) {
		via := New(b.client, Options{})
		trial, _ := Begin(t.Context(), Step{Trial: true})
		next, _ := Begin(t.Context(), Step{Trial: true})
		for i, c := range []struct {
			ctx        context.Context
			host       string
			connection int64
		}{
			{t.Context(), "api", 1}, {t.Context(), "other", 2}, {trial, "api", 3}, {trial, "api", 3},
			{t.Context(), "api", 3}, {t.Context(), "other", 2}, {next, "api", 4},
		} {
			if _, err := do(c.ctx, via, "POST", "https://"+c.host, "{}", "k"); err != nil || b.last.Load() != c.connection {
				t.Errorf("request %d used connection %d, want %d: %v", i, b.last.Load(), c.connection, err)
			}
			synctest.Wait()
		}
		if time.Sleep(10 * time.Second); b.open.Load() != 2 {
			t.Errorf("%d connections are open, want one for each host", b.open.Load())
		}
	})
}

// A transport without settings enables HTTP/2 by itself, and its plain Clone offers HTTP/2 without speaking it.
func TestConnections_CopyKeepsHTTP2(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(200 + r.ProtoMajor) }))
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()
	via := WithTLS(&http.Transport{}, func(c *tls.Config) { c.RootCAs = server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs })
	if status, err := do(t.Context(), New(via, Options{}), "POST", server.URL, "{}", ""); status != 202 {
		t.Errorf("status %d, error %v", status, err)
	}
}
