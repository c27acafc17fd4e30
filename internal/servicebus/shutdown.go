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
	// standbyRefresh is how often the standby link is pinged: half the time after which Service Bus closes an idle link.
	standbyRefresh = 5 * time.Minute
	// drainStart, plus a round trip, is the time that the last receive call gets to start before its link is
	// closed. The SDK does not signal when the call has started.
	drainStart = 10 * time.Millisecond
)

// refreshStandby attaches the standby link, on which messages are settled during a shutdown. It does so early and
// in the background, because attaching takes about 16 round trips. If that fails, the link's next use attaches it.
func (r *receiveLoop) refreshStandby(ctx context.Context) <-chan error {
	standby, result := r.standby, make(chan error, 1)
	standby.attachedAt = time.Now()
	r.pings.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, DefaultSettleTimeout)
		defer cancel()
		result <- standby.sdk.ping(ctx)
	})
	return result
}

// resetStandby replaces the spare link that settles messages during shutdown with an unattached one. On a failing
// connection, the old link's background renewal of its access token could block the receiver's recovery.
func (r *receiveLoop) resetStandby(work context.Context) {
	old := r.standby
	if old.attachedAt.IsZero() {
		return
	}
	if fresh, err := r.openLink(); err == nil { // fails only if the client is closed
		r.standby = fresh
		old.successor.Store(fresh)
		r.retired.Go(func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(work), r.SettleTimeout)
			defer cancel()
			old.awaitUsers(ctx)
			closeWithin(ctx, r.SettleTimeout, old.sdk)
		})
	}
}

// stopReceiving makes sure that no more messages arrive, and returns to the queue those
// that arrived too late to be processed.
func (r *receiveLoop) stopReceiving(work context.Context) {
	r.late = r.withdrawCredit(work, r.late)
	close(r.stopping)
	r.slots.Occupy(len(r.late))
	r.dispatch(work, r.late)
}

// withdrawCredit makes sure that the current link delivers nothing more. late holds the messages that were received but
// not yet dispatched. withdrawCredit returns the messages that the caller must still dispatch: any that were in
// transit, and those in late. If the receiver gives messages back by an AMQP release, withdrawCredit dispatches those
// in late itself, and returns only those that were in transit.
func (r *receiveLoop) withdrawCredit(work context.Context, late []*azservicebus.ReceivedMessage) []*azservicebus.ReceivedMessage {
	defer r.link.setDrained()
	if r.releases() {
		r.vacate(work, late)
		late = nil
	}
	if r.link.credit > 0 {
		late = append(late, r.drainLink(work, r.link)...)
	}
	return late
}

// drainLink closes a link and returns the messages that were in transit. If the broker
// does not respond, the link stays open.
func (r *receiveLoop) drainLink(ctx context.Context, l *link) (late []*azservicebus.ReceivedMessage) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.SettleTimeout)
	defer cancel()
	var receiving sync.WaitGroup
	receiving.Go(func() {
		late, _ = l.sdk.ReceiveMessages(ctx, l.credit, &azservicebus.ReceiveMessagesOptions{TimeAfterFirstMessage: r.SettleTimeout})
	})
	time.Sleep(drainStart)
	if err := r.standby.sdk.ping(ctx); err != nil {
		r.Log.LogAttrs(ctx, slog.LevelDebug, "standby link unavailable", slog.Any("err", err))
	} else {
		l.successor.Store(r.standby)
		l.awaitUsers(ctx)
		_ = l.sdk.Close(ctx) // if Close fails, the link is closed later with its connection
	}
	cancel()
	receiving.Wait()
	return late
}

// acquire returns the link on which to renew or settle a message that l received: l itself, or the link
// that has replaced it. The caller must release the returned link.
func (l *link) acquire() *link {
	l.users.Add(1)
	if next := l.successor.Load(); next != nil {
		l.release()
		return next.acquire()
	}
	return l
}

func (l *link) release() { l.users.Add(-1) }

// awaitUsers waits for the lock renewals and settlements still in progress on a link that has been replaced.
func (l *link) awaitUsers(ctx context.Context) {
	for l.users.Load() > 0 {
		if message.Pause(ctx, time.Millisecond) != nil {
			return
		}
	}
}

func (r *receiveLoop) isStopping() bool {
	select {
	case <-r.stopping:
		return true
	default:
		return false
	}
}
