package orchestrator_test

import (
	"testing"
	"time"

	"oneeffect/test/fixture/apitest"

	"oneeffect/emulator/control"
)

// The children of a fan-out wait for one read of their parent. If they waited on a
// mutex, virtual time would stop and this test would hang.
func TestRelay_FanOutWaitsForASlowReadInVirtualTime(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		storeFanOut(t, env, "82f3", 3)
		env.ArmExecutions(control.Rule{Match: control.Match{Service: "cosmos", Operation: "read", Key: "82f3"}, Do: "delay", Delay: control.Duration(time.Second)})
		env.RelayFor(2 * time.Minute)
		if tasks := sentTasks(t, env); len(tasks) != 3 {
			t.Errorf("sent %d tasks, want 3", len(tasks))
		}
	})
}
