package claim_test

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/claim"
)

// look is what the orchestrator knows of run 2 of the execution.
func look(change ...func(*claim.Execution)) claim.Execution {
	l := claim.Execution{ID: "82f3", TaskType: "customer.create", Fingerprint: "sha256:asked", Run: 2, NotAfter: asked.Add(time.Hour), Now: asked}
	for _, f := range change {
		f(&l)
	}
	return l
}

func deadLetter(l *claim.Execution) { l.DeadLetter = "MaxDeliveryCountExceeded" }
func late(l *claim.Execution)       { l.NotAfter = asked.Add(-time.Second) }

// The rows of E4 (a dead letter was seen) and E5 (the execution is old), the first
// that fits; reasons of what is written are in brackets.
func TestEveryClaimIsExaminedByTheTable(t *testing.T) { // E4 E5
	keyed := situation{stands: claim.StatusInProgress, sameAsk: true, age: pastMargin, recordedKey: true, starts: 2, notBefore: present, window: future}
	with := func(change func(*situation)) *claim.Claim {
		s := keyed
		change(&s)
		return s.claim()
	}
	earlier := with(func(s *situation) { s.stands = claim.StatusFailed })
	earlier.Run = 1
	type verdict struct {
		found  claim.Finding
		writes string
	}
	for _, test := range []struct {
		says       string
		stands     *claim.Claim
		age        age
		reconciler verdict // E5
		letter     verdict // E4
		tooLate    verdict // E5, past notAfter
	}{
		{"COMPLETED", with(func(s *situation) { s.stands = claim.StatusCompleted }), pastMargin, verdict{claim.FoundCompleted, ""}, verdict{claim.FoundCompleted, ""}, verdict{claim.FoundCompleted, ""}},
		{"CANCELLED", with(func(s *situation) { s.stands = claim.StatusCancelled }), pastMargin, verdict{claim.FoundCancelled, ""}, verdict{claim.FoundCancelled, ""}, verdict{claim.FoundCancelled, ""}},
		{"FAILED of this run", with(func(s *situation) { s.stands = claim.StatusFailed }), pastMargin, verdict{claim.FoundFailed, ""}, verdict{claim.FoundFailed, ""}, verdict{claim.FoundFailed, ""}},
		{"lease stands", with(func(*situation) {}), atMarginEnd, verdict{claim.FoundRunning, ""}, verdict{claim.FoundRunning, ""}, verdict{claim.FoundRunning, ""}},
		{"released, notBefore to come", with(func(s *situation) { s.released, s.notBefore = true, future }), pastMargin, verdict{claim.FoundRunning, ""}, verdict{claim.FoundRunning, ""}, verdict{claim.FoundRunning, ""}},
		{"keyless and callStarted", with(func(s *situation) { s.recordedKey, s.callStarted = false, true }), pastMargin, verdict{claim.FoundFailed, claim.OutcomeUnknown}, verdict{claim.FoundFailed, claim.OutcomeUnknown}, verdict{claim.FoundFailed, claim.OutcomeUnknown}},
		{"stale", with(func(*situation) {}), pastMargin, verdict{claim.FoundAbandoned, ""}, verdict{claim.FoundFailed, "MaxDeliveryCountExceeded"}, verdict{claim.FoundFailed, claim.TooOld}},
		{"released", with(func(s *situation) { s.released = true }), atMarginEnd, verdict{claim.FoundAbandoned, ""}, verdict{claim.FoundFailed, "MaxDeliveryCountExceeded"}, verdict{claim.FoundFailed, claim.TooOld}},
		{"FAILED of an earlier run", earlier, pastMargin, verdict{claim.FoundAbandoned, ""}, verdict{claim.FoundFailed, "MaxDeliveryCountExceeded"}, verdict{claim.FoundFailed, claim.TooOld}},
		{"nothing", nil, pastMargin, verdict{claim.FoundAbandoned, ""}, verdict{claim.FoundFailed, "MaxDeliveryCountExceeded"}, verdict{claim.FoundFailed, claim.TooOld}},
	} {
		for _, by := range []struct {
			what string
			look claim.Execution
			want verdict
		}{
			{"the reconciler", look(), test.reconciler}, {"a dead letter", look(deadLetter), test.letter}, {"the reconciler, too late", look(late), test.tooLate},
		} {
			next, found, write := claim.Examine(test.stands, test.age.duration(), by.look, ours, terms)
			if found != by.want.found || write != (by.want.writes != "") {
				t.Errorf("%s, %s: %s, write %t, want %s %q", test.says, by.what, found, write, by.want.found, by.want.writes)
				continue
			}
			if !write {
				continue
			}
			if next.Status != claim.StatusFailed || next.Run != 2 || next.Failure.Reason != by.want.writes || next.Owner != ours {
				t.Errorf("%s, %s: writes %+v, failure %+v", test.says, by.what, next, next.Failure)
			}
			if test.stands != nil && next.Fence != test.stands.Fence+1 || test.stands == nil && (next.Fence != 1 || next.Fingerprint != "sha256:asked") {
				t.Errorf("%s, %s: fence %d, fingerprint %s", test.says, by.what, next.Fence, next.Fingerprint)
			}
		}
	}
}

