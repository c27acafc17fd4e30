package sim

import (
	"encoding/json"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/delivery"
)

// Each of these is a race between two ordinary actions, which chance would rarely bring to the same
// moment of one task.
const (
	cancelsAcquired   = "an operator cancels while a claim is taken"
	deadLettersLeased = "a task's message is given up while it is worked on"
)

// raceRule returns the rule that holds the first action of a race.
func raceRule(kind string) *control.Rule {
	if kind == cancelsAcquired {
		// The claim is stored, but its owner has had no response and has made no call.
		return &control.Rule{
			Match: control.Match{Service: "cosmos", Operation: "create", Entity: "claims", Body: map[string]any{"/taskType": "letter.print", "/status": "IN_PROGRESS"}},
			Do:    "delay", When: "after", Delay: control.Duration(9 * second), Times: 1,
		}
	}
	return &control.Rule{Match: control.Match{Service: "downstream", Operation: "call"}, Do: "hold", Times: 1}
}

// race waits until the first action reaches its rule, then performs the second.
func (pl *player) race(s step) {
	name := pl.armFor(s, s.Target)
	pl.mu.Lock()
	delete(pl.rules, name) // the race is counted, not the rule
	pl.mu.Unlock()
	pl.background.Go(func() {
		reached, err := pl.hub.WaitReached(pl.ctx, name)
		if err != nil {
			return
		}
		if s.Kind == cancelsAcquired {
			pl.cancel(reached.Op.Key)
			pl.count(s.Kind)
			return
		}
		pl.deadLetterLeased(s, reached.Op)
		pl.in(s.For, func() { _ = pl.hub.Disarm(name) })
	})
}

// deadLetterLeased isolates a worker during its call while a foreign receiver dead-letters
// duplicates of the task. That leaves a dead letter whose claim is still leased.
func (pl *player) deadLetterLeased(s step, op control.Op) {
	var payload struct {
		For string `json:"for"`
	}
	if err := json.Unmarshal(op.Body, &payload); err != nil {
		pl.reportProblem(err.Error())
		return
	}
	pl.mu.Lock()
	r := pl.slots[slotOf(op.Client)]
	pl.mu.Unlock()
	pl.pause(r, s.For)
	stop := pl.consume(tasks, delivery.Reject("Broken", "by somebody else"))
	for range 3 { // workers receive too
		pl.repeat(step{Kind: copies, Target: payload.For})
	}
	time.Sleep(30 * second)
	stop()
	pl.count(s.Kind)
}
