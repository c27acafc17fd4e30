package decoder

import (
	"fmt"
	"maps"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/message"
)

// childAdvice is the map advice for a child's message.
var childAdvice = func() map[string]string {
	texts := maps.Clone(advice)
	texts[message.ClaimMissing] = "the message is that of a child whose claim does not exist, so it may have run, and can never run again: check the downstream and its parent, then discard it"
	return texts
}()

// isChild reports whether a workflow has sent the message with RunChildren.
func isChild(d delivery.Delivery) bool { return claim.ChildIDOf(d.Text(delivery.PropertyChild)) != "" }

// decodeChild converts a child's message into a task. Its body is the payload and its Subject names the handler,
// whatever the options specify for the producer's messages.
func (c *Consumer) decodeChild(d delivery.Delivery) (worker.Task, error) {
	key, notAfter := d.Text(delivery.PropertyChild), d.OriginalEnqueuedAt.Add(MaxAge)
	id, payload := claim.ChildIDOf(key), bodyOf(d).JSON()
	if projection, routed := c.routes[d.Subject]; !routed || projection != nil {
		s := delivery.Reject(message.UnknownTaskType, message.Line(fmt.Sprintf("no handler for a child of type %q: add a handler with that name and replay the child, or cancel it", d.Subject)))
		if s.Claim = id; d.Text(delivery.PropertyResent) == d.MessageID { // the child's first message is already a dead letter
			s.Action = delivery.Complete
		}
		return worker.Task{}, &worker.DecodeError{DeadLetter: s, Summary: s.Description, Handlers: []string{d.Subject}, NotAfter: notAfter}
	}
	fingerprint, err := claim.Fingerprint("", payload)
	if err != nil {
		return worker.Task{}, invalid(err, "the payload is invalid"+seeDeadLetter)
	}
	t := worker.Task{
		Task:   message.Task{ExecutionID: id, Type: d.Subject, Payload: payload, Deadline: notAfter, NotAfter: notAfter},
		Source: claim.ExistingQueue, Fingerprint: fingerprint, BusinessKey: key, Advice: childAdvice, Body: d.Body,
		Origin: &claim.Origin{Consumer: c.options.Consumer, Type: d.Subject, Key: Storable(key), MessageID: id, TypeFrom: true},
	}
	err = c.readReplay(&t, d, payload)
	t.NeedsClaim = true
	return t, err
}
