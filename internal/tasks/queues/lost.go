package queues

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/decode/former"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// LostAfter is how long a claim must be idle before its message is searched for. A start or a replay may write the claim
// before it sends.
const LostAfter = 12 * time.Minute

const (
	maxSought    = 200  // how many claims each search for Lost reads
	maxPeeked    = 1000 // how many messages it peeks at in all; each costs a throttling credit
	maxConfirmed = 50   // how many claims without a message it reads again, and returns
)

// ErrUnprovable reports that a peek cannot show that a message is missing.
var ErrUnprovable = errors.New("a peek cannot show every message")

// Lost is the result of a search for the messages of claims.
type Lost struct {
	Claims []Overdue // they have no message, whether or not that is due
	More   bool      // further claims have none

	Unproved error // if set, why Claims is empty; it wraps ErrUnprovable
	Late     int   // how many claims are late, and may have no message
}

// Lost peeks for the messages of the claims that have not been written for LostAfter. Unlike Overdue, it needs no deadline,
// so no sleep, backlog or outage hides a loss. Of many claims, it checks a sample and the late ones.
func (o *Source) Lost(ctx context.Context) (found Lost, _ error) {
	claims, facts, err := o.idleClaims(ctx)
	if len(claims) == 0 || err != nil {
		return found, err
	}
	s := o.newMessageSearch(claims)
	if err = s.run(ctx); errors.Is(err, ErrUnprovable) {
		found.Unproved = err
	} else if err != nil {
		return found, err
	}
	for _, stored := range claims {
		c := &stored.Claim
		due, missing := dueOf(stored, facts.Now), s.missing[c.ID]
		late := facts.Now.Sub(message.Latest(due, facts.Types.Pause(c.TaskType).ResumedAt)) > LostAfter && !facts.Types.Paused(c.TaskType)
		switch {
		case missing && found.Unproved == nil && len(found.Claims) == maxConfirmed:
			found.More = true
		case missing && found.Unproved == nil:
			// A worker writes the claim before it completes a task's last message.
			again, err := o.Records.Claim(ctx, c.ID)
			if err != nil && !errors.Is(err, message.ErrNotFound) {
				return found, err
			} else if again.ETag == stored.ETag {
				found.Claims = append(found.Claims, Overdue{*c, due})
			}
		case late && (missing || c.NeedsWakeUp()): // the message that was found may be the timer of the wait
			found.Late++
		}
	}
	return found, nil
}

// hasLost reports whether a peek proves that a claim has no message.
func (o *Source) hasLost(ctx context.Context, s claim.Stored) bool {
	if s.Age <= LostAfter || dueOf(s, o.now()).IsZero() {
		return false
	}
	search := o.newMessageSearch([]claim.Stored{s})
	return search.run(ctx) == nil && search.missing[s.Claim.ID]
}

// dueOf returns when a claim's message is due, or the zero time if the claim should have none.
func dueOf(s claim.Stored, now time.Time) time.Time {
	due, _ := s.Overdue(claim.Circumstances{Now: now, AllRead: true})
	return due
}

// idleClaims returns claims that only a message continues. A parent sends its running children again, and a signal brings its
// own message. Overdue finds the claims that failed long ago.
func (o *Source) idleClaims(ctx context.Context) (all []claim.Stored, facts claim.Circumstances, err error) {
	late, err := o.Records.Late(ctx, o.ConsumerName(), claim.StatusInProgress)
	if err != nil {
		return nil, facts, err
	}
	active, activeErr := o.Survey(ctx, claim.PartFilter{Part: claim.PartActive}, maxSought)
	dormant, dormantErr := o.Survey(ctx, claim.PartFilter{Part: claim.PartDormant}, maxSought)
	failures := claim.Filter{Consumer: o.ConsumerName(), Statuses: []claim.Status{claim.StatusFailed}, Since: late.Now.Add(-2 * claim.OverdueAfter), Until: late.Now.Add(-LostAfter)}
	failed, failedErr := o.Records.Recent(ctx, failures, maxSought)
	seen := map[string]bool{}
	for _, s := range slices.Concat(late.Claims, active.Claims, dormant.Claims, failed.Claims) {
		c := &s.Claim
		if s.Age > LostAfter && !seen[c.ID] && !dueOf(s, late.Now).IsZero() && (c.Parent == nil || c.Status == claim.StatusFailed) {
			all, seen[c.ID] = append(all, s), true
		}
	}
	if err = cmp.Or(activeErr, dormantErr, failedErr); err == nil && len(all) > 0 {
		facts, err = o.Records.Circumstances(ctx)
	}
	return all, facts, err
}

