package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

func cannotCancel(task string, why error) tasks.Error {
	return refusal(tasks.Refused, "cannot cancel "+task, why)
}

// TaskName names a task by its key and message type, because tasks of several types may have one key.
func TaskName(key, messageType string) string {
	if messageType == "" {
		return fmt.Sprintf("task %q without a message type", key)
	}
	return fmt.Sprintf("task %q of message type %q", key, messageType)
}

// taskName names the requested task. It has no message type if the caller has omitted that.
func (l *locator) taskName() string {
	if l.messageType == "" && !l.to.Untyped {
		return fmt.Sprintf("task %q", decoder.Storable(l.to.Key))
	}
	return TaskName(decoder.Storable(l.to.Key), decoder.Storable(l.messageType))
}

// Cancel implements tasks.Source. It stops a task for good (claim/C32), then its open children, and removes their dead
// letters. By key, it stops every task whose message has that key and type.
//
// Cancel waits while a worker holds a claim, and returns nil only if the claim is CANCELLED. The error wraps
// tasks.ErrCompleted if the task has completed, and is Incomplete if the wait was interrupted.
func (o *Source) Cancel(ctx context.Context, ref tasks.Ref, r tasks.CancelRequest) (done tasks.Cancellation, _ error) {
	to, err := o.address(ctx, ref)
	if err != nil {
		return done, err
	}
	others, err := o.otherTypes(ctx, ref, to, r.Early)
	if err != nil {
		return done, err
	}
	var warned []string
	if to.found != nil && to.found.Children.Open > 0 { // a person can still interrupt
		family := o.Family(ctx, to.found)
		warned = append(family.HalfChanged.Warnings(), family.Problem)
	}
	for _, warning := range warned {
		o.warn("%s", warning)
	}
	done, err = o.cancelAt(ctx, to, r)
	if err != nil && others != nil {
		done.Task.Key, done.Task.MessageType = to.found.Origin.Key, to.found.Origin.Type
	}
	if done.OtherTypes, done.Warned = others, warned; errors.Is(err, claim.ErrStopPending) {
		return done, tasks.Error{Kind: tasks.Incomplete, Err: err, State: claim.ErrStopPending.Error()}
	} else if err != nil {
		return done, to.explain(err, r.Early)
	}
	o.logAction(ctx, "cancel", done.Task.ID, done.Task.ID, done.Task.Type, 1, r.Reason)
	if done.Leftover != nil && o.Log != nil { // no error, because they cannot run
		o.Log.LogAttrs(ctx, slog.LevelWarn, "dead letters of a cancelled task may remain", slog.String("task", done.Task.ID), slog.String("type", done.Task.Type), slog.Any("err", done.Leftover))
	}
	return done, nil
}

// otherTypes returns the source's message types besides that of the task, if a person has named none. An early cancel
// must then name one.
func (o *Source) otherTypes(ctx context.Context, ref tasks.Ref, to address, early bool) ([]string, error) {
	if !to.byKey || ref.MessageType != "" || ref.Untyped {
		return nil, nil
	}
	types, err := o.MessageTypes(ctx)
	if err != nil || len(types) < 2 {
		return nil, err
	}
	own := to.found.Origin.Type
	others := slices.DeleteFunc(types, func(name string) bool { return name == own })
	if early {
		return nil, tasks.Ambiguous.Errorf("an early cancel requires the message type, because this source has several: %q", append(others, own))
	}
	return others, nil
}

