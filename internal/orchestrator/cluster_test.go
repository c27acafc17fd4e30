package orchestrator_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	emulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/api"
	"oneeffect/internal/claim"
	"oneeffect/internal/cosmos"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
)

// cluster is a partitioned Cosmos DB account that several orchestrators share.
type cluster struct {
	t       *testing.T
	hub     *control.Hub
	server  *emulator.Server
	latency atomic.Int64 // of Cosmos DB; a send takes twice as long
	clients int
}

func inCluster(t *testing.T, partitions int, test func(t *testing.T, c *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, hub: control.New()}
		c.server = emulator.New(c.hub, emulator.Options{Partitions: partitions})
		t.Cleanup(func() { c.hub.Close(); c.must(c.server.Close()) })
		test(t, c)
	})
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) addLatency() { c.latency.Store(int64(5 * time.Millisecond)) }

func (c *cluster) Do(r *http.Request) (*http.Response, error) {
	if since := r.Header.Get("If-Modified-Since"); since != "" && !strings.HasSuffix(since, " GMT") {
		c.t.Errorf("If-Modified-Since: %s", since)
	}
	if strings.Contains(r.URL.Path, "/docs") { // the SDK reads metadata under a mutex, which stops virtual time
		time.Sleep(time.Duration(c.latency.Load()))
	}
	return c.server.Transport().Do(r)
}

// replica returns another orchestrator, with its own client and SDK caches.
func (c *cluster) replica() *bench {
	c.clients++
	db, err := cosmos.Open(cosmos.Options{Endpoint: fmt.Sprintf("http://replica-%d.example", c.clients), Key: emulator.EmulatorKey, Transport: c})
	c.must(err)
	c.t.Cleanup(db.Close)
	c.must(db.Setup(c.t.Context()))
	b := &bench{t: c.t, hub: c.hub}
	b.Orchestrator = &orchestrator.Orchestrator{
		Store: db.Executions(), DeadLetters: &b.dead, Log: slog.New(slog.DiscardHandler),
		SendLater: func(ctx context.Context, m message.Message, _ time.Time) error { return b.Send(ctx, m) },
		Send: func(ctx context.Context, m message.Message) error {
			time.Sleep(2 * time.Duration(c.latency.Load()))
			return b.send(ctx, m)
		},
		Claims: &claim.Manager{
			Store: db.Claims(), Process: "orchestrator/" + claim.Nonce(), Timeout: 10 * time.Second,
			Policy: claim.Policy{Lease: lease, ChallengerMargin: 5 * time.Second, Retention: 30 * 24 * time.Hour},
		},
		SendTimeout: 20 * time.Second, RelayAge: 30 * time.Second, RelayPeriod: 30 * time.Second, MaxMessage: 240 << 10,
		ReconcileAge: 15 * time.Minute, ReconcilePeriod: 5 * time.Minute,
	}
	b.Server = api.New(b.Orchestrator, api.Options{Views: db.Executions(), FollowPeriod: time.Second, FollowWindow: 24 * time.Hour})
	return b
}

// start runs a loop until the test ends.
func (c *cluster) start(loop func(context.Context) error) {
	var running sync.WaitGroup
	running.Go(func() {
		if err := loop(c.t.Context()); err != nil {
			c.t.Error(err)
		}
	})
	c.t.Cleanup(running.Wait)
}

// cost returns the request units and requests that Cosmos DB served during work.
func (c *cluster) cost(work func()) (units float64, requests int) {
	before := c.hub.Last()
	work()
	for _, e := range c.hub.Events(before) {
		if e.Kind == "request" {
			units, requests = units+e.Charge, requests+1
		}
	}
	return units, requests
}

// seed stores n running executions without outbox entries.
func (c *cluster) seed(b *bench, prefix string, n int) {
	for i := range n {
		_, err := b.Store.Create(c.t.Context(), execution.New(fmt.Sprint(prefix, i), "t", []byte("{}"), "sha256:00", time.Now().UTC()))
		c.must(err)
	}
}

// sends counts the messages that replicas have sent.
func sends(replicas ...*bench) (n int) {
	for _, b := range replicas {
		b.mu.Lock()
		n += len(b.sent)
		b.mu.Unlock()
	}
	return n
}
