package servicebus

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"oneeffect/internal/message"
)

// Accepting a session takes about 16 round trips, most of which the SDK serialises per
// connection. While sessions are queued, a receiver therefore opens more connections.
const (
	maxAcceptors = 15 // in addition to the client's own connection
	// backlogAge is the age of a received message that indicates a backlog.
	backlogAge = 100 * time.Millisecond
)

// addAcceptors starts more acceptors, up to one per slot.
func (p *pump) addAcceptors(ctx, work context.Context) {
	for ctx.Err() == nil {
		select {
		case p.acceptors <- struct{}{}:
			p.deliveries.Go(func() {
				defer func() { <-p.acceptors }()
				if err := p.acceptAll(ctx, work); err != nil {
					// The receive loop reports outages. This may only be a connection limit.
					p.Log.LogAttrs(ctx, slog.LevelDebug, "additional session acceptor stopped", slog.Any("err", err))
					_ = message.Pause(ctx, longestPause)
				}
			})
		default:
			return
		}
	}
}

// acceptAll accepts sessions on a connection of its own until none is queued.
func (p *pump) acceptAll(ctx, work context.Context) error {
	sdk, err := p.Client.connect()
	if err != nil {
		return err
	}
	var sessions sync.WaitGroup
	defer func() {
		sessions.Wait()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.SettleTimeout)
		defer cancel()
		_ = sdk.Close(ctx) // the broker notices a lost connection
	}()
	for p.reserve(ctx, 1) == 1 {
		s, err := p.accept(ctx, sdk)
		if err != nil {
			p.slots.Free(1)
			if errors.Is(err, errNoSession) {
				return nil
			}
			return err
		}
		sessions.Go(func() { p.workOn(ctx, work, s) })
	}
	return nil
}
