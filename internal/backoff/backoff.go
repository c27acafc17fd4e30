// Package backoff computes the wait between retries.
package backoff

import (
	"math/rand/v2"
	"time"
)

// Policy is an exponential backoff with jitter.
type Policy struct {
	Min, Max time.Duration // the first and the longest wait, before jitter

	// Jitter spreads retries that failed together. A wait is up to Early shorter and up
	// to Late longer, as fractions of its length.
	Early, Late float64
}

// Delay returns the wait after the given number of earlier retries: Min, doubled for
// each of them, up to Max, with jitter.
func (p Policy) Delay(retries int) time.Duration {
	wait := p.Max
	if retries = max(retries, 0); p.Min <= p.Max>>retries {
		wait = p.Min << retries
	}
	return wait + time.Duration(float64(wait)*(rand.Float64()*(p.Early+p.Late)-p.Early))
}
