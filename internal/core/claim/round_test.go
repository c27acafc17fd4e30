package claim_test

import (
	"encoding/json/v2"
	"fmt"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

func heldWorkflow() *claim.Claim {
	c := held()
	c.Workflow = &journal.Workflow{StartedAt: requested}
	c.Idle()
	return c
}

// If an earlier round of a workflow changed the downstream, the task's Effect is never "none" or "compensated"
// (claim/C28).
func TestContinue_EarlierEffectIsNeverNoneOrCompensated(t *testing.T) {
	c := heldWorkflow()
	if c.Continue("1", requested); c.Effect() != journal.EffectNone {
		t.Errorf("the effect of a round without a step is %s", c.Effect())
	}
	c.Record(journal.Entry{Name: "charge"})
	c.Continue("2", requested)
	if c.Continue("3", requested); c.Effect() != journal.EffectPartial {
		t.Errorf("two rounds after a step, the effect is %s", c.Effect())
	}
	c.Record(journal.Entry{Name: "charge"})
	c.Record(journal.Entry{Name: "refund", Kind: journal.KindUndo, Undoes: 1})
	if c.Fail(journal.Failure{Outcome: c.FinalEffect()}); c.Effect() != journal.EffectPartial || c.Repairable() == nil {
		t.Errorf("after the last round was undone: effect %s, repair: %v", c.Effect(), c.Repairable())
	}
}

// A claim remembers a limited number of the signals that earlier rounds consumed, to recognise repeats
// (claim/C28).
func TestContinue_RemembersTheLastSignalsInALimitedSize(t *testing.T) {
	c := heldWorkflow()
	signal := func(name string, n int) journal.Signal {
		return journal.Signal{ID: fmt.Sprint(name, n), Name: name, Value: `{"a":1,"b":2}`, At: requested}
	}
	*c, _ = claim.Signal(c, claim.Execution{}, signal("cancel", 0), policy)
	sizes := map[int]bool{}
	for n := 100; n < 600; n++ {
		*c, _ = claim.Signal(c, claim.Execution{}, signal("skip", n), policy)
		c.Record(journal.Entry{Name: "month", Kind: journal.KindSignal, Signal: "skip"})
		c.Continue("{}", requested)
		stored, err := json.Marshal(c)
		if err != nil || json.Unmarshal(stored, c) != nil {
			t.Fatal(err)
		}
		if n >= 100+journal.MaxSignals {
			sizes[len(stored)] = true
		}
	}
	if len(sizes) != 1 || c.SignalCount() != 501 || len(c.Signals) != 1 || c.Signals[0].Name != "cancel" {
		t.Errorf("sizes %v, count %d, signals %v", sizes, c.SignalCount(), c.Signals)
	}
	oldest := c.FindSignal("skip400")
	if oldest == nil || !oldest.SameValue(journal.Signal{Value: `{"b":2,"a":1}`}) || oldest.SameValue(journal.Signal{Value: `{}`}) || c.FindSignal("skip399") != nil {
		t.Errorf("the oldest remembered signal is %+v", oldest)
	}
	if _, write := claim.Signal(c, claim.Execution{}, signal("skip", 400), policy); write {
		t.Error("a consumed signal was stored again")
	}
	var early claim.Claim
	// Both signals have the same timestamp. The first was already consumed, so only "new" must be copied.
	early.Signals = []journal.Signal{signal("skip", 400), {ID: "new", At: requested}}
	if next, _ := claim.CopySignals(c, &early, policy); len(next.Signals) != len(c.Signals)+1 || next.FindSignal("new") == nil {
		t.Errorf("after a consumed and a new signal were copied from another id: %v", next.Signals)
	}
}

// Repeating an earlier round's resolve does not resolve the same step in a later round (claim/C15).
func TestResolve_RepeatDoesNotResolveALaterRound(t *testing.T) {
	c := heldWorkflow()
	resolve := func(ref string) error {
		c.Begin(journal.NextStep(handler.Step{Name: "charge"}, 0), requested)
		c.Run++
		c.Fail(journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown})
		next, write, err := claim.Resolve(*c, claim.ResolveRequest{Run: c.Run, Step: "charge", Ref: ref, Now: requested}, ours, policy)
		if *c = next; write != (err == nil) {
			t.Errorf("%s: write %t, error %v", ref, write, err)
		}
		return err
	}
	if err := resolve("ch_1"); err != nil {
		t.Fatal(err)
	}
	c.Continue("2", requested)
	if err := resolve("ch_1"); err == nil || !strings.Contains(err.Error(), "own reference") {
		t.Errorf("the repeat: %v", err)
	}
	if err := resolve("ch_2"); err != nil || c.ResultOf("charge").Ref != "ch_2" {
		t.Errorf("the second round's own resolve: %v", err)
	}
}

