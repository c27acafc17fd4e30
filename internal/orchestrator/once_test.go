package orchestrator_test

import (
	"testing"
	"time"

	"oneeffect/emulator/control"
)

// The children of a fan-out wait for one read of their parent. If they waited on a
// mutex, virtual time would stop and this test would hang.
func TestRelay_FanOutWaitsForASlowReadInVirtualTime(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bench) {
		b.orchestrate(t, "82f3", 3)
		b.arm(t, control.Rule{Match: control.Match{Service: "cosmos", Operation: "read", Key: "82f3"}, Do: "delay", Delay: control.Duration(time.Second)})
		b.relayFor(t, 2*time.Minute)
		if tasks := b.tasks(t); len(tasks) != 3 {
			t.Errorf("sent %d tasks, want 3", len(tasks))
		}
	})
}
