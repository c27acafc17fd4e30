package sim

import (
	"cmp"
	"testing"
	"time"
)

// pace returns the durations of a history. On a short lock, workers derive theirs.
func (p *plan) pace() pace {
	pace := fastPace
	if p.ShortLock {
		pace.lock, pace.lease, pace.publish = 15*time.Second, 0, 0
	}
	return pace
}

// Calls and most faults outlast the lease of a short lock.
func TestShortLockHistories(t *testing.T) { // C1 C5 W1 W2
	playSeeds(t, func(seed uint64) plan {
		p := randomPlanOf(seed)
		p.ShortLock = true
		return p
	}, cmp.Or(*seeds, few/10), []string{"C1", "C5", "W1", "W2"})
}
