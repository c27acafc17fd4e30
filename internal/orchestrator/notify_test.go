package orchestrator_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
)

func TestNotify_EveryFinalState(t *testing.T) { // O5
	for _, fault := range []string{"none", "topic down", "lost response"} {
		t.Run(fault, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *bench) {
				var topic bench
				b.Notify(topic.send)
				children := b.several(t, 2)
				b.runs(t, "replayed", 1)
				b.arm(t, control.Rule{Match: control.Match{Key: "fan:1"}, Do: "answer", Status: 403, Times: 1}) // this child never starts
				b.post("/v1/executions", `{"executionId":"fan","tasks":[{"type":"t"},{"type":"t"}]}`, 201, "")
				switch fault {
				case "topic down":
					topic.failSends(message.ErrUnknown)
				case "lost response":
					b.arm(t, control.Rule{Match: control.Match{Operation: "batch"}, When: "after", Do: "drop"})
				}
				b.fails(t, "replayed", "x")
				b.post("/v1/executions/replayed/discard", `{"reason":"x"}`, 200, "")
				b.post("/v1/executions/replayed/replay", `{"reason":"x"}`, 200, "")
				b.post("/v1/executions/replayed/cancel", "", 200, "", "If-Match", "*")
				b.post("/v1/executions/fan/cancel", "", 200, "", "If-Match", "*")
				done := completion(children[0], "", "sha256:one")
				done.Completed.Orchestration = "82f3"
				b.deliver(t, done, 1)
				b.deliver(t, done, 2)
				b.claims(t, children[1], failed)
				b.deliver(t, message.Event{Failed: &message.Failed{ExecutionID: children[1], Orchestration: "82f3", Run: 1, Fence: 3, Reason: "x"}}, 1)
				b.post("/v1/executions/82f3:1/resolve", `{"reason":"x","resultRef":"/c/2"}`, 200, "")
				if fault != "none" {
					topic.failSends(nil)
					b.relayFor(t, 3*time.Minute)
				}
				var got []string
				for _, m := range topic.sent {
					var event struct {
						Data message.Finished `json:"data"`
					}
					if err := message.Decode(m.Body, &event); err != nil || !strings.EqualFold(m.Subject, "Execution"+event.Data.Status) || event.Data.Type == "" {
						t.Errorf("%s: %s, %v", m.Subject, m.Body, err)
					}
					got = append(got, fmt.Sprintf("%s %s %d%s", event.Data.ExecutionID, event.Data.Status, event.Data.Run, event.Data.ResultRef))
				}
				want := []string{
					"82f3 COMPLETED 1/v1/executions/82f3", "82f3 FAILED 1", "82f3:0 COMPLETED 1/c/1", "82f3:1 COMPLETED 1/c/2", "82f3:1 FAILED 1",
					"fan CANCELLED 1", "fan:0 CANCELLED 1", "fan:1 CANCELLED 1", "replayed CANCELLED 2", "replayed FAILED 1",
				}
				if slices.Sort(got); !slices.Equal(got, want) {
					t.Errorf("got  %q\nwant %q", got, want)
				}
			})
		})
	}
}
