package decoder

import (
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/former"
	"oneeffect/internal/message"
)

// isStart reports whether the message is a delivery.Start.
func isStart(d delivery.Delivery) bool { return d.StartedClaim() != "" }

// isOwnEnvelope reports whether the message names its key and handler itself, so that -format and -key do not apply.
func isOwnEnvelope(d delivery.Delivery) bool { return isChild(d) || isStart(d) }

// startType returns the message type of a delivery.Start.
func (c *Consumer) startType(d delivery.Delivery) string {
	if c.options.TypeFrom == NoType {
		return ""
	}
	return d.Subject
}

// decodeStart converts a delivery.Start into the task that a producer's message with its type and key would be. It does
// not record that type, which would make it a required argument of Signal for the producer's messages without one.
func (c *Consumer) decodeStart(d delivery.Delivery) (worker.Task, error) {
	key, name, messageType := d.Text(delivery.PropertyStart), d.Text(delivery.PropertyHandler), c.startType(d)
	id, payload, notAfter := ClaimID(c.options.Consumer, messageType, key), bodyOf(d).JSON(), d.OriginalEnqueuedAt.Add(MaxAge)
	var formers former.Claims
	if found := d.StartedClaim(); found != id { // the task began under other settings
		formers = former.Claims{{ID: found, Payload: payload, SameKey: true}}
	}
	if projection, routed := c.routes[name]; !routed || projection != nil {
		s := delivery.Reject(message.UnknownTaskType, message.Line(fmt.Sprintf("no handler for a started task of type %q: add a handler with that name and replay the task, or cancel it", name)))
		s.Claim = id
		return worker.Task{}, &worker.DecodeError{DeadLetter: s, Summary: s.Description, Formers: formers.Hook(), Handlers: []string{name}, NotAfter: notAfter}
	}
	fingerprint, err := claim.Fingerprint("", payload)
	if err != nil {
		return worker.Task{}, invalid(err, "the payload is invalid"+seeDeadLetter)
	}
	t := worker.Task{
		Task:   message.Task{ExecutionID: id, Type: name, Payload: payload, Deadline: notAfter, NotAfter: notAfter},
		Source: claim.ExistingQueue, Fingerprint: fingerprint, BusinessKey: key, Formers: formers.Hook(), Advice: advice, Body: d.Body, Queued: true,
		Origin: &claim.Origin{Consumer: c.options.Consumer, Type: Storable(messageType), Key: Storable(key), MessageID: Storable(d.OriginalID), TypeFrom: c.options.TypeFrom != ""},
	}
	err = c.readReplay(&t, d, payload)
	return t, err
}
