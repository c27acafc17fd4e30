package queues

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

const (
	listedSteps    = 3  // how many steps, from the newest, list their children
	listedChildren = 20 // for each of those steps

	// The statuses of a child without a claim.
	statusUnsent  = "UNSENT"
	statusMissing = "MISSING"
)

// familyReader reads the claims of one Family.
type familyReader struct {
	tasks.Family
	claims   claim.Store
	facts    claim.Circumstances
	handlers []string // those of the registered workers
	below    int      // how many claims below the children may still be read
}

// Family reads the parent and children of a task, and the holder of its key. It reads nothing if c has none, or is nil.
func (o *Source) Family(ctx context.Context, c *claim.Claim) tasks.Family {
	f := o.relatives(ctx, c)
	holder, err := o.HolderOf(ctx, c)
	if f.Holder = holder; err != nil {
		f.Problem = cmp.Or(f.Problem, "the holder of its exclusive key could not be read: "+err.Error())
	}
	return f
}

func (o *Source) relatives(ctx context.Context, c *claim.Claim) tasks.Family {
	if c == nil || c.Parent == nil && c.Children.Total == 0 {
		return tasks.Family{}
	}
	setup, _ := o.WorkflowSetup()
	r := familyReader{claims: o.Claims, handlers: setup.Types, below: handler.MaxChildren}
	if c.Parent != nil {
		r.Parent = &tasks.Relative{Claim: c.Parent.ID, Status: statusMissing}
		if parent, err := o.Claims.Record(c.Parent.ID).Read(ctx); err == nil {
			r.Parent, r.ParentStopped = new(tasks.RelativeOf(&parent.Claim)), parent.Claim.Stopped()
			r.readUse(ctx, c, &parent.Claim)
		} else if !errors.Is(err, message.ErrNotFound) {
			r.Parent.Status, r.Problem = "", err.Error()
		}
	}
	if c.Parent != nil && c.Phase() == claim.PhaseHeld {
		stored, err := o.Claims.Record(c.ID).Read(ctx) // for its age
		r.LeaseExpired = err == nil && stored.Claim.LeaseExpired(stored.Age, o.endingManager().Policy)
	}
	if step, pending := c.PendingStep(); pending && c.Children.Open > 0 {
		r.facts = o.circumstances(ctx, o.Bus)
		children, statuses := r.open(ctx, c), tasks.Counts{}
		for _, child := range children {
			statuses[child.Status]++
		}
		r.add(tasks.ChildStep{Step: step.Name, Pending: true, Statuses: statuses}, c.Children.Open, children)
	}
	for _, e := range slices.Backward(cmp.Or(c.Workflow, &journal.Workflow{}).Entries) {
		if e.Children.Count > 0 {
			r.addFinished(ctx, c.ID, e)
		}
	}
	return r.Family
}

func (r *familyReader) readUse(ctx context.Context, child, parent *claim.Claim) {
	var err error
	r.Use, err = claim.UseOf(ctx, child, func(ctx context.Context, id string) (*claim.Claim, error) {
		if id == parent.ID {
			return parent, nil
		}
		stored, err := r.claims.Record(id).Read(ctx)
		if err != nil {
			return nil, err
		}
		return &stored.Claim, nil
	})
	if err != nil && !errors.Is(err, message.ErrNotFound) {
		r.Problem = err.Error()
	}
}

func (r *familyReader) add(step tasks.ChildStep, count int, children []tasks.Relative) {
	rank := func(c tasks.Relative) int {
		return slices.Index([]bool{c.Status == statusMissing, c.Status == claim.StatusFailed.Name(), c.NeedsOperator, c.Status != claim.StatusCompleted.Name(), true}, true)
	}
	slices.SortStableFunc(children, func(a, b tasks.Relative) int { return rank(a) - rank(b) })
	step.Listed = children[:min(len(children), listedChildren)]
	step.Unlisted = count - len(step.Listed)
	r.Steps = append(r.Steps, step)
}

