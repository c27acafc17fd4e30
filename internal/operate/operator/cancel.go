package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/queue/decoder"
)

// CancelRequest is an operator's request to stop a task for good.
type CancelRequest struct {
	Reason string
	Early  bool   // also cancel a key that has no claim, so that its message is dropped when it arrives
	OnWait func() // if set, it is called when the cancel starts to wait for a worker that holds a claim
	// Assertion, if set, gives up a child whose last call has an unknown outcome.
	Assertion *claim.Assertion
}

// Cancellation describes a cancelled task.
type Cancellation struct {
	Claim      claim.Claim
	Duplicates []string // the ids of other claims with the same key and message type, which were cancelled too
	Repeated   bool     // the task was already cancelled
	Removed    []string // the IDs of the dead letters that were removed
	Leftover   error    // why dead letters may remain; a repeated cancel removes them
	Unsearched bool     // the task had not failed, so not all dead letters were searched; one that remains cannot run

	Children []claim.Claim // the children of its pending step, and theirs; each is cancelled or had completed

	Warning string // set if the message type may be wrong, or the key may also be the name of children
	// MayApplyUntil is set if the outcome of a call is unknown. Until then, the downstream may still apply that call.
	MayApplyUntil time.Time
	// KeyFreeAt is set if the task still keeps its exclusive key. Its waiters start at that time.
	KeyFreeAt time.Time
}

// Effect returns the task's effect, or "" if no worker has received its message.
func (c Cancellation) Effect() string {
	if c.Claim.CancelledEarly() {
		return ""
	}
	return c.Claim.Effect()
}

// Applied returns the steps that were applied and not undone. They stay applied, because no compensation runs after a
// cancel. For a workflow, it covers the current round.
func (c Cancellation) Applied() []string {
	if c.Claim.Workflow == nil {
		return slices.Sorted(maps.Keys(c.Claim.Steps))
	}
	return c.Claim.AppliedSteps()
}

// ChildEffects counts Children by their effect. A child with open children of its own counts through those, and by
// the steps that it had applied before.
func (c Cancellation) ChildEffects() Counts {
	effects, missing := Counts{}, map[string]int{}
	for _, task := range append([]claim.Claim{c.Claim}, c.Children...) { // a parent precedes its children
		if task.Children.Created {
			missing[task.ID] = task.Children.Open
		}
		switch {
		case task.ID == c.Claim.ID:
			continue
		case task.Children.Open == 0:
			effects[task.Effect()]++
		case task.Rounds.HadEffect || Cancellation{Claim: task}.Applied() != nil:
			effects[journal.EffectPartial]++
		}
		missing[task.Parent.ID]--
	}
	for _, n := range missing {
		if n > 0 {
			effects[journal.EffectUnknown] += n
		}
	}
	return effects
}

// Cautions returns what an operator must know before they do the task's work in another way, one fact per element.
func (c Cancellation) Cautions(now time.Time) (facts []string) {
	if c.Effect() == "" {
		facts = append(facts, "the task had no claim, so its message has not run, or ran so long ago that the claim has expired")
	}
	if c.Warning != "" {
		facts = append(facts, c.Warning)
	}
	if steps := c.Applied(); len(steps) > 0 {
		facts = append(facts, fmt.Sprintf("the steps %q stay applied, and their remaining compensations will never run", steps))
	}
	if done := c.Claim.PartialUndo(); len(done) > 0 {
		facts = append(facts, fmt.Sprintf("the compensations %q have run, so do not repeat them when you undo the rest of their step", done))
	}
	if c.Claim.Parent != nil && !c.Repeated {
		facts = append(facts, "a parent that waits for this child gets an error, and may undo its other work")
	}
	if c.Claim.Rounds.HadEffect {
		facts = append(facts, "the steps of earlier rounds stay applied")
	}
	if !c.KeyFreeAt.IsZero() {
		facts = append(facts, "the task keeps its exclusive key until "+c.KeyFreeAt.Format(time.RFC3339)+
			", and the tasks that wait for that key then start: pause their types until you have checked the downstream and corrected it")
	}
	var halfChanged HalfChanged
	for i := range c.Children {
		halfChanged = halfChanged.with(&c.Children[i])
	}
	facts = append(facts, halfChanged.Warnings()...)
	if c.Effect() != journal.EffectUnknown {
		return facts
	}
	call, effects := "a call", c.ChildEffects()
	if step, _ := c.Claim.PendingStep(); c.Claim.Children.Open > 0 {
		facts = append(facts, fmt.Sprintf("the children of step %q are stopped, and nothing undoes their effects: %v", step.Name, effects))
		if call = "a child's call"; effects[journal.EffectUnknown] == 0 {
			return facts
		}
	} else if step.Kind == journal.KindUndo {
		call = fmt.Sprintf("the call of compensation %q", step.Name)
	} else if step.Name != "" {
		call = fmt.Sprintf("the call of step %q", step.Name)
	}
	switch {
	case hasOperation(c.Claim) || slices.ContainsFunc(c.Children, hasOperation):
		return append(facts, "the downstream has accepted "+call+", and may still apply it: check the downstream once that operation has ended")
	case c.MayApplyUntil.After(now):
		return append(facts, call+" may have been applied, or may still be until "+c.MayApplyUntil.UTC().Format(time.RFC3339)+": check the downstream after that time")
	}
	return append(facts, call+" may have been applied: check the downstream")
}

