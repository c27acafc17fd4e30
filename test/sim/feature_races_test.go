package sim

import (
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/delivery"
)

// Each of these steps forces a race between two ordinary actions on one task. Random timing would rarely cause it.
const (
	cancelsAcquired   = "an operator cancels while a claim is taken"
	deadLettersLeased = "a task's message is given up while it is worked on"
)

func init() {
	register(feature{
		name: "races", chance: 0.2, requires: []string{orchestrated}, causes: azureFails, stage: stageSteps, counts: []string{cancelsAcquired, deadLettersLeased},
		generate: func(c *choice) {
			// Delay the response to a claim's creation, so that the cancel arrives before the worker can make its call.
			acquired := &control.Rule{
				Match: control.Match{Service: "cosmos", Operation: "create", Entity: "claims", Body: map[string]any{"/status": "IN_PROGRESS", "/released": false}},
				Do:    "delay", When: "after", Delay: control.Duration(8 * second), Times: 1,
			}
			calling := &control.Rule{Match: control.Match{Service: "downstream", Operation: "call"}, Do: "hold", Times: 1}
			c.add(step{At: c.time(0, 8*time.Minute), Kind: cancelsAcquired, Rule: acquired})
			c.add(step{At: c.time(0, 8*time.Minute), For: c.time(70*second, 150*second), Kind: deadLettersLeased, Rule: calling})
		},
		actions: map[string]func(*simulation, step){
			cancelsAcquired:   race(func(s *simulation, _ step, op control.Op) { s.cancel(op.Key) }),
			deadLettersLeased: race((*simulation).deadLetterLeased),
		},
	})
}

// race returns an action that arms the fault rule st.Rule, waits until a request matches it, and then runs the
// callback.
func race(second func(*simulation, step, control.Op)) func(*simulation, step) {
	return func(s *simulation, st step) {
		name := s.armFor(st, "")
		s.background.Go(func() {
			if reached, err := s.hub.WaitReached(s.ctx, name); err == nil {
				second(s, st, reached.Op)
			}
		})
	}
}

// deadLetterLeased disconnects a worker during its call. Meanwhile a receiver outside the product dead-letters
// duplicates of the task's message. That leaves a dead letter whose claim is still leased.
func (s *simulation) deadLetterLeased(st step, op control.Op) {
	s.mu.Lock()
	r := s.slots[slotOf(op.Client)]
	s.mu.Unlock()
	s.pause(r, st.For)
	stop := s.consume(taskQueue, delivery.Reject("Broken", "by somebody else"))
	// Send several duplicates, because a worker may receive some of them before the dead-lettering receiver does.
	for range 3 {
		s.repeatMessage(step{Kind: copies, Target: op.Key})
	}
	time.Sleep(30 * second)
	stop()
}
