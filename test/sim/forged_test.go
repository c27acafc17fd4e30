package sim

import (
	"slices"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/fleet/admission"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/workersvc"
)

// A worker defers a forged message before it reads the claim, so the message that it finally rejects has another
// MessageId. TRIALS must excuse that dead letter and no other. C7 must fail if the worker completes the retry instead.
func TestInspection_FollowsAForgedMessageThroughARetry(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		w.workerWith("worker-1", handlers, 4, w.pace.grace, func(c *workersvc.Config) { c.PausePoll = admission.DefaultPoll })
		w.submit(customer)
		w.until("the transition", transitionOf("82f3"))
		w.operate("/v1/types/customer.create/pause", `{"reason":"defer"}`, "")
		time.Sleep(2 * admission.DefaultPoll)
		other := w.taskOf("82f3")
		other.Payload = []byte(`{"name":"Bob"}`)
		m, err := other.Message(message.CopyMessageID("82f3", "other"), time.Now())
		m.Subject = forgedName
		w.send(message.Tasks, m, err)
		w.until("the forged message is deferred", onBroker("settled", message.Tasks, m.ID))
		w.operate("/v1/types/customer.create/resume", "", "")
		dead := w.until("the dead letter", func(e control.Event) bool { return e.Disposition == "dead-lettered" })
		if dead.Key == m.ID || dead.Reason != message.IdempotencyKeyReused {
			t.Fatalf("%s is dead-lettered with %s, want a retry with %s", dead.Key, dead.Reason, message.IdempotencyKeyReused)
		}

		// violates reports whether a check fails if the retry is delivered, and then settled as given.
		violates := func(check, subject, disposition string) bool {
			delivered, settled := dead, dead
			delivered.Kind, settled.Subject, settled.Disposition = "delivered", subject, disposition
			h := newHistory(plan{Tasks: map[string]string{"82f3": fleet}})
			h.events = []control.Event{delivered, settled}
			s := &simulation{player: &player{world: w, h: h}, plan: &h.plan, checked: newInspection(h)}
			s.checked.message(&delivered)
			s.checked.message(&settled)
			s.checkFleetLetters(nil, dead.At, dead.At.Add(second))
			return slices.ContainsFunc(s.checked.violations, func(v violation) bool { return v.Invariant == check })
		}
		for _, c := range []struct {
			check, subject, disposition string
			want                        bool
		}{
			{checkTrials, dead.Subject, "dead-lettered", false},
			{checkTrials, message.TypeTask, "dead-lettered", true},
			{"C7", dead.Subject, "dead-lettered", false},
			{"C7", dead.Subject, "completed", true},
			{"C7", message.TypeTask, "completed", false},
		} {
			if got := violates(c.check, c.subject, c.disposition); got != c.want {
				t.Errorf("a retry with the Subject %q is %s: violates %s: %t, want %t", c.subject, c.disposition, c.check, got, c.want)
			}
		}
	})
}
