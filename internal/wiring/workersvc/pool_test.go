package workersvc

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"oneeffect/internal/core/handler"
)

func TestNew_PoolsOneDownstreamConnectionPerConcurrentCall(t *testing.T) {
	const concurrency = 300 // more than any default pool size
	var arrived atomic.Int64
	waves := []chan struct{}{make(chan struct{}), make(chan struct{}), make(chan struct{})}
	// The server responds in waves: it holds the responses until "concurrency" calls are in progress.
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		n := arrived.Add(1)
		full := waves[(n-1)/concurrency]
		if n%concurrency == 0 {
			close(full)
		}
		select {
		case <-full:
		case <-r.Context().Done():
		}
	}))
	var dials atomic.Int64
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			dials.Add(1)
		}
	}
	server.Start()
	defer server.Close()
	s, _, err := configure(t, func(c *Config) {
		c.Slots = concurrency
		c.HandlersYAML = []byte(`[{type: t, request: {url: "` + server.URL + `"}, idempotency: {honoured: true}}]`)
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.yaml.Close()
	for wave := range waves {
		var calls sync.WaitGroup
		for range concurrency {
			calls.Go(func() {
				if o := s.handlers["t"].Steps[0].Call(t.Context(), handler.Call{Key: "k", Payload: []byte("{}")}); o.Kind != handler.Applied {
					t.Error(o.Description)
				}
			})
		}
		calls.Wait()
		// Allow ten extra connections. On a busy machine, net/http may discard a connection instead of reusing it, if
		// it cannot confirm in time that the request was written.
		if got := dials.Load(); got < concurrency || got > concurrency+10 {
			t.Fatalf("%d connections after wave %d, want about %d", got, wave+1, concurrency)
		}
	}
}
