package claim_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// After a takeover, every write of the former holder fails with ErrFenced (claim/C4).
func TestFence_RejectsEveryWriteAfterTakeover(t *testing.T) {
	for _, write := range writes {
		t.Run(write.says, func(t *testing.T) {
			withEnv(t, func(t *testing.T, w *env) {
				d := w.manager("worker-1")
				var fenced []string
				d.Fenced = func(_ context.Context, id, _ string) { fenced = append(fenced, id) }
				stalled := w.acquire(d, task())
				time.Sleep(aMinute)
				w.hub.Jump(10 * time.Minute)
				owner := w.acquire(w.manager("worker-2"), task(again))
				before := w.stored()
				w.resetRequests()
				if err := write.write(t, t.Context(), stalled); !errors.Is(err, claim.ErrFenced) || !errors.Is(err, claim.ErrLost) {
					t.Errorf("%v, want ErrFenced", err)
				}
				w.wantRequests("worker-1", "replace 412", "read 200")
				w.wantVersion(before)
				if !slices.Equal(fenced, []string{"82f3"}) {
					t.Errorf("fenced %q, want it counted once", fenced)
				}
				if cause := context.Cause(stalled.Context()); !errors.Is(cause, claim.ErrFenced) {
					t.Errorf("its context ended with %v, want ErrFenced", cause)
				}
				if _, err := owner.Complete(t.Context(), done(t)); err != nil {
					t.Errorf("the owner: %v", err)
				}
			})
		})
	}
}

// A former holder's write is rejected whether the claim has since been taken over, finished or deleted (claim/C4,
// C9).
func TestFence_AppliesInEveryLaterState(t *testing.T) {
	for says, meanwhile := range map[string]func(t *testing.T, w *env, owner *claim.Lease){
		"a takeover": func(*testing.T, *env, *claim.Lease) {},
		"a completion": func(t *testing.T, _ *env, owner *claim.Lease) {
			if _, err := owner.Complete(t.Context(), done(t)); err != nil {
				t.Fatal(err)
			}
		},
		"a failure": func(t *testing.T, _ *env, owner *claim.Lease) {
			if _, err := owner.Fail(t.Context(), journal.Failure{Reason: message.DownstreamRejected}); err != nil {
				t.Fatal(err)
			}
		},
		"a release": func(t *testing.T, _ *env, owner *claim.Lease) {
			if _, err := owner.Release(t.Context(), journal.Pause{}); err != nil {
				t.Fatal(err)
			}
		},
		"a first acquisition, since the record was too old to be kept": func(t *testing.T, w *env, owner *claim.Lease) {
			owner.Close()
			w.hub.Jump(31 * 24 * time.Hour)
			if c := w.acquire(w.manager("worker-3"), task(again)).Claim(); c.Fence != 1 {
				t.Fatalf("fence %d, want the zombie's own", c.Fence)
			}
		},
		"nothing, since it was too old to be kept": func(_ *testing.T, w *env, owner *claim.Lease) {
			owner.Close()
			w.hub.Jump(31 * 24 * time.Hour)
		},
	} {
		t.Run(says, func(t *testing.T) {
			withEnv(t, func(t *testing.T, w *env) {
				stalled := w.acquire(w.manager("worker-1"), task())
				w.hub.Jump(10 * time.Minute)
				meanwhile(t, w, w.acquire(w.manager("worker-2"), task(again)))
				w.resetRequests()
				if _, err := stalled.Complete(t.Context(), done(t)); !errors.Is(err, claim.ErrFenced) {
					t.Errorf("complete: %v, want ErrFenced", err)
				}
				if requests := w.requests("worker-1"); len(requests) != 2 {
					t.Errorf("it sent %q, want one write and one read", requests)
				}
			})
		})
	}
}

// A renewal that finds a newer holder cancels the lease's context with ErrFenced (claim/C4).
func TestFence_StopsRenewals(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		stalled := w.acquire(w.manager("worker-1"), task())
		w.hub.Jump(10 * time.Minute)
		w.acquire(w.manager("worker-2"), task(again))
		w.resetRequests()
		time.Sleep(100*time.Second + 500*time.Millisecond) // wait for worker-1's next renewal
		w.wantRequests("worker-1", "replace 412", "read 200")
		if cause := context.Cause(stalled.Context()); !errors.Is(cause, claim.ErrFenced) {
			t.Errorf("its context ended with %v, want ErrFenced", cause)
		}
		if left := stalled.Remaining(); left != 0 {
			t.Errorf("%v left of a lease that another worker holds", left)
		}
		time.Sleep(time.Hour)
		w.wantRequests("worker-1", "replace 412", "read 200")
		w.resetRequests()
		if err := stalled.Ensure(t.Context(), time.Second); !errors.Is(err, claim.ErrFenced) {
			t.Errorf("ensure: %v, want ErrFenced", err)
		}
		if err := stalled.StartCall(t.Context()); !errors.Is(err, claim.ErrFenced) {
			t.Errorf("call starting: %v, want ErrFenced", err)
		}
		w.wantRequests("worker-1")
	})
}
