package claim_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// history simulates one claim under a random sequence of writes by Acquire, the claim's holder and the
// orchestrator.
type history struct {
	random  *rand.Rand
	now     time.Time
	current *claim.Claim
	at      time.Time // the time of the last write

	asserted bool // the last request asserted that nothing was applied
}

// Each write in a random sequence of writes to one claim must satisfy the invariants that do not depend on time.
func TestHistory_KeepsInvariants(t *testing.T) {
	for seed := range uint64(400) {
		h := history{random: rand.New(rand.NewPCG(seed, 0)), now: begun}
		for step := range 150 {
			before := h.current
			what, fromTake := h.step(step)
			if problem := broken(before, h.current, fromTake, h.asserted); problem != "" {
				t.Fatalf("seed %d, step %d, %s: %s\nbefore %+v\nafter  %+v", seed, step, what, problem, before, h.current)
			}
		}
	}
}

// step advances the test's clock by a random duration, and writes the claim once.
func (h *history) step(n int) (what string, fromTake bool) {
	h.now = h.now.Add(time.Duration(h.random.Int64N(int64(7 * time.Minute))))
	if h.current != nil && h.current.Status == claim.StatusInProgress && !h.current.Released && h.random.IntN(2) == 0 {
		next := *h.current
		what := h.ownerWrites(&next)
		h.write(next)
		return what, false
	}
	req := claim.Request{
		Identity: claim.Identity{ID: "82f3", TaskType: "customer.create", Fingerprint: "sha256:asked"},
		Replay:   claim.Replay{Run: 1 + h.random.IntN(4), Asserted: h.random.IntN(4) == 0},
		Handler:  claim.Handler{Plan: journal.Plan{Idempotent: h.random.IntN(3) > 0}, KeyWindow: journal.KeyWindow{Length: keyWindow, Margin: keyMargin}},
		Source:   claim.TaskQueue, NotAfter: begun.Add(20 * time.Hour), Now: func() time.Time { return h.now },
	}
	h.asserted = req.Asserted
	if h.random.IntN(10) == 0 {
		req.Fingerprint = "sha256:other"
	}
	next, v, write := claim.Acquire(h.current, h.now.Sub(h.at), req, fmt.Sprintf("worker/%d", n), policy)
	if write {
		h.write(next)
	}
	return fmt.Sprintf("acquisition of run %d: %s", req.Run, v.Kind), write
}

func (h *history) write(next claim.Claim) { h.current, h.at = &next, h.now }

// ownerWrites makes one of the writes that the holder of a valid lease may make.
func (h *history) ownerWrites(c *claim.Claim) string {
	switch h.random.IntN(12) {
	case 0:
		c.Status, c.Result = claim.StatusCompleted, &claim.Result{Ref: fmt.Sprint(h.random.Uint32())}
		return "complete"
	case 1:
		c.Status, c.Failure = claim.StatusFailed, &journal.Failure{Reason: message.DownstreamRejected, Outcome: []string{journal.EffectNone, journal.EffectUnknown}[h.random.IntN(2)]}
		return "fail"
	case 2, 3:
		if c.Pending.CallStarted {
			return "renew"
		}
		c.Released, c.NotBefore, c.Starts = true, h.now.Add(time.Minute), c.Starts-1
		return "release"
	case 4:
		c.Pending.CallStarted = !c.Plan.Idempotent
		return "call starting"
	}
	return "renew"
}

