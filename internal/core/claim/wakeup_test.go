package claim_test

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

// On an existing queue, a workflow's message is dropped only if a signal's wake-up message has replaced it
// (claim/C27).
func TestAcquire_DropsOnlyMessagesThatAWakeUpHasReplaced(t *testing.T) {
	since := requested.Add(-time.Hour)
	timer := func(r *claim.Request) { r.Deadlines.QueuedAt = since.Add(-time.Minute) }
	wakeUp := func(id string, signals, run int) func(*claim.Request) {
		return func(r *claim.Request) { r.WakeUp, r.Signals, r.Run = id, signals, run }
	}
	for name, test := range map[string]struct {
		message func(*claim.Request)
		failed  bool
		want    claim.Kind
		carrier string
	}{
		"the carrier":                 {wakeUp("b", 2, 2), false, claim.Acquired, "b"},
		"the timer":                   {timer, false, claim.Replaced, "b"},
		"a later resend":              {func(r *claim.Request) { r.Deadlines.QueuedAt = since.Add(time.Minute) }, false, claim.Acquired, "b"},
		"another payload":             {func(r *claim.Request) { timer(r); r.Fingerprint = "other" }, false, claim.Rejected, "b"},
		"a repeated wake-up":          {wakeUp("c", 2, 2), false, claim.Replaced, "b"},
		"a later signal's wake-up":    {wakeUp("c", 3, 2), false, claim.Acquired, "c"},
		"a wake-up of an earlier run": {wakeUp("c", 3, 1), false, claim.Replaced, "b"},
		"the carrier of a failure":    {wakeUp("b", 2, 2), true, claim.Failed, "b"},
		"a wake-up after a failure":   {wakeUp("c", 3, 2), true, claim.Replaced, "b"},
		"a replay of another message": {func(r *claim.Request) { timer(r); r.Run = 3 }, true, claim.Acquired, ""},
	} {
		c, req := held(), request()
		c.Run, c.Signals, c.Carrier = 2, make([]journal.Signal, 3), claim.Carrier{WakeUp: "b", Signals: 2, Since: since}
		if test.failed {
			c.Fail(journal.Failure{Outcome: journal.EffectNone})
		}
		req.Source = claim.ExistingQueue
		test.message(&req)
		if next, s, _ := claim.Acquire(c, time.Hour, req, ours, policy); s.Kind != test.want || next.Carrier.WakeUp != test.carrier {
			t.Errorf("%s: %s with the carrier %q, want %s with %q", name, s.Kind, next.Carrier.WakeUp, test.want, test.carrier)
		}
	}
}
