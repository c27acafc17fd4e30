package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/queue/deadletter"
)

// WithKey returns up to limit dead letters with the given business key. found is the result of Find for that key.
// WithKey is cheaper than a filter, because it skips the dead letters of other claims without reading those claims.
func (o *Operator) WithKey(ctx context.Context, key string, found []Found, limit int) (letters []deadletter.Message, err error) {
	claims := map[string]bool{}
	for _, f := range found {
		if f.Claim != nil {
			claims[f.Claim.Claim.ID] = true
		}
	}
	r, err := o.read(ctx, Selection{Filter: deadletter.Filter{Key: key}})
	if err != nil {
		return nil, err
	}
	err = r.eachExcept(ctx, func(d delivery.Dead) bool {
		mayHaveKey := claims[namedClaim(d)] || r.Filter.MatchesKey(deadletter.Message{Dead: d}.Key()) ||
			needsSearch(d) && (len(claims) > 0 || r.Filter.MatchesKey(r.inspector.Registered.derive(ctx, d, o.ConsumerName()).key))
		return !mayHaveKey || len(letters) >= limit
	}, appendTo(&letters))
	return letters[:min(len(letters), limit)], err
}

// AmbiguousError is an argument that could name dead letters of different tasks. Nothing was changed.
type AmbiguousError struct {
	Name     string
	Conflict bool     // the dead letters are of one task, but have different payloads
	IDs      []string // the dead letters with that key
}

func (e AmbiguousError) Error() string { return e.Problem() + nothingChanged }

// Problem implements Unselected.
func (e AmbiguousError) Problem() string {
	if e.Conflict {
		return fmt.Sprintf("the dead letters %s have the key %q, but different payloads", someOf(e.IDs), e.Name)
	}
	return fmt.Sprintf("the dead letters %s have the key %q, but are not one task", someOf(e.IDs), e.Name)
}

func ofRun(run int) string {
	if run == 0 {
		return ""
	}
	return fmt.Sprint(" of run ", run)
}

// keyed has the fields of a dead letter that are needed to select it by key.
type keyed struct {
	id, claim string
	run       int
	rank      int
	conflicts bool // the message reuses a task's key with a different payload
}

// The values of keyed.rank. If a claim has several dead letters, IDsOf prefers those with the lowest rank.
const (
	returnedRepair = iota // a repair that was dead-lettered before it could replace the payload that failed
	lastFailure
	earlierFailure
	neverRan
)

// byName maps each of names to the dead letters whose business key or claim id is that name.
func (o *Operator) byName(ctx context.Context, names []string) (map[string][]keyed, error) {
	found := map[string][]keyed{}
	for _, name := range names {
		found[name] = nil
	}
	// This read's warnings are not printed (r.warn), because the operator's action reads again and prints the same
	// ones.
	r, err := o.read(ctx, Selection{})
	if err != nil {
		return nil, err
	}
	return found, r.each(ctx, func(m deadletter.Message) error {
		k := keyed{id: m.ID, claim: m.ClaimID, run: m.Run, rank: lastFailure, conflicts: m.Reason == message.IdempotencyKeyReused}
		if m.NeverRan() {
			k.rank = neverRan
		} else if m.Returned() && m.Repairs(deadletter.ReplayOptions{}) {
			k.rank = returnedRepair
		} else if m.OfAnotherRun() {
			k.rank = earlierFailure
		}
		_, unscoped, _ := strings.Cut(m.Key(), " ")
		for _, name := range slices.Compact([]string{m.ClaimID, m.Key(), unscoped}) {
			if _, wanted := found[name]; wanted && name != "" && (name == m.ClaimID || deadletter.Filter{Key: name}.MatchesKey(m.Key())) {
				found[name] = append(found[name], k)
			}
		}
		return nil
	})
}

// Pick chooses among the dead letters of one task. The zero value picks those of its last failure.
type Pick struct {
	All bool // also pick the dead letters of earlier runs, and messages that conflict with the task
	One bool // pick only the first dead letter
	Run int  // if set, pick only the dead letters of this run

	// OnePayload rejects a key that has dead letters with different payloads: that of a failed task, and a message that
	// reused its key. Set it if the operator's action could be meant for either. The operator can still select the task
	// by its claim id, or with Run.
	OnePayload bool
}

// IDsOf returns the IDs of the dead letters that have the given keys or claim ids. Each name must identify exactly one
// task. It returns an AmbiguousError for a key that several tasks share, as messages of different types can.
func (o *Operator) IDsOf(ctx context.Context, names []string, pick Pick) (ids []string, err error) {
	found, err := o.byName(ctx, names)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		all := found[name]
		if slices.ContainsFunc(all, func(k keyed) bool { return k != all[0] && (k.claim == "" || k.claim != all[0].claim) }) {
			return nil, AmbiguousError{Name: name, IDs: idsOf(all)}
		}
		if all = slices.DeleteFunc(slices.Clone(all), func(k keyed) bool { return pick.Run > 0 && k.run != pick.Run }); len(all) == 0 {
			return nil, SelectionError{ID: name, Key: true, Run: pick.Run}
		}
		if pick.OnePayload && pick.Run == 0 && name != all[0].claim && slices.ContainsFunc(all, func(k keyed) bool { return k.conflicts != all[0].conflicts }) {
			return nil, AmbiguousError{Name: name, Conflict: true, IDs: idsOf(all)}
		}
		if !pick.All {
			best := slices.MinFunc(all, func(a, b keyed) int { return cmp.Compare(a.rank, b.rank) }).rank
			// Several dead letters that never ran are ambiguous, because their bodies may differ.
			if all = slices.DeleteFunc(all, func(k keyed) bool { return k.rank > best }); best == neverRan && len(all) > 1 {
				return nil, AmbiguousError{Name: name, IDs: idsOf(all)}
			}
		}
		if pick.One {
			all = all[:1]
		}
		ids = append(ids, idsOf(all)...)
	}
	return ids, nil
}

func idsOf(all []keyed) (ids []string) {
	for _, k := range all {
		ids = append(ids, k.id)
	}
	return ids
}