// cancelAt cancels the claim or the key that an address names. A key must not seem to mean children: unfinished ones with
// that name, or completed ones of the message type, whose work an operator might repeat.
func (o *Source) cancelAt(ctx context.Context, to address, r tasks.CancelRequest) (done tasks.Cancellation, err error) {
	if err := o.checkSetup(to.Ref); err != nil {
		return done, errors.Join(to.missing, err)
	}
	if to, err = o.orChild(ctx, to); err != nil {
		return done, err
	}
	l := o.locate(o.setup(), to.Ref, cancelling)
	missed := func(c *claim.Claim) bool {
		return !c.Finished() || c.Phase() == claim.PhaseCompleted && cmp.Or(to.MessageType, c.TaskType) == c.TaskType
	}
	warning, err := l.guardName(ctx, to, missed, func() (err error) {
		if to.ID != "" {
			done, err = o.cancelClaim(ctx, to.ID, r)
		} else {
			done, err = l.cancel(ctx, r)
		}
		return err
	})
	done.Warning = strings.Trim(done.Warning+"; "+warning, "; ")
	return done, err
}

func (o *Source) cancelClaim(ctx context.Context, id string, r tasks.CancelRequest) (none tasks.Cancellation, _ error) {
	stored, err := o.manager().StoredOnPrimary(ctx, id)
	switch {
	case err != nil:
		return none, err
	case stored == nil || stored.Claim.Origin == nil || stored.Claim.Origin.Consumer != o.ConsumerName():
		return none, cannotCancel(fmt.Sprintf("task %q", id), fmt.Errorf("%w of consumer %q", tasks.ErrNoTask, o.ConsumerName()))
	}
	l := o.locatorOf(&stored.Claim, cancelling)
	if stored.Claim.AwaitsMessage() { // its task may be running under another id
		return l.cancel(ctx, r)
	}
	return l.stop(ctx, r, []claim.Claim{stored.Claim}, nil)
}

// cancel stops the started tasks of the address. It also cancels the present claim id if no task has it, because a
// resend of a former task's message may lack its former id.
func (l *locator) cancel(ctx context.Context, r tasks.CancelRequest) (none tasks.Cancellation, _ error) {
	l.thorough = true
	if strings.TrimSpace(l.to.Key) == "" {
		return none, l.reject("the key is empty: pass the key of the task's message")
	}
	if r.Early {
		if err := l.checkUnambiguous(ctx); err != nil {
			return none, err
		}
	}
	started, err := l.tasksToCancel(ctx)
	switch {
	case err != nil:
		return none, err
	case slices.ContainsFunc(started, func(c claim.Claim) bool { return c.ID == l.presentID }):
		return l.stop(ctx, r, started, nil)
	case l.present != nil:
		return l.stop(ctx, r, started, &l.present.Claim)
	case len(started) == 0 && !r.Early:
		return none, l.reject("%w", tasks.ErrNoTask)
	}
	early, err := l.newClaim(ctx)
	if tasks.IsFinal(err) && len(started) > 0 {
		return l.stop(ctx, r, started, nil) // no worker would derive the present id
	} else if err != nil {
		return none, err
	}
	early.Claim.Released, early.Claim.TTL, early.Claim.Version = true, int(claim.EarlyRetention/time.Second), 1
	return l.stop(ctx, r, started, &early.Claim)
}

