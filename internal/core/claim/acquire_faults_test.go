package claim_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// acquisitions lists the two ways in which Acquire can write a claim: by creating it, or by taking it over.
var acquisitions = []struct {
	says      string
	operation string
	ok        string // the operation and status of a successful write
	fence     int64
	old       bool // an expired claim exists
}{
	{"create", "create", "create 201", 1, false},
	{"takeover", "replace", "replace 200", 2, true},
}

// prepared returns a request for Acquire. If the argument is true, it first stores an expired claim for Acquire to take
// over. Otherwise Acquire has to create the claim.
func (w *env) prepared(old bool) claim.Request {
	w.t.Helper()
	if !old {
		return task()
	}
	w.acquire(w.manager("worker-0"), task()).Close()
	w.hub.Jump(10 * time.Minute)
	w.resetRequests()
	return task(again)
}

// If the response to its write is lost, Acquire reads the claim back and recognises the write (claim/C9).
func TestAcquire_RecognisesOwnWriteAfterLostResponse(t *testing.T) {
	for _, g := range acquisitions {
		for _, lost := range []control.Rule{
			{When: "after", Do: "drop"},
			{When: "after", Do: "silence"},
			{When: "after", Do: "answer", Status: http.StatusServiceUnavailable},
			{When: "after", Do: "answer", Status: http.StatusRequestTimeout},
			{When: "after", Do: "answer", Status: http.StatusInternalServerError},
		} {
			t.Run(fmt.Sprintf("%s/%s %d", g.says, lost.Do, lost.Status), func(t *testing.T) {
				withEnv(t, func(t *testing.T, w *env) {
					req := w.prepared(g.old)
					lost.Match = control.Match{Operation: g.operation}
					lost.Times = 1
					w.arm(lost)
					asked := time.Now()
					lease := w.acquire(w.manager("worker-1"), req)
					if c := lease.Claim(); c.Fence != g.fence || c.Nonce != w.stored().Claim.Nonce {
						t.Errorf("acquired %+v", c)
					}
					sent := w.requests("worker-1")
					if writes := slices.DeleteFunc(slices.Clone(sent), func(r string) bool { return r[:4] == "read" }); !slices.Equal(writes, []string{g.ok}) {
						t.Errorf("sent %q, want one write", sent)
					}
					if sent[len(sent)-1] != "read 200" {
						t.Errorf("sent %q, want it read back", sent)
					}
					if left, want := lease.Remaining(), validity-time.Since(asked); left != want {
						// The lease counts from before the write was sent (claim/C5).
						t.Errorf("valid for %v, want %v: counted from before the first write", left, want)
					}
				})
			})
		}
	}
}

func TestAcquire_ReadsBackItsLastAttempt(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		req := w.prepared(true)
		w.arm(control.Rule{Match: control.Match{Operation: "replace"}, Do: "drop", Times: 7}) // Acquire makes eight attempts
		w.arm(control.Rule{Match: control.Match{Operation: "replace"}, When: "after", Do: "drop", Times: 1})
		if c := w.acquire(w.manager("worker-1"), req).Claim(); c.Nonce != w.stored().Claim.Nonce {
			t.Errorf("acquired %+v", c)
		}
	})
}

// Acquire writes again if reading the claim back shows that its write was not applied (claim/C9).
func TestAcquire_RetriesUnappliedWrite(t *testing.T) {
	for _, g := range acquisitions {
		t.Run(g.says, func(t *testing.T) {
			withEnv(t, func(t *testing.T, w *env) {
				req := w.prepared(g.old)
				w.arm(control.Rule{Match: control.Match{Operation: g.operation}, Do: "drop", Times: 2})
				lease := w.acquire(w.manager("worker-1"), req)
				if c := lease.Claim(); c.Fence != g.fence || c.Starts != int(g.fence) || c.Nonce != w.stored().Claim.Nonce {
					t.Errorf("acquired %+v", c)
				}
				if sent := w.requests("worker-1"); sent[len(sent)-1] != g.ok {
					t.Errorf("sent %q, want the write last", sent)
				}
			})
		})
	}
}