// hasOperation reports whether the downstream has accepted an operation of the task that has not ended.
func hasOperation(c claim.Claim) bool { return c.Pending.Accepted != nil && c.Children.Open == 0 }

// CancelError reports that a task cannot be cancelled, and that repeating the request would not help.
type CancelError struct {
	Err      error
	ClaimIDs []string // claims that have the task's key, but perhaps not its message type
}

func (e CancelError) Error() string { return e.Err.Error() }
func (e CancelError) Unwrap() error { return e.Err }

// ErrNoTask is wrapped by the CancelError for a task without a claim, unless CancelRequest.Early is set.
var ErrNoTask = errors.New("it has no claim")

func cannotCancel(task string, why error) CancelError {
	return CancelError{Err: fmt.Errorf("cannot cancel %s: %w", task, why)}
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

// Cancel stops the task of a claim for good (claim/C32), then its open children, and removes their dead letters.
// It waits while a worker holds a claim, and returns nil only if the claim is CANCELLED. The error wraps
// claim.ErrCompleted if the task has completed, and claim.ErrStopPending if the wait was interrupted. Repeating the call
// is harmless.
func (o *Operator) Cancel(ctx context.Context, claimID string, r CancelRequest) (Cancellation, error) {
	stored, err := o.manager().StoredOnPrimary(ctx, claimID)
	switch {
	case err != nil:
		return Cancellation{}, err
	case stored == nil || stored.Claim.Origin == nil || stored.Claim.Origin.Consumer != o.ConsumerName():
		return Cancellation{}, cannotCancel(fmt.Sprintf("task %q", claimID), fmt.Errorf("%w of consumer %q", ErrNoTask, o.ConsumerName()))
	}
	var done Cancellation
	l := o.locatorOf(&stored.Claim)
	if stored.Claim.AwaitsMessage() { // its task may be running under another id
		done, err = l.cancel(ctx, r)
	} else {
		done, err = o.stop(ctx, r, []claim.Claim{stored.Claim}, nil)
	}
	if done.Claim.CancelledEarly() {
		done.Warning = l.typeWarning(ctx)
	}
	return done, err
}

// CancelKey is like Cancel, but stops every task whose message has the given key and type. setup describes how the
// workers read messages. With CancelRequest.Early, the type may be omitted only if the source has at most one.
func (o *Operator) CancelKey(ctx context.Context, setup registry.Setup, to Address, r CancelRequest) (Cancellation, error) {
	if child, err := o.childAt(ctx, to); err != nil {
		return Cancellation{}, err
	} else if child != "" {
		return o.Cancel(ctx, child, r)
	}
	return o.CancelNamed(ctx, setup, to, func() (Cancellation, error) {
		l := o.locate(setup, to)
		done, err := l.cancel(ctx, r)
		if done.Claim.CancelledEarly() {
			done.Warning = l.typeWarning(ctx)
		}
		return done, err
	})
}

// cancel stops the started tasks of the address. It also cancels the present claim id if no task has it, because a
// resend of a former task's message may lack its former id.
func (l *locator) cancel(ctx context.Context, r CancelRequest) (none Cancellation, _ error) {
	l.cancelling, l.thorough = true, true
	if strings.TrimSpace(l.to.Key) == "" {
		return none, l.reject("the key is empty: pass the key of the task's message")
	}
	if r.Early {
		if err := l.checkUnambiguous(ctx); err != nil {
			return none, err
		}
	}
	tasks, err := l.tasksToCancel(ctx)
	switch {
	case err != nil:
		return none, err
	case slices.ContainsFunc(tasks, func(c claim.Claim) bool { return c.ID == l.presentID }):
		return l.stop(ctx, r, tasks, nil)
	case l.present != nil:
		return l.stop(ctx, r, tasks, &l.present.Claim)
	case len(tasks) == 0 && !r.Early:
		return none, l.reject("%w", ErrNoTask)
	}
	early, err := l.newClaim(ctx)
	if _, rejected := errors.AsType[CancelError](err); rejected && len(tasks) > 0 {
		return l.stop(ctx, r, tasks, nil) // no worker would derive the present id
	} else if err != nil {
		return none, err
	}
	early.Claim.Released, early.Claim.TTL, early.Claim.Version = true, int(claim.EarlyRetention/time.Second), 1
	return l.stop(ctx, r, tasks, &early.Claim)
}

// stop cancels the claims of one task. unstarted, if set, is a claim without a message, which may not be stored yet.
// If one claim has completed, stop still cancels the other started ones, which would repeat its effect.
func (o *Operator) stop(ctx context.Context, r CancelRequest, started []claim.Claim, unstarted *claim.Claim) (none Cancellation, _ error) {
	request := claim.StopRequest{Cancellation: claim.Cancellation{By: o.Name, Reason: message.Line(r.Reason), At: time.Now().UTC()}, OnWait: r.OnWait, Assertion: r.Assertion}
	done := Cancellation{Repeated: true}
	var stopped []claim.Claim
	var completed error
	for i := range started {
		switch c, err := o.stopOne(ctx, &started[i], request, &done); {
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
		c, err := o.stopOne(ctx, unstarted, request, &done)
		if err != nil {
			return none, err
		}
		stopped = append(stopped, c)
	}
	done.Claim = slices.MaxFunc(stopped, func(a, b claim.Claim) int { return cmp.Compare(weight(a), weight(b)) })
	for _, c := range stopped {
		if c.ID != done.Claim.ID && !c.CancelledEarly() && !slices.Contains(done.Duplicates, c.ID) {
			done.Duplicates = append(done.Duplicates, c.ID)
		}
	}
	stopped = append(stopped, done.Children...)
	for _, c := range stopped {
		done.MayApplyUntil = message.Latest(done.MayApplyUntil, c.MayApplyUntil())
	}
	done.KeyFreeAt = o.keyFreeAfterCancel(ctx, done.Claim)
	done.Leftover = o.removeDeadLetters(ctx, stopped, &done)
	return done, nil
}

// stopOne cancels one claim and its children, adds those to done, and returns the claim. A refusal is a CancelError.
func (o *Operator) stopOne(ctx context.Context, task *claim.Claim, r claim.StopRequest, done *Cancellation) (claim.Claim, error) {
	manager, wrote := o.endingManager(), false
	c, repeated, err := manager.Stop(ctx, task.ID, r)
	unasserted, _ := errors.AsType[claim.AssertionError](err)
	if err == nil {
		c, wrote, err = manager.MakeFinal(ctx, c, r.Cancellation)
	}
	switch name := TaskName(task.Origin.Key, task.Origin.Type); {
	case unasserted != "":
		return c, cannotCancel(name, unasserted)
	case errors.Is(err, claim.ErrNotFinal), errors.Is(err, claim.ErrCompleted):
		return c, cannotCancel(name, err)
	case errors.Is(err, claim.ErrChildInDoubt):
		return c, cannotCancel(name, claim.ErrChildInDoubt)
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
	return slices.Index([]string{"", journal.EffectNone, journal.EffectCompensated, journal.EffectPartial, journal.EffectUnknown}, Cancellation{Claim: c}.Effect())
}
