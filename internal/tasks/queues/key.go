package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// withKeys returns up to maxKeyLetters dead letters that have one of the keys. Unless all is set, it may return
// tasks.ErrManyLetters with those that it has found.
func (o *Source) withKeys(ctx context.Context, keys []string, all bool) (letters []deadletter.Message, _ error) {
	r, err := o.read(ctx, tasks.Selection{})
	if err != nil {
		return nil, err
	}
	r.keys, r.glance = o.newKeyFilter(ctx, r.inspector.Registered, keys...), !all
	err = r.eachExcept(ctx, func(delivery.Dead) bool { return len(letters) >= maxKeyLetters }, func(m deadletter.Message) error {
		if matchesAny(keys, m.Key()) && len(letters) < maxKeyLetters {
			letters = append(letters, m)
		}
		return nil
	})
	return letters, err
}

// ErrOtherPayloads is wrapped by the error for a key whose dead letters are of one task, and have different payloads.
var ErrOtherPayloads = errors.New("different payloads")

func ambiguous(name string, all []keyed, why error) error {
	return tasks.Error{Kind: tasks.Ambiguous, Err: fmt.Errorf("the dead letters %s have the key %q, but %w", tasks.SomeOf(idsOf(all)), name, why), IDs: idsOf(all)}
}

var errSeveralTasks = errors.New("are not one task")

// selectNamed replaces the tasks in a selection with the IDs of their dead letters.
func (o *Source) selectNamed(ctx context.Context, s *tasks.Selection, p pick) (err error) {
	var names []string
	for _, ref := range s.Tasks {
		names = append(names, ref.Name())
	}
	if p.run = s.Run; names != nil {
		s.IDs, err = o.idsOf(ctx, names, p)
	}
	return err
}

// Letter returns the one dead letter that a selection names: by its ID, or that of a task's last failure.
func (o *Source) Letter(ctx context.Context, s tasks.Selection) (deadletter.Message, error) {
	if err := o.selectNamed(ctx, &s, pick{one: true}); err != nil {
		return deadletter.Message{}, err
	}
	return o.Get(ctx, s.IDs[0])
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
	resend    bool // see deadletter.Message.MayBeResend
	conflicts bool // the message reuses a task's key with a different payload
}

// The values of keyed.rank. If a claim has several dead letters, idsOf prefers those with the lowest rank.
const (
	returnedRepair = iota // a repair that was dead-lettered before it could replace the payload that failed
	lastFailure
	earlierFailure
	neverRan
)

// byName maps each of names to the dead letters whose business key or claim id is that name.
func (o *Source) byName(ctx context.Context, names []string) (map[string][]keyed, error) {
	found := map[string][]keyed{}
	for _, name := range names {
		found[name] = nil
	}
	// This read's warnings are not printed (r.warn), because the operator's action reads again and prints the same
	// ones.
	r, err := o.read(ctx, tasks.Selection{})
	if err != nil {
		return nil, err
	}
	r.keys = o.newKeyFilter(ctx, r.inspector.Registered, names...)
	return found, r.each(ctx, func(m deadletter.Message) error {
		k := keyed{id: m.ID, claim: m.ClaimID, run: m.Run, rank: lastFailure, resend: m.MayBeResend(), conflicts: m.Reason == message.IdempotencyKeyReused}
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

// pick chooses among the dead letters of one task. The zero value picks those of its last failure.
type pick struct {
	all bool // also pick the dead letters of earlier runs, and messages that conflict with the task
	one bool // pick only the first dead letter
	run int  // if set, pick only the dead letters of this run

	// onePayload rejects a key that has dead letters with different payloads: that of a failed task, and a message that
	// reused its key. Set it if the operator's action could be meant for either. The operator can still select the task
	// by its claim id, or with run.
	onePayload bool
}

// idsOf returns the IDs of the dead letters that have the given keys or claim ids. Each name must identify exactly one
// task. Several tasks may share a key, as messages of different types can.
func (o *Source) idsOf(ctx context.Context, names []string, p pick) (ids []string, err error) {
	found, err := o.byName(ctx, names)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		all := found[name]
		if slices.ContainsFunc(all, func(k keyed) bool { return k.claim != "" }) { // the key means the task, not its resends
			all = slices.DeleteFunc(slices.Clone(all), func(k keyed) bool { return k.resend })
		}
		if slices.ContainsFunc(all, func(k keyed) bool { return k != all[0] && (k.claim == "" || k.claim != all[0].claim) }) {
			return nil, ambiguous(name, all, errSeveralTasks)
		}
		if all = slices.DeleteFunc(slices.Clone(all), func(k keyed) bool { return p.run > 0 && k.run != p.run }); len(all) == 0 {
			return nil, tasks.Error{Kind: tasks.NotFound, Err: fmt.Errorf("no dead letter%s has the key or claim id %q", ofRun(p.run), name), IDs: []string{name}}
		}
		if p.onePayload && p.run == 0 && name != all[0].claim && slices.ContainsFunc(all, func(k keyed) bool { return k.conflicts != all[0].conflicts }) {
			return nil, ambiguous(name, all, ErrOtherPayloads)
		}
		if !p.all {
			best := slices.MinFunc(all, func(a, b keyed) int { return cmp.Compare(a.rank, b.rank) }).rank
			// Several dead letters that never ran are ambiguous, because their bodies may differ.
			if all = slices.DeleteFunc(all, func(k keyed) bool { return k.rank > best }); best == neverRan && len(all) > 1 {
				return nil, ambiguous(name, all, errSeveralTasks)
			}
		}
		if p.one {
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
