package model

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
)

const (
	keepForget = 2 * claim.DefaultKeep
	keepAge    = keepForget + 24*time.Hour // the age of a claim when the search starts
)

// keepStart describes the claim from which a search starts.
type keepStart struct {
	name   string
	faults map[keepStep]handler.Outcome // of the first delivery
	then   []keepAction
	forget bool // the workers have -forget
	marker bool // a sweep has replaced the claim
	// expiring means that the claim is stored as release 0.8.0 stores it, and is younger than -keep.
	expiring bool

	status claim.Status
	effect string
}

var keepStarts = func() []keepStart {
	failing, postponed := handler.Outcome{Kind: handler.NotApplied, Retry: handler.Counted}, outcomes[notConnected]
	type faults = map[keepStep]handler.Outcome
	halfDone, discard := faults{keepCharge: failing}, []keepAction{discardAction}
	const completed, failed, unfinished = claim.StatusCompleted, claim.StatusFailed, claim.StatusInProgress
	return []keepStart{
		{name: "completed", status: completed, effect: journal.EffectApplied},
		{name: "cancelled", faults: halfDone, then: []keepAction{cancelAction}, status: claim.StatusCancelled, effect: journal.EffectPartial},
		{name: "half-done", faults: halfDone, status: failed, effect: journal.EffectPartial},
		{name: "discarded", faults: halfDone, then: discard, status: failed, effect: journal.EffectPartial},
		{name: "compensated", faults: faults{keepCharge: outcomes[rejected]}, status: failed, effect: journal.EffectCompensated},
		{name: "failed without effect", faults: faults{keepReserve: failing}, status: failed, effect: journal.EffectNone},
		{name: "unfinished", faults: faults{keepCharge: postponed}, status: unfinished, effect: journal.EffectPartial},
		{name: "unfinished without effect", faults: faults{keepReserve: postponed}, status: unfinished, effect: journal.EffectNone},
		{name: "marker", marker: true, status: completed, effect: journal.EffectApplied},
		{name: "completed with -forget", forget: true, status: completed, effect: journal.EffectApplied},
		{name: "discarded with -forget", faults: halfDone, then: discard, forget: true, status: failed, effect: journal.EffectPartial},
		{name: "half-done and expiring", faults: halfDone, expiring: true, status: failed, effect: journal.EffectPartial},
	}
}()

// prepare runs the task, and lets its claim become old.
func (s keepStart) prepare(t *testing.T, mutant keepMutant) (w keepWorld) {
	synctest.Test(t, func(t *testing.T) {
		w = keepWorld{t: t, policy: flowPolicy, mutant: mutant, now: time.Now()}
		w.policy.Retention = claim.DefaultKeep
		age := keepAge
		if s.forget {
			w.policy.Forget = keepForget
		}
		if s.expiring {
			age, w.mutant.write = claim.DefaultKeep/2, storeExpiring
		}
		(&keepProcess{keepWorld: &w, name: "w", action: resendAction}).deliver(1, s.faults)
		w.alone(s.then...)
		if w.stored == nil || w.stored.Claim.Status != s.status || w.stored.Claim.Effect() != s.effect || w.value.text == nil {
			t.Fatalf("%s starts from %s", s.name, w.item.text)
		}
		w.reused, w.mutant = false, mutant
		if w.pass(age); s.marker {
			w.alone(sweepAction)
		}
	})
	return w
}

func storeExpiring(w *keepWorld, d *claim.Document) {
	if d.TTL, d.DataTTL, d.Keep = int(w.policy.Retention/time.Second), 0, 0; d.Status != claim.StatusInProgress {
		d.NotBefore = time.Time{}
	}
}

func (w *keepWorld) alone(actions ...keepAction) {
	for _, a := range actions {
		(&keepProcess{keepWorld: w, name: "a"}).perform(a)
	}
}

