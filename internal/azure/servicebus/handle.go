package servicebus

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"oneeffect/internal/azure/servicebus/safesdk"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// handleAll processes d, and then further deliveries from r.handoff. Up to Slots idle goroutines are kept for reuse,
// because a new goroutine would first have to grow its stack for the SDKs' deep calls.
func (r *receiveLoop) handleAll(work context.Context, d *lockedMessage) {
	for d != nil {
		r.slots.Hold()
		r.handleAndSettle(work, d)
		r.slots.Drop()
		d.link.unsettled.Done()
		r.slots.Free(1)
		d = nil
		if int(r.idle.Add(1)) <= r.Slots {
			d = <-r.handoff
		}
		r.idle.Add(-1)
	}
}

// handleAndSettle handles and settles one message, and reports whether Service Bus confirmed the
// settlement. A message that arrives during shutdown is abandoned without calling the handler.
func (r *receiveLoop) handleAndSettle(work context.Context, d *lockedMessage) (settled bool) {
	ctx, span := r.startProcess(work, d)
	defer span.End()
	r.startRenewal(ctx, d)
	defer d.renewer.stopAndWait()
	defer d.slot.Reoccupy()

	var err error
	s, action, handled := delivery.Redeliver(), delivery.Abandon, false
	switch {
	case r.isStopping(), d.returned:
	case d.bodyErr != nil:
		s, action = delivery.Reject(message.InvalidMessage, d.bodyErr.Error()), delivery.DeadLetter
	default:
		handled = true
		s, action, err = r.handleWithRetries(ctx, d)
	}
	recordDeadLetter(span, s)
	if err == nil {
		scheduled := action == delivery.ScheduleRetry
		if action, err = r.settle(ctx, d, action, s); scheduled {
			r.recordOriginal(ctx, d, err)
		}
		if err == nil {
			r.yieldAfter(d, s)
		}
	}
	if handled && (s.Action != delivery.ScheduleRetry || s.Err == nil && err != nil) {
		r.report(d.Delivery, s.Finished, cmp.Or(s.Err, err))
	}
	recordError(span, err)
	if err == nil && r.slots.RecordSuccess() {
		r.Log.LogAttrs(ctx, slog.LevelInfo, "no longer throttled", slog.Int("slots", r.Slots))
	}
	r.countSettled(ctx, action, s.Reason, err)
	d.logSettlement(ctx, r.Log, action, s, handled, err)
	return err == nil && action != delivery.Leave
}

// report passes the result of a delivery to the Handled callback, if that is set. Handled's first argument means that
// the message has failed before. It is false after a lost lock, because that can happen to any message.
func (r *receiveLoop) report(d delivery.Delivery, finished bool, err error) {
	if r.Handled != nil {
		lockLost := errors.Is(err, safesdk.ErrLockLost) || errors.Is(err, errLockExpired)
		r.Handled((d.Count > 1 || d.ConsecutiveFailures > 0) && !lockLost, finished, err)
	}
}

