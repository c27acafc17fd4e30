package queues

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// A search for blocked keys reads this many failed tasks, from the newest, and this many dead letters of each queue.
const maxFailedSearched, maxLettersSearched = 1000, 1000

// BlockedKeys are the exclusive keys that only an operator can free.
type BlockedKeys struct {
	// Holders has the failed holders, newest first, and then those whose message is overdue or a dead letter.
	Holders []tasks.Holder
	// Incomplete is set if the search reached its limit, so that holders may be missing.
	Incomplete bool
}

// MayBeExclusive reports whether a worker may have an exclusive handler. A 0.7.0 worker registers only the format that one needs.
func MayBeExclusive(r registry.Registration) bool {
	return r.Standalone() && slices.ContainsFunc(r.Types, func(name string) bool { return r.Requires[name] >= registry.RequiresExclusive })
}

// BlockedKeys searches the consumer's claims and dead letters for holders that do not continue by themselves. If only the
// dead letters cannot be read, it returns the other holders together with the error.
func (o *Source) BlockedKeys(ctx context.Context) (BlockedKeys, error) {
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
	judged := map[string]bool{} // by claim id
	for _, s := range slices.Concat(failed.Claims, late.Claims) {
		blocks := blocksKey(&s, late.Circumstances)
		if blocks {
			found.Holders = append(found.Holders, o.holder(&s, consumer))
		}
		judged[s.Claim.ID] = blocks || s.Claim.Status == claim.StatusFailed
	}
	err = o.addDeadLetteredHolders(ctx, &found, judged)
	if err != nil {
		err = fmt.Errorf("search the dead letters: %w", err)
	}
	return found, err
}

// addDeadLetteredHolders adds the holders whose claims do not show that their message is a dead letter, as after its expiry.
func (o *Source) addDeadLetteredHolders(ctx context.Context, found *BlockedKeys, judged map[string]bool) error {
	r, err := o.read(ctx, tasks.Selection{Limit: maxLettersSearched})
	if err != nil {
		return err
	}
	letters := 0
	skip := func(d delivery.Dead) bool {
		letters++
		return judged[namedClaim(d)]
	}
	err = r.eachExcept(ctx, skip, func(m deadletter.Message) error {
		if m.HoldsKey() && m.CarriesTask() && !judged[m.ClaimID] {
			found.Holders, judged[m.ClaimID] = append(found.Holders, o.holder(&claim.Stored{Claim: *m.Claim}, o.ConsumerName())), true
		}
		return nil
	})
	found.Incomplete = found.Incomplete || letters >= maxLettersSearched
	return cmp.Or(err, r.searchErr)
}

func blocksKey(s *claim.Stored, facts claim.Circumstances) bool {
	c := &s.Claim
	if c.Status == claim.StatusFailed {
		return exclusive.BlocksKey(c) && (c.QueuedRun() == nil || s.Age > claim.OverdueAfter)
	}
	_, overdue := s.Overdue(facts)
	return exclusive.KeepsKey(c) && (overdue || c.Discarded())
}
