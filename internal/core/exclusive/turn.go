package exclusive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/workflow"
	"oneeffect/internal/message"
)

// Turn takes one delivery past its task's key. A worker calls Survey, Await, Request, Take, Leave and KeepPlace in this
// order, and Bars before each step. For a task without a key, they do nothing.
type Turn struct {
	Keys     *Keys
	Handler  *handler.Handler // nil if the worker has none for the task
	Delivery *delivery.Delivery
	Replayed *claim.Replayed // set if an operator has replayed the message
	Attempt  Attempt

	arrival  *arrival // set by Survey if the handler is ordered
	standing Standing // set by Take for such a task

	claimExists bool    // so a create would conflict
	invalid     error   // why the handler has returned no key
	settles     *string // the only step that may be called, because the task has called it without a key
	item        Item    // set by Take; it names this task or the holder
}

// Attempt is what a Turn needs from the worker that handles its delivery.
type Attempt interface {
	// PreviewClaim returns the task's claim, or nil, without acquiring it. The result may be outdated.
	PreviewClaim(ctx context.Context) (*claim.Claim, error)
	// FindAncestor returns the nearest claim above this task's that matches, or nil, as of readAt.
	FindAncestor(ctx context.Context, matches func(*claim.Claim) bool) (_ *claim.Claim, readAt time.Time, err error)
	// TooLate returns a reason if the message has expired and its task must not start, and otherwise "".
	TooLate() string
	// PausedDeadlines includes an operator's last pause or resume of the task's type.
	PausedDeadlines() claim.Deadlines
	// AwaitStore returns the decision to retry after an error of Cosmos DB.
	AwaitStore(err error) journal.Decision
	// StopWith returns the decision to fail the run, whose earlier calls may have had an effect.
	StopWith(reason string, r handler.Report) journal.Decision
}

var proceed = journal.Decision{Action: journal.Continue}

// declared reports whether the worker's handler has the option. A claim may have a key without that (X5).
func (t *Turn) declared() bool { return t.Handler != nil && t.Handler.Exclusive != nil }

// Await lets a task that has been waiting for its key wait longer, without acquiring its claim. If s.Wait is positive, the
// message must be delivered again after that time. Otherwise, as after a failed read, the delivery takes the ordinary
// path. An error means only that the claim does not show the wait.
func (t *Turn) Await(ctx context.Context) (s claim.State, err error) {
	d := t.Delivery
	if !t.declared() || d.Fresh() || d.Expired() {
		return s, nil
	}
	if d.Retries > 0 { // the message has stayed locked, usually because Leave has just seen the key free
		t.claimExists = true
		return s, nil
	}
	c, _ := t.Attempt.PreviewClaim(ctx)
	t.claimExists = c != nil
	if !c.Excluded() || !d.BrokerNow().Before(c.Exclusion.Wait.Until) || c.LacksReplay(t.Replayed) {
		return s, nil
	}
	if t.arrival != nil {
		return t.awaitInLine(ctx, c)
	}
	held, _ := t.Keys.Look(ctx, c.Exclusion.Key, c.ID)
	if held.Holder != "" {
		s.Kind, s.Claim = claim.Busy, *c
		s.Wait, err = t.Keys.Wait(ctx, d, c, held, t.waitEnd(c.Exclusion.Wait, held))
	}
	return s, err
}

// Request adds the key that the handler derives from c, the task's message, to the request for the task's claim.
func (t *Turn) Request(ctx context.Context, req *claim.Request, c handler.Call) {
	if !t.declared() {
		return
	}
	req.ReadFirst = req.ReadFirst || t.claimExists
	req.ExclusiveKey, t.invalid = Derive(ctx, t.Handler, c)
}

// Derive returns the Hash of the key that an exclusive handler derives from c, or why it has none.
func Derive(ctx context.Context, h *handler.Handler, c handler.Call) (_ string, err error) {
	defer func() {
		p := recover()
		if p != nil {
			err = fmt.Errorf("its function panicked: %s", workflow.PanicText(p))
		}
	}()
	key, err := h.Exclusive(context.WithoutCancel(ctx), c) // a shutdown must not fail the task
	if err == nil && key == "" {
		err = errors.New("it is empty")
	}
	if err != nil {
		return "", err
	}
	return Hash(key), nil
}