// messageSearch looks for one message of each claim. If in doubt, it takes a message for the claim's.
type messageSearch struct {
	*Source
	own       *ownership
	byMessage map[string][]string // claim ids by the MessageId that created them
	missing   map[string]bool     // by claim id
	peeked    int
}

func (o *Source) newMessageSearch(all []claim.Stored) *messageSearch {
	s := &messageSearch{Source: o, byMessage: map[string][]string{}, missing: map[string]bool{}}
	var claims []claim.Claim
	for _, stored := range all {
		c := stored.Claim
		claims, s.missing[c.ID] = append(claims, c), true
		s.byMessage[c.Origin.MessageID] = append(s.byMessage[c.Origin.MessageID], c.ID)
	}
	delete(s.byMessage, "")
	s.own = o.newOwnership(claims, o.KeyFunc)
	return s
}

// run peeks in the direction in which messages move. A worker sends a retry before it completes the original, so one of
// them is seen.
func (s *messageSearch) run(ctx context.Context) error {
	retryQueues := map[string]bool{strings.ToLower(s.From.RetryQueue): true}
	for _, r := range s.Fleet.Registrations {
		if r.Consumer != s.ConsumerName() {
			continue
		} else if !strings.EqualFold(r.Source(), s.Name()) {
			return fmt.Errorf("%w, because %s has the same consumer", ErrUnprovable, r.Source())
		}
		retryQueues[strings.ToLower(r.RetryQueue)] = true
	}
	if delete(retryQueues, ""); len(retryQueues) > 1 {
		return fmt.Errorf("%w, because workers have had different retry queues", ErrUnprovable)
	}
	for _, entity := range slices.AppendSeq([]string{s.From.Entity()}, maps.Keys(retryQueues)) {
		if err := s.peek(ctx, entity); err != nil || len(s.missing) == 0 {
			return err
		}
	}
	queues, err := s.queues(ctx)
	for _, q := range queues {
		for page, err := range deadletter.Pages(ctx, q, 0) {
			if err = cmp.Or(err, s.note(ctx, q.entity, page)); err != nil || len(s.missing) == 0 {
				return err
			}
		}
	}
	return err
}

func (s *messageSearch) peek(ctx context.Context, entity string) error {
	timers, err := s.Bus.OpenTimers(entity)
	if err != nil {
		return err
	}
	defer timers.Close(ctx)
	for from := int64(0); len(s.missing) > 0; {
		peeked, err := timers.Peek(ctx, from)
		if errors.Is(err, delivery.ErrRequiresSessions) {
			return fmt.Errorf("%w, because %s %w", ErrUnprovable, entity, err)
		} else if err != nil || len(peeked) == 0 {
			return err
		}
		page := make([]delivery.Dead, len(peeked))
		for i, p := range peeked {
			page[i], from = p.Dead, max(from, p.Sequence+1)
		}
		if err := s.note(ctx, entity, page); err != nil {
			return err
		}
	}
	return nil
}

// note strikes the claims of the messages off. It returns an error if the others cannot be searched for.
func (s *messageSearch) note(ctx context.Context, entity string, page []delivery.Dead) error {
	for _, d := range page {
		for _, id := range s.claimsOf(ctx, d) {
			delete(s.missing, id)
		}
	}
	switch s.peeked += len(page); {
	case len(s.missing) == 0:
	case slices.ContainsFunc(page, func(d delivery.Dead) bool { return d.Sequence>>48 != 0 }):
		return fmt.Errorf("%w, because %s is %w", ErrUnprovable, entity, delivery.ErrPartitioned)
	case s.peeked >= maxPeeked:
		return fmt.Errorf("%w, because there are over %d", ErrUnprovable, maxPeeked)
	}
	return nil
}

// claimsOf returns the ids of the claims that a message may continue.
func (s *messageSearch) claimsOf(ctx context.Context, d delivery.Dead) []string {
	replayed, _ := d.ReplayIDs()
	ids := append([]string{namedClaim(d), replayed}, s.byMessage[decoder.Storable(d.OriginalID)]...)
	if t, keyKnown := s.own.decode(ctx, d); keyKnown {
		ids = append(append(ids, t.ExecutionID), former.Of(t).IDs()...)
	} else {
		decoder.HasPayload(d, func(payload jsontext.Value) bool {
			fingerprint, _ := claim.Fingerprint("", payload)
			for _, c := range s.own.byPayload[fingerprint] {
				ids = append(ids, c.ID)
			}
			return false
		})
	}
	return ids
}