// handleWithRetries calls the handler until the message can be settled. If a retry is not scheduled as a new message,
// the message stays locked and the handler is called again ("in place").
//
// It returns the handler's last settlement, and the action for the caller to take. The action ScheduleRetry means that
// the retry is already scheduled, so the caller must complete the original message.
func (r *receiveLoop) handleWithRetries(ctx context.Context, d *lockedMessage) (delivery.Settlement, delivery.Action, error) {
	current := d.Delivery
	current.InSession = d.session != nil
	current.InPlace = current.InSession || r.retryQueue() == ""
	if text, ok := d.Properties[delivery.PropertyNotAfter].(string); ok {
		// An invalid value can be ignored, because the claim also stores notAfter.
		current.NotAfter, _ = time.Parse(time.RFC3339, text)
	}
	for {
		s, called := r.callInTurn(ctx, d, current)
		if !called {
			action, err := d.giveBack()
			return s, action, err
		}
		if s.Action != delivery.ScheduleRetry {
			return s, s.Action, nil
		}
		r.report(current, s.Finished, s.Err) // report now, because the settlement may be minutes away
		d.slot.Reoccupy()
		switch {
		case d.slot.LockExpired(): // Service Bus redelivers the message, so a retry would be a duplicate
			return s, delivery.Leave, errLockExpired
		case s.Yield && current.InSession:
			// Release the session for another receiver. Releasing a session does not raise the delivery count.
			d.slot.Park(ctx, yieldRest) // avoids a busy loop if no other receiver accepts the session
			d.released = true
			return s, delivery.Leave, nil
		case s.Yield && current.InPlace && current.Releasable():
			r.yield.stepAside()
			return s, delivery.Abandon, nil
		case s.InPlace:
		case r.retryQueue() == "" && !r.RetryInPlace:
			d.slot.Park(ctx, min(s.Delay, 2*d.Lock))
			return s, delivery.Abandon, nil
		}
		var scheduled, due bool
		if s.InPlace || current.InPlace {
			due = r.waitInPlace(ctx, d, s)
		} else if d.watch(ctx, s) {
			due = true
		} else if scheduled, due = r.scheduleOrWait(ctx, d, s); scheduled {
			return s, delivery.ScheduleRetry, nil
		}
		if !due {
			if d.slot.LockExpired() {
				return s, delivery.Leave, errLockExpired
			}
			if d.released = current.InSession && r.isStopping(); d.released {
				return s, delivery.Leave, nil
			}
			return s, delivery.Abandon, nil
		}
		current.LockedAt, current.Received = d.BrokerNow(), time.Now()
		current.ConsecutiveFailures, current.Hops, current.NotAfter = s.ConsecutiveFailures, s.Hops, message.Latest(current.NotAfter, s.NotAfter)
		current.Retries++
		select {
		case <-s.Wake: // the cause of the wait has changed, so restart the backoff
			current.ConsecutiveFailures = min(current.ConsecutiveFailures, 1)
		default:
		}
	}
}

// callHandler runs the handler once. It creates the handler on the first call.
func (r *receiveLoop) callHandler(ctx context.Context, d *lockedMessage, current delivery.Delivery) delivery.Settlement {
	r.handlerOnce.Do(func() { r.handler = r.newHandler(ctx, d.Lock) })
	d.slot.Enter()
	defer d.slot.Exit()
	if current.Retries > 0 && r.isStopping() {
		return delivery.Redeliver()
	}
	defer r.recordProcessing(ctx, time.Now())
	return r.handler(ctx, current)
}

// logSettlement logs a settlement. The handler logs each delivery itself, so this is a debug line
// unless the handler was not called or the settlement failed.
func (d *lockedMessage) logSettlement(ctx context.Context, log *slog.Logger, a delivery.Action, s delivery.Settlement, handled bool, err error) {
	level := slog.LevelInfo
	switch {
	case errors.Is(err, errUndecided):
		level = slog.LevelError
	case err != nil:
		level = slog.LevelWarn
	case handled, d.returned:
		level = slog.LevelDebug
	}
	if !log.Enabled(ctx, level) {
		return
	}
	attributes := append(d.logAttrs(),
		slog.String("disposition", a.String()),
		slog.Duration("took", time.Since(d.Received)),
	)
	switch s.Action {
	case delivery.ScheduleRetry:
		attributes = append(attributes, slog.Duration("delay", s.Delay))
	case delivery.DeadLetter:
		attributes = append(attributes, slog.String("reason", s.Reason), slog.String("description", s.Public()))
	}
	if err != nil {
		log.LogAttrs(ctx, level, "not settled", append(attributes, slog.Any("err", err))...)
		return
	}
	log.LogAttrs(ctx, level, "settled", attributes...)
}

// loggedType is read when a line is logged, because a lock's renewal starts before the message is decoded.
type loggedType struct{ *delivery.TaskType }

// LogValue returns the type, or a value that a log omits.
func (t loggedType) LogValue() slog.Value {
	if name := t.Load(); name != nil {
		return slog.StringValue(*name)
	}
	return slog.GroupValue()
}

// logAttrs returns the log attributes that identify the delivery.
func (d *lockedMessage) logAttrs() []slog.Attr {
	attrs := []slog.Attr{
		slog.String("task", d.CorrelationID),
		slog.Any("type", loggedType{&d.taskType}),
		slog.String("message", d.MessageID),
		slog.Int("delivery", d.Count),
	}
	if d.session != nil {
		attrs = append(attrs, slog.String("session", d.session.id))
	}
	return attrs
}