// Step "charge" was resolved with the reference ch_1, and step "ship" fails in the next round. Another resolve with
// ch_1 may be a duplicate request, so it resolves "ship" only if it names that step (claim/C15).
func TestResolve_RepeatDoesNotResolveAnotherStepOfALaterRound(t *testing.T) {
	c := heldWorkflow()
	c.Record(journal.Entry{Name: "charge", Ref: "ch_1"})
	c.Resolutions = []journal.Resolution{{Step: "charge"}}
	c.Continue("2", requested)
	c.Begin(journal.NextStep(handler.Step{Name: "ship"}, 0), requested)
	c.Fail(journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown})
	for step, want := range map[string]bool{"": false, "charge": false, "ship": true} {
		if _, write, err := claim.Resolve(*c, claim.ResolveRequest{Run: c.Run, Step: step, Ref: "ch_1", Now: requested}, ours, policy); write != want || (err == nil) != want {
			t.Errorf("step %q: write %t, error %v", step, write, err)
		}
	}
}

// When signals are copied between two claims of the same task, they stay in the order in which they arrived
// (claim/C29).
func TestCopySignals_KeepsTheOrderOfArrival(t *testing.T) {
	task := claim.Execution{Origin: &claim.Origin{Key: "7"}, Run: 1}
	former, _ := claim.Signal(nil, task, journal.Signal{ID: "older"}, policy)
	present, _ := claim.Signal(nil, task, journal.Signal{ID: "newer"}, policy)
	next, write := claim.CopySignals(&present, &former, policy)
	if !write || len(next.Signals) != 2 || next.Signals[0].ID != "older" {
		t.Errorf("write %t, signals %v", write, next.Signals)
	}
	if _, write := claim.CopySignals(&next, &former, policy); write {
		t.Error("a repeat writes again")
	}
	repeated, _ := claim.Signal(&present, task, former.Signals[0], policy)
	if next, write := claim.CopySignals(&repeated, &former, policy); !write || len(next.Signals) != 2 || next.Signals[0].ID != "older" {
		t.Errorf("after a repeated request: write %t, signals %v", write, next.Signals)
	}
	started := heldWorkflow()
	started.Signals = former.Signals
	if next, _ := claim.CopySignals(started, &present, policy); len(next.Signals) != 2 || next.Signals[0].ID != "older" {
		t.Errorf("a task that has started has the signals %v", next.Signals)
	}
}

// A signal may arrive before the message that starts its workflow. That message still acquires the claim,
// and the signal is retained (claim/C29).
func TestAcquire_TakesTheSignalsThatPrecedeItsMessage(t *testing.T) {
	req := request()
	req.Source, req.Origin = claim.ExistingQueue, &claim.Origin{Consumer: "orders", Key: "7", MessageID: "m1"}
	early, _ := claim.Signal(nil, claim.Execution{ID: req.ID, Origin: &claim.Origin{Consumer: "orders", Key: "7"}, Run: 1}, journal.Signal{ID: "s", Name: "go", At: requested}, claim.Policy{})
	stored := claim.Stored{Claim: early, Age: time.Hour}
	if _, overdue := stored.Overdue(claim.Circumstances{Now: requested.Add(time.Hour)}); overdue || early.TTL != 387*24*3600 {
		t.Errorf("overdue %t, time to live %d", overdue, early.TTL)
	}
	next, s, _ := claim.Acquire(&early, time.Hour, req, ours, policy)
	if s.Kind != claim.Acquired || next.FindSignal("s") == nil || next.Fingerprint != req.Fingerprint || next.Origin.MessageID != "m1" || next.AwaitsMessage() {
		t.Errorf("%s: %+v", s.Kind, next)
	}
	for reason, change := range map[string]func(*claim.Request){
		message.ClaimMissing: func(r *claim.Request) { r.Resumes = true },
		message.TooOld:       func(r *claim.Request) { r.NotAfter = requested.Add(-time.Hour) },
	} {
		other := req
		change(&other)
		if _, s, write := claim.Acquire(&early, time.Hour, other, ours, policy); write || s.Reason != reason {
			t.Errorf("%s: %s %s, write %t", reason, s.Kind, s.Reason, write)
		}
	}
}

func TestAcceptsSignal_UnreadSignalsDoNotExcludeTheAwaitedOne(t *testing.T) {
	c, cancel := heldWorkflow(), journal.Signal{ID: "c", Name: "cancel"}
	e := claim.Execution{Fingerprint: c.Fingerprint}
	c.Signals = make([]journal.Signal, journal.MaxSignals)
	c.Continue("2", requested)
	c.BeginWait(journal.Timer{Name: "cancel", Kind: journal.KindSignal})
	if err := c.AcceptsSignal(e, cancel); err != nil || c.AcceptsSignal(e, journal.Signal{Name: "other"}) == nil {
		t.Errorf("at the limit, only the awaited signal must be accepted: %v", err)
	}
	if next, write := claim.Signal(c, e, cancel, policy); !write || next.AcceptsSignal(e, cancel) == nil {
		t.Errorf("write %t, or a second one is accepted", write)
	}
}
