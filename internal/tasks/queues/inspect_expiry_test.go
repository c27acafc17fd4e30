package queues

import (
	"testing"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// An event for a projection has no claim, so a missing claim does not make its replay unsafe.
func TestInspect_ExpiredEventIsSafeToReplay(t *testing.T) {
	now := time.Now()
	dead := delivery.Dead{Metadata: delivery.Metadata{OriginalID: "m1", OriginalEnqueuedAt: now}, Reason: message.MessageExpired}
	dead.Properties = map[string]any{delivery.PropertyOriginalID: "m1"} // as on every message that a worker dead-letters
	if m, err := new(Inspector).Inspect(t.Context(), dead, now); err != nil || m.Verdict != deadletter.Safe {
		t.Errorf("%s (%s), %v", m.Verdict, m.Why, err)
	}
}