// addFinished adds a finished step. Its counts come from the journal, which may outlast the children's claims.
func (r *familyReader) addFinished(ctx context.Context, parentID string, e journal.Entry) {
	n := e.Children
	cancelled, reads := n.None+n.Compensated+n.Partial, n.Count
	if len(r.Steps) >= listedSteps {
		reads = 0
	} else if cancelled == 0 {
		reads = min(reads, listedChildren)
	}
	stored := r.read(ctx, parentID, n.Number, reads)
	if len(r.Steps) == 0 && n.Rejected != nil && len(stored) == n.Count {
		r.GivenUp = !slices.ContainsFunc(n.Rejected.Indexes, func(i int) bool {
			return stored[i] == nil || stored[i].Claim.Status != claim.StatusCancelled || stored[i].Claim.MayHaveSuccessor()
		})
	}
	var children []tasks.Relative
	for _, s := range stored {
		if s != nil {
			children = append(children, tasks.RelativeOf(&s.Claim))
		}
	}
	statuses := tasks.Counts{claim.StatusCompleted.Name(): n.Count - cancelled, claim.StatusCancelled.Name(): cancelled}
	maps.DeleteFunc(statuses, func(_ string, count int) bool { return count == 0 })
	r.add(tasks.ChildStep{Step: e.Name, Statuses: statuses}, n.Count, children)
}

// read returns the claims of a step's first children, with nil for a missing one. After an error it returns none.
func (r *familyReader) read(ctx context.Context, parentID string, number func(index int) int, count int) []*claim.Stored {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	children := make([]*claim.Stored, count)
	err := concurrency.ForEach(count, findConcurrency, func(i int) error {
		if stored, err := r.claims.Record(claim.ChildID(parentID, number(i))).Read(ctx); err == nil {
			children[i] = &stored
		} else if !errors.Is(err, message.ErrNotFound) {
			stop(err)
		}
		return context.Cause(ctx)
	})
	if err != nil {
		r.Problem = "the children could not be read: " + err.Error()
		return nil
	}
	return children
}

// open describes the children of a task's pending step.
func (r *familyReader) open(ctx context.Context, parent *claim.Claim) (children []tasks.Relative) {
	for i, s := range r.read(ctx, parent.ID, parent.Children.Number, parent.Children.Open) {
		child := tasks.Relative{Claim: claim.ChildID(parent.ID, parent.Children.Number(i)), Status: statusUnsent}
		if s != nil {
			need := cmp.Or(r.need(s), r.needBelow(ctx, &s.Claim))
			child = tasks.RelativeOf(&s.Claim)
			child.Detail, child.NeedsOperator = cmp.Or(need, child.Detail), need != ""
			if !s.Claim.Finished() {
				r.Unfinished, r.HalfChanged = true, r.HalfChanged.With(&s.Claim)
			}
		} else if parent.Children.Created {
			child.Status, child.Effect = statusMissing, journal.EffectUnknown
		}
		children = append(children, child)
	}
	return children
}

// need returns why a child of a pending step needs an operator, or "".
func (r *familyReader) need(s *claim.Stored) string {
	c := &s.Claim
	_, overdue := s.Overdue(r.facts)
	switch w := cmp.Or(c.WaitingFor(), &claim.Waiting{}); {
	case c.Finished() && !c.Settled() && c.Children.Open == 0:
		return "its last call may have succeeded"
	case c.Finished():
	case r.facts.Types.Paused(c.TaskType) && c.Status != claim.StatusFailed:
		return "its type is paused"
	case c.Status == claim.StatusFailed && (c.QueuedRun() == nil || s.Age > claim.OverdueAfter), c.Discarded(),
		w.Reason == claim.WaitNoHandler, w.Reason == claim.WaitHandlerChanged:
		return tasks.RelativeOf(c).Detail
	case len(r.handlers) > 0 && !slices.Contains(r.handlers, c.TaskType):
		return "no registered worker has its handler"
	case overdue:
		return "it is overdue"
	}
	return ""
}

// needBelow is like need, for the child's own children.
func (r *familyReader) needBelow(ctx context.Context, c *claim.Claim) string {
	if r.below -= c.Children.Open; r.below < 0 {
		r.Problem = cmp.Or(r.Problem, "the children have too many children to check here: open those that wait for theirs")
	} else if slices.ContainsFunc(r.open(ctx, c), func(child tasks.Relative) bool { return child.NeedsOperator }) {
		return "one of its own children needs an operator"
	}
	return ""
}
