package servicebus

import (
	"errors"
	"fmt"
	"net/http"

	"oneeffect/emulator/amqp"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
)

// Service Bus error conditions that the emulator returns without a fault rule.
const (
	condLockLost        = amqp.Symbol("com.microsoft:message-lock-lost")
	condSessionLockLost = amqp.Symbol("com.microsoft:session-lock-lost")
	condSessionLocked   = amqp.Symbol("com.microsoft:session-cannot-be-locked")
	condDisabled        = amqp.Symbol("com.microsoft:entity-disabled")
	condNoMessage       = amqp.Symbol("com.microsoft:message-not-found")
	condServerBusy      = amqp.Symbol("com.microsoft:server-busy")
	condTimeout         = amqp.Symbol("com.microsoft:timeout")
)

// lockLostText is Azure's description of a lost lock. Clients check for this exact text, so the emulator sends it
// instead of the text of broker.ErrLockLost.
const lockLostText = "The lock supplied is invalid. Either the lock expired, or the message has already been removed from the queue."

// refusal maps an error to its AMQP condition and its $management status code.
type refusal struct {
	err       error
	condition amqp.Symbol
	status    int32
}

// refusals maps errors to AMQP conditions and status codes. The first match wins. Resending an invalid message cannot
// succeed, so every condition except throttling is one that clients do not retry.
//
// Unsupported features use amqp:not-allowed, because azservicebus does not know amqp:not-implemented. If a settlement
// fails with any condition that azservicebus does not know, it retries, finds the delivery already settled, and wrongly
// reports success.
var refusals = []refusal{
	{broker.ErrLockLost, condLockLost, http.StatusGone},
	{broker.ErrSessionLockLost, condSessionLockLost, http.StatusGone},
	{broker.ErrSessionLocked, condSessionLocked, http.StatusConflict},
	{broker.ErrDisabled, condDisabled, http.StatusBadRequest},
	{errThrottled, condServerBusy, http.StatusServiceUnavailable},
	{errClaim, amqp.ErrCondUnauthorizedAccess, http.StatusUnauthorized},
	{broker.ErrNoMessage, condNoMessage, http.StatusNotFound},
	{broker.ErrNotFound, amqp.ErrCondNotFound, http.StatusNotFound},
	{broker.ErrExists, "com.microsoft:entity-already-exists", http.StatusConflict},
	{broker.ErrTooLarge, amqp.ErrCondMessageSizeExceeded, http.StatusForbidden},
	{broker.ErrFull, amqp.ErrCondResourceLimitExceeded, http.StatusForbidden},
	{broker.ErrInvalid, amqp.ErrCondNotAllowed, http.StatusBadRequest},
	{broker.ErrUnsupported, amqp.ErrCondNotAllowed, http.StatusNotImplemented},
}

func refusalOf(err error) refusal {
	for _, r := range refusals {
		if errors.Is(err, r.err) {
			return r
		}
	}
	if _, ok := errors.AsType[*amqp.DecodeError](err); ok {
		return refusal{err, amqp.ErrCondDecodeError, http.StatusBadRequest}
	}
	return refusal{err, amqp.ErrCondInternalError, http.StatusInternalServerError}
}

// wireError converts a broker error to an AMQP error.
func wireError(err error) *amqp.Error {
	if errors.Is(err, broker.ErrLockLost) {
		return amqp.Errorf(condLockLost, "%s", lockLostText)
	}
	return amqp.Errorf(refusalOf(err).condition, "%s", err)
}

// ordered builds the AMQP error that a fault rule injects.
func ordered(d control.Decision) *amqp.Error {
	condition := amqp.Symbol(d.Condition)
	if condition == "" {
		condition = amqp.ErrCondInternalError
	}
	description := d.Description
	if description == "" {
		description = "injected by an emulator fault rule"
	}
	return amqp.Errorf(condition, "%s", description)
}

// orderedReply builds the $cbs or $management reply that a fault rule injects.
func orderedReply(d control.Decision) reply {
	status := int32(d.Status)
	if status == 0 {
		status = statusOf(amqp.Symbol(d.Condition))
	}
	return reply{status: status, condition: amqp.Symbol(d.Condition), description: fmt.Sprintf("%s: %s", d.Condition, ordered(d).Description)}
}

// statusOf returns the status code for an AMQP error condition.
func statusOf(condition amqp.Symbol) int32 {
	for _, r := range refusals {
		if r.condition == condition {
			return r.status
		}
	}
	if condition == condTimeout {
		return http.StatusRequestTimeout
	}
	return http.StatusInternalServerError
}
