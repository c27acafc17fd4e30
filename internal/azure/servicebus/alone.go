package servicebus

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"oneeffect/internal/core/delivery"
)

// A message that may be killing the process runs alone, so that the next crash costs no other message a delivery (S16).
// Its handler can request that. The delivery count requests it too, because a message can kill the process before
// anything has recorded an attempt, for example while it is decoded or applied to a projection.

const (
	// suspectDelivery is the delivery from which a message runs alone: half the default MaxDeliveryCount.
	suspectDelivery = 5
	// Throttling, or crashes during a long wait, can raise the count of many messages at once. So a receiver runs
	// at most maxCleared of them alone, or one for each slot, until none has needed it for clearedFor.
	maxCleared = 64
	clearedFor = time.Hour
)

// cleared lists the messages that have run alone for their delivery count, and did not kill this process. Without it,
// two such messages that wait in place would displace each other for ever.
type cleared struct {
	mu        sync.Mutex
	sequences map[int64]bool
	at        time.Time // when the last one was added
}

// suspects reports whether a message's delivery count requires it to run alone.
func (r *receiveLoop) suspects(d *lockedMessage) bool {
	if d.Count < suspectDelivery || !d.slot.Shared() {
		return false
	}
	c := &r.cleared
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.at) > clearedFor {
		c.sequences = nil
	}
	return !c.sequences[d.Sequence] && len(c.sequences) < max(maxCleared, r.Slots)
}

func (c *cleared) add(sequence int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sequences == nil {
		c.sequences = map[int64]bool{}
	}
	c.sequences[sequence], c.at = true, time.Now()
}

// callInTurn calls the handler once no other message runs alone, and calls it again alone if it requests that. It
// returns false if the message must be given back instead.
func (r *receiveLoop) callInTurn(ctx context.Context, d *lockedMessage, current delivery.Delivery) (delivery.Settlement, bool) {
	suspect := current.Retries == 0 && r.suspects(d)
	var s delivery.Settlement
	for alone := suspect; r.awaitTurn(ctx, d, alone, s); alone = true {
		s = r.callHandler(ctx, d, current)
		d.slot.Share()
		if suspect {
			r.cleared.add(d.Sequence)
		}
		if !s.Alone || alone {
			return s, true
		}
	}
	return delivery.RunAlone(), false
}

// awaitTurn returns true when the message's handler may be called, alone if that is requested. last is the
// handler's settlement, or zero if it has not been called.
func (r *receiveLoop) awaitTurn(ctx context.Context, d *lockedMessage, alone bool, last delivery.Settlement) bool {
	for alone || d.slot.Displaced() {
		d.slot.Stopping = r.shutdown // end the wait while the link can still release the message
		if alone && d.slot.Reserve() {
			r.Log.LogAttrs(ctx, slog.LevelWarn, "running a message alone, because it may have crashed a worker", d.suspectAttrs(last)...)
			return d.slot.AwaitAlone(ctx)
		}
		if r.canGiveBack(d) || !d.slot.StepAside(ctx) {
			return false
		}
	}
	return true
}

// suspectAttrs returns the log attributes by which an operator finds a message that runs alone: its task if the handler
// has named it, or else the MessageId that its producer set. A CorrelationId or SessionId may be a business key.
func (d *lockedMessage) suspectAttrs(s delivery.Settlement) []slog.Attr {
	if s.Claim != "" {
		return []slog.Attr{slog.String("task", s.Claim), slog.String("type", s.Type), slog.Int("delivery", d.Count)}
	}
	return []slog.Attr{slog.String("message", d.OriginalID), slog.Int("delivery", d.Count)}
}

// canGiveBack reports whether giving a message back costs it nothing. Only the link that delivered a message can
// release it. A message that is about to expire could do so in the queue, but does not while it is locked.
func (r *receiveLoop) canGiveBack(d *lockedMessage) bool {
	if !d.ExpiresAt.IsZero() && d.ExpiresAt.Before(d.BrokerNow().Add(r.IdleTimeout)) {
		return false
	}
	if d.session != nil {
		return true
	}
	// The link's generation misses a closure between two receive calls.
	closed := d.socket.Closed() || r.Client.stranded.linkClosed(r.entity, d.sdk)
	return !closed && d.link.successor.Load() == nil && d.link.generation() == d.linkFailures
}

// giveBack returns the action that releases a message, or its session, without raising the delivery count.
func (d *lockedMessage) giveBack() (delivery.Action, error) {
	if d.slot.LockExpired() {
		return delivery.Leave, errLockExpired
	}
	if d.released = true; d.session != nil {
		return delivery.Leave, nil
	}
	return delivery.Abandon, nil
}
