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
	retries := slices.ContainsFunc(d.Calls(), func(s Step) bool { return s.Keyed || s.Polls || s.Lookup })
	d.Attempts, d.BackoffMin, d.BackoffMax = RetryDefaults(retries, d.Attempts, d.BackoffMin, d.BackoffMax)
	return d
}

// RetryDefaults returns the attempts and the first and longest backoff, with defaults for
// those that are zero. A handler that never retries has one attempt and needs no backoff.
func RetryDefaults(retries bool, attempts int, first, longest time.Duration) (int, time.Duration, time.Duration) {
	if !retries {
		return cmp.Or(attempts, 1), first, longest
	}
	longest = cmp.Or(longest, max(first, 5*time.Minute))
	return cmp.Or(attempts, 8), cmp.Or(first, min(longest, 2*time.Second)), longest
}
