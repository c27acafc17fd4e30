package claim_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/test/support/race"
)

// These methods are the conditions in the table of Acquire's expected decisions.
func (s situation) tooOld() bool     { return s.notAfter == past }
func (s situation) idempotent() bool { return s.declaredKey && s.recordedKey }
func (s situation) free() bool       { return s.released || s.age.stale() }
func (s situation) windowPassed() bool {
	return s.window == past || s.window == present
}

// doubtful reports whether the stored claim leaves open that a call had an effect that was not recorded.
func (s situation) doubtful() bool {
	if s.status == claim.StatusFailed {
		return s.unknown
	}
	return s.recordedKey || s.callStarted || s.step != noSteps
}

// clean reports whether an unrecorded effect is ruled out. If the claim is doubtful, that takes either an operator's
// assertion about a failed claim, or a non-idempotent handler whose earlier step has finished (sameStepLater).
func (s situation) clean() bool {
	return !s.doubtful() || s.status == claim.StatusFailed && s.asserted || !s.declaredKey && s.step == sameStepLater
}

// row is one line of the decision table. The first row that matches a situation gives the expected result.
type row struct {
	says string
	fits func(s situation) bool
	want expectation
}

// expectation is the result that a row of the decision table expects. situation.written builds the claim that
// should be written.
type expectation struct {
	kind   claim.Kind
	reason string // the reason of a rejection, or of the failure that is written
	writes string // "", "first", "take over", "re-open" or "fail"
}

// decisions is the table of the claim protocol, written independently of Acquire.
var decisions = []row{
	{
		"nothing, message past notAfter: rejected TooOld", func(s situation) bool { return s.status == "" && s.tooOld() },
		expectation{claim.Rejected, message.TooOld, ""},
	},
	{
		"nothing: acquired, fence 1", func(s situation) bool { return s.status == "" },
		expectation{claim.Acquired, "", "first"},
	},
	{
		"another fingerprint: rejected IdempotencyKeyReused", func(s situation) bool { return !s.samePayload },
		expectation{claim.Rejected, message.IdempotencyKeyReused, ""},
	},
	{
		"message.run < claim.run: dropped", func(s situation) bool { return s.run < 2 },
		expectation{claim.Replaced, "", ""},
	},
	{
		"COMPLETED: done", func(s situation) bool { return s.status == claim.StatusCompleted },
		expectation{claim.Completed, "", ""},
	},
	{
		"CANCELLED: settle, no call", func(s situation) bool { return s.status == claim.StatusCancelled },
		expectation{claim.Cancelled, "", ""},
	},
	{
		"FAILED, message.run = claim.run: failed", func(s situation) bool { return s.status == claim.StatusFailed && s.run <= 2 },
		expectation{claim.Failed, "", ""},
	},
	{
		"FAILED, message.run > claim.run, past notAfter: rejected TooOld", func(s situation) bool { return s.status == claim.StatusFailed && s.tooOld() },
		expectation{claim.Rejected, message.TooOld, ""},
	},
	{
		"FAILED, message.run > claim.run, effect unknown and not asserted, non-idempotent on either side: failed OutcomeUnknown of this run",
		func(s situation) bool {
			return s.status == claim.StatusFailed && s.unknown && !s.asserted && !s.idempotent()
		},
		expectation{claim.Failed, message.OutcomeUnknown, "fail again"},
	},
	{
		"FAILED, message.run > claim.run, effect unknown, window passed: failed KeyWindowPassed of this run",
		func(s situation) bool { return s.status == claim.StatusFailed && !s.clean() && s.windowPassed() },
		expectation{claim.Failed, message.KeyWindowPassed, "fail again"},
	},
	{
		"FAILED, message.run > claim.run: re-opened", func(s situation) bool { return s.status == claim.StatusFailed },
		expectation{claim.Acquired, "", "re-open"},
	},
	{
		"IN_PROGRESS, lease is valid, not released: busy", func(s situation) bool { return !s.free() },
		expectation{claim.Busy, "", ""},
	},
	{
		"released, notBefore not reached: busy until notBefore", func(s situation) bool { return s.released && s.notBefore == future },
		expectation{claim.Busy, "", ""},
	},
	{
		"callStarted, or recorded idempotent and declared non-idempotent: failed OutcomeUnknown", func(s situation) bool { return s.callStarted || s.recordedKey && !s.declaredKey },
		expectation{claim.Failed, message.OutcomeUnknown, "fail"},
	},
	{
		"declared non-idempotent, with another non-idempotent step than recorded: failed OutcomeUnknown", func(s situation) bool { return !s.declaredKey && s.step == anotherStep },
		expectation{claim.Failed, message.OutcomeUnknown, "fail"},
	},
	{
		"a call may have been applied, window passed: failed KeyWindowPassed", func(s situation) bool { return !s.clean() && s.windowPassed() },
		expectation{claim.Failed, message.KeyWindowPassed, "fail"},
	},
	{
		"past notAfter: failed TooOld", func(s situation) bool { return s.tooOld() },
		expectation{claim.Failed, message.TooOld, "fail"},
	},
	{
		"starts ≥ maxAttempts: failed AttemptsExhausted", func(s situation) bool { return s.starts >= 8 },
		expectation{claim.Failed, message.AttemptsExhausted, "fail"},
	},
	{
		"otherwise: acquired, fence + 1", func(situation) bool { return true },
		expectation{claim.Acquired, "", "take over"},
	},
}

