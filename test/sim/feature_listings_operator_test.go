package sim

import (
	"context"
	"fmt"
	"math"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// What the operator of the feature "listings" does.
const (
	replaysOutOfOrder = "an ordered task is replayed out of order"
	replaysUnaware    = "a tool that does not know of the order replays an ordered task"
)

// attendListings replays the dead letters of unapplied changes back to back, as a bulk replay does. The producer then sends
// one more change for each of their sellers. It reports whether a change is unapplied.
func (s *simulation) attendListings() (pending bool) {
	open := stateOf[listingLedger](s).unapplied()
	if len(open) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	op := s.queueOperator(decoder.Source{Queue: sellers})
	var err error
	if op.Fleet, err = s.db.Fleet(ctx); err != nil {
		return true
	}
	letters, _ := firstLetters(ctx, op, deadletter.Filter{}, 100) // the next round tries again
	further := map[listingChange]bool{}
	for _, l := range letters {
		t, unapplied := open[l.OriginalID]
		if !unapplied || l.Claim != nil && l.OfAnotherRun() && hasCurrentLetter(letters, l.Claim.ID) {
			continue
		}
		delete(open, l.OriginalID)
		s.replayListing(ctx, op, l, t)
		further[listingChange{t.Seller, listingsEach}] = true
	}
	for _, t := range open {
		if t.N == listingsEach {
			further[t.listingChange] = true // its send may have failed
		}
	}
	for c := range further {
		s.sendListing(c)
	}
	return true
}

// replayListing replays one dead letter, out of order if the product requires that. Some changes first get a replay from a tool
// that cannot read the registrations, which the worker must dead-letter again.
func (s *simulation) replayListing(ctx context.Context, op *queues.Source, l deadletter.Message, t listingTask) {
	ledger := stateOf[listingLedger](s)
	failed := l.Claim != nil && l.Claim.Status == claim.StatusFailed && !l.OfAnotherRun()
	unaware := failed && l.LostPlace() && t.N == 1 && !t.replayedUnaware
	options := deadletter.ReplayOptions{
		Reason: "advised", ReplayDelay: s.pace.replaySettle, Asserted: l.Inherited, NewKey: failed && l.Claim.NewKeyAllowed(), OutOfOrder: l.LostPlace() && !unaware,
	}
	ledger.change(t.listingChange, func(t *listingTask, tick int) {
		t.mended, t.replayedUnaware = true, t.replayedUnaware || unaware
		if !options.OutOfOrder {
			return
		}
		// The other tool's message may arrive once this replay has reopened the claim, and enter the task at its first place.
		if t.latest = math.MaxInt; failed && !t.moved && !t.replayedUnaware {
			t.earliest, t.moved = tick, true
		}
	})
	if unaware {
		op = s.queueOperator(op.From)
	}
	err := undone(op.Replay(ctx, tasks.Action{Selection: tasks.Selection{IDs: []string{l.ID}}}, options))
	s.note("a change is replayed", t.id(), fmt.Sprintf("out of order: %t, error: %v", options.OutOfOrder, err), 0)
	switch {
	case err != nil:
	case unaware:
		s.count(replaysUnaware)
	case options.OutOfOrder:
		s.count(replaysOutOfOrder)
		ledger.change(t.listingChange, func(t *listingTask, tick int) { t.latest = tick })
	}
}
