package sim

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
)

// budget returns the operations that one task may cost, by client. replacements counts the worker's
// writes after it has created the claim.
func budget(replacements, calls int) map[string]int {
	return map[string]int{
		"orchestrator create": 1, "orchestrator patch": 1, "orchestrator enqueued": 1, "orchestrator settled": 1,
		"worker-1 create": 1, "worker-1 replace": replacements, "worker-1 enqueued": 1, "worker-1 settled": 1, "calls": calls,
	}
}

// spend runs one task, from submission to the settlement of its completion event, and returns the operations that
// the emulators counted. The callback runs just before the counting starts, when a warm-up task has already opened
// the connections.
func (w *world) spend(taskType string, before func()) map[string]int {
	w.t.Helper()
	w.orchestrator()
	w.worker("worker-1")
	w.submit(fmt.Sprintf(`{"executionId":"first","type":%q,"payload":{}}`, taskType))
	w.until("the first transition", transitionOf("first"))
	w.until("the first event is settled", onBroker("settled", subscription, "first/completed"))
	synctest.Wait()
	before()
	from := w.hub.Last()
	w.submit(fmt.Sprintf(`{"executionId":"82f3","type":%q,"payload":{"name":"Ada"}}`, taskType))
	w.until("the transition", transitionOf("82f3"))
	w.until("the event is settled", onBroker("settled", subscription, "82f3/completed"))
	synctest.Wait()
	return w.spentSince(from)
}

func (w *world) spentSince(from uint64) map[string]int {
	spent := map[string]int{}
	for _, e := range w.hub.Events(from) {
		switch {
		case e.Service == "cosmos" && e.Kind == "request":
			spent[e.Client+" "+e.Operation]++
		case e.Kind == "enqueued" && e.Entity == subscription: // this message was already counted at the topic
		case e.Kind == "enqueued" || e.Kind == "settled":
			spent[e.Client+" "+e.Kind]++
		case e.Kind == "call":
			spent["calls"]++
		}
	}
	return spent
}

// differences describes each operation whose actual count (spent) differs from its expected count (budget).
func differences(spent, budget map[string]int) (found []string) {
	all := maps.Clone(budget)
	maps.Copy(all, spent)
	for _, what := range slices.Sorted(maps.Keys(all)) {
		if spent[what] != budget[what] {
			found = append(found, fmt.Sprintf("%s: %d times, the budget is %d", what, spent[what], budget[what]))
		}
	}
	return found
}

func TestBudget_HappyPath(t *testing.T) {
	for _, test := range []struct {
		taskType            string
		replacements, calls int
	}{
		{"customer.create", 1, 1},  // the claim is created, and replaced once with the result
		{"letter.print", 2, 1},     // a further replace saves callStarted before the call
		{"customer.move", 3, 3},    // one replace for each of the three steps
		{"customer.welcome", 3, 2}, // one replace for each step, and one for callStarted
	} {
		t.Run(test.taskType, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				for _, difference := range differences(w.spend(test.taskType, func() {}), budget(test.replacements, test.calls)) {
					t.Error(difference)
				}
			})
		})
	}
}

// Each fault makes a task cost more operations than its budget allows. Exactly those operations must be reported.
func TestBudget_ReportsExtraOperations(t *testing.T) {
	for name, test := range map[string]struct {
		taskType            string
		replacements, calls int
		rule                control.Rule
		want                []string
	}{
		"throttled write is retried": {
			"customer.create", 1, 1,
			control.Rule{Match: completionOf("worker-1"), Do: "answer", Status: http.StatusTooManyRequests, RetryAfter: control.Duration(time.Second), Times: 1},
			[]string{"worker-1 replace: 2 times, the budget is 1"},
		},
		"lost write response is read back": {
			"letter.print", 2, 1,
			control.Rule{Match: completionOf("worker-1"), When: "after", Do: "drop", Times: 1},
			[]string{"worker-1 read: 1 times, the budget is 0"},
		},
		"failed call is retried": {
			"customer.create", 1, 1,
			control.Rule{Match: control.Match{Service: "downstream"}, Do: "answer", Status: http.StatusServiceUnavailable, Times: 1},
			// The claim is released, and acquired again for the retry message.
			[]string{
				"calls: 2 times, the budget is 1",
				"worker-1 create: 2 times, the budget is 1",
				"worker-1 read: 1 times, the budget is 0",
				"worker-1 replace: 3 times, the budget is 1",
				"worker-1 settled: 2 times, the budget is 1",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				spent := w.spend(test.taskType, func() { w.Arm(test.rule) })
				if found := differences(spent, budget(test.replacements, test.calls)); !slices.Equal(found, test.want) {
					t.Errorf("found %q, want %q", found, test.want)
				}
			})
		})
	}
}

// A child of a fan-out costs the same as any execution, plus the delete of its outbox entry and one patch that
// records its result in the parent. The parent costs one batch and one final patch. Nothing is read.
func TestBudget_ChildCostsOneMorePatch(t *testing.T) {
	const children = 3
	inWorld(t, func(t *testing.T, w *world) {
		w.orchestrator()
		w.worker("worker-1")
		w.submit(`{"executionId":"first","type":"customer.create","payload":{}}`)
		w.until("the first event is settled", onBroker("settled", subscription, "first/completed"))
		synctest.Wait()
		from := w.hub.Last()
		w.submit(`{"executionId":"82f3","tasks":[{"type":"customer.create"},{"type":"customer.create"},{"type":"customer.create"}]}`)
		for i := range children {
			w.until("an event is settled", onBroker("settled", subscription, fmt.Sprintf("82f3:%d/completed", i)))
		}
		synctest.Wait()
		want := map[string]int{"orchestrator batch": 1, "orchestrator patch": 1} // the parent's operations
		for what, times := range budget(1, 1) {
			want[what] += children * times
		}
		want["orchestrator patch"] += children
		want["orchestrator delete"] += children
		for _, difference := range differences(w.spentSince(from), want) {
			t.Error(difference)
		}
	})
}