// stop cancels the claims of one task. unstarted, if set, is a claim without a message, which may not be stored yet.
// If one claim has completed, stop still cancels the other started ones, which would repeat its effect.
func (l *locator) stop(ctx context.Context, r tasks.CancelRequest, started []claim.Claim, unstarted *claim.Claim) (none tasks.Cancellation, _ error) {
	request := claim.StopRequest{Cancellation: claim.Cancellation{By: l.Actor, Reason: message.Line(r.Reason), At: time.Now().UTC()}, OnWait: r.OnWait, Assertion: r.Assertion}
	done := tasks.Cancellation{Repeated: true}
	var stopped []claim.Claim
	var completed error
	for i := range started {
		switch c, err := l.stopOne(ctx, &started[i], request, &done); {
		case err == nil:
			stopped = append(stopped, c)
		case errors.Is(err, claim.ErrCompleted):
			completed = err
		default:
			return none, err
		}
	}
	if completed != nil {
		return none, completed
	}
	if unstarted != nil {
		request.Absent = unstarted
		c, err := l.stopOne(ctx, unstarted, request, &done)
		if err != nil {
			return none, err
		}
		stopped = append(stopped, c)
	}
	task := slices.MaxFunc(stopped, func(a, b claim.Claim) int { return cmp.Compare(weight(a), weight(b)) })
	if done.Task = tasks.OfClaim(claim.Stored{Claim: task}, l.now()); task.CancelledEarly() {
		done.Warning = l.typeWarning(ctx)
	}
	for _, c := range stopped {
		if c.ID != task.ID && !c.CancelledEarly() && !slices.Contains(done.Duplicates, c.ID) {
			done.Duplicates = append(done.Duplicates, c.ID)
		}
	}
	stopped = append(stopped, done.Children...)
	for _, c := range stopped {
		done.MayApplyUntil = message.Latest(done.MayApplyUntil, mayApplyUntil(&c))
	}
	done.KeyFreeAt = l.keyFreeAfterCancel(ctx, task)
	done.Leftover = l.removeDeadLetters(ctx, stopped, &done)
	return done, nil
}

// stopOne cancels one claim and its children, adds those to done, and returns the claim.
func (o *Source) stopOne(ctx context.Context, task *claim.Claim, r claim.StopRequest, done *tasks.Cancellation) (claim.Claim, error) {
	manager, wrote := o.endingManager(), false
	c, repeated, err := manager.Stop(ctx, task.ID, r)
	unasserted, _ := errors.AsType[claim.AssertionError](err)
	if err == nil {
		c, wrote, err = manager.MakeFinal(ctx, c, r.Cancellation)
	}
	name := TaskName(cmp.Or(task.Origin.Key, task.ID), task.Origin.Type)
	refuse := func(why error) error {
		e := cannotCancel(name, why)
		e.IDs = []string{task.ID}
		return e
	}
	switch {
	case unasserted == claim.ErrNotAChild:
		return c, wire.Fix{Omit: wire.FieldAssert}.For(refuse(unasserted))
	case unasserted != "":
		return c, refuse(unasserted)
	case errors.Is(err, claim.ErrNotFinal), errors.Is(err, claim.ErrCompleted):
		return c, refuse(err)
	case errors.Is(err, claim.ErrChildInDoubt):
		return c, refuse(claim.ErrChildInDoubt)
	case err != nil:
		return c, fmt.Errorf("%s: %w", name, err)
	}
	children, err := manager.StopChildren(ctx, &c, r.Cancellation, r.OnWait)
	if err != nil {
		if !errors.Is(err, claim.ErrStopPending) {
			err = fmt.Errorf("%w: %w", claim.ErrStopPending, err)
		}
		return c, fmt.Errorf("claim %s is cancelled, but not all of its children: %w", c.ID, err)
	}
	done.Children, done.Repeated = append(done.Children, children...), done.Repeated && repeated && !wrote
	return c, nil
}

// weight orders the cancelled claims of one task, so that the one with the most serious effect is reported.
func weight(c claim.Claim) int {
	return slices.Index([]string{"", journal.EffectNone, journal.EffectCompensated, journal.EffectPartial, journal.EffectUnknown}, tasks.ReportedEffect(&c))
}

// mayApplyUntil returns until when the downstream may still apply a call of a cancelled task whose outcome is unknown.
// It allows as much time as a replay with an assertion does by default. It is zero if there is no such call.
func mayApplyUntil(c *claim.Claim) time.Time {
	if c.Status != claim.StatusCancelled || c.Cancellation == nil || c.CancelledEarly() || !c.InDoubt() {
		return time.Time{}
	}
	idle := time.Duration(c.Cancellation.IdleSeconds) * time.Second
	return c.Cancellation.At.Add(c.ReplayDelay(claim.DefaultReplayDelay) - idle).Truncate(time.Second)
}
