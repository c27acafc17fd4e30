package api_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/emulator/control"
	emulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/api"
	"oneeffect/internal/claim"
	"oneeffect/internal/cosmos"
	"oneeffect/internal/delivery"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
)

const lease = 5 * time.Minute

// deadLetters is a dead-letter queue that was looked into so often.
type deadLetters struct {
	all []delivery.Dead // changed by a test before anybody looks, and by Discard

	fails error // what a look is answered with

	mu     sync.Mutex
	browse int
}

func (d *deadLetters) Browse(_ context.Context, from int64, limit int) ([]delivery.Dead, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.browse++
	if d.fails != nil {
		return nil, d.fails
	}
	var page []delivery.Dead
	for _, m := range d.all {
		if m.Sequence >= from && len(page) < limit {
			page = append(page, m)
		}
	}
	return page, nil
}

func (d *deadLetters) Discard(_ context.Context, meant func(delivery.Dead) bool, most int) (removed int, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := len(d.all)
	d.all = slices.DeleteFunc(d.all, meant)
	return before - len(d.all), nil
}

// bury has the broker give up the task of an execution's run.
func (b *bench) bury(t *testing.T, id string, run int, reason string) {
	t.Helper()
	b.buryTask(t, message.Task{ExecutionID: id, Run: run, Type: "t", Payload: jsontext.Value(`{"a":1}`), Deadline: time.Now(), NotAfter: time.Now()}, reason)
}

