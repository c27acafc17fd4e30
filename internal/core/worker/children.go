package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// RunChildren is one step that is accepted and then polled (claim/C36):
//
//	store the list ─▶ create the claims ─▶ store that they exist ─▶ send the messages ─▶ poll the claims
//
// Each stage can be repeated. Only a child's own claim decides whether it runs, and no child writes to its parent.

// family is one attempt at a step with children.
type family struct {
	*flow
	request handler.Request
}

// childError stops a step with children. reason is message.ClaimMissing, message.HandlerChanged or notCorrectable.
type childError struct{ reason, id string }

// notCorrectable is the reason of a childError for a child that must not be replaced by one with another type or payload.
const notCorrectable = "NotCorrectable"

func (e childError) Error() string { return fmt.Sprintf("child %s: %s", e.id, e.reason) }

// stopAt returns the decision that err calls for, if that is a childError.
func (f family) stopAt(err error) (d journal.Decision, stops bool) {
	step := f.request.Step.Name
	problem, stops := errors.AsType[childError](err)
	switch problem.reason {
	case message.ClaimMissing:
		d = f.StopWith(message.ClaimMissing, handler.Report{Description: fmt.Sprintf(
			"step %q: the claim %s of a child does not exist, so its effect is not known: check the downstream, then cancel this task, or restore that claim and replay", step, problem.id)})
	case message.HandlerChanged:
		d = f.changed("step %q has created child %s, and the workflow function now gives it another payload", step, problem.id)
	case notCorrectable:
		d = f.changed("the workflow function now passes step %q other children, types or payloads, but child %s is renamed, can get no successor, or has had a call with an unknown outcome", step, problem.id)
	}
	return d, stops
}

// children handles a call of RunChildren: it returns the recorded results, or runs the children.
func (f *flow) children(ctx context.Context, r handler.Request) journal.Decision {
	if why := f.invalid(r.Step); why != "" {
		return f.stop("%s", why)
	}
	r.Step.Digest = handler.ChildrenDigest(r.Children)
	f.names[r.Step.Name], f.newest = true, r.Step
	e, recorded, d := f.match(r.Step.Name, journal.KindStep)
	if d.Action == journal.Continue && (!recorded || family{f, r}.successorsDue(e)) {
		recorded = false
		e, d = family{f, r}.run(ctx)
	}
	switch {
	case d.Action != journal.Continue:
		return d
	case e.Children.First == 0 || e.Digest != "" && e.Digest != r.Step.Digest:
		return f.otherChildren(r.Step.Name)
	case recorded:
		var err error
		if e, err = (family{f, r}).recollect(ctx, e); err != nil {
			return f.AwaitStore(err)
		}
	}
	if f.applied, f.rejected = f.at, ""; !e.Applied() {
		f.applied = nothingToUndo
	}
	if d := f.loadValue(ctx, e.Name, e.Large); d.Action != journal.Continue {
		return d
	}
	return f.readValue(r.Step, e, !recorded, r.Read)
}

func (f *flow) otherChildren(step string) journal.Decision {
	return f.changed("step %q has started, and the workflow function now passes it other children, or another order of them", step)
}

// run advances the step as far as it can, and returns its journal entry once every child has finished.
func (f family) run(ctx context.Context) (journal.Entry, journal.Decision) {
	current := f.lease.Claim()
	switch pending, _ := current.PendingStep(); {
	case current.Children.Open > 0 && pending.Digest == f.request.Step.Digest:
	case current.Unsettled():
		return journal.Entry{}, f.otherChildren(pending.Name)
	default:
		if d := f.accept(ctx); d.Action != journal.Continue {
			return journal.Entry{}, d
		}
	}
	var e *journal.Entry
	err := f.start(ctx)
	if err == nil {
		e, err = f.poll(ctx)
	}
	if d, stops := f.stopAt(err); stops {
		return journal.Entry{}, d
	}
	if e == nil {
		f.lease.Stage((*claim.Claim).CaughtUp) // no earlier, or a changed payload would restart its wait for other code
		return journal.Entry{}, f.awaitChildren(err)
	}
	f.append(*e)
	f.lease.Extend(f.delivery.BrokerNow().Add(f.handler.DeadlineLength()))
	return *e, proceed
}

