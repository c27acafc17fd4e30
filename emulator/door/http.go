package door

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

// shutdownGrace is how long in-flight HTTP requests may continue during shutdown.
const shutdownGrace = time.Second

// serveHTTP serves the connections that were detected as HTTP until ctx is cancelled, then gives in-flight requests
// shutdownGrace to finish. Requests have no overall timeout, because a long poll or a deliberately delayed call
// may take minutes.
//
// The WaitGroup counts requests as well as connections, because http.Server stops tracking a connection once it is
// hijacked for a WebSocket.
func (d *Door) serveHTTP(ctx context.Context, requests *handover, work *sync.WaitGroup) {
	server := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			work.Add(1)
			defer work.Done()
			d.HTTP.ServeHTTP(w, r)
		}),
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		ErrorLog:          slog.NewLogLogger(d.Log.Handler(), slog.LevelWarn),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnState: func(c net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				work.Add(1)
				if ctx.Err() != nil {
					_ = c.Close() // accepted too late for Shutdown to close it
				}
			case http.StateClosed, http.StateHijacked:
				work.Done()
			}
		},
	}
	work.Go(func() {
		<-ctx.Done()
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownGrace)
		defer cancel()
		if server.Shutdown(grace) != nil {
			_ = server.Close() // drop the connections that are still open
		}
	})
	_ = server.Serve(requests) // returns only after Shutdown
}

// handover is the HTTP server's net.Listener. Accept returns the connections that were detected as HTTP.
type handover struct {
	address net.Addr
	given   chan net.Conn
	end     func()
	ended   chan struct{}
}

var _ net.Listener = (*handover)(nil)

func newHandover(address net.Addr) *handover {
	ended := make(chan struct{})
	return &handover{
		address: address,
		given:   make(chan net.Conn),
		end:     sync.OnceFunc(func() { close(ended) }),
		ended:   ended,
	}
}

// give passes c to the HTTP server, or closes c if the server has stopped.
func (h *handover) give(c net.Conn) {
	select {
	case h.given <- c:
	case <-h.ended:
		_ = c.Close()
	}
}

func (h *handover) Accept() (net.Conn, error) {
	select {
	case c := <-h.given:
		return c, nil
	case <-h.ended:
		return nil, net.ErrClosed
	}
}

func (h *handover) Close() error   { h.end(); return nil }
func (h *handover) Addr() net.Addr { return h.address }