// A write that timed out may still be applied, before or after its retry. Either way there is one acquisition, and
// its owner recognises it (claim/C9, C3).
func TestAcquire_RecognisesLateWrite(t *testing.T) {
	for _, g := range acquisitions {
		for _, landing := range []string{"before the second", "after the second"} {
			t.Run(g.says+"/"+landing, func(t *testing.T) {
				withEnv(t, func(t *testing.T, w *env) {
					req := w.prepared(g.old)
					late := w.arm(control.Rule{Match: control.Match{Operation: g.operation, Client: "worker-1"}, Do: "hold", Late: true, Times: 1})
					second := w.arm(control.Rule{Match: control.Match{Operation: g.operation, Client: "worker-1"}, Do: "hold", Times: 1})
					asked := time.Now()
					taking := w.acquiring(t.Context(), w.manager("worker-1"), req)
					w.reached(second) // the first write timed out, and reading the claim back did not find it
					w.resetRequests()
					if landing == "before the second" {
						w.release(late, "go")
						w.wantRequests("worker-1", g.ok)
						w.release(second, "go")
					} else {
						w.release(second, "go")
						w.release(late, "go")
					}
					got := taking()
					if got.err != nil || got.state.Kind != claim.Acquired {
						t.Fatalf("%s, %v", got.state.Kind, got.err)
					}
					current := w.stored().Claim
					if c := got.lease.Claim(); c.Fence != g.fence || c.Starts != int(g.fence) || c.Nonce != current.Nonce || c.Owner != current.Owner {
						t.Errorf("the lease holds %+v\nbut stored is %+v", c, current)
					}
					if left, want := got.lease.Remaining(), validity-time.Since(asked); left != want {
						// The lease counts from before the first write was sent (claim/C5).
						t.Errorf("valid for %v, want %v: which of the two was applied is not known to the millisecond", left, want)
					}
				})
			})
		}
	}
}

// A caller that gives up on Acquire holds no lease, and does not block other workers (claim/C1, C9).
func TestAcquire_HoldsNothingAfterGivingUp(t *testing.T) {
	for _, g := range acquisitions {
		t.Run(g.says, func(t *testing.T) {
			withEnv(t, func(t *testing.T, w *env) {
				req := w.prepared(g.old)
				late := w.arm(control.Rule{Match: control.Match{Operation: g.operation, Client: "worker-1"}, Do: "hold", Late: true, Times: 1})
				ctx, cancel := context.WithCancelCause(t.Context())
				d := w.manager("worker-1")
				taking := w.acquiring(ctx, d, req)
				w.reached(late)
				stopping := errors.New("stopping")
				cancel(stopping)
				if got := taking(); !errors.Is(got.err, stopping) || got.lease != nil || got.state.Kind != 0 {
					t.Fatalf("%s, lease %t, %v, want only the error", got.state.Kind, got.lease != nil, got.err)
				}
				// Another worker acquires the claim before worker-1's delayed write reaches Cosmos DB.
				lease := w.acquire(w.manager("worker-2"), req)
				before := w.stored()
				w.release(late, "go")
				w.wantVersion(before)
				if _, err := lease.Complete(t.Context(), done(t)); err != nil {
					t.Errorf("the late write has harmed the owner: %v", err)
				}
			})
		})
	}
}

// A write that is applied after its caller has given up creates a lease without a holder, which expires
// (claim/C9).
func TestAcquire_OrphanedLeaseExpires(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		late := w.arm(control.Rule{Match: control.Match{Operation: "create"}, Do: "hold", Late: true, Times: 1})
		ctx, cancel := context.WithCancel(t.Context())
		d := w.manager("worker-1")
		taking := w.acquiring(ctx, d, task())
		w.reached(late)
		cancel()
		taking()
		w.release(late, "go") // the create is applied now, which leaves a lease without a holder
		v := w.notAcquired(d, task(again))
		if v.Kind != claim.Busy {
			t.Fatalf("%s, want busy, since the process cannot know that this acquisition was its own", v.Kind)
		}
		time.Sleep(v.Wait)
		if c := w.acquire(d, task(again)).Claim(); c.Fence != 2 {
			t.Errorf("acquired %+v", c)
		}
	})
}

// Acquire marks a claim FAILED only once, even if the response to that write is lost (claim/C9, C10).
func TestAcquire_WritesFailureOnce(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		first := w.acquire(w.manager("worker-1"), task())
		first.Close()
		time.Sleep(25 * time.Hour) // past the key window
		w.arm(control.Rule{Match: control.Match{Operation: "replace"}, When: "after", Do: "drop", Times: 1})
		v := w.notAcquired(w.manager("worker-2"), task(again))
		if v.Kind != claim.Failed || v.Claim.Failure.Reason != message.KeyWindowPassed || v.Claim.Fence != 2 {
			t.Errorf("%s %+v", v.Kind, v.Claim)
		}
		w.wantRequests("worker-2", "read 200", "replace 200", "read 200")
	})
}

