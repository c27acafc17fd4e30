package exclusive

import (
	"context"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
)

// arrival is an ordered task's message, as its line knows it.
type arrival struct {
	Entry
	source   *Source // from which it was received
	original bool
}

// Identify returns the key of a message's task, and its entry without a position. key is "" unless the task is ordered.
// It must not fail, whatever the message, because that may be another worker's.
type Identify func(delivery.Delivery) (key string, e Entry)

// Ordered reports whether the task takes its key in order.
func (t *Turn) Ordered() bool { return t.declared() && t.Handler.Ordered }

// Survey accounts for the messages that precede that of an ordered task (O2). key and own are the results of identify for
// that message. A replay out of order also drops its task's old place (O13), for which read is as in Overtaken. After an error,
// the message must stay locked.
func (t *Turn) Survey(ctx context.Context, key string, own Entry, identify Identify, read func() (*claim.Claim, error)) error {
	d := t.Delivery
	a := &arrival{Entry: own, source: t.Keys.sourceOf(d)}
	if t.arrival = a; a.source == nil || !d.IsOriginal() {
		a.Position = carriedPosition(d)
		return nil
	}
	a.original, a.Position = true, a.source.position(d)
	if key == "" {
		return nil
	}
	if err := a.source.survey(ctx, d, key, identify); err != nil || !d.OutOfOrder() {
		return err
	}
	c, err := read()
	if err != nil {
		return err
	}
	if a.claimID = a.Task; c != nil {
		a.claimID = c.ID
	}
	return t.Keys.dropOldPlace(ctx, key, a, carriedPosition(d), d.BrokerNow())
}

// awaitInLine is the rest of Await for an ordered task.
func (t *Turn) awaitInLine(ctx context.Context, c *claim.Claim) (s claim.State, err error) {
	found, err := t.Keys.lookAtLine(ctx, c, Standing{Own: t.arrival.Entry}, t.Delivery.BrokerNow())
	if err != nil || found.Blocker == "" {
		return s, nil
	}
	s.Kind, s.Claim = claim.Busy, *c
	s.Wait, err = t.Keys.waitInLine(ctx, t.Delivery, c, found, t.waitEnd(c.Exclusion.Wait, found.held()))
	return s, err
}

// KeepPlace returns s, changed so that an ordered task's original stays locked unless that task has a claim, and is the
// holder or in the line (O4). queue returns the task's claim, which it creates if there is none. The error is why the message
// stays locked.
func (t *Turn) KeepPlace(ctx context.Context, s delivery.Settlement, queue func() (claim.Claim, error)) (_ delivery.Settlement, err error) {
	if t.arrival == nil || !t.arrival.original || s.Action != delivery.ScheduleRetry || s.InPlace || s.Alone {
		return s, nil
	}
	if s.Position = t.arrival.String(); t.item.Holder != "" {
		return s, nil
	}
	c, err := queue()
	if err == nil && c.Exclusion.Key != "" && keepsPlaceIn(c.Exclusion.Key, &c) {
		err = t.Keys.join(ctx, &c, t.arrival, t.Delivery.BrokerNow())
	}
	if err != nil || c.Status == claim.StatusFailed && t.Delivery.OutOfOrder() { // a replay has a place only once it has reopened its claim
		s.InPlace, s.Delay = true, min(s.Delay, longestHold)
	}
	return s, err
}

// longestHold is how soon an original that could not enter its line tries again.
const longestHold = 30 * time.Second

// Hold returns s, changed so that a message stays locked if it may be an ordered task's original. It is for a retry that
// precedes Survey (O4). k may be nil.
func (k *Keys) Hold(d *delivery.Delivery, s delivery.Settlement) delivery.Settlement {
	if k != nil && s.Action == delivery.ScheduleRetry && k.sourceOf(d) != nil && d.IsOriginal() {
		s.InPlace = true
	}
	return s
}

// LostPlace reports whether later tasks with the key may have run before a task whose message is a dead letter, so that its
// replay could overwrite them (O11). c is nil if the task has no claim.
func LostPlace(c *claim.Claim) bool {
	switch {
	case c == nil:
		return true
	case c.Parent != nil, c.Finished(), KeepsKey(c), c.Exclusion.Key != "" && keepsPlaceIn(c.Exclusion.Key, c):
		return false
	}
	return c.Status == claim.StatusFailed || c.Unstarted()
}

// Overtaken returns whether the delivery is a dead letter that has returned, and must not run (O11), and the task's claim,
// which may be nil. read reads that from the primary replica. run is the run that the message requests.
func (t *Turn) Overtaken(run int, read func() (*claim.Claim, error)) (_ *claim.Claim, overtaken bool, _ error) {
	if d := t.Delivery; !d.WasDeadLetter() || d.OutOfOrder() || d.Text(delivery.PropertyChild) != "" {
		return nil, false, nil
	}
	c, err := read()
	if err != nil || c != nil && c.Status == claim.StatusFailed && run <= c.Run { // it only fails again
		return nil, false, err
	}
	return c, LostPlace(c), nil
}
