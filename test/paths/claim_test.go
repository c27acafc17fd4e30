package paths

import (
	"bytes"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
)

// claimScenarios check duplicates, leases and takeovers.
var claimScenarios = []scenario{
	{
		name:    "steps run in order and read earlier results",
		handler: steps(charge, step{name: "ship", after: "charge"}, mail),
		play: func(s *system) {
			s.submit("a")
			s.require(s.await("a").ref == "mail-a", "the result is not the last step's")
			s.require(s.wantCalls("charge", 1)[0].reused, "the connection was not reused")
			s.wantAfter("ship", "charge-a")
		},
		want: done("charge ship mail"),
	},
	{
		name:    "duplicate of a completed task",
		handler: steps(ship),
		play: func(s *system) {
			m := s.submitAndCopy("a")
			s.await("a")
			s.sendMessage(m)
		},
		want: done("ship"),
	},
	{
		name:    "duplicate during the call",
		handler: steps(ship),
		play: func(s *system) {
			s.api.script("ship", slow(15*time.Second))
			m := s.submitAndCopy("a")
			s.awaitCalls("ship", 1)
			s.startWorker()
			s.sendMessage(m)
			s.sendMessage(m)
		},
		want: done("ship"),
	},
	{
		name:    "same id with another payload",
		handler: steps(ship),
		play: func(s *system) {
			m := s.submitAndCopy("a")
			s.await("a")
			m.Body = bytes.Replace(m.Body, []byte(`"order":"a"`), []byte(`"order":"a","gift":true`), 1)
			s.sendMessage(m)
			s.until("a dead letter", func() bool { return len(s.deadLetters()) > 0 })
			reason := *s.deadLetters()[0].DeadLetterReason
			s.require(reason == "IdempotencyKeyReused", "dead-lettered as %s", reason)
		},
		want: done("ship"),
	},
	{
		name:    "call outlasts lease and lock",
		handler: steps(step{name: "ship", timeout: 15 * time.Minute}),
		play: func(s *system) {
			s.api.script("ship", slow(6*time.Minute))
			s.startWorker()
			s.submit("a")
		},
		want: done("ship"),
	},
	{
		name:    "takeover within the lease plus 7 seconds",
		handler: steps(step{name: "charge", idempotent: true, timeout: 15 * time.Minute}),
		play: func(s *system) {
			s.api.script("charge", hang, ok)
			s.submit("a")
			s.awaitCalls("charge", 1)
			crashed := time.Now()
			s.crashWorker()
			s.startWorker()
			s.await("a")
			took := s.wantCalls("charge", 2)[1].at.Sub(crashed)
			s.require(took <= s.lease()+7*time.Second, "the takeover took %v", took)
		},
		want: done("charge"),
	},
	{
		name:    "lost lease cuts off the call",
		handler: steps(step{name: "ship", timeout: 15 * time.Minute}),
		play: func(s *system) {
			s.api.script("ship", hang)
			s.submit("a")
			s.awaitCalls("ship", 1)
			restore := s.arm(control.Rule{Match: control.Match{Service: "cosmos", Client: s.worker.id}, Do: "silence"})
			time.Sleep(s.lease())
			s.require(s.wantCalls("ship", 1)[0].interrupted, "the call continues without a lease")
			restore()
		},
		want: outcome{failed, "OutcomeUnknown", unknown, needsCheck, "ship"},
	},
	{
		name:    "stalled worker's write is rejected",
		handler: steps(charge),
		play: func(s *system) {
			s.api.script("charge", result(`{"id":"stale"}`), result(`{"id":"current"}`))
			completion := control.Match{Service: "cosmos", Client: s.worker.id, Body: map[string]any{"/status": completed}}
			deliver := s.arm(control.Rule{Match: completion, Do: "hold", Late: true})
			s.submit("a")
			s.awaitCalls("charge", 1)
			s.crashWorker()
			s.startWorker()
			s.await("a")
			before := s.hub().Last()
			deliver()
			s.until("the rejection of the late write", func() bool {
				return slices.ContainsFunc(s.hub().Events(before), func(e control.Event) bool {
					return e.Client == completion.Client && e.Status == http.StatusPreconditionFailed
				})
			})
			s.require(s.show("a").ref == "current", "the result is %q", s.show("a").ref)
		},
		want: done("charge"),
	},
	{
		name:    "shutdown cuts off a long call",
		handler: steps(step{name: "ship", timeout: 15 * time.Minute}),
		play: func(s *system) {
			s.api.script("ship", hang)
			s.submit("a")
			s.awaitCalls("ship", 1)
			s.deploy(s.handler)
		},
		want: outcome{failed, "OutcomeUnknown", unknown, needsCheck, "ship"},
	},
	{
		name:    "event cannot be published",
		handler: steps(ship),
		play: func(s *system) {
			restore := s.arm(topicFull("task-events"))
			s.submit("a")
			time.Sleep(time.Minute)
			restore()
		},
		want: done("ship"),
	},
	{
		name:    "stored step is not repeated after a crash",
		handler: steps(ship, mail),
		play: func(s *system) {
			s.api.script("mail", hang, ok)
			s.submit("a")
			s.awaitCalls("mail", 1)
			s.crashWorker()
			s.startWorker()
		},
		want: done("ship mail"),
	},
}

func topicFull(topic string) control.Rule {
	return control.Rule{Match: control.Match{Service: "servicebus", Operation: "send", Entity: topic}, Do: "answer", Condition: "amqp:resource-limit-exceeded"}
}

// lease returns the lease that a worker derives by default from the queue's lock duration.
func (s *system) lease() time.Duration {
	if s.path.queue {
		return existingLock - 6*time.Second
	}
	return taskLock
}

// submitAndCopy submits a task and returns a duplicate of its message.
func (s *system) submitAndCopy(order string) *azservicebus.Message {
	s.stopWorker()
	s.submit(order)
	s.until("the task's message", func() bool { return len(s.messages()) == 1 })
	m := s.messages()[0].Message()
	m.MessageID = nil // the broker must not detect the duplicate
	s.startWorker()
	return m
}

// wantAfter checks that a route got exactly one request, whose body has the given id from an earlier step's result.
func (s *system) wantAfter(route, id string) {
	s.Helper()
	sent := s.wantCalls(route, 1)[0].body
	s.require(strings.Contains(sent, `"after":"`+id+`"`), "%s was sent %s, want the id %s", route, sent, id)
}
