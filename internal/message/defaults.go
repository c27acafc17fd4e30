package message

import (
	"cmp"
	"slices"
	"time"
)

// DefaultTimeout limits a call whose handler declares no timeout.
const DefaultTimeout = 20 * time.Second

// DeadlineAfter is how long a task may wait for a downstream at no cost in attempts.
const DeadlineAfter = 24 * time.Hour

// WithDefaults returns d with defaults for its unset timeouts and retry settings.
func (d Declaration) WithDefaults() Declaration {
	d.Steps = slices.Clone(d.Steps)
	for i := range d.Steps {
		if d.Steps[i].Timeout == 0 {
			d.Steps[i].Timeout, d.Timeout = DefaultTimeout, max(d.Timeout, DefaultTimeout)
		}
	}
	d.Timeout = cmp.Or(d.Timeout, DefaultTimeout)
	if slices.ContainsFunc(d.Calls(), func(s Step) bool { return s.Keyed || s.Polls || s.Lookup }) {
		d.Attempts = cmp.Or(d.Attempts, 8)
		d.BackoffMax = cmp.Or(d.BackoffMax, max(d.BackoffMin, 5*time.Minute))
		d.BackoffMin = cmp.Or(d.BackoffMin, min(d.BackoffMax, 2*time.Second))
	}
	d.Attempts = cmp.Or(d.Attempts, 1)
	return d
}
