package claim_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
)

// A holder that cannot renew stops trusting its lease before another worker may take over (claim/C5).
func TestLease_ExpiresBeforeTakeover(t *testing.T) {
	for says, fault := range map[string]control.Rule{
		"Cosmos DB does not respond":   {Do: "silence"},
		"the connection breaks":        {Do: "drop"},
		"Cosmos DB is overloaded":      {Do: "answer", Status: http.StatusServiceUnavailable},
		"Cosmos DB throttles":          {Do: "answer", Status: http.StatusTooManyRequests},
		"only its writes are rejected": {Do: "answer", Status: http.StatusForbidden, Match: control.Match{Operation: "replace"}},
	} {
		t.Run(says, func(t *testing.T) {
			withEnv(t, func(t *testing.T, w *env) {
				asked := time.Now()
				lease := w.acquire(w.manager("worker-1"), task())
				fault.Match.Client = "worker-1"
				w.arm(fault)
				<-lease.Context().Done()
				if lost := time.Since(asked); lost != validity {
					t.Errorf("the lease was lost after %v, want %v", lost, validity)
				}
				if cause := context.Cause(lease.Context()); !errors.Is(cause, claim.ErrLost) || errors.Is(cause, claim.ErrFenced) {
					t.Errorf("it ended with %v, want ErrLost", cause)
				}
				if left := lease.Remaining(); left != 0 {
					t.Errorf("%v left", left)
				}
				second := w.manager("worker-2")
				v := w.notAcquired(second, task(again))
				if v.Kind != claim.Busy {
					t.Fatalf("%s when the lease was lost, want busy", v.Kind)
				}
				time.Sleep(v.Wait)
				if c := w.acquire(second, task(again)).Claim(); c.Fence != 2 {
					t.Errorf("acquired %+v", c)
				}
			})
		})
	}
}

// A lease's duration is measured from just before its write was sent, however slow the request or the response is
// (claim/C5).
func TestLease_CountsFromBeforeSend(t *testing.T) {
	const slow = 8 * time.Second
	for _, when := range []string{"before", "after"} {
		for _, write := range []string{"create", "replace"} {
			t.Run(write+" is slow "+when, func(t *testing.T) {
				withEnv(t, func(t *testing.T, w *env) {
					w.arm(control.Rule{Match: control.Match{Client: "worker-1", Operation: write}, When: when, Do: "delay", Delay: control.Duration(slow)})
					sent := time.Now()
					lease := w.acquire(w.manager("worker-1"), task())
					if write == "replace" {
						time.Sleep(100*time.Second + slow + time.Second) // wait for one renewal
						sent = sent.Add(100 * time.Second)
					}
					if left, want := lease.Remaining(), validity-time.Since(sent); left != want {
						t.Errorf("%v left, want %v", left, want)
					}
					w.hub.Isolate("worker-1")
					<-lease.Context().Done()
					if lost := time.Since(sent); lost != validity {
						t.Errorf("the lease was lost %v after the request was sent, want %v", lost, validity)
					}
				})
			})
		}
	}
}

// A failed renewal is retried while the lease is still valid (claim/C5).
func TestLease_RetriesFailedRenewal(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		lease := w.acquire(w.manager("worker-1"), task())
		rule := w.arm(control.Rule{Match: control.Match{Client: "worker-1"}, Do: "silence"})
		time.Sleep(250 * time.Second)
		w.disarm(rule)
		time.Sleep(30 * time.Second)
		if err := context.Cause(lease.Context()); err != nil || lease.Remaining() < 250*time.Second {
			t.Errorf("%v left, %v, want it renewed", lease.Remaining(), err)
		}
	})
}

