package process

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"
)

// If a request outlasts the shutdown's grace period, its context is cancelled, its client gets no response, and
// Serve returns an error.
func TestServe_InterruptsRequestsAfterGrace(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	started, cancelled, returned := make(chan struct{}), make(chan struct{}), make(chan struct{})
	hold := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(started)
		<-r.Context().Done()
		close(cancelled)
	})
	go func() {
		defer close(returned)
		if response, err := http.Get("http://" + listener.Addr().String()); err == nil {
			_ = response.Body.Close()
			t.Errorf("got a response: %s", response.Status)
		}
	}()
	ended := make(chan error, 1)
	go func() { ended <- Serve(ctx, listener, hold, time.Millisecond) }()
	<-started
	stop()
	if err := <-ended; err == nil {
		t.Error("Serve returned nil after interrupting a request")
	}
	<-cancelled
	<-returned
}
