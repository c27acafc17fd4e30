package deadletter

import "errors"

// ErrSameDownstreamAlone rejects a replay at the same downstream that has another option.
var ErrSameDownstreamAlone = errors.New("a replay at the same downstream keeps its idempotency key, and accepts no assertion, lookup, new key or other payload")

// errNotMoved skips a dead letter in the replay of a selection at the same downstream.
const errNotMoved = ExcludedError("a replay at the same downstream selects only the tasks whose call has moved to another host or path")

// CheckSameDownstream returns an error if the options combine SameDownstream with another.
func (o ReplayOptions) CheckSameDownstream() error {
	if o.SameDownstream && (o.Asserted || o.IfNotFound || o.NewKey || o.Body != nil) {
		return ErrSameDownstreamAlone
	}
	return nil
}