// After Cosmos DB rejects a renewal, the holder waits an eighth of the renewal period before it tries again.
func TestLease_WaitsAfterRejectedRenewal(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		d := w.manager("worker-1")
		var refused []time.Time
		d.Renewed = func(context.Context, string, string, error) { refused = append(refused, time.Now()) }
		lease := w.acquire(d, task())
		w.arm(control.Rule{Match: control.Match{Client: "worker-1", Operation: "replace"}, Do: "answer", Status: http.StatusForbidden})
		<-lease.Context().Done()
		lease.Close()
		if len(refused) < 2 {
			t.Errorf("%d renewals, want it tried again", len(refused))
		}
		const eighth = 100 * time.Second / 8
		for i := range refused[min(1, len(refused)):] {
			if after := refused[i+1].Sub(refused[i]); after < eighth {
				t.Errorf("renewal %d comes %v after the one before it, want %v at least", i+2, after, eighth)
			}
		}
	})
}

// An expired lease is not revived even if no worker has taken over, because the handler's context was cancelled
// (claim/C5).
func TestLease_IsNotRevived(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		lease := w.acquire(w.manager("worker-1"), task())
		rule := w.arm(control.Rule{Match: control.Match{Client: "worker-1"}, Do: "drop"})
		<-lease.Context().Done()
		w.disarm(rule)
		before := w.stored()
		w.resetRequests()
		if err := lease.Ensure(t.Context(), time.Second); !errors.Is(err, claim.ErrLost) {
			t.Errorf("ensure: %v, want ErrLost", err)
		}
		if err := lease.StartCall(t.Context()); !errors.Is(err, claim.ErrLost) {
			t.Errorf("call starting: %v, want ErrLost", err)
		}
		time.Sleep(time.Hour)
		w.wantRequests("worker-1")
		w.wantVersion(before)
	})
}

// A holder can still store its result after its lease has expired, if no other worker has taken over (claim/C4,
// C5).
func TestLease_StoresResultAfterExpiry(t *testing.T) {
	for _, write := range writes[2:] {
		t.Run(write.says, func(t *testing.T) {
			withEnv(t, func(t *testing.T, w *env) {
				lease := w.acquire(w.manager("worker-1"), task())
				rule := w.arm(control.Rule{Match: control.Match{Client: "worker-1"}, Do: "drop"})
				<-lease.Context().Done()
				w.disarm(rule)
				if err := write.write(t, t.Context(), lease); err != nil {
					t.Fatal(err)
				}
				if c := w.stored().Claim; !write.current(c) {
					t.Errorf("it left %+v", c)
				}
			})
		})
	}
}

// Ensure renews the lease only if less than the needed time remains (claim/C5).
func TestLease_Ensure(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		lease := w.acquire(w.manager("worker-1"), task())
		time.Sleep(50 * time.Second)
		w.resetRequests()
		if err := lease.Ensure(t.Context(), 240*time.Second); err != nil {
			t.Errorf("as much as is left: %v", err)
		}
		w.wantRequests("worker-1")
		if err := lease.Ensure(t.Context(), 241*time.Second); err != nil || lease.Remaining() != validity {
			t.Errorf("a second more: %v, %v left, want it renewed", err, lease.Remaining())
		}
		w.wantRequests("worker-1", "replace 200")
		if err := lease.Ensure(t.Context(), validity+1); !errors.Is(err, claim.ErrLost) {
			t.Errorf("more than a lease gives: %v, want ErrLost", err)
		}
	})
}

// A write that needs a valid lease is cancelled when the lease expires (claim/C5).
func TestStartCall_StopsWhenLeaseExpires(t *testing.T) {
	for _, write := range writes[:2] {
		t.Run(write.says, func(t *testing.T) {
			withEnv(t, func(t *testing.T, w *env) {
				asked := time.Now()
				lease := w.acquire(w.manager("worker-1"), task())
				time.Sleep(aMinute)
				w.arm(control.Rule{Match: control.Match{Client: "worker-1"}, Do: "silence"})
				if err := write.write(t, t.Context(), lease); !errors.Is(err, claim.ErrLost) {
					t.Errorf("%v, want ErrLost", err)
				}
				if ended := time.Since(asked); ended != validity {
					t.Errorf("it ended after %v, want %v", ended, validity)
				}
			})
		})
	}
}
