package servicebus

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// errUndecided: the handler returned no settlement. The message stays locked
// until its lock ends by itself.
var errUndecided = errors.New("the handler returned no settlement: the message is redelivered when its lock expires")

// errLockOver: there is nothing to settle any more. The message comes again, or has
// been settled by whoever got it.
var errLockOver = errors.New("the lock has expired: no retry is scheduled, because Service Bus redelivers the message")

// settle carries out an action and returns what was done. The lock is renewed until
// then and no longer: a renewal that overtook the settlement would report a lost lock.
func (p *pump) settle(ctx context.Context, d *lockedMessage, action delivery.Action, s delivery.Settlement) (delivery.Action, error) {
	d.lock.release()
	var err error
	switch action {
	case delivery.Complete, delivery.ScheduleRetry:
		err = p.complete(ctx, d, s)
	case delivery.Abandon, delivery.DeadLetter:
		err = p.tell(ctx, d, action, s)
	case delivery.Leave:
		p.leave(ctx, d)
	default:
		p.leave(ctx, d)
		return delivery.Leave, errUndecided
	}
	if busy(err) {
		p.slowDown(ctx, err)
	}
	return action, err
}

// overlapAfter gives a settlement time to be written before the next message is requested.
const overlapAfter = 500 * time.Microsecond

// complete completes a message. Its slot is free while the broker's response is awaited,
// so that the round trip of the next receive overlaps with this one.
func (p *pump) complete(ctx context.Context, d *lockedMessage, s delivery.Settlement) error {
	if d.session == nil && !d.slot.Released() {
		free := time.AfterFunc(overlapAfter, func() { p.slots.Park(len(d.Body)) })
		defer func() {
			if !free.Stop() {
				p.slots.Unpark(len(d.Body))
			}
		}()
	}
	return p.tell(ctx, d, delivery.Complete, s)
}

// longestFirst is less than the SDK waits before it tries to settle again.
const longestFirst = 2500 * time.Millisecond

// tell settles the message, on a context that outlives the work and has a bound.
//
// A message can be settled on the link that brought it, or by its lock token
// through the management link. The SDK takes the first way and goes over to the
// second when the link was detached, but not when the connection was lost: then
// it takes the old link's error for a fault of the connection it has now, cuts
// that, and so three times over. So we leave the first way as soon as the link
// is known to have died, or before the SDK's second attempt, and take the other.
func (p *pump) tell(ctx context.Context, d *lockedMessage, action delivery.Action, s delivery.Settlement) error {
	began, operation := time.Now(), settling[action].operation
	ctx, span := p.startSettle(ctx, d, operation)
	defer span.End()
	err := p.tellEitherWay(context.WithoutCancel(ctx), began.Add(p.SettleTimeout), d, action, s)
	fail(span, err)
	p.Client.took(ctx, p.station, operation, began, err)
	return err
}

func (p *pump) tellEitherWay(ctx context.Context, ends time.Time, d *lockedMessage, action delivery.Action, s delivery.Settlement) error {
	if d.session != nil {
		return p.tellInSession(ctx, d, action, s)
	}
	var first error
	l := d.link.acquire()
	defer l.release()
	if l == d.link && l.deaths.Load() == d.deaths {
		first = d.tellWithin(ctx, min(longestFirst, p.SettleTimeout/2), l.sdk, d.sdk, action, s)
		if !errors.Is(first, message.ErrUnknown) {
			return first
		}
	}
	ctx, cancel := context.WithDeadline(ctx, ends)
	defer cancel()
	err := p.tellByToken(ctx, l, d, action, s)
	if err != nil && first != nil {
		err = fmt.Errorf("%w; before that: %v", err, first)
	}
	return err
}

// tellByToken settles by the lock token alone. Renewing the lock first makes the
// SDK repair a dead link at once, which settling would do only after seconds.
func (p *pump) tellByToken(ctx context.Context, l *link, d *lockedMessage, action delivery.Action, s delivery.Settlement) error {
	token := &azservicebus.ReceivedMessage{LockToken: d.sdk.LockToken}
	if err := l.sdk.RenewMessageLock(ctx, token, nil); err != nil {
		return translate("renew lock before "+action.String(), err)
	}
	return d.tellWithin(ctx, p.SettleTimeout, l.sdk, token, action, s)
}

func (d *lockedMessage) tellWithin(ctx context.Context, bound time.Duration, by settler, m *azservicebus.ReceivedMessage, action delivery.Action, s delivery.Settlement) error {
	ctx, cancel := message.Within(ctx, bound)
	defer cancel()
	var err error
	switch action {
	case delivery.Complete:
		err = by.CompleteMessage(ctx, m, nil)
	case delivery.Abandon:
		err = by.AbandonMessage(ctx, m, nil)
	case delivery.DeadLetter:
		reason, description := cut(s.Reason), cut(s.Description)
		options := &azservicebus.DeadLetterOptions{Reason: &reason, ErrorDescription: &description}
		if s.Claim != "" {
			options.PropertiesToModify = map[string]any{delivery.PropertyClaim: s.Claim}
			setOrigin(options.PropertiesToModify, d.Metadata)
		}
		err = by.DeadLetterMessage(ctx, m, options)
	}
	return translate(action.String(), err)
}

// maxReason is what the service keeps of a dead-letter reason or description.
const maxReason = 4096

// cut shortens a text to what the service keeps, at a character's border.
func cut(s string) string {
	if len(s) <= maxReason {
		return s
	}
	return strings.ToValidUTF8(s[:maxReason], "")
}
