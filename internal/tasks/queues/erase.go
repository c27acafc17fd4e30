package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// erase is a request, with what an erase by label adds to it.
type erase struct {
	tasks.EraseRequest
	labels    map[string]string // reject a task that fails Claim.CheckEraseByLabels, and leave its labels in the erased claim
	dryRun    bool              // check the tasks and warn, but change nothing
	confirmed bool              // the warning and question about half-done tasks have been dealt with
}

// erased is a task whose claims are erased, and whose messages may remain.
type erased struct {
	tasks.Erased
	claims   []claim.Claim
	parents  map[string]bool // see childEraser
	warnings []string
}

// Erase implements tasks.Source. It removes the data of finished or failed tasks, and cancels the failed ones, unless they
// may be half done (claim/C35). It cancels and erases their children. It then peeks at the queues once, and removes the
// messages of all of them.
func (o *Source) Erase(ctx context.Context, r tasks.EraseRequest, refs ...tasks.Ref) (done tasks.Erasure, err error) {
	var all []erased
	for _, ref := range refs {
		one, err := o.eraseTask(ctx, erase{EraseRequest: r}, ref)
		if len(one.claims) > 0 {
			o.logAction(ctx, "erase", one.claims[0].ID, one.claims[0].ID, one.claims[0].TaskType, len(one.claims), r.Reason)
		}
		switch one.Ref = ref; {
		case err == nil:
			all, done.Erased, done.Warnings = append(all, one), append(done.Erased, one.Erased), append(done.Warnings, one.warnings...)
		case ctx.Err() != nil:
			return done, err
		default:
			done.Left = append(done.Left, tasks.Left{Ref: ref, Cause: err})
		}
	}
	return done, o.removeMessages(ctx, r, all, &done.Purged)
}

// eraseTask erases the claims of a task. By key, it finds them as Cancel does. Every child that has the key as its name
// counts against that, because an erased one has none.
func (o *Source) eraseTask(ctx context.Context, r erase, ref tasks.Ref) (done erased, _ error) {
	to, err := o.address(ctx, ref)
	if err == nil {
		to, err = o.orChild(ctx, to)
	}
	if err != nil {
		return done, err
	}
	l := o.locate(o.setup(), to.Ref, erasing)
	warning, err := l.guardName(ctx, to, func(*claim.Claim) bool { return true }, func() (err error) {
		ids := []string{to.ID}
		if to.ID == "" {
			ids, err = l.claimsToErase(ctx, r)
			r.confirmed = true
		}
		if err == nil {
			done, err = o.eraseClaims(ctx, r, ids...)
		}
		return err
	})
	switch {
	case err != nil && tasks.KindOf(err) == 0:
		return done, incomplete("the erase has not finished", err)
	case err != nil:
		return done, to.explain(err, false)
	case warning != "":
		done.warnings = append(done.warnings, warning)
	}
	if to.found != nil && to.found.Erasure == nil && strings.EqualFold(to.found.ID, ref.Key) {
		ref.Key = to.found.Origin.Key
	}
	if ref.Search {
		done.warnings = append(done.warnings, o.unerasedWithKey(ctx, ref.Key, done.claims)...)
	}
	return done, nil
}

// unerasedWithKey returns a warning for each task that has the key and still has its data: that of another message type.
func (o *Source) unerasedWithKey(ctx context.Context, key string, done []claim.Claim) (warnings []string) {
	found, err := Find(ctx, o.Records, SetupsOf(o.Fleet, o.ConsumerName()), key)
	if err != nil {
		return []string{"could not check whether tasks of other message types have this key: " + err.Error()}
	}
	for _, f := range found {
		// The search may read a replica that does not have this erase yet.
		if f.Claim != nil && f.Claim.Claim.Erasure == nil && !slices.ContainsFunc(done, func(c claim.Claim) bool { return c.ID == f.Claim.Claim.ID }) {
			warnings = append(warnings, fmt.Sprintf("a task of message type %q has the same key, and is not erased: taskctl erase %s %s --reason TEXT", f.Type, f.Claim.Claim.ID, o.From.Flags()))
		}
	}
	return warnings
}