// Take returns the decision to continue if the task, whose claim the caller has acquired, may run its steps (X1).
func (t *Turn) Take(ctx context.Context, lease *claim.Lease) journal.Decision {
	c := lease.Claim()
	switch {
	case c.Exclusion.Key == "":
		return t.runWithoutKey(&c)
	case t.item.Holder == c.ID:
		return proceed
	case c.HasStaleRead():
		return failWithoutKey(c, message.WorkflowStopped, claim.ErrStaleRead.Error()+": taskctl get shows how to start it again")
	}
	why := t.Attempt.TooLate()
	if why != "" {
		return journal.Decision{Action: journal.Wait, Pause: journal.Pause{NothingApplied: true, Description: why}}
	}
	above, _, err := t.Attempt.FindAncestor(ctx, func(c *claim.Claim) bool { return c.Exclusion.Key != "" })
	if err != nil {
		return t.Attempt.AwaitStore(err)
	}
	if above != nil {
		return rejectChild(c, above.ID)
	}
	now := t.Delivery.BrokerNow()
	item, err := t.takeKey(ctx, &c, now)
	if err == nil && item.Holder == c.ID && c.Exclusion.Wait.Holder != "" {
		err = lease.EndExclusionWait(ctx, now.Add(t.Handler.DeadlineLength()))
	}
	if err != nil {
		return t.Attempt.AwaitStore(err)
	}
	t.item = item
	if item.Holder != c.ID {
		return t.yieldTo(item, &c)
	}
	return proceed
}

// takeKey is Keys.Take, or its counterpart for an ordered task.
func (t *Turn) takeKey(ctx context.Context, c *claim.Claim, now time.Time) (_ Item, err error) {
	if t.arrival == nil {
		return t.Keys.Take(ctx, c, now)
	}
	t.standing, err = t.Keys.takeInOrder(ctx, c, t.arrival, now)
	return t.standing.held(), err
}

// runWithoutKey decides for a claim that has no key (X5).
func (t *Turn) runWithoutKey(c *claim.Claim) journal.Decision {
	switch {
	case t.invalid != nil:
		r := handler.Report{Description: fmt.Sprintf("the task has no exclusive key, because %v", t.invalid)}
		r.Detail = "repair the payload, or correct the handler and replay the task"
		if cause, ok := errors.AsType[*KeyError](t.invalid); ok {
			r.Detail = cause.Detail + ": " + r.Detail
		}
		return t.Attempt.StopWith(message.InvalidPayload, r)
	case t.declared() && t.settles == nil:
		pending, _ := c.PendingStep()
		t.settles = &pending.Name
	}
	return proceed
}

// Bars returns why a step must wait for the next attempt, which takes the key, or "" (X5).
func (t *Turn) Bars(step string) string {
	if t.settles == nil || *t.settles == step {
		return ""
	}
	return "the task started before its handler was exclusive, and takes its key first"
}

// rejectChild fails a child whose ancestor has a key (X8).
func rejectChild(c claim.Claim, ancestor string) journal.Decision {
	d := failWithoutKey(c, message.InvalidPayload, fmt.Sprintf("the child is exclusive, but task %s above it already has an exclusive key: remove the option from one of their handlers", ancestor))
	d.Rejection = &handler.Rejection{Description: d.Description}
	return d
}

// failWithoutKey fails the run of a task that has not had its key, and so has no call with an unknown outcome.
func failWithoutKey(c claim.Claim, reason, description string) journal.Decision {
	c.ForgetAttempts()
	return journal.Decision{
		Action: journal.Fail, Outcome: handler.NotApplied, Description: description,
		Failure: journal.Failure{Reason: reason, Description: description, Outcome: c.Effect()},
	}
}

// Leave frees the key of a task that has ended, or begins the wait of one that lacks it and sets s.Wait. s must be the
// result of the attempt's own last write (X4). Leave returns a Watch if the key already looks free again. Its results
// are valid after an error too.
func (t *Turn) Leave(ctx context.Context, s *claim.State) (watch delivery.Watch, err error) {
	switch {
	case t.item.Holder == "":
	case t.item.Holder == s.Claim.ID:
		err = t.Keys.Leave(context.WithoutCancel(ctx), s.Claim, t.item)
	case s.Claim.Excluded():
		if until := s.Claim.Exclusion.Wait.Until; t.arrival != nil {
			s.Wait, err = t.Keys.waitInLine(ctx, t.Delivery, &s.Claim, t.standing, until)
		} else {
			s.Wait, err = t.Keys.Wait(ctx, t.Delivery, &s.Claim, t.item, until)
		}
		if s.Wait == 0 {
			watch = atOnce{}
		}
	}
	return watch, err
}

// atOnce is a delivery.Watch that has the message handled again without a delay.
type atOnce struct{}

func (atOnce) Await(context.Context) bool { return true }
