package worker

import (
	"context"
	"encoding/json/jsontext"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	emulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/test/fixture"
)

// env is the test fixture: a worker with the real claim store and a scripted handler. It records the published events.
type env struct {
	*Worker
	t       *testing.T
	hub     *control.Hub
	fixture *fixture.Fixture

	handler   *handler.Handler // the handler of type "t", which all of the test's workers share
	respond   func(ctx context.Context, c handler.Call) handler.Outcome
	queries   []message.Call    // polls and lookups
	replies   []handler.Outcome // the outcomes of the polls and lookups; the last one repeats
	calls     []message.Call
	published []message.Message
}

func (b *env) call(ctx context.Context, c handler.Call) handler.Outcome {
	b.calls = append(b.calls, c)
	return b.respond(ctx, c)
}

// step returns a step that makes the scripted call. It is non-idempotent if "-" precedes its name.
func (b *env) step(name string) handler.Step {
	name, keyless := strings.CutPrefix(name, "-")
	s := handler.Step{Name: name, Timeout: 20 * time.Second, Call: b.call}
	if !keyless {
		s.Idempotent, s.KeyWindow, s.Route.Form = true, 24*time.Hour, handler.Bare
	}
	return s
}

const storeTimeout = 10 * time.Second

var retryPolicy = handler.RetryPolicy{Attempts: 8, BackoffMin: 2 * time.Second, BackoffMax: 5 * time.Minute}

// withEnv runs a test in virtual time. By default the handler is idempotent and succeeds.
func withEnv(t *testing.T, test func(t *testing.T, b *env)) {
	t.Helper()
	fixture.Run(t, fixture.Options{Cosmos: emulator.Options{Partitions: 4}}, func(t *testing.T, f *fixture.Fixture) {
		b := &env{
			t: t, hub: f.Hub, fixture: f,
			respond: func(context.Context, handler.Call) handler.Outcome {
				return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: "/c/1"}}
			},
		}
		b.handler = &handler.Handler{Type: "t", Steps: []handler.Step{b.step("")}, Retry: retryPolicy}
		b.Worker = b.another("worker-1")
		test(t, b)
	})
}

// open returns a Cosmos DB client that fault rules and events refer to by name.
func (b *env) open(name string) *cosmos.Database {
	b.t.Helper()
	return b.fixture.OpenCosmos(name, func(o *cosmos.Options) { o.Timeout = storeTimeout })
}

// another returns a new Worker with its own Cosmos DB client and process id, as if it ran in another process.
func (b *env) another(name string) *Worker {
	b.t.Helper()
	return &Worker{
		Claims: &claim.Manager{
			Store: b.open(name).Claims(), Process: name + "/" + claim.Nonce(), Timeout: storeTimeout,
			Policy: claim.Policy{Lease: 5 * time.Minute, OwnerMargin: 10 * time.Second, ChallengerMargin: 5 * time.Second, MaxStarts: 8, Retention: 30 * 24 * time.Hour},
		},
		Decode:   DecodeTask,
		Handlers: map[string]*handler.Handler{"t": b.handler},
		Publish: func(_ context.Context, m message.Message) error {
			b.published = append(b.published, m)
			return nil
		},
		BusyWait: 20 * time.Second, PublishTimeout: 30 * time.Second, CleanupTimeout: 10 * time.Second, KeyWindowMargin: 15 * time.Minute,
		Log: slog.New(slog.DiscardHandler),
	}
}

// nonIdempotent declares that the downstream accepts no idempotency key.
func (b *env) nonIdempotent() {
	s := &b.handler.Steps[0]
	s.Idempotent, s.KeyWindow, s.Route.Form, b.handler.Retry.Attempts = false, 0, "", 1
}

// onExistingQueue makes the worker treat its tasks as messages of an existing queue.
func (b *env) onExistingQueue() {
	b.Decode = func(ctx context.Context, d delivery.Delivery) (Task, error) {
		task, err := DecodeTask(ctx, d)
		task.Source, task.Origin = claim.ExistingQueue, &claim.Origin{Consumer: "orders", Key: "7"}
		return task, err
	}
}

