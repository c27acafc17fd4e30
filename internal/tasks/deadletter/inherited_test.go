package deadletter

import (
	"testing"
	"time"

	"oneeffect/internal/core/delivery"
)

// An inherited dead letter is replayed only with an assertion, and never repaired (deadletter/O10).
func TestReplay_OfAnInheritedDeadLetter(t *testing.T) {
	m := Message{Run: 1, Unidentified: true, Inherited: true}
	m.OriginalEnqueuedAt = time.Now()
	m.Judge(nil, time.Now())
	for _, o := range []ReplayOptions{{}, {NewKey: true}, {Body: []byte("{}")}, {Asserted: true, NewKey: true}, {Asserted: true, Body: []byte("{}")}} {
		if _, err := m.Replay(o); err == nil {
			t.Errorf("%+v is accepted", o)
		}
	}
	// The worker must not apply the assertion to a claim that the operator has not seen.
	if sent, err := m.Replay(ReplayOptions{Asserted: true}); err != nil || sent.Text(delivery.PropertyAsserted) == "true" {
		t.Errorf("with an assertion: %v, %v", sent.Properties, err)
	}
}
