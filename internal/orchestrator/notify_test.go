package orchestrator_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/execution"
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
				wait := time.Second // the relay leaves entries of this age alone
				if fault != "none" {
					b.relayFor(t, wait)
					topic.failSends(nil)
					wait = 3 * time.Minute
				}
				b.relayFor(t, wait)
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

// fullEntity is a queue or topic whose sends time out until it has room.
type fullEntity struct {
	bench
	room atomic.Bool
}

func (f *fullEntity) send(ctx context.Context, m message.Message) error {
	if f.room.Load() {
		return f.bench.send(ctx, m)
	}
	<-ctx.Done()
	return message.ErrUnknown
}

func TestNotify_FullTopicDelaysNoCancelOrCompletion(t *testing.T) { // O5 O8
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		b, topic := c.replica(), &fullEntity{}
		b.Notify(topic.send)
		c.start(b.Relay)
		children, ticket := b.several(t, execution.MaxChildren), b.create(t, "single")
		start := time.Now()
		b.cancel(t, "82f3")
		if s := b.deliver(t, completion("single", ticket, "sha256:one"), 1); s.Action != delivery.Complete || time.Since(start) > time.Second {
			t.Errorf("the completion is settled by %s after %v", s.Action, time.Since(start))
		}
		for _, id := range children {
			if status := b.claim(t, id).Status; status != claim.StatusCancelled {
				t.Errorf("the claim of %s is %q", id, status)
			}
		}
		time.Sleep(5 * time.Minute)
		topic.room.Store(true)
		time.Sleep(3 * time.Minute)
		published := map[string]bool{}
		topic.mu.Lock()
		defer topic.mu.Unlock()
		for _, m := range topic.sent {
			published[m.ID] = true
		}
		if want, left := len(children)+2, len(b.unsent(t)); len(published) != want || left > 0 {
			t.Errorf("published %d of %d notifications; %d outbox entries are left", len(published), want, left)
		}
	})
}

func TestRelay_StuckLaneDelaysNoOther(t *testing.T) { // O8 E6 E8
	const backlog = 350 // several pages
	for _, stuck := range []string{"notifications", "tasks"} {
		t.Run(stuck, func(t *testing.T) {
			inCluster(t, 1, func(t *testing.T, c *cluster) {
				b, topic, queue := c.replica(), &fullEntity{}, &fullEntity{}
				b.Notify(topic.send)
				topic.room.Store(stuck != "notifications")
				queue.room.Store(stuck != "tasks")
				if stuck == "tasks" {
					b.failSends(message.ErrTransient)
				}
				for i := range backlog {
					id := fmt.Sprint("e", i)
					if ticket := b.create(t, id); stuck == "notifications" {
						b.deliver(t, completion(id, ticket, "sha256:one"), 1)
					}
				}
				b.failSends(message.ErrTransient)
				b.create(t, "unsent")
				b.create(t, "interrupted")
				_, err := c.hub.Arm(control.Rule{Match: control.Match{Service: "cosmos", Entity: "claims", Key: "interrupted"}, Do: "answer", Status: 403, Times: 1})
				c.must(err)
				b.post("/v1/executions/interrupted/cancel", "", 503, "repeat the cancel", "If-Match", "*")
				b.Send = queue.send
				time.Sleep(b.RelayAge + time.Second)
				c.start(b.Relay)
				time.Sleep(time.Second)
				if status := b.claim(t, "interrupted").Status; status != claim.StatusCancelled {
					t.Errorf("the claim of the interrupted cancel is %q", status)
				}
				if n := sends(&topic.bench, &queue.bench); n != 1 {
					t.Errorf("%d messages reached the entity that has room, want 1", n)
				}
			})
		})
	}
}