// deliver hands the task to the worker with the given delivery count.
func (b *env) deliver(ctx context.Context, count int) delivery.Settlement {
	b.t.Helper()
	task := message.Task{
		ExecutionID: "82f3", Run: 1, Type: "t", Payload: jsontext.Value(`{}`),
		Deadline: time.Now().Add(24 * time.Hour), NotAfter: time.Now().Add(21 * 24 * time.Hour),
	}
	return b.deliverTask(ctx, task, count)
}

func (b *env) deliverTask(ctx context.Context, task message.Task, count int) delivery.Settlement {
	b.t.Helper()
	return b.Handle(ctx, b.delivery(task, count))
}

// deliverRetry delivers the task as the retry that a settlement has scheduled.
func (b *env) deliverRetry(ctx context.Context, task message.Task, of delivery.Settlement) delivery.Settlement {
	b.t.Helper()
	d := b.delivery(task, 1)
	d.ConsecutiveFailures = of.ConsecutiveFailures
	return b.Handle(ctx, d)
}

func (b *env) delivery(task message.Task, count int) delivery.Delivery {
	b.t.Helper()
	m, err := task.Message("82f3", time.Now())
	if err != nil {
		b.t.Fatal(err)
	}
	return delivery.Delivery{MessageID: m.ID, CorrelationID: m.CorrelationID, Body: m.Body, Count: count, LockedAt: time.Now(), Received: time.Now()}
}

// acquireWith acquires the task's claim for another process.
func (b *env) acquireWith(ctx context.Context, d *claim.Manager) (*claim.Lease, error) {
	fingerprint, err := claim.Fingerprint("t", jsontext.Value(`{}`))
	if err != nil {
		return nil, err
	}
	lease, v, err := d.Acquire(ctx, claim.Request{
		Identity: claim.Identity{ID: "82f3", TaskType: "t", Fingerprint: fingerprint},
		Replay:   claim.Replay{Run: 1},
		Handler:  claim.Handler{Plan: journal.Plan{Steps: []journal.PlannedStep{{}}, Idempotent: true}, KeyWindow: journal.KeyWindow{Length: 24 * time.Hour}},
		Source:   claim.TaskQueue, NotAfter: time.Now().Add(time.Hour), Now: time.Now, ReadFirst: true,
	})
	if err == nil && lease == nil {
		err = fmt.Errorf("the claim is not acquired: %s", v.Kind)
	}
	return lease, err
}

// afterWrite calls f after each successful write of the claim, before the worker sees the
// response.
func (b *env) afterWrite(f func(claim.Claim)) { b.Claims.Store = watched{b.Claims.Store, f} }

type watched struct {
	claim.Store
	after func(claim.Claim)
}

func (w watched) Record(id string) claim.Record { return watchedRecord{w.Store.Record(id), w.after} }

type watchedRecord struct {
	claim.Record
	after func(claim.Claim)
}

func (r watchedRecord) Create(ctx context.Context, c claim.Claim) (claim.ETag, error) {
	etag, err := r.Record.Create(ctx, c)
	if err == nil {
		r.after(c)
	}
	return etag, err
}

func (r watchedRecord) Replace(ctx context.Context, c claim.Claim, unchanged claim.ETag) (claim.ETag, error) {
	etag, err := r.Record.Replace(ctx, c, unchanged)
	if err == nil {
		r.after(c)
	}
	return etag, err
}

// stored reads the claim. It does not call Fatal, because handlers use it from other goroutines.
func (b *env) stored() claim.Claim {
	b.t.Helper()
	s, err := b.Claims.Store.Record("82f3").Read(b.t.Context())
	if err != nil {
		b.t.Error(err)
	}
	return s.Claim
}

func (b *env) arm(r control.Rule) {
	b.t.Helper()
	r.Match.Service, r.Match.Entity = "cosmos", "claims"
	b.fixture.Arm(r)
}
