package sweeper

import (
	"context"
	"sync"
	"time"

	"oneeffect/internal/message"
)

// The writes of a sweep in a second. Each costs about 11 RU, and a container has at least 400 RU a second.
const (
	minRate, startRate, maxRate = 2, 10, 500

	rateStep = 0.1              // what each write adds, so the rate grows by a tenth in a second
	calm     = 10 * time.Second // how long the rate stays down after a throttled request
)

// pace spaces the writes of a worker's sweeps (S2). No setting says how much throughput the tasks leave, so it finds out.
type pace struct {
	throttles func() int64

	mu      sync.Mutex
	rate    float64
	next    time.Time // when the next write may start
	seen    int64     // the last result of throttles
	lowered time.Time
}

func (p *pace) wait(ctx context.Context) error { return message.Pause(ctx, p.reserve(time.Now())) }

// reserve returns how long a write must wait.
func (p *pace) reserve(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	throttles := p.throttles()
	switch {
	case now.Sub(p.next) > time.Minute: // a new sweep
		p.rate = startRate
	case throttles != p.seen && now.Sub(p.lowered) >= time.Second:
		p.rate, p.lowered = max(p.rate/2, minRate), now
	case now.Sub(p.lowered) >= calm:
		p.rate = min(p.rate+rateStep, maxRate)
	}
	start := message.Latest(p.next, now)
	p.seen, p.next = throttles, start.Add(time.Duration(float64(time.Second)/p.rate))
	return start.Sub(now)
}