// race lets a sweep and its rivals make their requests, in the order that choose picks. The sweep may crash before any.
// tried has the moves of earlier races. If this one has left their paths and joins one again, race returns false.
func (w *keepWorld) race(rivals [][]keepAction, choose formerChooser, tried map[string]bool) (ended bool) {
	var processes []*keepProcess
	for n, actions := range append([][]keepAction{{sweepAction}}, rivals...) {
		p := &keepProcess{keepWorld: w, name: strconv.Itoa(n), proceed: make(chan bool), paused: make(chan struct{})}
		go func() {
			for n, a := range actions {
				p.responses = strconv.Itoa(n) // earlier responses do not affect this action
				p.perform(a)
			}
			p.done, p.responses = true, "done"
			p.paused <- struct{}{}
		}()
		<-p.paused
		processes = append(processes, p)
	}
	crash := formerMove(len(processes)) // any other move is the index of the process that makes its request
	for diverged := false; ; {
		state, moves := w.key(), []formerMove(nil)
		for n, p := range processes {
			if state += "|" + p.responses; !p.done {
				moves = append(moves, formerMove(n))
			}
		}
		if len(moves) == 0 {
			return true
		}
		if sweep := processes[0]; !sweep.done && sweep.responses != "0" {
			moves = append(moves, crash)
		}
		move := choose(state, moves)
		step := state + strconv.Itoa(int(move))
		if diverged && tried[step] {
			w.abandon(processes)
			return false
		}
		diverged, tried[step] = diverged || !tried[step], true
		p := processes[move%crash]
		p.proceed <- move != crash
		<-p.paused
	}
}

// abandon ends the processes without a further request, and ignores what they do meanwhile.
func (w *keepWorld) abandon(processes []*keepProcess) {
	violation := w.violation
	for _, p := range processes {
		if !p.done {
			p.proceed <- false
			<-p.paused
		}
	}
	w.violation = violation
}

// finish checks what follows a race. Later sweeps remove the data, a resend repeats nothing, and a task that had to stay
// whole can be completed.
func (w *keepWorld) finish() {
	w.alone(sweepAction)
	w.pass(keepAge)
	w.alone(sweepAction)
	if w.stored != nil && !w.stored.Claim.AwaitsMessage() {
		c := &w.stored.Claim
		w.require(c.Expired() || w.mustStayWhole(), keepDataStays)
	}
	finishes := w.mustStayWhole() && w.effect() == journal.EffectPartial
	w.alone(resendAction)
	if finishes {
		w.alone(replayAction)
		w.require(w.completed, keepNotWhole)
	}
}

// searchKeep tries every order of the requests of a sweep and its rivals, and stops at the first violation.
func searchKeep(t *testing.T, start keepWorld, rivals ...[]keepAction) (states int, violation string) {
	finished, tried := map[string]bool{}, map[string]bool{}
	return searchOrders(t, func(t *testing.T, choose formerChooser) string {
		w := start
		w.t, w.reused = t, false
		w.pass(0)
		if w.race(rivals, choose, tried) && w.violation == "" && !finished[w.key()] {
			finished[w.key()], w.reused = true, false
			w.finish()
		}
		return w.violation
	})
}

// races returns the sets of processes with which a sweep races. With -deep it has two rivals at once, unless it deletes
// the claim: the requests of a new task would then add too many orders.
func (s keepStart) races() (races [][][]keepAction) {
	for _, rival := range [][]keepAction{
		{resendAction}, {replayAction}, {queueAction}, {discardAction}, {cancelAction}, {eraseAction}, {signalAction}, {sweepAction},
		{discardAction, resendAction}, {signalAction, resendAction}, {cancelAction, eraseAction},
	} {
		races = append(races, [][]keepAction{rival})
	}
	if *deep && !s.forget && s.effect != journal.EffectNone {
		for _, operator := range []keepAction{queueAction, discardAction, cancelAction, signalAction} {
			races = append(races, [][]keepAction{{resendAction}, {operator}}, [][]keepAction{{replayAction}, {operator}})
		}
	}
	return races
}

