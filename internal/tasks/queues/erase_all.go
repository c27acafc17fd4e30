package queues

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// parallelErases limits how many tasks EraseAll works on at once.
const parallelErases = 8

var errNoLabels = errors.New("no label is given: pass at least one, such as account=42")

// match is a task that the search has found. If it has expired or lost the labels since, erased and cause stay zero.
type match struct {
	claim.Stored
	erased  erased
	covered bool  // the erase of an ancestor includes it
	cause   error // why it is left
}

// EraseAll erases the tasks that have all of the labels and need no person's decision, and searches the queues once for
// their messages. It removes their labels last, so that a repeat finds the tasks of an interrupted call (claim/C44). The
// cause of a task that it leaves wraps tasks.ErrUnfinished, ErrHalfDone, ErrParentUnfinished or ErrUnconfirmed.
func (o *Source) EraseAll(ctx context.Context, request tasks.EraseRequest, labels map[string]string, dryRun bool) (all tasks.Erasure, _ error) {
	r := erase{EraseRequest: request, labels: labels, dryRun: dryRun}
	matches, err := o.findToErase(ctx, r)
	if err != nil {
		return all, err
	}
	err = o.eraseMatches(ctx, r, matches)
	var labelled []erased
	for _, m := range matches {
		if m.cause != nil {
			all.Left = append(all.Left, tasks.Left{Task: tasks.OfClaim(m.Stored, o.now()), Cause: m.cause})
		} else if m.erased.claims != nil {
			all.Erased = append(all.Erased, m.erased.Erased)
			if !m.covered {
				labelled = append(labelled, m.erased)
			}
			for _, warning := range m.erased.warnings {
				all.Warnings = append(all.Warnings, "task "+m.Claim.ID+": "+warning)
			}
		}
	}
	if err != nil || dryRun {
		return all, err
	}
	if err := o.removeMessages(ctx, request, labelled, &all.Purged); err != nil {
		return all, err
	}
	return all, eachInParallel(ctx, labelled, func(ctx context.Context, e erased) error { return o.manager().RemoveLabels(ctx, e.Task.ID) })
}

// findToErase returns every match, with parents before their children. It asks once for the cancelled ones that may be
// half done.
func (o *Source) findToErase(ctx context.Context, r erase) (matches []*match, _ error) {
	filter := tasks.Filter{Labels: r.labels}
	if len(r.labels) == 0 {
		return nil, tasks.Invalid.Errorf("cannot erase the tasks: %w", errNoLabels)
	} else if err := CheckFilter(filter); err != nil {
		return nil, tasks.Invalid.Errorf("cannot erase the tasks: %w", err)
	}
	var cancelled []claim.Claim
	err := EachClaim(ctx, o.Records, o.ConsumerName(), filter, func(s claim.Stored) error {
		if matches = append(matches, &match{Stored: s}); s.Claim.Status == claim.StatusCancelled {
			cancelled = append(cancelled, s.Claim)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(matches, func(a, b *match) int {
		return cmp.Or(cmp.Compare(a.Claim.Level(), b.Claim.Level()), cmp.Compare(a.Claim.ID, b.Claim.ID))
	})
	return matches, o.confirmErase(r, cancelled)
}

// eraseMatches erases claims a level at a time, because a parent that is erased no longer needs its children.
func (o *Source) eraseMatches(ctx context.Context, r erase, matches []*match) error {
	done := map[string]bool{}
	for len(matches) > 0 {
		level := matches
		if next := slices.IndexFunc(matches, func(m *match) bool { return m.Claim.Level() > matches[0].Claim.Level() }); next > 0 {
			level = matches[:next]
		}
		if err := eachInParallel(ctx, level, func(ctx context.Context, m *match) error { return o.eraseMatch(ctx, r, m, done) }); err != nil {
			return err
		}
		for _, m := range level {
			done[m.Claim.ID] = m.erased.claims != nil
		}
		matches = matches[len(level):]
	}
	return nil
}

// eraseMatch erases the claims of a match and its children, or records why it is left. above has the ids of the erased
// matches above its level.
func (o *Source) eraseMatch(ctx context.Context, r erase, m *match, above map[string]bool) (err error) {
	if m.covered, err = o.hasAncestor(ctx, &m.Claim, above); err != nil {
		return err
	}
	var rejection error
	if !m.covered {
		r.confirmed = m.Claim.Status == claim.StatusCancelled
		switch done, err := o.eraseClaims(ctx, r, m.Claim.ID); {
		case err == nil:
			m.erased = done
			return nil
		case errors.Is(err, claim.ErrOtherLabels), errors.Is(err, tasks.ErrNoTask), errors.Is(err, message.ErrNotFound):
			return nil
		case !tasks.IsFinal(err):
			return err
		default:
			rejection = err
		}
	}
	current, err := o.manager().StoredOnPrimary(ctx, m.Claim.ID) // it may have changed since the search
	if current == nil || err != nil {
		return err
	}
	if m.Stored, m.cause = *current, rejection; m.covered {
		m.erased = o.described(erased{}, []claim.Claim{current.Claim})
	}
	return nil
}

// hasAncestor reports whether ids has the parent of c, or a task above that.
func (o *Source) hasAncestor(ctx context.Context, c *claim.Claim, ids map[string]bool) (_ bool, err error) {
	for err == nil && c != nil && c.Parent != nil {
		if ids[c.Parent.ID] {
			return true, nil
		}
		c, err = o.manager().ReadPrimary(ctx, c.Parent.ID)
	}
	return false, err
}

// eachInParallel calls an idempotent function for each item, and repeats a call that is throttled. The first error
// stops all calls.
func eachInParallel[T any](ctx context.Context, items []T, do func(context.Context, T) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	return concurrency.ForEach(len(items), parallelErases, func(i int) error {
		if ctx.Err() == nil {
			if err := outlastThrottling(ctx, func() error { return do(ctx, items[i]) }); err != nil {
				stop(err)
			}
		}
		return context.Cause(ctx)
	})
}