func (b *bench) buryTask(t *testing.T, task message.Task, reason string) {
	t.Helper()
	m, err := task.Message(message.TaskMessageID(task.ExecutionID, task.Run), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	b.dead.all = append(b.dead.all, delivery.Dead{
		Sequence: int64(len(b.dead.all) + 1), MessageID: m.ID, CorrelationID: task.ExecutionID, Body: m.Body, Reason: reason,
	})
}

// runs creates an execution that is running, in its first run or in its second.
func (b *bench) runs(t *testing.T, id string, run int) execution.Stored {
	t.Helper()
	w := b.ask(http.MethodPost, "/v1/executions", `{"executionId":"`+id+`","type":"t","payload":{"a":1}}`)
	if w.Code != http.StatusCreated {
		t.Fatalf("%d: %s", w.Code, w.Body)
	}
	if run > 1 {
		b.fails(t, id, "AttemptsExhausted")
		s := b.load(t, id)
		change, _, err := execution.Replay(s.Execution, execution.Operator{Name: "ada", Reason: "why not"}, false, 0, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.Store.Reopen(t.Context(), id, change, execution.OutboxEntry(id, message.TaskMessageID(id, run), run), s.ETag); err != nil {
			t.Fatal(err)
		}
		if err := b.Store.Sent(t.Context(), execution.OutboxEntry(id, message.TaskMessageID(id, run), run)); err != nil {
			t.Fatal(err)
		}
	}
	b.sent = nil
	return b.load(t, id)
}

// fails ends an execution's first run by an event.
func (b *bench) fails(t *testing.T, id, reason string) {
	t.Helper()
	s := b.deliver(t, message.Event{Failed: &message.Failed{ExecutionID: id, Run: 1, Fence: 1, Reason: reason, Outcome: "none"}}, 1)
	if s.Action != delivery.Complete {
		t.Fatalf("the failure is settled by %s", s.Action)
	}
}

func (b *bench) load(t *testing.T, id string) execution.Stored {
	t.Helper()
	s, err := b.Store.Load(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// claims writes the claim of an execution as change makes it: in progress, keyed,
// under a lease that begins now.
func (b *bench) claims(t *testing.T, id string, change func(*claim.Claim)) {
	t.Helper()
	if change == nil {
		return
	}
	fingerprint, err := claim.Fingerprint("t", jsontext.Value(`{"a":1}`))
	if err != nil {
		t.Fatal(err)
	}
	c := claim.Claim{
		ID: id, Status: claim.StatusInProgress, Run: 1, Fence: 3, Owner: "worker-1/1/1", W: "1", LeaseSeconds: int(lease.Seconds()),
		TaskType: "t", Keyed: true, Fingerprint: fingerprint, FirstCallAt: time.Now().UTC(), Starts: 1, TTL: 30 * 24 * 60 * 60, Version: 1,
	}
	change(&c)
	if _, err := b.Claims.Store.Record(id).Create(t.Context(), c); err != nil {
		t.Fatal(err)
	}
}

func (b *bench) claim(t *testing.T, id string) claim.Claim {
	t.Helper()
	c, err := b.Claims.Read(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	if c == nil {
		return claim.Claim{}
	}
	return *c
}

// What the claims of the tables are like.
func completed(c *claim.Claim) {
	c.Status, c.Result = claim.StatusCompleted, &claim.Result{Ref: "/c/1", Digest: "sha256:one"}
}

func failed(c *claim.Claim) {
	c.Plan = claim.Plan{{}}
	c.Status, c.Failure = claim.StatusFailed, &claim.Failure{Reason: "DownstreamRejected", Description: "no", Outcome: "none"}
}

func held(*claim.Claim) {}

func released(c *claim.Claim) { c.Released = true }

// reconcileFor runs the reconciler for a while.
func (b *bench) reconcileFor(t *testing.T, d time.Duration) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	reconciled := make(chan error, 1)
	go func() { reconciled <- b.Reconcile(ctx) }()
	time.Sleep(d)
	synctest.Wait()
	cancel()
	if err := <-reconciled; err != nil {
		t.Error(err)
	}
}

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

// create makes an execution in its first run and returns its ETag.
func (b *bench) create(t *testing.T, id string) string {
	t.Helper()
	w := b.ask(http.MethodPost, "/v1/executions", `{"executionId":"`+id+`","type":"t"}`)
	if w.Code != http.StatusCreated {
		t.Fatalf("%d: %s", w.Code, w.Body)
	}
	return w.Header().Get("ETag")
}

func completion(id, ticket, digest string) message.Event {
	return message.Event{Completed: &message.Completed{ExecutionID: id, Run: 1, Fence: 1, ResultRef: "/c/1", ResultDigest: digest, ExecutionETag: ticket}}
}

// deliver hands an event to the orchestrator, as its count-th delivery.
func (b *bench) deliver(t *testing.T, e message.Event, count int) delivery.Settlement {
	t.Helper()
	m, err := e.Message(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return b.Handle(t.Context(), delivery.Delivery{MessageID: m.ID, Body: m.Body, Count: count})
}

func (b *bench) arm(t *testing.T, r control.Rule) {
	t.Helper()
	r.Match.Service, r.Match.Entity = "cosmos", "executions"
	if _, err := b.hub.Arm(r); err != nil {
		t.Fatal(err)
	}
}

// several makes an orchestration of n tasks over the API, and returns its parts' ids.
func (b *bench) several(t *testing.T, n int) (ids []string) {
	t.Helper()
	tasks := strings.TrimSuffix(strings.Repeat(`{"type":"t","payload":{"a":1}},`, n), ",")
	if w := b.ask(http.MethodPost, "/v1/executions", `{"executionId":"82f3","tasks":[`+tasks+`]}`); w.Code != http.StatusCreated {
		t.Fatalf("%d: %s", w.Code, w.Body)
	}
	for _, p := range b.load(t, "82f3").Execution.Tasks {
		ids = append(ids, p.ExecutionID)
	}
	return ids
}

// unsent is the first page of the outbox entries.
func (b *bench) unsent(t *testing.T) []execution.Entry {
	t.Helper()
	entries, _, err := b.Store.Unsent(t.Context(), 0, "")
	if err != nil {
		t.Fatal(err)
	}
	return entries
}

const oneRound = time.Minute

// relayFor runs the relay for a while.
func (b *bench) relayFor(t *testing.T, d time.Duration) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	relayed := make(chan error, 1)
	go func() { relayed <- b.Relay(ctx) }()
	time.Sleep(d)
	synctest.Wait()
	cancel()
	if err := <-relayed; err != nil {
		t.Error(err)
	}
}
