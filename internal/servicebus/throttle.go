package servicebus

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
)

// Throttle is how others slow a receiver down: whoever hears that it is too much,
// of a system that the handlers use, pulls it. Receiving grows back by itself.
type Throttle struct{ pulled chan struct{} }

// NewThrottle makes a throttle for one receiver.
func NewThrottle() *Throttle { return &Throttle{make(chan struct{}, 1)} }

// Pull tells the receiver. It never waits, and may be called at any time.
func (t *Throttle) Pull() {
	select {
	case t.pulled <- struct{}{}:
	default: // one is on its way
	}
}

// errPulled: a system behind the handlers has complained.
var errPulled = errors.New("a dependency is throttling requests")

// obey slows down at every pull, until everything is drained.
func (p *pump) obey(ctx context.Context, t *Throttle, drained <-chan struct{}) {
	for {
		select {
		case <-t.pulled:
			p.slowDown(ctx, errPulled)
		case <-drained:
			return
		}
	}
}

// watchBusy slows p down whenever a send of this client meets server-busy: sends and
// receives share the namespace's capacity.
func (c *Client) watchBusy(p *pump) (stop func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.receivers[p] = struct{}{}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.receivers, p)
	}
}

func (c *Client) reportBusy(ctx context.Context, err error) {
	c.mu.Lock()
	receivers := slices.Collect(maps.Keys(c.receivers))
	c.mu.Unlock()
	for _, p := range receivers {
		p.slowDown(ctx, err)
	}
}

// slowDown halves how much is worked on at once, and says why: as a warning when
// it was everything before.
func (p *pump) slowDown(ctx context.Context, why error) {
	before, after := p.slots.Throttle()
	if after == before {
		return
	}
	level := slog.LevelDebug
	if before == p.Slots {
		level = slog.LevelWarn
	}
	p.Log.LogAttrs(ctx, level, "throttled", slog.Int("slots", after), slog.Int("of", p.Slots), slog.Any("err", why))
}

// calm counts a delivery that nobody complained about.
func (p *pump) calm(ctx context.Context) {
	if p.slots.RecordSuccess() {
		p.Log.LogAttrs(ctx, slog.LevelInfo, "no longer throttled", slog.Int("slots", p.Slots))
	}
}
