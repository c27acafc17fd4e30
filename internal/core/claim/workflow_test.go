package claim_test

import (
	"encoding/json/v2"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

const day = 24 * time.Hour

// carriedBy changes a request so that it comes from a workflow's message with the given id.
func carriedBy(id string) func(*claim.Request) {
	return func(r *claim.Request) { r.Plan, r.Carrier = journal.NoStep(), id }
}

func acquiredAt(t *testing.T, c *claim.Claim, now time.Time, change ...func(*claim.Request)) claim.Claim {
	t.Helper()
	req := request(append([]func(*claim.Request){carriedBy("task")}, change...)...)
	req.Now = func() time.Time { return now }
	next, state, _ := claim.Acquire(c, time.Hour, req, ours, policy)
	if state.Kind != claim.Acquired {
		t.Fatalf("%s %s %+v, want it acquired", state.Kind, state.Reason, next.Failure)
	}
	return next
}

// charged returns the claim of a running workflow that has finished one step.
func charged(t *testing.T) claim.Claim {
	c := acquiredAt(t, nil, requested)
	c.Record(journal.Entry{Name: "charge", Value: `{"amount":10.50}`})
	return c
}

func begin(c *claim.Claim, step handler.Step, undoes int) {
	step.Idempotent = true
	c.BeginStep(journal.NextStep(step, undoes), journal.KeyWindow{Length: day}, time.Second, requested)
}

// waitFor makes the holder wait for the signal "vote".
func waitFor(c *claim.Claim, d time.Duration) {
	c.Suspend(journal.Timer{Name: "vote", Kind: journal.KindSignal, Until: requested.Add(d)}, policy, requested)
	c.Release(journal.Pause{Until: requested.Add(d), Suspended: true, NothingApplied: true})
}

// After a takeover, a workflow's pending step is still the step that the claim records (claim/C16).
func TestWorkflow_TakeoverIsBoundToTheRecordedStep(t *testing.T) {
	c := acquiredAt(t, nil, requested)
	begin(&c, handler.Step{Name: "charge"}, 0)
	c = acquiredAt(t, &c, requested, func(r *claim.Request) { r.Plan = journal.NextStep(handler.Step{Name: "other"}, 0) })
	if name, _, binding := c.Binding(); name != "charge" || !binding || c.EffectIfNotApplied() != journal.EffectUnknown {
		t.Errorf("pending %q, binding %t, effect %s", name, binding, c.EffectIfNotApplied())
	}
	fixedList := request(dueInADay)
	if _, state, _ := claim.Acquire(&c, time.Hour, fixedList, theirs, policy); state.Reason != claim.WaitHandlerChanged {
		t.Errorf("a handler that is no workflow: %s %s", state.Kind, state.Reason)
	}
}

// A workflow's claim is retained beyond the delivery of its last scheduled message (claim/C18).
func TestWorkflow_ClaimOutlastsItsLastTimer(t *testing.T) {
	c, end := charged(t), requested.Add(100*day)
	waitFor(&c, 100*day)
	want := int((100*day + policy.Retention) / time.Second)
	if c.TTL != want || !c.LastsUntil(requested).Equal(end.Add(message.TaskLifetime)) {
		t.Errorf("retained for %d s, until %v; want %d s", c.TTL, c.LastsUntil(requested), want)
	}
	if _, found, _ := claim.Examine(&c, 0, claim.Execution{Run: 1, NotAfter: requested, Now: end}, theirs, policy); found != claim.FoundAbandoned {
		t.Errorf("after the execution's own notAfter, the reconciler finds %s", found)
	}
	acquiredAt(t, &c, end) // a worker can also acquire the claim after the original notAfter

	early := signalled(t, &c, "1")
	if early = acquiredAt(t, &early, requested); early.TTL < want {
		t.Errorf("after an early signal it is retained for %d s, but the timer is still scheduled", early.TTL)
	}
}

// If a workflow's claim is lost, its scheduled message is rejected instead of starting the workflow again
// (claim/C18).
func TestWorkflow_TimerNeverStartsTheTaskAgain(t *testing.T) {
	// The request carries an operator's assertion that nothing was applied. That must not allow a restart, because
	// the workflow has run steps since the assertion.
	timer := request(carriedBy("task"), func(r *claim.Request) { r.Resumes, r.Asserted = true, true })
	for name, current := range map[string]*claim.Claim{"no claim": nil, "a signal has recreated the claim": new(signalled(t, nil, "1"))} {
		if _, state, write := claim.Acquire(current, 0, timer, ours, policy); state.Reason != message.ClaimMissing || write {
			t.Errorf("%s: %s %s, written %t", name, state.Kind, state.Reason, write)
		}
		next, _, _ := claim.Examine(current, 0, claim.Execution{Run: 1, DeadLetter: message.ClaimMissing, Now: requested}, theirs, policy)
		if next.Effect() != journal.EffectUnknown || next.Replay(requested) != claim.ReplayNeedsAssertion {
			t.Errorf("%s: its dead letter leaves the effect %s", name, next.Effect())
		}
	}
}

// A workflow's message is not dropped if it may be the only message left to continue the workflow (claim/C18).
func TestSuperseded_KeepsEveryMessageThatMayBeTheLast(t *testing.T) {
	woken := charged(t)
	waitFor(&woken, day)
	woken = signalled(t, &woken, "0")
	held := acquiredAt(t, &woken, requested, carriedBy("wake-up"), func(r *claim.Request) { r.Signals = 1 })
	held.Record(journal.Entry{Name: "vote", Kind: journal.KindSignal})
	waiting, failed, overtaken := held, held, acquiredAt(t, &woken, requested, carriedBy("earlier timer"))
	waitFor(&waiting, day)
	failed.Fail(journal.Failure{Outcome: journal.EffectPartial})
	overtaken.Fail(journal.Failure{Outcome: journal.EffectPartial})
	for name, test := range map[string]struct {
		claim   claim.Claim
		id      string
		signals int
		after   time.Duration
		want    bool
	}{
		"an earlier timer":               {waiting, "task", 0, 0, true},
		"an earlier timer, if it failed": {failed, "task", 0, 0, true},
		"the carrier":                    {waiting, "wake-up", 0, 0, false},
		"the carrier, if it failed":      {failed, "wake-up", 0, 0, false},
		"the wait is over":               {waiting, "task", 0, day, false},
		"the holder may have no message": {held, "task", 0, 0, false},
		"a wake-up":                      {signalled(t, &waiting, "1"), "second wake-up", 2, 0, false},
		"a wake-up, on a stale read":     {waiting, "second wake-up", 2, 0, false},
		"overtaken, and it failed":       {overtaken, "wake-up", 1, 0, false},
	} {
		if got := test.claim.Superseded(test.id, test.signals, requested.Add(test.after)); got != test.want {
			t.Errorf("%s: superseded %t", name, got)
		}
	}
}

func failedAt(t *testing.T, step handler.Step, undoes int) claim.Claim {
	c := charged(t)
	if begin(&c, step, undoes); undoes > 0 {
		c.Edit().Undoing = "declined"
	}
	c.Fail(journal.Failure{Reason: message.KeyWindowPassed, Outcome: journal.EffectUnknown})
	return c
}

// Once its compensations have started, no resolve can complete a workflow (claim/C19, C15).
func TestResolve_CompensationNeverCompletesAWorkflow(t *testing.T) {
	c := failedAt(t, handler.Step{Name: "refund"}, 1)
	if _, write, err := claim.Resolve(c, claim.ResolveRequest{Run: 1, All: true}, theirs, policy); write || err == nil {
		t.Errorf("a resolve of all: written %t, %v", write, err)
	}
	c, _, err := claim.Resolve(c, claim.ResolveRequest{Run: 1, Ref: "re_1"}, theirs, policy)
	if err != nil || c.Status != claim.StatusFailed || c.FinalEffect() != journal.EffectCompensated {
		t.Errorf("%s with %+v, %v", c.Status, c.Workflow, err)
	}
	if c = acquiredAt(t, &c, requested, ofRun(2)); c.Workflow.Undoing == "" {
		t.Error("after the replay, a step could follow the compensation")
	}
}

// A resolve stores the result of a workflow's failed step once, and a repeat never resolves another step
// (claim/C15).
func TestResolve_WorkflowStep(t *testing.T) {
	c := failedAt(t, handler.Step{Name: "ship", NeedsValue: true}, 0)
	resolve := func(r claim.ResolveRequest, wantWrite bool, wantErr string) {
		t.Helper()
		r.Run, r.Ref = c.Run, "parcel"
		next, write, err := claim.Resolve(c, r, theirs, policy)
		if write != wantWrite || (err == nil) != (wantErr == "") || err != nil && !strings.Contains(err.Error(), wantErr) {
			t.Fatalf("%+v: written %t, %v; want %t, %q", r, write, err, wantWrite, wantErr)
		}
		c = next
	}
	one, two := []byte("1"), []byte("2")
	resolve(claim.ResolveRequest{}, false, "the value")
	resolve(claim.ResolveRequest{Step: "charge", Value: one}, false, `failed at step "ship"`)
	resolve(claim.ResolveRequest{Value: one}, true, "")
	resolve(claim.ResolveRequest{Value: one}, false, "")
	resolve(claim.ResolveRequest{Step: "ship", Value: two}, true, "")
	if c.Status != claim.StatusFailed || len(c.Workflow.Entries) != 2 || string(c.ResultOf("ship").Value) != "2" || c.Replay(requested) != claim.ReplaySafe {
		t.Fatalf("%s with %+v, replay %v", c.Status, c.Workflow.Entries, c.Replay(requested))
	}

	c = acquiredAt(t, &c, requested, ofRun(2))
	begin(&c, handler.Step{Name: "mail"}, 0)
	c.Fail(journal.Failure{Reason: message.DeadlinePassed, Outcome: journal.EffectPartial})
	resolve(claim.ResolveRequest{Value: two}, false, "")              // repeating ship's resolve must not resolve mail
	resolve(claim.ResolveRequest{Step: "ship", Value: one}, true, "") // ship's value can be corrected, because mail was not applied
	if step, _ := c.PendingStep(); step.Name != "" || len(c.Workflow.Entries) != 2 || string(c.ResultOf("ship").Value) != "1" {
		t.Fatalf("%q is pending after %+v", step.Name, c.Workflow.Entries)
	}

	c = acquiredAt(t, &c, requested, ofRun(3))
	c.Record(journal.Entry{Name: "mail"})
	c.Fail(journal.Failure{Reason: message.WorkflowFailed, Outcome: journal.EffectPartial})
	resolve(claim.ResolveRequest{Step: "ship", Value: two}, false, "has continued")
}

// A resolve can supply the value of a finished step whose result could not be stored (claim/C15).
func TestResolve_SuppliesTheValueThatCouldNotBeStored(t *testing.T) {
	c, request := charged(t), claim.ResolveRequest{Run: 1, Ref: "ch_1", Value: []byte("7")}
	c.Fail(journal.Failure{Reason: message.WorkflowStopped, Outcome: journal.EffectPartial})
	if _, write, err := claim.Resolve(c, request, theirs, policy); write || err == nil {
		t.Errorf("a usable result was replaced: %v", err)
	}
	c.MarkValue("it is too large", journal.Example{})
	next, _, err := claim.Resolve(c, request, theirs, policy)
	if want := []journal.Entry{{Name: "charge", At: request.Now.Unix(), Ref: "ch_1", Value: "7"}}; err != nil || !reflect.DeepEqual(next.Workflow.Entries, want) || !c.Workflow.LacksValue() {
		t.Errorf("%+v became %+v, %v", c.Workflow.Entries, next.Workflow.Entries, err)
	}
}

// A workflow's claim in database format 3 is read and written back without loss. Stored workflows depend on its
// fields, so the test's document is never regenerated (claim/C16, C17, C19).
func TestDocument_Format3MapsToTheJournalAndBack(t *testing.T) {
	c, fields := readGolden(t, "format3")
	step, _ := c.PendingStep()
	unread, _ := c.SignalAt(len(c.Workflow.Entries), "vote")
	if step != (journal.PlannedStep{Name: "refund", Kind: journal.KindUndo, Undoes: 1}) || !c.Plan.Workflow || c.Effect() != journal.EffectUnknown ||
		unread.ID != "s3" || string(c.ResultOf("charge").Value) != `{"amount":10.50}` || !c.Undone(7) || len(c.Unknown) > 0 {
		t.Errorf("pending %+v, effect %s, next signal %q, unknown fields %s, journal %+v", step, c.Effect(), unread.ID, c.Unknown, c.Workflow)
	}
	text, err := json.Marshal(c.ForStorage())
	var written map[string]any
	if err == nil {
		err = json.Unmarshal(text, &written)
	}
	if err != nil || !reflect.DeepEqual(written, fields) {
		t.Errorf("wrote %s, %v; want %v", text, err, fields)
	}
	if c, _ = readGolden(t, "format3-waiting"); !c.NeedsWakeUp() || !c.Workflow.Wait.Until.Equal(requested.Add(3*day)) || c.Effect() != journal.EffectNone {
		t.Errorf("waiting: %+v, effect %s, needs a wake-up %t", c.Workflow.Wait, c.Effect(), c.NeedsWakeUp())
	}
}

// If a handler changes from a list of steps to a workflow or back, a started task waits. The description of
// that wait names the last step that has or may have an effect (claim/C11).
func TestWorkflow_ChangeOfKindNamesAStepWithAnEffect(t *testing.T) {
	list := journal.PlanOf([]handler.Step{{Name: "z", Idempotent: true}, {Name: "a", Idempotent: true}, {Name: "b", Idempotent: true}})
	asList := func(r *claim.Request) { r.Plan = list }
	listed, workflow, asleep := acquiredAt(t, nil, requested, asList), charged(t), acquiredAt(t, nil, requested)
	listed.Finish("z", message.StepResult{})
	listed.Finish("a", message.StepResult{})
	begin(&workflow, handler.Step{Name: "b"}, 0)
	waitFor(&asleep, 0)
	throttled := func(c claim.Claim) claim.Claim { c.Release(journal.Pause{NothingApplied: true}); return c }
	for want, c := range map[string]claim.Claim{
		`became a workflow.*"a"`:  throttled(listed),
		`became a workflow.*"b"`:  listed,
		`stopped being.*"charge"`: throttled(workflow),
		`stopped being.*"b"`:      workflow,
		"stopped being.*started":  asleep,
	} {
		other := carriedBy("task")
		if c.Workflow != nil {
			other = asList
		}
		next, _, _ := claim.Acquire(&c, time.Hour, request(other, dueInADay), theirs, policy)
		if next.Waiting == nil || !regexp.MustCompile(want).MatchString(next.Waiting.Description) {
			t.Errorf("got %+v, want %q", next.Waiting, want)
		}
	}
}

func TestResolve_NullIsAValueOnlyForAStepOfAWorkflow(t *testing.T) {
	workflow := failedAt(t, handler.Step{Name: "ship", NeedsValue: true}, 0)
	list := acquiredAt(t, nil, requested, func(r *claim.Request) { r.Plan = journal.PlanOf([]handler.Step{{Name: "ship"}}) })
	list.Fail(journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown})
	r := claim.ResolveRequest{Run: 1, Ref: "r", Value: []byte("null")}
	if c, _, err := claim.Resolve(workflow, r, ours, policy); err != nil || string(c.ResultOf("ship").Value) != "null" {
		t.Errorf("a workflow's step: %+v, %v", c.ResultOf("ship"), err)
	}
	for _, c := range []claim.Claim{list, workflow} {
		r.All = c.Workflow != nil
		if c, _, err := claim.Resolve(c, r, ours, policy); err != nil || c.Result.Value != nil {
			t.Errorf("all %t: %+v, %v", r.All, c.Result, err)
		}
	}
}
