package model

import (
	"fmt"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// playRepeat starts two sleeping workflows from duplicates of one message, and signals the first. It repeats the signal
// after -type-from was set, which gives both tasks the same type and key. Two workers then continue the two tasks at
// the same time.
func (c formerCase) playRepeat(t *testing.T, choose formerChooser) string {
	c.sleeps = true
	w := c.newWorld(t)
	w.consumptions = map[string]claim.Consumption{}
	alone := &formerProcess{formerWorld: w}
	alone.deliver(formerMessage.Subject, "")
	alone.deliver(twinSubject, "")
	o := &queues.Source{From: decoder.Source{Queue: "q"}, Bus: alone, Claims: alone, Timeout: time.Minute}
	request := tasks.SignalRequest{Name: formerSignals[0], Key: formerSignals[0]}
	if _, err := o.Signal(t.Context(), tasks.Ref{ID: decoder.ClaimID("q", formerMessage.Subject, "7")}, request); err != nil {
		t.Error(err)
	}
	alone.sendSignals(formerSignals[:1])
	// To leave fewer interleavings to explore, let the second task copy the repeated signal into its claim now. The
	// workers then compete only to consume it.
	if !*deep {
		alone.deliver(twinSubject, formerSetup.TypeFrom)
	}
	time.Sleep(time.Hour + time.Minute)
	w.interleave(
		w.start(func(p *formerProcess) { p.deliver(formerMessage.Subject, formerSetup.TypeFrom) }),
		w.start(func(p *formerProcess) { p.deliver(twinSubject, formerSetup.TypeFrom) }), choose)
	return w.consumedOnce(twinSubject)
}

// playOverlap sends a signal to a waiting task. Meanwhile a duplicate of that task's message starts a second task, and
// the signal is sent again.
func (c formerCase) playOverlap(t *testing.T, choose formerChooser) string {
	w := c.newWorld(t)
	w.consumptions = map[string]claim.Consumption{}
	(&formerProcess{formerWorld: w}).deliver(formerMessage.Subject, "")
	w.interleave(
		w.start(func(p *formerProcess) { p.sendSignals(formerSignals[:1]) }),
		w.start(func(p *formerProcess) {
			p.deliver(resendSubject, formerSetup.TypeFrom)
			p.sendSignals(formerSignals[:1])
		}), choose)
	return w.consumedOnce(resendSubject)
}

// consumedOnce lets a worker continue both tasks. It returns "" if the signal was consumed exactly once, and otherwise
// describes the problem. The argument is the Subject of the second task's message.
func (w *formerWorld) consumedOnce(duplicate string) string {
	time.Sleep(time.Hour)
	for _, subject := range []string{duplicate, formerMessage.Subject} {
		(&formerProcess{formerWorld: w}).deliver(subject, formerSetup.TypeFrom)
	}
	consumed := 0
	for _, stored := range w.claims {
		if stored.Claim.AwaitsMessage() {
			return "the signal remains in a placeholder"
		}
		for _, e := range stored.Claim.Workflow.Entries {
			if e.Kind == journal.KindSignal {
				consumed++
			}
		}
	}
	if consumed != 1 {
		return fmt.Sprintf("the signal was consumed %d times", consumed)
	}
	return ""
}

// One signal can reach two tasks with the same type and key. Exactly one of them consumes it (claim/C31).
func TestFormerID_OneOfTwoTasksConsumesARepeatedSignal(t *testing.T) {
	for _, mutant := range []bool{false, true} {
		for name, play := range map[string]func(*testing.T, formerChooser) string{
			"repeat":  formerCase{noConsumption: mutant, crashes: *deep}.playRepeat,
			"overlap": formerCase{noConsumption: mutant}.playOverlap,
		} {
			states, violation := searchOrders(t, play)
			if t.Logf("%s, mutant %t: %d states %s", name, mutant, states, violation); (violation != "") != mutant {
				t.Errorf("%s, mutant %t: violation %q", name, mutant, violation)
			}
		}
	}
}
