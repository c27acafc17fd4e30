package sim

import (
	"testing"
	"testing/synctest"

	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/test/fixture"
)

// inSessionWorld is inWorld with sessions on the reservations subscription, so the broker delivers
// each SKU's events in the order in which they were sent.
func inSessionWorld(t *testing.T, test func(t *testing.T, w *world)) {
	fixture.InVirtualTime(t, func(t *testing.T) {
		w := newWorld(t, func(c *brokeremulator.Config) {
			for _, topic := range c.Namespace.Topics {
				if topic.Name == inventory.Topic {
					topic.Subscriptions[0].RequiresSession = true
				}
			}
		})
		test(t, w)
	})
}

// With sessions, a Cosmos DB outage does not reorder events (servicebus/S11). But the broker knows only the order
// of sending, so the projector must still treat an older version as stale (receipt/R3).
func TestSessions_KeepOrderButNeedVersionRule(t *testing.T) {
	inSessionWorld(t, func(t *testing.T, w *world) {
		w.projector("projector-1")
		w.projector("projector-2")
		w.publish("opening", opening)
		w.settledAs("opening", "completed")
		w.Arm(outage("projector-1"))
		w.Arm(outage("projector-2"))
		w.publish("ten", reserve(10, 3)) // versions 10 to 12 are sent in order
		w.publish("eleven", reserve(11, 5))
		w.publish("twelve", reserve(12, 1))
		w.settledAs("twelve", "completed")
		w.wantStock(91, 12)
		w.wantOutcomes(map[int64]receipt.Outcome{10: receipt.OutcomeApplied, 11: receipt.OutcomeApplied, 12: receipt.OutcomeApplied})

		w.publish("fourteen", reserve(14, 1)) // version 14 is sent before version 13
		w.publish("thirteen", reserve(13, 2))
		w.settledAs("thirteen", "completed")
		w.wantStock(90, 14)
		w.wantOutcomes(map[int64]receipt.Outcome{14: receipt.OutcomeApplied, 13: receipt.OutcomeStale})
	})
}

// A replayed dead letter is a new message, so it arrives after the events that followed it in its
// session.
// Its version is stale by then, and it changes nothing (receipt/R3, servicebus/S11, projector/P2).
func TestSessions_ReplayedDeadLetterIsStale(t *testing.T) {
	inSessionWorld(t, func(t *testing.T, w *world) {
		w.projector("projector-1")
		w.publish("ten", reserve(10, 3)) // dead-lettered, because the SKU has no stock count yet
		w.publish("opening", opening)
		w.publish("eleven", reserve(11, 5))
		w.settledAs("ten", "dead-lettered")
		w.settledAs("eleven", "completed")
		w.wantStock(95, 11)
		w.publish("ten, replayed", reserve(10, 3))
		w.settledAs("ten, replayed", "completed")
		w.wantStock(95, 11)
		w.wantOutcomes(map[int64]receipt.Outcome{10: receipt.OutcomeStale, 11: receipt.OutcomeApplied})
	})
}

// A projector loses its session while a batch is in flight. The batch arrives after another
// projector has processed the whole session.
// The batch must fail as a whole, so no event is applied twice (receipt/R2, receipt/R3, receipt/R4,
// servicebus/S11).
func TestSessions_LateBatchChangesNothing(t *testing.T) {
	inSessionWorld(t, func(t *testing.T, w *world) {
		w.projector("projector-1")
		w.publish("opening", opening)
		w.settledAs("opening", "completed")
		w.Arm(control.Rule{Name: "on-its-way", Match: control.Match{Service: "cosmos", Operation: "batch", Client: "projector-1"}, Do: "hold", Late: true, Nth: 1})
		w.publish("ten", reserve(10, 3))
		w.publish("eleven", reserve(11, 5))
		w.until("the batch is in flight", reached("on-its-way"))
		w.hub.Isolate("projector-1")
		w.projector("projector-2")
		w.settledAs("eleven", "completed")
		w.wantStock(92, 11)
		w.Release("on-its-way", "go")
		synctest.Wait()
		w.wantStock(92, 11)
		w.hub.Rejoin("projector-1")
	})
}
