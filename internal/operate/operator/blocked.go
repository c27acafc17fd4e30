package operator

import (
	"context"
	"fmt"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
)

// maxFailedSearched limits how many failed tasks, from the newest, a search for blocked keys reads.
const maxFailedSearched = 1000

// BlockedKeys are the exclusive keys that only an operator can free.
type BlockedKeys struct {
	// Holders has the failed holders, newest first, and then those whose message is overdue.
	Holders []Holder
	// Incomplete is set if the search reached its limit, so that older holders may be missing.
	Incomplete bool
}

// BlockedKeys searches the consumer's claims for holders that do not continue by themselves. It reads no dead letter, so
// it finds an unfinished holder only once that is overdue.
func (o *Operator) BlockedKeys(ctx context.Context) (BlockedKeys, error) {
	consumer := o.ConsumerName()
	failed, err := o.Records.Recent(ctx, claim.Filter{Consumer: consumer, Statuses: []claim.Status{claim.StatusFailed}}, maxFailedSearched+1)
	if err != nil {
		return BlockedKeys{}, fmt.Errorf("search the failed tasks: %w", err)
	}
	late, err := o.Records.Late(ctx, consumer, claim.StatusInProgress)
	if err != nil {
		return BlockedKeys{}, fmt.Errorf("search the overdue tasks: %w", err)
	}
	found := BlockedKeys{Incomplete: len(failed.Claims) > maxFailedSearched || !failed.Unsearched.IsZero() || !late.Unsearched.IsZero()}
	for _, s := range slices.Concat(failed.Claims, late.Claims) {
		if blocksKey(&s, late.Circumstances) {
			found.Holders = append(found.Holders, o.holder(&s, consumer))
		}
	}
	return found, nil
}

func blocksKey(s *claim.Stored, facts claim.Circumstances) bool {
	c := &s.Claim
	if c.Status == claim.StatusFailed {
		return exclusive.BlocksKey(c) && (c.QueuedRun() == nil || s.Age > claim.OverdueAfter)
	}
	_, overdue := s.Overdue(facts)
	return exclusive.KeepsKey(c) && (overdue || c.Discarded())
}
