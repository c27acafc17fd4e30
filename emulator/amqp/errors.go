package amqp

import (
	"errors"
	"fmt"
)

// Error is an AMQP error, carried by detach, end, close and the rejected outcome.
//
//	<type name="error" class="composite" source="list">
//	  <descriptor name="amqp:error:list" code="0x00000000:0x0000001d"/>
//	  <field name="condition" type="symbol" requires="error-condition" mandatory="true"/>
//	  <field name="description" type="string"/>
//	  <field name="info" type="fields"/>
//	</type>
type Error struct {
	Condition   Symbol
	Description string
	Info        Map
}

// Errorf returns an AMQP error with a formatted description.
func Errorf(condition Symbol, format string, args ...any) *Error {
	return &Error{Condition: condition, Description: fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string {
	if e.Description == "" {
		return string(e.Condition)
	}
	return string(e.Condition) + ": " + e.Description
}

// The error conditions of the AMQP 1.0 specification, sections 2.8.15 to 2.8.18.
const (
	ErrCondInternalError         Symbol = "amqp:internal-error"
	ErrCondNotFound              Symbol = "amqp:not-found"
	ErrCondUnauthorizedAccess    Symbol = "amqp:unauthorized-access"
	ErrCondDecodeError           Symbol = "amqp:decode-error"
	ErrCondResourceLimitExceeded Symbol = "amqp:resource-limit-exceeded"
	ErrCondNotAllowed            Symbol = "amqp:not-allowed"
	ErrCondInvalidField          Symbol = "amqp:invalid-field"
	ErrCondNotImplemented        Symbol = "amqp:not-implemented"
	ErrCondResourceLocked        Symbol = "amqp:resource-locked"
	ErrCondPreconditionFailed    Symbol = "amqp:precondition-failed"
	ErrCondResourceDeleted       Symbol = "amqp:resource-deleted"
	ErrCondIllegalState          Symbol = "amqp:illegal-state"
	ErrCondFrameSizeTooSmall     Symbol = "amqp:frame-size-too-small"

	ErrCondConnectionForced Symbol = "amqp:connection:forced"
	ErrCondFramingError     Symbol = "amqp:connection:framing-error"

	ErrCondWindowViolation  Symbol = "amqp:session:window-violation"
	ErrCondErrantLink       Symbol = "amqp:session:errant-link"
	ErrCondHandleInUse      Symbol = "amqp:session:handle-in-use"
	ErrCondUnattachedHandle Symbol = "amqp:session:unattached-handle"

	ErrCondDetachForced          Symbol = "amqp:link:detach-forced"
	ErrCondTransferLimitExceeded Symbol = "amqp:link:transfer-limit-exceeded"
	ErrCondMessageSizeExceeded   Symbol = "amqp:link:message-size-exceeded"
	ErrCondStolen                Symbol = "amqp:link:stolen"
)

// Errors returned when the state of a link does not allow a call.
var (
	// ErrGone means that nothing was sent because the link, session or connection is closed, or the delivery is
	// settled.
	ErrGone = errors.New("the link has ended")
	// ErrNoCredit means that the link cannot send now. Handler.Credit is called when it can.
	ErrNoCredit = errors.New("the link has no credit")
	// ErrAnswered means that the link was already accepted or rejected, or must be accepted before this call.
	ErrAnswered = errors.New("the attach was already completed, or the link is not accepted yet")
)

// Causes of a DecodeError.
var (
	ErrTruncated = errors.New("input ends too early")
	ErrMalformed = errors.New("malformed")
	ErrTooDeep   = errors.New("nested too deeply")
	ErrTooMany   = errors.New("too many elements")
)

// DecodeError reports where and why decoding failed. It wraps ErrTruncated, ErrMalformed, ErrTooDeep or ErrTooMany.
type DecodeError struct {
	At  int // offset in the input
	Err error
}

func (e *DecodeError) Error() string { return fmt.Sprintf("decode at byte %d: %v", e.At, e.Err) }
func (e *DecodeError) Unwrap() error { return e.Err }