// eraseClaims checks the claims of one task, and then erases them in the given order, and their children.
func (o *Source) eraseClaims(ctx context.Context, r erase, ids ...string) (done erased, _ error) {
	checked, err := o.checkErase(ctx, r, ids, &done)
	if err != nil {
		return done, err
	}
	if r.dryRun {
		return o.described(done, checked), nil
	}
	record := claim.Erasure{By: o.Actor, Reason: message.Line(r.Reason), At: time.Now().UTC()}
	for _, id := range ids {
		c, err := o.manager().EraseByLabels(ctx, id, record, r.labels)
		if err != nil {
			return done, eraseErrorOf(id, err) // a replay may have just started, or failed
		}
		done.claims = append(done.claims, c)
	}
	children := o.newChildEraser(record, r.OnWait)
	for _, c := range done.claims {
		if err := children.erase(ctx, &c); err != nil {
			return done, fmt.Errorf("claim %s is erased, but not all of its children: %w", c.ID, err)
		}
	}
	done.Children, done.parents = children.count, children.parents
	return o.described(done, done.claims), nil
}

// described returns e with the given claims, of which the first describes the task.
func (o *Source) described(e erased, claims []claim.Claim) erased {
	e.claims, e.Task = claims, tasks.OfClaim(claim.Stored{Claim: claims[0]}, o.now())
	for _, other := range claims[1:] {
		e.OtherClaims = append(e.OtherClaims, other.ID)
	}
	return e
}

// checkErase reads the claims, and returns an error unless all may be erased. It notes in done what a parent retains.
func (o *Source) checkErase(ctx context.Context, r erase, ids []string, done *erased) (checked []claim.Claim, _ error) {
	for _, id := range ids {
		c, err := o.manager().ReadPrimary(ctx, id)
		if c != nil {
			if err := c.CheckEraseByLabels(r.labels); err != nil {
				return nil, tasks.CannotErase(id, err)
			}
			err = o.checkParent(ctx, r, c, done)
		}
		switch {
		case err != nil:
			return nil, err
		case c == nil || c.Origin == nil || c.Origin.Consumer != o.ConsumerName():
			return nil, tasks.CannotErase(id, fmt.Errorf("%w of consumer %q", tasks.ErrNoTask, o.ConsumerName()))
		}
		if err := eraseErrorOf(id, c.CheckErase()); err != nil {
			return nil, err
		}
		checked = append(checked, *c)
	}
	return checked, o.confirmErase(r, checked)
}

// eraseErrorOf converts a rejection by Claim.CheckErase. It returns any other error unchanged.
func eraseErrorOf(claimID string, err error) error {
	for _, cause := range []error{claim.ErrUnfinished, claim.ErrHalfDone} {
		if errors.Is(err, cause) {
			return tasks.CannotErase(claimID, cause)
		}
	}
	return err
}

func (o *Source) confirmErase(r erase, claims []claim.Claim) error {
	var doubtful []tasks.Task
	for _, c := range claims {
		if !r.confirmed {
			doubtful = append(doubtful, tasks.OfClaim(claim.Stored{Claim: c}, o.now()))
		}
	}
	return r.CheckConfirmed(func(text string) { o.warn("%s", text) }, doubtful...)
}

func (l *locator) claimsToErase(ctx context.Context, r erase) (ids []string, _ error) {
	l.thorough = true
	started, err := l.tasksToCancel(ctx)
	has := func(s claim.Status) bool {
		return slices.ContainsFunc(started, func(c claim.Claim) bool { return c.Status == s })
	}
	switch {
	case err != nil:
		return nil, err
	case len(started) == 0 && l.present != nil:
		return nil, tasks.CannotErase(l.presentID, claim.ErrUnfinished)
	case len(started) == 0:
		return nil, l.rejection(tasks.ErrNoTask)
	}
	for _, c := range started {
		if err := eraseErrorOf(c.ID, c.CheckErase()); err != nil {
			return nil, err
		}
		ids = append(ids, c.ID)
	}
	if err := l.confirmErase(r, started); err != nil {
		return nil, err
	}
	err = l.keepFindable(ctx, ids...) // a repeated erase must find the claims without their key and stored message
	switch {
	case err != nil:
		return nil, err
	case slices.Contains(ids, l.presentID):
		return ids, nil
	case l.present != nil: // a placeholder, with signals that no task will read
		err = l.manager().RequestStop(ctx, l.presentID, claim.Cancellation{By: l.Actor, At: time.Now().UTC()})
	case has(claim.StatusFailed) && !has(claim.StatusCompleted): // a cancel also stops a resend, which would have the present id
		_, err = l.cancel(ctx, tasks.CancelRequest{})
	}
	if err != nil {
		return nil, err
	}
	present, err := l.manager().ReadPrimary(ctx, l.presentID)
	if present != nil {
		ids = append(ids, l.presentID)
	}
	return ids, err
}
