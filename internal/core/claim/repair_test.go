package claim_test

import (
	"fmt"
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// withPayload changes a request so that it comes from an existing queue and has another payload.
func withPayload(name string) func(*claim.Request) {
	return func(r *claim.Request) { r.Fingerprint, r.Source = "sha256:"+name, claim.ExistingQueue }
}

func asRepair(r *claim.Request)   { r.Repair, r.Resumes = &claim.Repair{By: "ada"}, true }
func asResubmit(r *claim.Request) { r.Resubmitted, r.Resumes = true, true }

func failedWith(reason, effect string) func(*claim.Claim) {
	return func(c *claim.Claim) {
		c.Status, c.Failure = claim.StatusFailed, &journal.Failure{Reason: reason, Outcome: effect}
	}
}

// rejectedRun returns the claim after a request has acquired it, and the downstream has rejected its call.
func rejectedRun(t *testing.T, c *claim.Claim, change ...func(*claim.Request)) *claim.Claim {
	t.Helper()
	next, s, _ := claim.Acquire(c, 0, request(change...), "owner", policy)
	if s.Kind != claim.Acquired {
		t.Fatalf("got %v %s", s.Kind, s.Reason)
	}
	next.Fail(journal.Failure{Reason: message.DownstreamRejected, Outcome: next.EffectIfNotApplied()})
	return &next
}

// A payload can be replaced only if the failed claim proves that no call was applied. An assertion is no proof
// (claim/C20).
func TestRepair_NeedsProofOfNoEffect(t *testing.T) {
	inDoubt := held(failedWith(message.AttemptsExhausted, journal.EffectUnknown), firstCall(requested))
	asserted := rejectedRun(t, inDoubt, ofRun(2), withAssertion)
	atLimit := held(failed)
	for n := range claim.MaxRepairs {
		atLimit = rejectedRun(t, atLimit, ofRun(n+2), withPayload(fmt.Sprint(n)), asRepair)
	}
	for name, test := range map[string]struct {
		claim *claim.Claim
		why   string
	}{
		"rejected":                    {held(failed), ""},
		"rejected twice":              {rejectedRun(t, held(failed), ofRun(2)), ""},
		"a needless assertion":        {rejectedRun(t, held(failed), ofRun(2), withAssertion), ""},
		"running":                     {held(), "has not failed"},
		"completed":                   {held(completed), "COMPLETED"},
		"cancelled":                   {held(failed, func(c *claim.Claim) { c.CancelRequested = true }), "cancelled"},
		"a finished step":             {held(failedWith(message.DownstreamRejected, journal.EffectPartial)), "was applied"},
		"compensated":                 {held(failedWith(message.WorkflowFailed, journal.EffectCompensated)), "was applied"},
		"resolved":                    {held(failed, func(c *claim.Claim) { c.Resolutions = make([]journal.Resolution, 1) }), "resolved"},
		"in doubt":                    {inDoubt, "may have been applied"},
		"in doubt in an earlier run":  {rejectedRun(t, inDoubt, ofRun(2)), "may have been applied"},
		"asserted":                    {asserted, "assertion"},
		"asserted two runs ago":       {rejectedRun(t, asserted, ofRun(3)), "assertion"},
		"replayed by release c3542ac": {held(failed, func(c *claim.Claim) { c.Run = 2 }), "earlier release"},
		"created by a replay":         {rejectedRun(t, nil, ofRun(2)), "assertion"},
		"too many repairs":            {atLimit, "limit"},
	} {
		if err := test.claim.Repairable(); (err == nil) != (test.why == "") || err != nil && !strings.Contains(err.Error(), test.why) {
			t.Errorf("%s: got %v, want %q", name, err, test.why)
		}
		req := request(ofRun(test.claim.Run+1), withPayload("new"), asRepair, withAssertion)
		if _, s, write := claim.Acquire(test.claim, 0, req, "owner", policy); (s.Kind == claim.Acquired) != (test.why == "") || write != (test.why == "") {
			t.Errorf("%s: the repair is %v, and writes: %t", name, s.Kind, write)
		}
	}
}

// A repaired task starts with an empty journal and new idempotency keys (claim/C20).
func TestRepair_StartsAnEmptyJournalUnderNewKeys(t *testing.T) {
	old := held(failed, func(c *claim.Claim) {
		c.Workflow = &journal.Workflow{Entries: []journal.Entry{{Name: "quote", Kind: journal.KindRead}, {Name: "vote", Kind: journal.KindSignal}}}
		c.Signals = []journal.Signal{vote("consumed"), vote("waiting")}
	})
	next, s, _ := claim.Acquire(old, 0, request(ofRun(2), withPayload("new"), asRepair, func(r *claim.Request) { r.Plan, r.Repair.Run = journal.NoStep(), 2 }), "owner", policy)
	if s.Kind != claim.Acquired || next.Fingerprint != "sha256:new" || len(next.Workflow.Entries) > 0 || next.Key("82f3", "") == old.Key("82f3", "") {
		t.Fatalf("%v: %+v", s.Kind, next)
	}
	if signal, arrived := next.SignalAt(0, "vote"); arrived || next.FindSignal("consumed") == nil {
		t.Errorf("the first wait gets %q of %+v", signal.ID, next.Signals)
	}
	if want := (claim.Repair{Run: 2, At: requested, Fingerprint: old.Fingerprint, By: "ada"}); len(next.Repairs) != 1 || next.Repairs[0] != want {
		t.Errorf("history: %+v", next.Repairs)
	}
}

// After a repair, a workflow ignores only the signals that were sent before the repair's run (claim/C20). Here the
// repair started run 2, which failed before a worker saw it. Run 3 must still get the signal from run 2.
func TestRepair_WithholdsOnlySignalsOfEarlierRuns(t *testing.T) {
	for run, want := range map[int]bool{1: false, 2: true, 3: true} {
		signal := journal.Signal{ID: "1", Name: "vote", Run: run}
		store := func(c *claim.Claim) *claim.Claim {
			next, _ := claim.Signal(c, executionFor(request()), signal, policy)
			return &next
		}
		repair := func(c *claim.Claim) *claim.Claim {
			next, _, _ := claim.Acquire(c, 0, request(ofRun(3), withPayload("new"), asRepair, func(r *claim.Request) { r.Plan, r.Repair.Run = journal.NoStep(), 2 }), "owner", policy)
			return &next
		}
		for order, c := range map[string]*claim.Claim{"before": repair(store(held(failed))), "after": store(repair(held(failed)))} {
			if _, arrived := c.SignalAt(0, "vote"); arrived != want {
				t.Errorf("a signal of run %d that is stored %s the repair arrives: %t", run, order, arrived)
			}
		}
	}
}

// After a repair, a message with the replaced payload or an unrelated payload makes no call (claim/C7, C20, C21).
func TestRepair_DecidesOtherMessages(t *testing.T) {
	repaired := rejectedRun(t, held(failed), ofRun(2), withPayload("new"), asRepair)
	onQueue := func(r *claim.Request) { r.Source = claim.ExistingQueue }
	running, partial := *repaired, *repaired
	running.Status, running.Failure = claim.StatusInProgress, nil
	failedWith(message.DownstreamRejected, journal.EffectPartial)(&partial)
	for name, test := range map[string]struct {
		claim *claim.Claim
		req   claim.Request
		want  claim.Kind
	}{
		"the original":                         {repaired, request(), claim.Replaced},
		"a resend after the repair has failed": {repaired, request(onQueue), claim.Rejected},
		"a resend while it runs":               {&running, request(onQueue), claim.Replaced},
		"a resend after an effect":             {&partial, request(onQueue), claim.Replaced},
		"a concurrent plain replay":            {repaired, request(ofRun(2)), claim.Replaced},
		"a later replay of it":                 {repaired, request(ofRun(3)), claim.Rejected},
		"the same repair":                      {repaired, request(ofRun(2), withPayload("new"), asRepair), claim.Failed},
		"a concurrent repair":                  {repaired, request(ofRun(2), withPayload("other"), asRepair), claim.Rejected},
		"a replay without a repair":            {held(failed), request(ofRun(2), withPayload("new")), claim.Rejected},
		"a lagging replica":                    {held(), request(ofRun(2), withPayload("new"), asRepair), claim.Busy},
		"past notAfter":                        {held(failed), request(ofRun(2), withPayload("new"), asRepair, tooLate), claim.Rejected},
		"a repair without its claim":           {nil, request(ofRun(2), withPayload("new"), asRepair), claim.Rejected},
	} {
		if _, s, write := claim.Acquire(test.claim, 0, test.req, "owner", policy); s.Kind != test.want || write {
			t.Errorf("%s: got %v, write %t; want %v", name, s.Kind, write, test.want)
		}
	}
}

// An operator replaces an execution's payload (a repair), but a step is resolved before a worker can store the
// repair. The repaired run must fail without a call (claim/C20).
func TestRepair_OfAnExecutionEndsItsRunAfterAResolve(t *testing.T) {
	resolved := held(failedWith(message.StepResolved, journal.EffectPartial))
	req := request(ofRun(2), asRepair, func(r *claim.Request) { r.Fingerprint = "sha256:new" })
	next, s, write := claim.Acquire(resolved, 0, req, "owner", policy)
	if s.Kind != claim.Failed || !write || next.Run != 2 || next.Fingerprint != resolved.Fingerprint || next.Effect() != journal.EffectPartial {
		t.Fatalf("%v, write %t: %+v", s.Kind, write, next)
	}
	for want, c := range map[claim.Kind]*claim.Claim{claim.Failed: &next, claim.Completed: held(completed), claim.Cancelled: held(cancelled)} {
		if _, s, write := claim.Acquire(c, 0, req, "owner", policy); s.Kind != want || write {
			t.Errorf("got %v, write %t; want %v", s.Kind, write, want)
		}
	}
}

// If another tool resubmits a dead letter, the failed task runs again, but only once. It does not run again if a replay
// would need an operator's assertion (claim/C22).
func TestResubmit_ReopensOnceAndOnlyWithoutAnAssertion(t *testing.T) {
	reopened := rejectedRun(t, held(failed), ofRun(2), asResubmit)
	for name, c := range map[string]*claim.Claim{"again": reopened, "in doubt": held(nonIdempotent, failedWith(message.OutcomeUnknown, journal.EffectUnknown))} {
		if _, s, write := claim.Acquire(c, 0, request(ofRun(2), asResubmit), "owner", policy); s.Kind != claim.Failed || write {
			t.Errorf("%s: got %v, write %t", name, s.Kind, write)
		}
	}
}