// broken returns the invariant that one write of a claim breaks, or "".
func broken(before, after *claim.Claim, fromTake, asserted bool) string {
	if after == nil {
		return ""
	}
	if n := len(after.Attempts); n > 32 || n > 0 && after.Attempts[0].Fence != 1 {
		return fmt.Sprintf("attempts keep the first and the newest 31, not %d that begin with fence %d", n, after.Attempts[0].Fence)
	}
	for i := 1; i < len(after.Attempts); i++ {
		if after.Attempts[i].Fence <= after.Attempts[i-1].Fence {
			return "C3: fences rise in the attempts"
		}
	}
	if before == nil || before == after {
		return ""
	}
	switch {
	case fromTake && after.Fence != before.Fence+1:
		return "C3: every write of Acquire raises the fence"
	case fromTake && after.Owner == before.Owner:
		return "C9: the owner is new at every Acquire"
	case after.Fence < before.Fence:
		return "C3: a fence never falls"
	case before.Status == claim.StatusCompleted && !reflect.DeepEqual(before, after):
		return "C2: a completed claim changed"
	case after.Fingerprint != before.Fingerprint || after.ID != before.ID:
		return "C7: the fingerprint changed"
	case after.Plan.Idempotent && !before.Plan.Idempotent && (before.Status != claim.StatusFailed && before.Pending.CallStarted || before.Status == claim.StatusFailed && !asserted && before.Failure.Outcome != journal.EffectNone):
		return "non-idempotent became idempotent while a call without a key may have had an effect"
	case after.Run < before.Run:
		return "a run never goes back"
	case before.Status == claim.StatusFailed && after.Status == claim.StatusInProgress && after.Run <= before.Run:
		return "a failed claim was acquired by the same run"
	case after.Status == claim.StatusInProgress && after.Starts > policy.MaxStarts:
		return "C8: more starts than are allowed"
	case fromTake && before.Status == claim.StatusInProgress && before.Pending.CallStarted && after.Status == claim.StatusInProgress:
		return "a claim was acquired whose non-idempotent call had started"
	}
	return ""
}

func TestAttempts_KeepFirstAndNewest31(t *testing.T) {
	lasting := policy
	lasting.MaxStarts = 1000
	c := held()
	for fence := int64(2); fence <= 100; fence++ {
		next, v, _ := claim.Acquire(c, time.Hour, request(), fmt.Sprintf("worker/%d", fence), lasting)
		if v.Kind != claim.Acquired {
			t.Fatalf("fence %d: %s", fence, v.Kind)
		}
		c = &next
		if want := min(fence, 32); int64(len(c.Attempts)) != want {
			t.Fatalf("after %d acquisitions %d attempts are kept, want %d", fence, len(c.Attempts), want)
		}
	}
	if first := c.Attempts[0]; first.Fence != 1 || first.Owner != theirs || first.End != "lease expired" {
		t.Errorf("the first is %+v", first)
	}
	for i, a := range c.Attempts[1:] {
		if fence := int64(70 + i); a.Fence != fence || a.Owner != fmt.Sprintf("worker/%d", fence) {
			t.Errorf("attempt %d is %+v, want fence %d", i+1, a, fence)
		}
	}
	if last := c.Attempts[31]; last.Fence != 100 || last.End != "" {
		t.Errorf("the last is %+v, want fence 100, still open", last)
	}
}

// When a worker with another lease length takes over, the previous length is kept with the
// previous attempt.
func TestAttempts_RecordChangedLease(t *testing.T) {
	shorter := policy
	shorter.Lease = 10 * time.Second
	second, _, _ := claim.Acquire(held(), time.Hour, request(), "worker/2", policy)
	third, _, _ := claim.Acquire(&second, time.Hour, request(), "worker/3", shorter)
	fourth, v, _ := claim.Acquire(&third, time.Hour, request(), "worker/4", policy)
	if v.Kind != claim.Acquired {
		t.Fatal(v.Kind)
	}
	var kept []int
	for _, a := range fourth.Attempts {
		kept = append(kept, a.Lease)
	}
	if want := []int{0, 300, 10, 0}; !slices.Equal(kept, want) || fourth.LeaseSeconds != 300 {
		t.Errorf("leases %v and %d, want %v and 300", kept, fourth.LeaseSeconds, want)
	}
	if second.Attempts[1].Lease != 0 {
		t.Error("what was read is changed")
	}
}
