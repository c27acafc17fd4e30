package sim

import (
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
)

// eventBudget has the operations that one stock event may cost the projector.
var eventBudget = map[string]int{"projector-1 read": 1, "projector-1 batch": 1, "projector-1 settled": 1}

// spendOnEvents applies one event and returns the operations that the emulators counted for it. The callback runs
// just before the counting starts, when a warm-up event has already opened the connections.
func (w *world) spendOnEvents(before func()) map[string]int {
	w.t.Helper()
	w.projector("projector-1")
	w.publish("opening", opening)
	w.settledAs("opening", "completed")
	synctest.Wait()
	before()
	from := w.hub.Last()
	w.publish("ten", reserve(10, 3))
	w.settledAs("ten", "completed")
	synctest.Wait()
	spent := map[string]int{}
	for _, e := range w.hub.Events(from) {
		switch {
		case e.Service == "cosmos" && e.Kind == "request":
			spent[e.Client+" "+e.Operation]++
		case e.Kind == "settled":
			spent[e.Client+" "+e.Kind]++
		}
	}
	return spent
}

// An event costs one read, one batch and one settlement (receipt/R9, projector/P1).
func TestEventBudget_HappyPath(t *testing.T) {
	for name, run := range map[string]func(*testing.T, func(*testing.T, *world)){"message by message": inWorld, "session by session": inSessionWorld} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, w *world) {
				for _, difference := range differences(w.spendOnEvents(func() {}), eventBudget) {
					t.Error(difference)
				}
			})
		})
	}
}

func TestEventBudget_ReportsExtraOperations(t *testing.T) {
	for name, test := range map[string]struct {
		rule control.Rule
		want []string
	}{
		"throttled write is retried": {
			control.Rule{Match: control.Match{Service: "cosmos", Operation: "batch"}, Do: "answer", Status: http.StatusTooManyRequests, RetryAfter: control.Duration(time.Second), Times: 1},
			[]string{"projector-1 batch: 2 times, the budget is 1"},
		},
		"lost write response is read back": {
			control.Rule{Match: control.Match{Service: "cosmos", Operation: "batch"}, When: "after", Do: "drop", Times: 1},
			[]string{"projector-1 read: 2 times, the budget is 1"},
		},
		"conflict is decided again": {
			control.Rule{Match: control.Match{Service: "cosmos", Operation: "batch"}, Do: "answer", Status: http.StatusPreconditionFailed, Times: 1},
			[]string{"projector-1 batch: 2 times, the budget is 1", "projector-1 read: 2 times, the budget is 1"},
		},
		"lost settlement causes a redelivery": {
			control.Rule{Match: control.Match{Service: "servicebus", Operation: "complete"}, Do: "lose-lock", Nth: 1},
			[]string{"projector-1 read: 2 times, the budget is 1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				spent := w.spendOnEvents(func() {
					w.Arm(test.rule)
					// Delay the handler until the projector's next receive call has started. If a redelivery arrived
					// while no receive call was active, the SDK would release it to the broker, which would count as a
					// settlement.
					w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "read"}, Do: "delay", Delay: control.Duration(10 * time.Millisecond)})
				})
				if found := differences(spent, eventBudget); !slices.Equal(found, test.want) {
					t.Errorf("found %q, want %q", found, test.want)
				}
			})
		})
	}
}
