package servicebus

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"oneeffect/internal/message"
)

// Attachment reports whether a receiver is attached, for readiness probes. The zero
// value is that of a receiver that has not started.
type Attachment struct{ state atomic.Pointer[error] }

var errNotAttached = errors.New("not receiving from Service Bus: the receiver is starting or has stopped")

// Check returns nil while the receiver is attached, and otherwise names the entity and
// the cause. The error wraps [message.ErrNotFound] if the entity does not exist.
func (a *Attachment) Check(context.Context) error {
	if err := a.state.Load(); err != nil {
		return *err
	}
	return errNotAttached
}

func (r *receiveLoop) setAttachment(err error) {
	r.attached.Store(err == nil)
	if r.Attachment != nil {
		r.Attachment.state.Store(&err)
	}
}

// detachedError describes a receive failure without the SDK's text, since probes are not
// authenticated.
func (r *receiveLoop) detachedError(err error, remedy string) error {
	switch {
	case errors.Is(err, message.ErrNotFound):
		return fmt.Errorf("not receiving: Service Bus entity %s %w: %s", r.entity, message.ErrNotFound, remedy)
	case remedy == noRemedy:
		return fmt.Errorf("not receiving from %s: Service Bus is unreachable or busy", r.entity)
	}
	return fmt.Errorf("not receiving from Service Bus entity %s: %s", r.entity, remedy)
}
