package queues

import (
	"context"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// maxSearchedUnfailed limits how many dead letters a cancel peeks at if the task has not failed, and so rarely has one.
// That takes a second on the Standard tier.
const maxSearchedUnfailed = 200

// cancelledSet identifies cancelled claims, by their ids and by the MessageIds that created them.
type cancelledSet struct{ claims, messages map[string]bool }

func (s cancelledSet) hasAny(ids ...string) bool {
	return slices.ContainsFunc(ids, func(id string) bool { return s.claims[id] })
}

// removeDeadLetters removes the dead letters of cancelled claims, whatever their payloads, and records that in done.
func (o *Source) removeDeadLetters(ctx context.Context, cancelled []claim.Claim, done *tasks.Cancellation) error {
	r, err := o.read(ctx, tasks.Selection{})
	if err != nil {
		return err
	}
	set, limit := cancelledSet{map[string]bool{}, map[string]bool{}}, maxSearchedUnfailed/len(r.queues)
	for _, c := range cancelled {
		if set.claims[c.ID] = true; c.Origin != nil {
			set.messages[c.Origin.MessageID] = true
		}
		if c.Failure != nil {
			limit = 0
		}
	}
	for _, q := range r.queues {
		var refs []delivery.Ref
		more, err := q.peekUpTo(ctx, limit, func(page []delivery.Dead) error {
			own, err := r.ofClaims(ctx, q, page, set)
			refs = append(refs, own...)
			return err
		})
		if err != nil {
			return err
		}
		done.Unsearched = done.Unsearched || more
		if len(refs) == 0 {
			continue
		}
		left, err := q.Remove(context.WithoutCancel(ctx), refs)
		remaining := RemovalError{Err: err}
		for _, ref := range refs {
			if id := q.id(ref); slices.Contains(left, ref) {
				remaining.IDs = append(remaining.IDs, id)
			} else {
				done.Removed = append(done.Removed, id)
			}
		}
		if err != nil {
			return remaining
		}
	}
	return r.searchErr
}

// ofClaims returns the dead letters in page that belong to cancelled claims. A search for a dead letter's claim reads
// every claim. So it runs only if the message may belong to one of them, and the workers' settings do not prove that.
func (r *reader) ofClaims(ctx context.Context, q entityQueue, page []delivery.Dead, set cancelledSet) (own []delivery.Ref, _ error) {
	var unknown []delivery.Dead
	for _, d := range page {
		id := namedClaim(d)
		if key := d.Text(delivery.PropertyKey); id == "" && key != "" && d.Reason == message.UnknownTaskType {
			id = decoder.ClaimID(r.o.ConsumerName(), d.Text(delivery.PropertyType), key)
		} else if needsSearch(d) {
			derived := r.inspector.Registered.derive(ctx, d, r.o.ConsumerName())
			replayed, _ := d.ReplayIDs()
			related := d.OriginalID != "" && set.messages[decoder.Storable(d.OriginalID)] || set.claims[replayed] || set.hasAny(derived.earlier...)
			if id = derived.id; !set.claims[id] && (id == "" && related || set.hasAny(derived.reachable()...)) {
				unknown = append(unknown, d)
			}
		}
		if set.claims[id] {
			own = append(own, d.Ref())
		}
	}
	judged, err := r.judge(ctx, q, unknown)
	for _, m := range judged {
		if set.claims[m.ClaimID] {
			own = append(own, m.Ref())
		}
	}
	return own, err
}
