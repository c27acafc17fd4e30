package deadletter

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// Invariant deadletter/O15.
func TestResend_LimitsTheActions(t *testing.T) {
	const named = " (claim a, COMPLETED)"
	for _, c := range []struct {
		description, effect                 string
		replay, repair, bulk, discardsInAll bool
	}{
		{"the message has an incomplete key", "none", true, true, true, true},
		{message.OtherPayload + named, "unknown", true, true, false, false},
		{message.SamePayload + named, "unknown", false, false, false, false},
	} {
		m := Message{Dead: delivery.Dead{Reason: message.InvalidMessage, Description: c.description}, Run: 1}
		m.OriginalEnqueuedAt = time.Now()
		m.Judge(nil, time.Now())
		if m.Effect() != c.effect || strings.Contains(m.Why, named) != (c.effect == "unknown") {
			t.Errorf("%s: got the effect %q, because %s", c.description, m.Effect(), m.Why)
		}
		_, bulk := m.ReplayIn(Scope{Filter: Filter{Verdict: Inert}}, ReplayOptions{}, 0)
		got := [...]bool{m.CheckReplay(ReplayOptions{}) == nil, m.CheckReplay(ReplayOptions{Body: []byte("{}")}) == nil, bulk == nil, m.CheckDiscard(Scope{}) == nil, m.CheckDiscard(Scope{Named: true}) == nil}
		if want := [...]bool{c.replay, c.repair, c.bulk, c.discardsInAll, true}; got != want {
			t.Errorf("%s: replay, repair, bulk replay, discard of all and by name: got %v, want %v", c.description, got, want)
		}
	}
}
