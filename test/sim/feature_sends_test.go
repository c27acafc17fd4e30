package sim

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
)

const sends = "sends"

// outgoingQueue receives the messages of wf.Send. Its duplicate detection is off, so that repeated sends are
// visible.
const outgoingQueue = "outgoing"

// sendStep is a step that calls wf.Send. Each distinct MessageId that reaches outgoingQueue counts as one effect.
var sendStep = vendorStep{name: "send", idempotent: true, items: 1}

const interruptsSend = "a send loses its response, and the entity then refuses"

// refusals are the faults with which Service Bus rejects a send or the sender's link.
var refusals = []kind{
	brokerFault("a send is not allowed", "send", control.Rule{Do: "answer", Condition: "amqp:not-allowed"}),
	brokerFault("a send is unauthorised", "send", control.Rule{Do: "answer", Condition: "amqp:unauthorized-access"}),
	brokerFault("an entity is full", "send", control.Rule{Do: "answer", Condition: "amqp:resource-limit-exceeded"}),
	brokerFault("an entity is not found", "attach", control.Rule{Do: "answer", Condition: "amqp:not-found"}),
	brokerFault("an attach is unauthorised", "attach", control.Rule{Do: "answer", Condition: "amqp:unauthorized-access"}),
	brokerFault("a sender's token is refused", "put-token", control.Rule{Do: "answer", Status: 401, Description: "InvalidSignature: the token has an invalid signature"}),
}

func init() {
	register(feature{
		name: sends, chance: 0.45, requires: []string{workflows}, stage: stagePrograms,
		generate: func(c *choice) {
			c.eachProgram(func(c *choice, t *taskSpec) {
				for range c.IntN(3) {
					c.insert(t, instruction{Step: sendStep, Undo: oneOf(c, refundStep, vendorStep{})})
				}
			})
		},
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: outgoingQueue})
		},
		start: func(s *simulation) { s.vendor.sent = map[string]bool{} },
	})
	register(feature{
		name: "send-faults", chance: 0.6, requires: []string{sends}, causes: azureFails, stage: stageFaults, counts: []string{interruptsSend},
		generate: func(c *choice) {
			for range 2 + c.IntN(4) {
				k := oneOf(c, refusals...)
				st := step{At: c.time(0, 8*time.Minute), For: c.time(30*second, 5*time.Minute), Kind: interruptsSend, Rule: &k.rule}
				if c.oneIn(3) {
					k = oneOf(c, kindsOf("servicebus", "send")...)
					st.Kind, st.Rule = k.name, c.rule(k)
				}
				st.Rule.Match.Entity = outgoingQueue
				c.add(st)
			}
		},
		actions: map[string]func(*simulation, step){interruptsSend: inBackground((*simulation).interruptSend)},
	})
}

// kindsOf returns the fault kinds of one operation.
func kindsOf(service, operation string) (all []kind) {
	for _, k := range faultKinds {
		if k.rule.Match.Service == service && k.rule.Match.Operation == operation {
			all = append(all, k)
		}
	}
	return all
}

// interruptSend lets Service Bus accept the next wf.Send, but drops the connection before the response, as a
// failover or a revoked role can. From then on the fault rule st.Rule applies.
func (s *simulation) interruptSend(st step) {
	name, err := s.hub.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send", Entity: outgoingQueue}, When: "after", Do: "hold", Times: 1})
	if err != nil {
		s.reportProblem(err.Error())
		return
	}
	if _, err := s.hub.WaitReached(s.ctx, name); err != nil || s.ctx.Err() != nil {
		return
	}
	s.actedOnRunning(st.Feature)
	s.armFor(st, "")
	_ = s.hub.Release(name, control.Release{Action: "drop"}) // fails harmlessly if the sender has already disconnected
}

// sendFrom calls wf.Send with the data that an HTTP step would put in its request. The data goes into the Subject,
// because the event log does not record bodies.
func sendFrom(wf *goWorkflow, name string, n int, seen trail) error {
	subject := fmt.Sprintf("%d|%d|%s", n, wf.Payload.Rev, strings.Join(seen, " "))
	return wf.Send(name, outgoingQueue, &azservicebus.Message{CorrelationID: &wf.Payload.For, Subject: &subject, Body: []byte("{}")})
}

// readOutgoing records each new MessageId in outgoingQueue as a downstream effect. The caller holds v.mu.
func (v *vendor) readOutgoing() {
	if v.sent == nil {
		return
	}
	for _, e := range v.hub.Events(v.read) {
		switch v.read = e.Seq; {
		case e.Service == "sim" && e.Kind == "jump":
			by, _ := time.ParseDuration(e.Reason)
			v.jumped += by
		case e.Entity != outgoingQueue:
		case e.Kind == "rule-reached" && !v.sent[e.Key]:
			// A false entry marks a send that a fault has hit. Its message may arrive much later.
			v.sent[e.Key] = false
		case e.Kind == "enqueued" && !v.sent[e.Key]:
			did := succeeds
			if _, disturbed := v.sent[e.Key]; disturbed {
				did = landsLate
			}
			v.sent[e.Key] = true
			fields, at := strings.SplitN(e.Subject, "|", 3), e.At.Add(-v.jumped)
			request := vendorRequest{For: e.CorrelationID, After: fields[2]}
			request.Item, _ = strconv.Atoi(fields[0])
			request.Rev, _ = strconv.Atoi(fields[1])
			v.ledger[request.For] = append(v.ledger[request.For], ledgerEntry{step: sendStep.name, item: request.Item, visible: at, seq: e.Seq - 1})
			v.arrivals[request.For] = append(v.arrivals[request.For], arrival{stepName(sendStep, request.Item), at, e.Seq - 1, request, did})
		}
	}
}

// delayedSend reports whether the request is a wf.Send that a fault may have delayed in Service Bus.
func (a arrival) delayedSend() bool {
	return a.did == landsLate && a.step == stepName(sendStep, a.Item)
}
