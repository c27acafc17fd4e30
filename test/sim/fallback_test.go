package sim

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/orchestratorsvc"
)

// The Cosmos DB emulator rejects advanced requests, such as conditional patches, so the product falls back to
// plainer ones (cosmos/K11). Three tasks must still finish: one directly, one through the outbox relay
// (orchestrator/E6) and one through the reconciler (orchestrator/E5).
func TestFallback_StrandsNoTask(t *testing.T) {
	t.Parallel()
	for _, status := range rejections[:2] {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.RejectForms(status)
				w.orchestratorAs("orchestrator", true, func(c *orchestratorsvc.Config) { c.NoList = false })
				submit := func(id string) { w.submit(strings.Replace(customer, "82f3", id, 1)) }
				submit("lost")
				w.lose("lost")
				full := w.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send", Entity: message.Tasks}, Do: "answer", Condition: "amqp:resource-limit-exceeded"})
				submit("unsent")
				w.Disarm(full)
				w.worker("worker-1")
				submit("sent")
				time.Sleep(reconcileAge + 3*reconcilePeriod)

				for _, id := range []string{"lost", "unsent", "sent"} {
					w.wantCompleted(id)
					w.wantCount(1, "a transition of "+id, transitionOf(id))
				}
				w.wantCount(1, "a re-dispatch", redispatchOf("lost"))
				w.wantCount(0, "a re-dispatch", redispatchOf("unsent"))
				w.wantLedger("/customers", 3, 3)
				if list := w.get(w.api.Handler(), "/v1/executions", "application/json"); strings.Count(list, `"COMPLETED"`) != 3 || !strings.Contains(list, "newest first") {
					t.Errorf("the list is %s, want three completed executions in order", list)
				}
			})
		})
	}
}
