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
	"oneeffect/internal/claim"
	"oneeffect/internal/cosmos"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
	"oneeffect/test/fixture"
)

// world is a database account with its control, all in one bubble.
type world struct {
	*fixture.Fixture
	t    *testing.T
	hub  *control.Hub
	mark uint64 // events before it do not count
}

// inWorld runs a test in a bubble of its own, with a database that is set up.
// The bubble finds every goroutine that does not end.
func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	fixture.Run(t, fixture.Options{Cosmos: emulator.Options{Partitions: 4}}, func(t *testing.T, f *fixture.Fixture) {
		test(t, &world{Fixture: f, t: t, hub: f.Hub})
	})
}

// open returns a client that fault rules and events refer to by name.
func (w *world) open(name string) *cosmos.Database {
	w.t.Helper()
	return w.OpenCosmos(name, func(o *cosmos.Options) { o.Timeout = timeout })
}

// timeout bounds one operation of the store (T_w).
const timeout = 10 * time.Second

// desk is that of a process of its own.
func (w *world) desk(name string) *claim.Manager {
	w.t.Helper()
	return &claim.Manager{Store: w.open(name).Claims(), Process: name + "/" + claim.Nonce(), Timeout: timeout, Policy: terms}
}

// task is what a first delivery of a keyed task asks for; broker and store have
// the right time here.
func task(change ...func(*claim.Request)) claim.Request {
	a := claim.Request{
		ID: "82f3", TaskType: "customer.create", Fingerprint: "sha256:asked", Run: 1,
		Plan: journal.Plan{Idempotent: true}, Key: journal.KeyWindow{Length: keyWindow, Margin: keyMargin}, NotAfter: time.Now().Add(21 * 24 * time.Hour), Now: time.Now,
	}
	for _, f := range change {
		f(&a)
	}
	return a
}

func again(a *claim.Request) { a.ReadFirst = true }

// grant takes a claim that must be granted. The lease is closed with the test.
func (w *world) grant(d *claim.Manager, ask claim.Request) *claim.Lease {
	w.t.Helper()
	lease, v, err := d.Acquire(w.t.Context(), ask)
	if err != nil || v.Kind != claim.Acquired {
		w.t.Fatalf("%s, %v, want it granted", v.Kind, err)
	}
	w.t.Cleanup(lease.Close)
	return lease
}

// answer takes a claim that must not be granted.
func (w *world) answer(d *claim.Manager, ask claim.Request) claim.State {
	w.t.Helper()
	lease, v, err := d.Acquire(w.t.Context(), ask)
	if err != nil || lease != nil {
		w.t.Fatalf("%s, lease %t, %v, want another verdict", v.Kind, lease != nil, err)
	}
	return v
}

// stands is the record as it stands.
func (w *world) stands() claim.Stored {
	w.t.Helper()
	s, err := w.open("witness").Claims().Record("82f3").Read(w.t.Context())
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

// arm puts a rule to work on the operations on claims.
func (w *world) arm(r control.Rule) (name string) {
	w.t.Helper()
	r.Match.Service, r.Match.Entity = "cosmos", "claims"
	return w.Arm(r)
}

func (w *world) disarm(rule string) { w.Disarm(rule) }

func (w *world) reached(rule string) { w.WaitReached(rule) }

// release lets go of what a rule holds, and waits until all that follows from it
// without time passing has happened.
func (w *world) release(rule, action string) {
	w.t.Helper()
	w.Release(rule, action)
	synctest.Wait()
}

// forget starts the counting of requests anew.
func (w *world) forget() { w.mark = w.hub.Last() }

// requests are a client's on claims, in the order in which they were answered:
// "create 201". What a rule cut off before it was applied is not among them.
func (w *world) requests(client string) []string {
	var all []string
	for _, e := range w.hub.Events(w.mark) {
		if e.Service == "cosmos" && e.Kind == "request" && e.Entity == "claims" && e.Client == client {
			all = append(all, fmt.Sprintf("%s %d", e.Operation, e.Status))
		}
	}
	return all
}

func (w *world) wantRequests(client string, want ...string) {
	w.t.Helper()
	if got := w.requests(client); !slices.Equal(got, want) {
		w.t.Errorf("%s sent %q, want %q", client, got, want)
	}
}

// going is something that runs beside the test until its result is asked for.
func going[T any](f func() T) (result func() T) {
	c := make(chan T, 1)
	go func() { c <- f() }()
	return func() T { return <-c }
}

// took is how a Take ended.
type took struct {
	lease   *claim.Lease
	verdict claim.State
	err     error
}

// taking takes beside the test; what was granted is closed with the test.
func (w *world) taking(ctx context.Context, d *claim.Manager, ask claim.Request) (result func() took) {
	wait := going(func() took {
		lease, v, err := d.Acquire(ctx, ask)
		return took{lease, v, err}
	})
	return func() took {
		got := wait()
		if got.lease != nil {
			w.t.Cleanup(got.lease.Close)
		}
		return got
	}
}

// wantVersion finds any write since a record was read.
func (w *world) wantVersion(before claim.Stored) {
	w.t.Helper()
	if after := w.stands(); after.ETag != before.ETag {
		w.t.Errorf("the record changed from %+v\nto %+v", before.Claim, after.Claim)
	}
}

// done is a result.
func done(t *testing.T) claim.Result {
	t.Helper()
	r, err := claim.NewResult("/customers/7", nil, "")
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// laggard is a store whose reads may show what stood earlier, as a replica may.
type laggard struct {
	claim.Store
	lag func(n int, s claim.Stored, err error) (claim.Stored, error) // of the nth read, from 1
}

func (l laggard) Record(id string) claim.Record {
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

var _ claim.Store = laggard{}

// notFound is what a replica says that has not heard of a record yet.
func notFound(n int, s claim.Stored, err error) (claim.Stored, error) {
	if n == 1 {
		return claim.Stored{}, message.ErrNotFound
	}
	return s, err
}