// written returns the claim that Acquire should write in this situation.
func (s situation) written(a expectation) claim.Claim {
	if a.writes == "first" {
		return claim.Claim{
			ID: "82f3", Status: claim.StatusInProgress, Run: s.run, Fence: 1, Owner: ours, LeaseSeconds: 300, TaskType: "customer.create",
			Fingerprint: "sha256:asked", Starts: 1,
			Attempts: []claim.Attempt{{Fence: 1, Owner: ours, At: requested}}, TTL: 2592000, Version: 1, KeySeconds: 85500,
			Journal: journal.Journal{
				Plan:    journal.Plan{Idempotent: s.declaredKey, NonIdempotent: s.declaredStep(), Steps: s.plan()},
				Pending: journal.Pending{Unrecorded: 1, FirstCallAt: requested},
			},
		}
	}
	c := *s.claim()
	if a.writes == "" {
		return c
	}
	c.Owner, c.Fence, c.Pending.Unrecorded, c.TTL = ours, 5, 5, 2592000
	c.Released, c.NotBefore = false, time.Time{}
	end := &c.Attempts[1].End
	if a.writes == "fail again" {
		c.Run = s.run
		if a.reason == message.KeyWindowPassed {
			c.Starts, c.Pending.Failures, c.Pending.CallStarted = 0, 0, false
		}
		return c
	}
	if a.writes == "fail" {
		c.Status = claim.StatusFailed
		if !s.doubtful() {
			c.Pending.Unrecorded = 0
		}
		if *end == "" {
			*end = "failed: " + a.reason
		}
		return c
	}
	if *end == "" {
		*end = "lease expired"
	}
	c.Plan.Idempotent, c.Plan.NonIdempotent, c.Plan.Steps, c.KeySeconds = s.declaredKey, s.declaredStep(), s.plan(), 85500
	if s.clean() {
		// FirstCallAt is reset, which starts a new key window, because more than half of the old window has passed.
		c.Pending.Unrecorded, c.Pending.FirstCallAt = 1, requested
	}
	c.Run = max(2, s.run)
	c.Starts++
	c.Attempts = append(c.Attempts, claim.Attempt{Fence: 5, Owner: ours, At: requested})
	if a.writes == "re-open" {
		c.Status, c.Failure = claim.StatusInProgress, nil
		c.Starts, c.Pending.Failures, c.Pending.CallStarted = 1, 0, false
		if s.unknown && s.asserted {
			c.ProvenRun = -1
		}
	}
	return c
}