// A run that nobody took ends without an effect of its own, but what an earlier one
// may have done is not known any better for it: a third run must not begin as if it
// were.
func TestADeadRunDoesNotForgetWhatAnEarlierOneMayHaveDone(t *testing.T) { // E4 W1
	s := situation{stands: claim.StatusFailed, sameAsk: true, recordedKey: true, starts: 2, notBefore: present, window: future, unknown: true}
	earlier := s.claim()
	earlier.Run = 1
	for says, l := range map[string]claim.Execution{"a dead letter": look(deadLetter), "too late": look(late)} {
		next, found, write := claim.Examine(earlier, s.age.duration(), l, ours, terms)
		if found != claim.FoundFailed || !write || next.Failure.Outcome != claim.EffectUnknown {
			t.Errorf("%s: %s, write %t, failure %+v, want it failed with outcome unknown", says, found, write, next.Failure)
		}
	}
}

// A keyless claim whose steps were announced one by one has effects, and they are
// on record.
func TestStepsThatAreKeptAreNotNothing(t *testing.T) { // E4
	s := situation{stands: claim.StatusInProgress, sameAsk: true, age: pastMargin, starts: 2, notBefore: present, window: future}
	c := s.claim()
	c.Steps = claim.Steps{"customer": {Ref: "/customers/7"}}
	if next, _, _ := claim.Examine(c, s.age.duration(), look(deadLetter), ours, terms); next.Failure == nil || next.Failure.Outcome == claim.EffectNone {
		t.Errorf("failed with %+v", next.Failure)
	}
}

func TestCancel_StopsEveryUnfinishedClaim(t *testing.T) { // C12 C13 E8
	const live, expired = 305 * time.Second, 306 * time.Second
	clean := func(c *claim.Claim) { c.Pending.Unrecorded = 0 }
	for name, test := range map[string]struct {
		current *claim.Claim
		age     time.Duration
		status  claim.Status
		fence   int64
		effect  string
		write   bool
	}{
		"no claim":                  {nil, 0, claim.StatusCancelled, 1, claim.EffectNone, true},
		"expired before a call":     {held(keyless), expired, claim.StatusCancelled, 2, claim.EffectNone, true},
		"expired in a call":         {held(keyless, callStarted), expired, claim.StatusCancelled, 2, claim.EffectUnknown, true},
		"expired, idempotent":       {held(), expired, claim.StatusCancelled, 2, claim.EffectUnknown, true},
		"released, nothing applied": {held(released, clean), 0, claim.StatusCancelled, 2, claim.EffectNone, true},
		"released by an old worker": {held(released), 0, claim.StatusCancelled, 2, claim.EffectUnknown, true},
		"leased":                    {held(), live, claim.StatusInProgress, 1, claim.EffectUnknown, true},
		"replayed":                  {held(failed), 0, claim.StatusCancelled, 2, claim.EffectNone, true},
		"failed in this run":        {held(failed, func(c *claim.Claim) { c.Run = 2 }), 0, claim.StatusFailed, 1, claim.EffectNone, true},
		"completed":                 {held(completed), 0, claim.StatusCompleted, 1, claim.EffectApplied, false},
	} {
		next, write := claim.Cancel(test.current, test.age, look(), ours, terms)
		if write != test.write || next.Status != test.status || next.Fence != test.fence || next.Effect() != test.effect {
			t.Errorf("%s: write %t, %s, fence %d, effect %s", name, write, next.Status, next.Fence, next.Effect())
		}
		if _, again := claim.Cancel(&next, 0, look(), ours, terms); again {
			t.Errorf("%s: a repeated cancel writes again", name)
		}
		if _, v, _ := claim.Acquire(&next, expired, asking(ofRun(3)), ours, terms); v.Kind == claim.Acquired || v.Kind == claim.Rejected {
			t.Errorf("%s: the next delivery is %s", name, v.Kind)
		}
	}
}

