package consolesvc

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"oneeffect/internal/decode/jq"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/ui/auth"
	"oneeffect/internal/ui/dashboard"
	"oneeffect/internal/wiring/process"
)

// grace is how long requests may take to finish after an interrupt.
const grace = 30 * time.Second

// jqFallback is a variable so that a test can replace it.
var jqFallback = jq.Fallback

// Dashboard returns a dashboard that serves only these queues. It does not authenticate.
func (q *Queues) Dashboard() (*dashboard.Server, error) {
	// The dashboard evaluates the workers' -key and -type-from jq expressions on dead letters. So warn if package jq
	// runs in its fallback mode, which has no memory limit.
	if err := jqFallback(); err != nil {
		q.Log.LogAttrs(context.Background(), slog.LevelWarn, "jq expressions run without a memory limit", slog.Any("err", err))
	}
	workers := registry.Monitor{Fleet: q.ownFleet, Oldest: q.ServiceBus.Oldest}
	return dashboard.New(dashboard.Options{Queues: q, Workers: workers.Report, SignOut: q.SignOut, Log: q.Log})
}

// Serve serves the dashboard until ctx is cancelled. authenticate wraps its handler.
func (q *Queues) Serve(ctx context.Context, listener net.Listener, authenticate func(http.Handler) http.Handler) error {
	pages, err := q.Dashboard()
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return pages.Run(ctx) })
	group.Go(func() error { return process.Serve(ctx, listener, authenticate(pages.Handler()), grace) })
	return group.Wait()
}

// Host is like Serve, for the users and programs that have a token of an OpenID Connect issuer.
func (q *Queues) Host(ctx context.Context, listener net.Listener, access auth.Settings) error {
	guard, err := auth.New(auth.Options{Settings: access, Address: listener.Addr(), Transport: http.DefaultTransport, Log: q.Log})
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	if q.Hosted = true; access.Client != "" {
		q.SignOut = auth.SignOut
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return guard.Run(ctx) })
	group.Go(func() error { return q.Serve(ctx, listener, guard.Handler) })
	return group.Wait()
}