// For every combination of stored claim and request, Acquire must agree with the decision table (C2, C3, C6, C7,
// C8, C10).
func TestAcquire_MatchesDecisionTable(t *testing.T) {
	race.Skip(t, "one goroutine does the work")
	hits := make([]int, len(decisions))
	for s := range everySituation {
		i := slices.IndexFunc(decisions, func(r row) bool { return r.fits(s) })
		hits[i]++
		next, v, write := s.acquire()
		if problem := s.differs(decisions[i].want, next, v, write); problem != "" {
			t.Fatalf("%+v\nrow %q: %s", s, decisions[i].says, problem)
		}
	}
	for i, n := range hits {
		if n == 0 {
			t.Errorf("no situation reached the row %q", decisions[i].says)
		}
	}
}

// differs describes how a result differs from a row's expectation.
func (s situation) differs(want expectation, next claim.Claim, v claim.State, write bool) string {
	if v.Kind != want.kind || write != (want.writes != "") {
		return fmt.Sprintf("%s, write %t, want %s, write %t", v.Kind, write, want.kind, want.writes != "")
	}
	if want.kind == claim.Rejected && v.Reason != want.reason || want.kind != claim.Rejected && v.Reason != "" {
		return fmt.Sprintf("rejected for %q, want %q", v.Reason, want.reason)
	}
	if s.status == "" && want.writes == "" {
		if !reflect.DeepEqual(next, claim.Claim{}) {
			return fmt.Sprintf("no claim existed, but the state has %+v", next)
		}
		return ""
	}
	if !reflect.DeepEqual(next, v.Claim) {
		return fmt.Sprintf("the state has %+v, but %+v is to be written", v.Claim, next)
	}
	if want.writes == "fail" || want.writes == "fail again" {
		f := next.Failure
		if f == nil || f.Reason != want.reason || f.Description == "" || f.Outcome != s.outcome(want.reason) {
			return fmt.Sprintf("failed with %+v, want %s with outcome %s", f, want.reason, s.outcome(want.reason))
		}
		next.Failure = nil
	}
	if want.writes == "fail again" {
		next.Failure = s.claim().Failure // the failure was already compared above
	}
	if record := s.written(want); !reflect.DeepEqual(next, record) {
		return fmt.Sprintf("\ngot  %+v\nwant %+v", next, record)
	}
	if want.kind == claim.Busy {
		return s.wrongWait(v.Wait)
	}
	if v.Wait != 0 {
		return fmt.Sprintf("wait %v, want none", v.Wait)
	}
	return ""
}

// outcome returns the effect that a failure should report: "none" if no call can have been made, and otherwise
// "unknown".
func (s situation) outcome(reason string) string {
	if s.idempotent() || s.callStarted || s.step != noSteps || reason == message.OutcomeUnknown || reason == message.KeyWindowPassed {
		return journal.EffectUnknown
	}
	return journal.EffectNone
}

// wrongWait reports a wait after which the claim would still be busy, or one that is more than a
// second too long. Ages are truncated to whole seconds.
func (s situation) wrongWait(wait time.Duration) string {
	if s.released {
		if wait != time.Minute {
			return fmt.Sprintf("wait %v, want a minute, until notBefore", wait)
		}
		return ""
	}
	stale := 305 * time.Second
	if age := s.age.duration() + wait; age <= stale || age > stale+time.Second {
		return fmt.Sprintf("wait %v, after which the record is %v old; stale after %v", wait, age, stale)
	}
	return ""
}

func TestAcquire_DoesNotModifyItsInput(t *testing.T) {
	race.Skip(t, "one goroutine does the work")
	for s := range everySituation {
		// Skipping starts == 7 halves the number of situations. The other half is enough for this test.
		if s.status == "" || s.starts == 7 {
			continue
		}
		stood := s.claim()
		next, _, write := claim.Acquire(stood, s.age.duration(), s.request(), ours, policy)
		if write {
			for i := range next.Attempts {
				next.Attempts[i].Owner = "somebody"
			}
		}
		if !reflect.DeepEqual(stood, s.claim()) {
			t.Fatalf("%+v: the input became %+v", s, stood)
		}
	}
}
