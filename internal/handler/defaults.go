package handler

import (
	"cmp"
	"slices"

	"oneeffect/internal/message"
)

// WithDefaults returns a copy of h with defaults for its unset timeouts and retry settings.
func (h Handler) WithDefaults() *Handler {
	h.Steps = slices.Clone(h.Steps)
	retries := false
	for i, s := range h.Steps {
		h.Steps[i].Timeout = cmp.Or(s.Timeout, message.DefaultTimeout)
		retries = retries || s.Idempotent || s.Poll != nil || s.Lookup != nil
	}
	h.Retry = h.Retry.WithDefaults(retries)
	return &h
}

// WithDefaults fills the unset fields. retries is false for a handler whose first failure is final.
func (r RetryPolicy) WithDefaults(retries bool) RetryPolicy {
	r.Attempts, r.BackoffMin, r.BackoffMax = message.RetryDefaults(retries, r.Attempts, r.BackoffMin, r.BackoffMax)
	return r
}

// CheckSteps validates a list of named steps: the names must be valid and unique, and at
// most one step may be non-idempotent.
func CheckSteps(steps []Step) error {
	declared := make([]message.Step, len(steps))
	for i, s := range steps {
		declared[i] = message.Step{Name: s.Name, Keyed: s.Idempotent}
	}
	_, err := message.Stepwise("", declared...)
	return err
}