// A sweep never costs a task its proof, its run or its replay (claim/C45, claim/C46, claim/C47, claim/C48).
func TestKeep_HoldsInEveryInterleaving(t *testing.T) {
	for _, s := range keepStarts {
		t.Run(s.name, func(t *testing.T) {
			start, total := s.prepare(t, keepMutant{}), 0
			for _, rivals := range s.races() {
				states, violation := searchKeep(t, start, rivals...)
				if total += states; violation != "" {
					t.Fatalf("a sweep with %q: %s", rivals, violation)
				}
			}
			t.Logf("%d states", total)
		})
	}
}

// keepMutant is a broken rule, with a race that must reveal it.
type keepMutant struct {
	description string
	start       string
	rival       keepAction
	want        string // other violations are ignored

	ignoresETag     bool                              // in the writes of a sweep
	deletesNewValue bool                              // a sweep deletes an attachment that was written after it read the claim
	found           func(*claim.Claim)                // alters what a sweep has read
	write           func(*keepWorld, *claim.Document) // alters what any process stores
}

// inMarkers returns a keepMutant.write that alters only markers.
func inMarkers(alter func(*claim.Document)) func(*keepWorld, *claim.Document) {
	return func(_ *keepWorld, d *claim.Document) {
		if d.Waiting != nil && d.Waiting.Reason == claim.WaitExpired {
			alter(d)
		}
	}
}

var keepMutants = []keepMutant{
	{description: "a sweep cancels without an ETag", start: "discarded", rival: replayAction, want: keepRunOverwritten, ignoresETag: true},
	{description: "a sweep deletes without an ETag", start: "completed with -forget", rival: resendAction, want: keepNewTaskLost, ignoresETag: true},
	{description: "a sweep deletes any attachment", start: "failed without effect", rival: resendAction, want: keepValueLost, deletesNewValue: true},
	{description: "a claim expires", start: "completed", rival: resendAction, want: keepAppliedTwice, write: storeExpiring},
	{description: "a marker expires", start: "completed", rival: signalAction, want: keepForgottenEarly, write: inMarkers(func(d *claim.Document) { d.TTL = 3600 })},
	{description: "a marker omits the effect", start: "cancelled", rival: eraseAction, want: keepWrongMarker, write: inMarkers(func(d *claim.Document) { d.Failure = nil })},
	{description: "a marker has the key", start: "completed", rival: signalAction, want: keepMarkerHasData, write: inMarkers(func(d *claim.Document) { d.Origin.Key = keepSecret })},
	{description: "a marker is failed", start: "discarded", rival: cancelAction, want: keepWrongMarker, write: inMarkers(func(d *claim.Document) { d.Status = claim.StatusFailed })},
	{description: "a new dead letter does not end a discard", start: "discarded", rival: resendAction, want: keepNotWhole, write: func(_ *keepWorld, d *claim.Document) {
		if d.Waiting != nil {
			d.Waiting.Resent = false
		}
	}},
	{description: "a sweep ignores a recorded replay", start: "compensated", rival: queueAction, want: keepNotWhole, found: func(c *claim.Claim) {
		if c.QueuedRun() != nil {
			c.Waiting = &claim.Waiting{Reason: claim.WaitDiscarded, Fence: c.Fence, AgeSeconds: c.Waiting.AgeSeconds}
		}
	}},
	{description: "a sweep overlooks the attachment", start: "completed", rival: cancelAction, want: keepValueLeft, found: func(c *claim.Claim) {
		c.Workflow, c.LongAttachments = nil, false
	}},
	{description: "a sweep overlooks a discard", start: "discarded", rival: signalAction, want: keepDataStays, found: func(c *claim.Claim) { c.Waiting = nil }},
}

func TestKeep_SearchCatchesMutants(t *testing.T) {
	for _, m := range keepMutants {
		t.Run(m.description, func(t *testing.T) {
			s := keepStarts[slices.IndexFunc(keepStarts, func(s keepStart) bool { return s.name == m.start })]
			if _, violation := searchKeep(t, s.prepare(t, m), []keepAction{m.rival}); violation == "" {
				t.Errorf("no violation, want %q", m.want)
			}
		})
	}
}