// Acquire succeeds despite a transient error response to its read or write (claim/C9).
func TestAcquire_RetriesTransientErrors(t *testing.T) {
	for _, g := range acquisitions {
		for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusInternalServerError, http.StatusRequestTimeout, http.StatusGone, 449} {
			for _, operation := range []string{g.operation, "read"} {
				t.Run(fmt.Sprintf("%s/%d to every %s", g.says, status, operation), func(t *testing.T) {
					withEnv(t, func(t *testing.T, w *env) {
						req := w.prepared(g.old)
						req.ReadFirst = true
						d := w.manager("worker-1")
						rule := w.arm(control.Rule{Match: control.Match{Operation: operation, Client: "worker-1"}, Do: "answer", Status: status})
						taking := w.acquiring(t.Context(), d, req)
						w.reached(rule)
						time.Sleep(700 * time.Millisecond)
						w.disarm(rule)
						got := taking()
						if got.err != nil || got.state.Kind != claim.Acquired || got.lease.Claim().Fence != g.fence || got.lease.Claim().Starts != int(g.fence) {
							t.Errorf("%s, %v, %+v", got.state.Kind, got.err, got.state.Claim)
						}
					})
				})
			}
		}
	}
}

// While Cosmos DB is unavailable, Acquire returns an error within a limited time (claim/C9).
func TestAcquire_GivesUpDuringOutage(t *testing.T) {
	for _, fault := range []control.Rule{{Do: "answer", Status: 429}, {Do: "answer", Status: 503}, {Do: "drop"}, {Do: "silence"}, {Do: "silence", When: "after"}} {
		for _, g := range acquisitions {
			t.Run(fmt.Sprintf("%s/%s %d %s", g.says, fault.Do, fault.Status, fault.When), func(t *testing.T) {
				withEnv(t, func(t *testing.T, w *env) {
					req := w.prepared(g.old)
					fault.Match = control.Match{Client: "worker-1"}
					d := w.manager("worker-1")
					rule := w.arm(fault)
					begun := time.Now()
					lease, v, err := d.Acquire(t.Context(), req)
					if lease != nil || v.Kind != 0 || !errors.Is(err, message.ErrTransient) && !errors.Is(err, message.ErrUnknown) {
						t.Errorf("lease %t, %s, %v, want an error that invites another try", lease != nil, v.Kind, err)
					}
					if took := time.Since(begun); took > 3*time.Minute {
						t.Errorf("it took %v", took)
					}
					w.disarm(rule)
					w.hub.Jump(10 * time.Minute) // expires the lease, in case the failed write was applied
					if c := w.acquire(d, task(again)).Claim(); c.Fence > g.fence+1 {
						t.Errorf("acquired %+v", c)
					}
				})
			})
		}
	}
}

// Manager.Timeout limits each Cosmos DB operation, even if the Cosmos DB client has a longer timeout.
func TestAcquire_LimitsEveryOperation(t *testing.T) {
	for _, operation := range []string{"create", "replace", "read"} {
		t.Run(operation, func(t *testing.T) {
			withEnv(t, func(t *testing.T, w *env) {
				d := w.manager("worker-1")
				d.Timeout = 3 * time.Second
				w.arm(control.Rule{Match: control.Match{Operation: operation, Client: "worker-1"}, When: "after", Do: "silence", Times: 1})
				begun := time.Now()
				lease := w.acquire(d, task(again))
				if operation == "replace" {
					begun = time.Now()
					if err := lease.WithdrawCall(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
				if took := time.Since(begun); took < d.Timeout || took > d.Timeout+time.Second {
					t.Errorf("it took %v, want a moment more than %v", took, d.Timeout)
				}
			})
		})
	}
}

func TestAcquire_DoesNotRetryRejection(t *testing.T) {
	for _, g := range acquisitions {
		for _, operation := range []string{g.operation, "read"} {
			t.Run(g.says+"/"+operation, func(t *testing.T) {
				withEnv(t, func(t *testing.T, w *env) {
					req := w.prepared(g.old)
					req.ReadFirst = true
					d := w.manager("worker-1")
					w.arm(control.Rule{Match: control.Match{Operation: operation, Client: "worker-1"}, Do: "answer", Status: http.StatusForbidden})
					lease, v, err := d.Acquire(t.Context(), req)
					if lease != nil || v.Kind != 0 || !errors.Is(err, message.ErrRefused) {
						t.Errorf("lease %t, %s, %v, want it rejected", lease != nil, v.Kind, err)
					}
					refused := 0
					for _, r := range w.requests("worker-1") {
						if r == operation+" 403" {
							refused++
						}
					}
					if refused != 1 {
						t.Errorf("sent %q, want one %s", w.requests("worker-1"), operation)
					}
				})
			})
		}
	}
}
