package deadletter

import (
	"errors"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/wire"
)

// WhyOutOfOrder is the risk of replaying a task that has lost its place in its key's line.
const WhyOutOfOrder = "its handler is ordered, and later tasks with its key may have run, so it could overwrite a newer change"

// ErrOutOfOrder rejects such a replay (deadletter/O16).
var ErrOutOfOrder = wire.Fix{Set: wire.FieldOutOfOrder}.For(errors.New(WhyOutOfOrder))

const errSkipsOutOfOrder = ExcludedError("their handlers are ordered, and they could overwrite newer changes, so they are replayed only out of order (--out-of-order)")

var errResolveOutOfOrder = wire.Fix{Set: wire.FieldAll}.For(errors.New(WhyOutOfOrder + " with its remaining steps: do those by hand and resolve all steps, or replay it out of order"))

// LostPlace reports whether a replay could run m's task after later tasks with its ordered key. The worker checks that again,
// because Ordered depends on the registrations (exclusive/O11).
func (m Message) LostPlace() bool {
	return m.Ordered && !m.IsChild() && m.Verdict != AlreadyDone && exclusive.LostPlace(m.Claim)
}

// allowOutOfOrder tells the worker that an operator has accepted that risk, if the options do.
func allowOutOfOrder(out delivery.Dead, o ReplayOptions) {
	if o.OutOfOrder && out.Properties != nil {
		out.Properties[delivery.PropertyOutOfOrder] = "true"
	}
}