// accept checks that the children can run, and makes their step the pending one unless there are none.
func (f family) accept(ctx context.Context) journal.Decision {
	step, current := f.request.Step, f.lease.Claim()
	what := describe(step.Name, journal.KindStep)
	switch err := handler.CheckChildren(f.request.Children); {
	case err != nil:
		return f.stop("%s: %v; then replay the task", what, err)
	case f.task.Source.HasExecution:
		return f.stop("%s: RunChildren needs an existing queue: on the task queue, submit a fan-out through the API instead", what)
	case f.delivery.InSession:
		return f.stop("%s: RunChildren would block the message's session: use RunStep, or Send the work to a queue without sessions; then replay the message", what)
	case f.delivery.InPlace:
		return f.stop("%s: RunChildren has no queue for its children: give the subscription a retry queue (-retry-queue), then replay the message", what)
	case current.Level() >= handler.MaxChildLevels && len(f.request.Children) > 0:
		return f.stop("%s exceeds the limit of %d levels of children: use RunStep at this level, then replay the task", what, handler.MaxChildLevels)
	}
	if len(f.request.Children) == 0 {
		return proceed
	}
	if why := cmp.Or(f.barredByGate(step.Name), f.TooLate()); why != "" {
		return journal.Decision{Action: journal.Wait, Pause: journal.Pause{NothingApplied: true, Description: why}}
	}
	if why := f.checkAncestors(ctx); why != "" {
		return f.AwaitStore(errors.New(why))
	}
	begin, err := f.beginStep(ctx)
	if d, stops := f.stopAt(err); stops {
		return d
	} else if err != nil {
		return f.AwaitStore(err)
	}
	f.lease.Stage(begin)
	if err := f.lease.Save(context.WithoutCancel(ctx)); err != nil {
		return f.awaitChildren(err)
	}
	return proceed
}

// start creates the claims and sends the messages that an earlier attempt has not.
func (f family) start(ctx context.Context) error {
	state, messageOf := f.lease.Claim().Children, f.messageIfUnstarted
	if state.Sent == state.Open {
		return nil
	}
	if !state.Created {
		predecessors, err := f.predecessors(ctx)
		if err != nil {
			return err
		}
		if err := f.each(ctx, 0, len(f.request.Children), func(ctx context.Context, i int) error { return f.create(ctx, i, predecessors[i]) }); err != nil {
			return err
		}
		// After this write, a missing claim is never created again, because its child may have run.
		f.lease.Stage(func(c *claim.Claim) { c.Children.Created = true })
		if err := f.lease.Save(context.WithoutCancel(ctx)); err != nil {
			return err
		}
		messageOf = func(ctx context.Context, i int) (*delivery.Child, error) {
			if predecessors[i] != nil { // the successor may have ended like its predecessor
				return f.messageIfUnstarted(ctx, i)
			}
			return f.childMessage(i, nil)
		}
	}
	sent, err := f.send(ctx, state.Sent, messageOf)
	checkAt := f.delivery.BrokerNow().Add(claim.OverdueAfter)
	f.lease.Stage(func(c *claim.Claim) { c.Children.Sent, c.Children.CheckAt = sent, checkAt })
	return err
}

// each calls do for the children with the indexes from ≤ i < to, several at a time.
func (f family) each(ctx context.Context, from, to int, do func(ctx context.Context, i int) error) error {
	for ; from < to; from += claim.ChildRequests {
		if err := f.checkActive(ctx); err != nil {
			return err
		}
		var group errgroup.Group
		for i := from; i < min(from+claim.ChildRequests, to); i++ {
			group.Go(func() error { return do(ctx, i) })
		}
		if err := group.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// checkActive returns an error if the attempt is interrupted, its worker is stopping or its lease has ended.
func (f family) checkActive(ctx context.Context) error {
	if why := f.barred(ctx); why != "" {
		return errors.New(why)
	}
	return context.Cause(f.lease.Context())
}

// newChild returns the first version of a child's claim. If stored is not nil, it must be a version of that claim.
func (f family) newChild(i int, stored *claim.Stored) (claim.Claim, error) {
	parent, r := f.lease.Claim(), f.request
	first, err := parent.NewChild(i, r.Children[i], claim.Parent{Step: r.Step.Name, NeedsValue: r.ReadsChildren, Expects: r.ChildExpects}, f.Claims.Policy)
	if err != nil || stored != nil && !stored.Claim.SameChild(&first) {
		return first, childError{message.HandlerChanged, first.ID}
	}
	return first, nil
}

// create creates a child's claim. predecessor is nil unless the child replaces another.
func (f family) create(ctx context.Context, i int, predecessor *claim.Claim) error {
	if f.lease.Claim().Children.Retained(i) {
		return nil
	}
	first, err := f.newChild(i, nil)
	if err == nil && predecessor != nil {
		err = f.inherit(ctx, i, &first, predecessor)
	}
	if err != nil {
		return err
	}
	DeriveLabels(ctx, f.Handlers[first.TaskType], f.request.Children[i].Payload).AddTo(&first)
	if created, err := f.Claims.CreateChild(ctx, first); created || err != nil {
		return err
	}
	stored, err := f.readChild(ctx, i)
	if err == nil {
		_, err = f.newChild(i, stored)
	}
	return err
}

// readChild reads the claim of the pending step's child with the given index.
func (a *attempt) readChild(ctx context.Context, i int) (*claim.Stored, error) {
	return readNumberedChild(ctx, a.Claims, a.task.ExecutionID, a.lease.Claim().Children.Number(i))
}

// readNumberedChild reads a child's claim, and returns a childError if that is missing.
func readNumberedChild(ctx context.Context, claims *claim.Manager, parentID string, number int) (*claim.Stored, error) {
	stored, err := claims.ReadChild(ctx, parentID, number)
	if err == nil && stored == nil {
		err = childError{message.ClaimMissing, claim.ChildID(parentID, number)}
	}
	return stored, err
}
