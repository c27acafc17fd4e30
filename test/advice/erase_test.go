package advice_test

import (
	"encoding/json"
	"strings"
	"testing"

	"oneeffect"
	"oneeffect/internal/tasks/advice"
	"oneeffect/test/support/prose"
)

const eraseByLabel = "taskctl erase --label to=home --reason privacy --queue orders"

var labelled = with(oneeffect.WithLabels(func(o order) map[string]string { return map[string]string{"to": o.To} }))

// An erase by label names why it leaves a task. After the advised command, a repeat erases the task.
func TestEraseByLabel_AdvisesOnWhatItLeaves(t *testing.T) {
	for cause, s := range map[string]story{
		"running":   {labelled, deploy("charge @approval ship"), placed},
		"half-done": {labelled, deploy("charge ship"), step("ship", rejects), placed},
	} {
		t.Run(cause, func(t *testing.T) {
			playing(t, s, func(o *operator) {
				for _, flags := range []string{" --dry-run", ""} {
					if ok, out := o.run(eraseByLabel + flags); ok || !prose.Names(out, "7 & left & "+cause+" | taskctl & "+orderID+" | 1 of 1") {
						o.t.Fatalf("want a failure that names the task and %q:\n%s", cause, out)
					}
				}
				var report struct {
					Left []struct{ Key, Cause, Next string }
				}
				_, out := o.run(eraseByLabel + " -o json")
				if o.Must(json.NewDecoder(strings.NewReader(out)).Decode(&report)); len(report.Left) != 1 || report.Left[0].Key != orderKey || report.Left[0].Cause != cause || strings.Contains(out, "home") {
					o.t.Fatalf("got %s", out)
				}
				_, command, _ := strings.Cut(report.Left[0].Next, ": ")
				if o.mustRun(command); cause == "half-done" {
					o.command = command
					follow(advice.CauseFixed, advice.Replay, fixed).play(o)
					o.await("the shipment", func() bool { return o.effects() == "charge ship" })
					pass(moment).play(o)
				}

				before := len(o.Search("home", "orders"))
				if out := o.mustRun(eraseByLabel + " --dry-run"); !prose.Names(out, orderID+" & would be erased") || len(o.Search("home", "orders")) != before {
					o.t.Errorf("the dry run changes something, or does not list the task:\n%s", out)
				}
				if out := o.mustRun(eraseByLabel + " -o json"); !strings.Contains(out, orderID) || strings.Contains(out, "home") || len(o.Search("home", "orders")) > 0 {
					o.t.Errorf("got %s, and the data in %q", out, o.Search("home", "orders"))
				}
			})
		})
	}
}

// A task that is rejected after only a TryStep is erased without a cancel or a confirmation (worker/W22).
func TestErase_NeedsNoCancelAfterOnlyATryStep(t *testing.T) {
	for _, from := range onBoth {
		for program, erases := range map[string]bool{"^text ship": true, "^text charge ship": false} {
			t.Run(from.name+"/"+program, func(t *testing.T) {
				t.Parallel()
				inWorld(t, from, func(w *world) {
					o := &operator{world: w}
					for _, part := range (story{deploy(program), step("ship", rejects), placed, pass(moment)}) {
						part.play(o)
					}
					if page := o.request(w.pageOf(orderKey), nil); strings.Contains(page, `class="act erase"`) != erases {
						o.t.Errorf("the console must offer an erase: %t\n%s", erases, page)
					}
					if ok, out := o.run("taskctl erase " + orderKey + " --reason privacy" + from.flags); ok != erases {
						o.t.Errorf("the erase must succeed: %t\n%s", erases, out)
					}
				})
			})
		}
	}
}
