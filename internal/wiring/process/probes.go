package process

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
)

var probeServers Shared[string, *probeServer]

// probeServer serves the health probes of every worker that has its address.
type probeServer struct {
	address net.Addr

	mu      sync.Mutex
	workers map[*probed]bool
}

type probed struct {
	running context.Context
	ready   func(context.Context) error
}

// ServeProbes serves /livez and /readyz for a worker until stop is called. The workers of a process that have the same
// address share a listener, and /readyz then succeeds only if each is running and ready.
func ServeProbes(running context.Context, address string, log *slog.Logger, ready func(context.Context) error) (_ net.Addr, stop func() error, _ error) {
	servers, worker := &probeServers, &probed{running, ready}
	if _, port, _ := net.SplitHostPort(address); port == "0" { // any free port, so each worker gets its own
		servers = new(Shared[string, *probeServer])
	}
	s, release, err := servers.Acquire(address, func() (*probeServer, func() error, error) {
		listener, err := (&net.ListenConfig{}).Listen(running, "tcp", address)
		if err != nil {
			return nil, nil, fmt.Errorf("listen: %w (choose another address with -probes)", err)
		}
		s, mux := &probeServer{address: listener.Addr(), workers: map[*probed]bool{worker: true}}, http.NewServeMux()
		Probes(context.Background(), mux, log, s.ready)
		return s, serveUntilStopped(listener, mux), nil
	})
	if err != nil {
		return nil, nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.workers[worker] = true
	return s.address, func() error {
		err := release() // first, so that a server without workers never reports that it is ready
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.workers, worker)
		return err
	}, nil
}

func (s *probeServer) ready(ctx context.Context) (err error) {
	s.mu.Lock()
	workers := slices.Collect(maps.Keys(s.workers))
	s.mu.Unlock()
	for _, w := range workers {
		if err := w.running.Err(); err != nil {
			return err
		}
		err = errors.Join(err, w.ready(ctx))
	}
	return err
}
