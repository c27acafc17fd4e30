package claim_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	emulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/test/fixture"
)

// env is a Cosmos DB account in virtual time.
type env struct {
	*fixture.Fixture
	t    *testing.T
	hub  *control.Hub
	mark uint64 // the number of the last emulator event that env.requests omits
}

// withEnv runs a test in virtual time, which also detects leaked goroutines.
func withEnv(t *testing.T, test func(t *testing.T, w *env)) {
	t.Helper()
	fixture.Run(t, fixture.Options{Cosmos: emulator.Options{Partitions: 4}}, func(t *testing.T, f *fixture.Fixture) {
		test(t, &env{Fixture: f, t: t, hub: f.Hub})
	})
}

// open returns a client that fault rules and events refer to by name. It has checked the format, as a service does at its start.
func (w *env) open(name string) *cosmos.Database {
	w.t.Helper()
	db := w.OpenCosmos(name, func(o *cosmos.Options) { o.Timeout = timeout })
	w.Must(db.CheckFormat(w.Context()))
	return db
}

// timeout limits one Cosmos DB operation.
const timeout = 10 * time.Second

// manager returns the manager of a new process.
func (w *env) manager(name string) *claim.Manager {
	w.t.Helper()
	return &claim.Manager{Store: w.open(name).Claims(), Process: name + "/" + claim.Nonce(), Timeout: timeout, Policy: policy}
}

// task is the request of a first delivery, with an idempotent handler and correct clocks.
func task(change ...func(*claim.Request)) claim.Request {
	a := claim.Request{
		Identity: claim.Identity{ID: "82f3", TaskType: "customer.create", Fingerprint: "sha256:asked"},
		Replay:   claim.Replay{Run: 1},
		Handler:  claim.Handler{Plan: journal.Plan{Idempotent: true}, KeyWindow: journal.KeyWindow{Length: keyWindow, Margin: keyMargin}},
		Source:   claim.TaskQueue, NotAfter: time.Now().Add(21 * 24 * time.Hour), Now: time.Now,
	}
	for _, f := range change {
		f(&a)
	}
	return a
}

func again(a *claim.Request) { a.ReadFirst = true }

// acquire acquires a claim, or fails the test. The lease is closed when the test ends.
func (w *env) acquire(d *claim.Manager, req claim.Request) *claim.Lease {
	w.t.Helper()
	lease, v, err := d.Acquire(w.t.Context(), req)
	if err != nil || v.Kind != claim.Acquired {
		w.t.Fatalf("%s, %v, want it acquired", v.Kind, err)
	}
	w.t.Cleanup(lease.Close)
	return lease
}

// notAcquired requests a claim that must not be acquired.
func (w *env) notAcquired(d *claim.Manager, req claim.Request) claim.State {
	w.t.Helper()
	lease, v, err := d.Acquire(w.t.Context(), req)
	if err != nil || lease != nil {
		w.t.Fatalf("%s, lease %t, %v, want another state", v.Kind, lease != nil, err)
	}
	return v
}

// stored reads the claim.
func (w *env) stored() claim.Stored {
	w.t.Helper()
	s, err := w.open("witness").Claims().Record("82f3").Read(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

// arm adds a fault rule for the operations on claims.
func (w *env) arm(r control.Rule) (name string) {
	w.t.Helper()
	r.Match.Service, r.Match.Entity = "cosmos", "claims"
	return w.Arm(r)
}

func (w *env) disarm(rule string) { w.Disarm(rule) }

func (w *env) reached(rule string) { w.WaitReached(rule) }

// release resumes a request that a fault rule has paused. It then waits until all goroutines are blocked,
// without advancing virtual time.
func (w *env) release(rule, action string) {
	w.t.Helper()
	w.Release(rule, action)
	synctest.Wait()
}

// resetRequests restarts the list that requests returns.
func (w *env) resetRequests() { w.mark = w.hub.Last() }

// requests lists a client's requests to the claims container, such as "create 201", in the order of their
// responses. It omits the check of the format, and requests that a fault rule dropped before they were applied.
func (w *env) requests(client string) []string {
	var all []string
	for _, e := range w.hub.Events(w.mark) {
		if e.Service == "cosmos" && e.Kind == "request" && e.Entity == "claims" && e.Key != "~format" && e.Client == client {
			all = append(all, fmt.Sprintf("%s %d", e.Operation, e.Status))
		}
	}
	return all
}

func (w *env) wantRequests(client string, want ...string) {
	w.t.Helper()
	if got := w.requests(client); !slices.Equal(got, want) {
		w.t.Errorf("%s sent %q, want %q", client, got, want)
	}
}

// background runs a function concurrently, and returns a function that waits for its result.
func background[T any](f func() T) (result func() T) {
	c := make(chan T, 1)
	go func() { c <- f() }()
	return func() T { return <-c }
}

// acquireResult is what Acquire returned.
type acquireResult struct {
	lease *claim.Lease
	state claim.State
	err   error
}

// acquiring starts Acquire in the background, and returns a function that waits for its result. An acquired lease
// is closed when the test ends.
func (w *env) acquiring(ctx context.Context, d *claim.Manager, req claim.Request) (result func() acquireResult) {
	wait := background(func() acquireResult {
		lease, v, err := d.Acquire(ctx, req)
		return acquireResult{lease, v, err}
	})
	return func() acquireResult {
		got := wait()
		if got.lease != nil {
			w.t.Cleanup(got.lease.Close)
		}
		return got
	}
}

// wantVersion fails the test if the claim has been written since the given version was read.
func (w *env) wantVersion(before claim.Stored) {
	w.t.Helper()
	if after := w.stored(); after.ETag != before.ETag {
		w.t.Errorf("the record changed from %+v\nto %+v", before.Claim, after.Claim)
	}
}

// done returns a sample result with which to complete a claim.
func done(t *testing.T) claim.Result {
	t.Helper()
	r, err := claim.NewResult("/customers/7", nil, "")
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// laggingStore can return old versions, as a replica may.
type laggingStore struct {
	claim.Store
	lag func(n int, s claim.Stored, err error) (claim.Stored, error) // replaces the result of the nth read; n starts at 1
}

func (l laggingStore) Record(id string) claim.Record {
	return &laggingRecord{Record: l.Store.Record(id), lag: l.lag}
}

type laggingRecord struct {
	claim.Record
	lag   func(int, claim.Stored, error) (claim.Stored, error)
	reads int
}

func (r *laggingRecord) Read(ctx context.Context) (claim.Stored, error) {
	r.reads++
	s, err := r.Record.Read(ctx)
	return r.lag(r.reads, s, err)
}

var _ claim.Store = laggingStore{}

// notFound makes the first read return ErrNotFound, like a replica that does not have the claim yet.
func notFound(n int, s claim.Stored, err error) (claim.Stored, error) {
	if n == 1 {
		return claim.Stored{}, message.ErrNotFound
	}
	return s, err
}