// A worker that is on its way is fenced by the orchestrator as by another worker.
func TestTheOrchestratorsWritesCountAsANewerGrant(t *testing.T) { // C4 E4
	inWorld(t, func(t *testing.T, w *world) {
		lease := w.grant(w.desk("worker-1"), task())
		w.hub.Isolate("worker-1")
		time.Sleep(10 * time.Minute)
		w.hub.Rejoin("worker-1")
		found, stands, err := w.desk("orchestrator").Examine(t.Context(), look(deadLetter, func(l *claim.Execution) { l.Run, l.Now, l.NotAfter = 1, time.Now(), time.Now().Add(time.Hour) }))
		if err != nil || found != claim.FoundFailed || stands.Fence != 2 {
			t.Fatalf("%s, fence %d, %v", found, stands.Fence, err)
		}
		if _, err := lease.Complete(t.Context(), done(t)); !errors.Is(err, claim.ErrFenced) {
			t.Errorf("a zombie completes what was failed: %v, want ErrFenced", err)
		}
		if v := w.answer(w.desk("worker-2"), task(again)); v.Kind != claim.Failed {
			t.Errorf("%s, want the failure to be told", v.Kind)
		}
	})
}

// Whatever becomes of the answer, it is written once.
func TestWhatIsDecidedOverAClaimIsWrittenOnce(t *testing.T) { // C9 C10 E4
	for _, fault := range []control.Rule{
		{When: "after", Do: "drop", Times: 1}, {Do: "drop", Times: 1}, {When: "after", Do: "answer", Status: http.StatusServiceUnavailable, Times: 1}, {Do: "answer", Status: http.StatusConflict, Times: 1},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			fault.Match = control.Match{Operation: "create", Client: "orchestrator"}
			w.arm(fault)
			now := time.Now()
			found, stands, err := w.desk("orchestrator").Examine(t.Context(), look(deadLetter, func(l *claim.Execution) { l.Now, l.NotAfter = now, now.Add(time.Hour) }))
			if err != nil || found != claim.FoundFailed || w.stands().Claim.Nonce != stands.Nonce || stands.Fence != 1 {
				t.Errorf("%s %s: %s, %+v, %v", fault.When, fault.Do, found, stands, err)
			}
		})
	}
}

func TestAFailedClaimIsResolvedAsAppliedOnce(t *testing.T) { // E7
	inWorld(t, func(t *testing.T, w *world) {
		lease := w.grant(w.desk("worker-1"), task())
		if _, err := lease.Fail(t.Context(), claim.Failure{Reason: claim.OutcomeUnknown, Outcome: claim.EffectUnknown}); err != nil {
			t.Fatal(err)
		}
		d := w.desk("orchestrator")
		for says, ask := range map[string]struct {
			id  string
			run int
		}{"a run that has not failed": {"82f3", 2}, "what nobody has claimed": {"91aa", 1}} {
			if _, err := d.Resolve(t.Context(), ask.id, claim.ResolveRequest{Run: ask.run, Ref: "r", All: true}); !errors.As(err, new(claim.ResolveError)) {
				t.Errorf("%s is resolved: %v, want a ResolveError", says, err)
			}
		}
		for range 2 {
			stands, err := d.Resolve(t.Context(), "82f3", claim.ResolveRequest{Run: 1, Ref: "r", All: true})
			if err != nil || stands.Status != claim.StatusCompleted || stands.Fence != 2 || stands.Failure != nil {
				t.Errorf("%+v, %v", stands, err)
			}
		}
		if v := w.answer(w.desk("worker-2"), task(again)); v.Kind != claim.Completed {
			t.Errorf("%s, want the result to be told", v.Kind)
		}
	})
}
