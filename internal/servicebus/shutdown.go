package servicebus

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/message"
)

// The SDK cannot withdraw link credit, and discards messages that arrive while a link
// closes. They would stay locked for a full lock duration. So a stopping receiver closes
// its link during a receive call, which collects them, and abandons them by lock token
// on a standby link that has no credit. Running handlers settle on that link too.

const (
	// standbyRefresh is half the time after which Service Bus closes an idle link.
	standbyRefresh = 5 * time.Minute
	// creditLife is how long unused credit is assumed to remain after a receive call.
	// Between calls the SDK uses it up by releasing whatever arrives.
	creditLife = time.Second
	// sweepStart, plus a round trip, lets the last receive call start before its link
	// closes. The SDK does not signal that it has.
	sweepStart = 10 * time.Millisecond
)

// refreshStandby attaches the standby link ahead of time: that takes about 16 round
// trips, which a shutdown should not wait for. After a failure, the next use attaches it.
func (p *pump) refreshStandby(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, DefaultSettleTimeout)
	defer cancel()
	_ = p.standby.ping(ctx)
	p.standby.since = time.Now()
}

// resetStandby replaces the standby link with an unattached one. On a failing
// connection, its background token renewal could block the receiver's recovery.
func (p *pump) resetStandby(work context.Context) {
	old := p.standby
	if old.since.IsZero() {
		return
	}
	if fresh, err := p.open(); err == nil { // fails only if the client is closed
		p.standby = fresh
		old.successor.Store(fresh)
		p.retired.Go(func() { old.close(work, p.SettleTimeout) })
	}
}

// stopReceiving makes sure that no more messages arrive, and returns to the queue those
// that arrived too late to be processed.
func (p *pump) stopReceiving(work context.Context) {
	l := p.link
	if l.credit > 0 && time.Since(l.creditAt) < creditLife {
		p.late = append(p.late, p.sweep(work, l)...)
	}
	close(p.stopping)
	p.slots.Occupy(len(p.late))
	p.dispatch(work, p.late)
}

// sweep closes a link and returns the messages that were in transit. If the broker
// does not respond, the link stays open.
func (p *pump) sweep(ctx context.Context, l *link) (late []*azservicebus.ReceivedMessage) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), p.SettleTimeout)
	defer cancel()
	var receiving sync.WaitGroup
	receiving.Go(func() {
		late, _ = l.sdk.ReceiveMessages(ctx, l.credit, &azservicebus.ReceiveMessagesOptions{TimeAfterFirstMessage: p.SettleTimeout})
	})
	time.Sleep(sweepStart)
	if err := p.standby.ping(ctx); err != nil {
		p.Log.LogAttrs(ctx, slog.LevelDebug, "standby link unavailable", slog.Any("err", err))
	} else {
		l.successor.Store(p.standby)
		for l.users.Load() > 0 {
			if message.Pause(ctx, time.Millisecond) != nil {
				break
			}
		}
		_ = l.sdk.Close(ctx) // after a failure, the link ends with its connection
	}
	cancel()
	receiving.Wait()
	return late
}

// acquire returns the link on which to renew or settle a message of l. The caller must
// release it.
func (l *link) acquire() *link {
	l.users.Add(1)
	if next := l.successor.Load(); next != nil {
		l.release()
		return next.acquire()
	}
	return l
}

func (l *link) release() { l.users.Add(-1) }

func (p *pump) isStopping() bool {
	select {
	case <-p.stopping:
		return true
	default:
		return false
	}
}
