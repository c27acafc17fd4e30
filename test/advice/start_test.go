package advice_test

import (
	"cmp"
	"html"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/tasks/advice"
	"oneeffect/test/support/prose"
)

// startTo starts the order with taskctl, so that no producer has its message.
func startTo(address string) event {
	return func(o *operator) {
		o.payload = cmp.Or(o.payload, payloadTo(address))
		o.mustRun("taskctl start " + orderKey + " order " + payloadTo(address) + o.source.flags)
	}
}

// shows checks that a command on the source names the facts in want.
func shows(line, want string) event {
	return func(o *operator) {
		if _, out := o.run(line + o.source.flags); !prose.Names(out, want) {
			o.t.Fatalf("%s does not name %q:\n%s", line, want, out)
		}
	}
}

// pageShows checks that a page of the console has a text.
func pageShows(address, text string) event {
	return func(o *operator) {
		if page := html.UnescapeString(o.request(address, nil)); !strings.Contains(page, text) {
			o.t.Fatalf("%s does not show %q:\n%s", address, text, page)
		}
	}
}

var (
	started = startTo("home")

	// messageLost deletes the newest message of the queue, as a purge does.
	messageLost = event(func(o *operator) {
		o.take(0, func(r *azservicebus.Receiver, m *azservicebus.ReceivedMessage) error {
			return r.CompleteMessage(o.Context(), m, nil)
		})
	})
	// expires lets Service Bus dead-letter the newest message, because its time to live has ended.
	expires = event(func(o *operator) {
		o.take(0, func(r *azservicebus.Receiver, m *azservicebus.ReceivedMessage) error {
			brief := m.Message()
			brief.TimeToLive = new(time.Second)
			o.sendTo("orders", brief)
			return r.CompleteMessage(o.Context(), m, nil)
		})
		time.Sleep(moment)
	})
	// deliveriesRunOut abandons the newest message until Service Bus dead-letters it.
	deliveriesRunOut = event(func(o *operator) {
		for len(o.peek(0)) > 0 {
			o.take(0, func(r *azservicebus.Receiver, m *azservicebus.ReceivedMessage) error {
				return r.AbandonMessage(o.Context(), m, nil)
			})
		}
	})
	// startInterrupted sends the order's message, and fails to create its claim.
	startInterrupted = event(func(o *operator) {
		o.payload = payloadTo("home")
		interrupt("taskctl start 7 order "+o.payload, control.Match{Service: "cosmos", Operation: "create", Key: orderID})(o)
	})
)

func TestStarted_IsShownWhileQueuedAndOverdue(t *testing.T) {
	playing(t, story{
		deploy("charge"), workerStops, started,
		shows("taskctl get 7", "status & RUNNING | waiting & queued | effect & none"), shows("taskctl list --status all", "7 & RUNNING & queued"),
		shows("taskctl peek --format cloudevents", "copies & 1 | invalid & 0 | 7 & order"),
		pageShows("/find?key=7", "Waiting for a worker"), pageShows("/v1/task?source=orders&key=7&messageType=order", `"reason":"queued"`),
		overdue, lookAtOrder(), never(advice.Overdue, advice.Restart), messageLost,
		shows("taskctl dead-letters list", "7 & RUNNING & "+orderID+" | taskctl get "+orderID),
		shows("taskctl get "+orderID, "taskctl start 7 order '@FILE' --queue orders --message-type order"),
	}, func(*operator) {})
}

func TestStarted_RepeatDoesNotDuplicateADeadLetter(t *testing.T) {
	playing(t, story{
		deploy("charge"), step("charge", rejects), started, overdue, shows("taskctl start 7 order "+payloadTo("home")+" -o json", `"sent": false`),
	}, func(*operator) {})
}

func TestStarted_OccurrenceIsAdvisedWithItsPayload(t *testing.T) {
	const key, payload = "order@2000-01-01T00:00:00Z", `{"due":"2000-01-01T00:00:00Z"}`
	playing(t, story{
		deploy("charge"), workerStops, run("taskctl start " + key + " order " + payload), messageLost, workerRuns, overdue,
		lookAt("taskctl get "+key, ""), follow(advice.Overdue, advice.Restart), shows("taskctl get "+key, "status & COMPLETED"),
	}, func(*operator) {})
}

// readings are settings under which a started task's message is not one that the producer could have sent.
var readings = map[string]func(*oneeffect.Config){
	"another key": func(c *oneeffect.Config) { c.Key = ".body.to" },
	"cloudevents": func(c *oneeffect.Config) { c.Format, c.Key = oneeffect.FormatCloudEvents, "" },
	"KeyFunc": func(c *oneeffect.Config) {
		c.Key, c.KeyFunc = "", func(oneeffect.Message) (string, error) { return "other", nil }
	},
}

func TestStarted_ToolsIgnoreTheFormatAndKey(t *testing.T) {
	const erase = "taskctl erase 7 --reason privacy --yes"
	noLetters := shows("taskctl dead-letters list -o json", `"deadLetters": []`)
	noData := event(func(o *operator) {
		if found := o.Search("nowhere", "orders"); len(found) > 0 {
			o.t.Errorf("the payload remains in %q", found)
		}
	})
	// An early cancel needs an event's full key, so for CloudEvents the advice is a discard.
	givenUp := event(func(o *operator) {
		o.read()
		lines := slices.DeleteFunc(o.lines, func(line string) bool { return strings.Contains(line, "taskctl mark-done") })
		_, last, _ := strings.Cut(lines[len(lines)-1], ": taskctl ")
		o.mustRun("taskctl " + last)
	})
	stories := map[string]story{
		"repair": {
			deploy("charge"), startTo("nowhere"), shows("taskctl dead-letters list", "7 & order & safe"), run(repairIt), shows("taskctl get 7", "status & COMPLETED"), noLetters,
		},
		"erase a dead letter": {deploy("charge"), startTo("nowhere"), run(erase), noData},
		"erase a timer": {
			deploy("~nap charge"), startTo("nowhere"), run(cancelIt), run(erase), noData,
		},
		"erase a queued message": {
			deploy("charge"), workerStops, startTo("nowhere"), run(cancelIt), shows(erase, "message 1 & start the workers"), workerRuns, run(erase), noData,
		},
		"cancel a dead letter": {deploy("charge"), workerStops, started, deliveriesRunOut, run(cancelIt), noLetters},
		"end without a claim": {
			deploy("charge"), workerStops, startInterrupted, deliveriesRunOut, shows("taskctl dead-letters list", "7 & order"),
			lookAtLetter("1"), givenUp, noLetters,
		},
	}
	for reading, configure := range readings {
		for name, s := range stories {
			t.Run(reading+"/"+name, func(t *testing.T) {
				playing(t, append(story{event(func(o *operator) { o.configure = configure })}, s...), func(*operator) {})
			})
		}
	}
}

func TestStarted_EraseSparesAnotherTaskWithItsPayload(t *testing.T) {
	playing(t, story{
		event(func(o *operator) { o.configure = readings["KeyFunc"] }), deploy("~nap charge"), started, run("taskctl start 8 order " + payloadTo("home")), run(cancelIt),
	}, func(o *operator) {
		if out := o.mustRun("taskctl erase 7 --reason privacy --yes --queue orders"); strings.Contains(out, "sequence numbers") || len(o.peek(0)) != 1 {
			t.Errorf("%d timers are left, want that of the other task, and no doubt about it:\n%s", len(o.peek(0)), out)
		}
	})
}
