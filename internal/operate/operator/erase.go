package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/queue/deadletter"
	"oneeffect/internal/queue/decoder"
)

// EraseRequest is an operator's request to erase a task's data.
type EraseRequest struct {
	Reason string
	OnWait func() // if set, it is called when the erase starts to wait for a worker that holds a child
	// KeyFunc is the workers' key function, if they have one and the caller knows it.
	KeyFunc func(decoder.Message) (string, error)
	// Confirm, if set, decides whether to erase a cancelled task whose effect is partial or unknown. It is called after a
	// warning, and before any write.
	Confirm func() bool

	confirmed bool // that warning and question have been dealt with
	// OnProgress, if set, gets the number of peeked messages every few seconds.
	OnProgress func(peeked int)
	// ClaimsOnly leaves the messages to a call of RemoveMessages, which can cover several erases.
	ClaimsOnly bool

	// Labels selects the tasks of EraseAll. With them, Erase rejects a task that fails Claim.CheckEraseByLabels, and
	// leaves the labels in the erased claims.
	Labels map[string]string
	DryRun bool // check the tasks and warn, but change nothing
}

// Erased describes erased tasks.
type Erased struct {
	Claims   []claim.Claim
	Children int // how many children of Claims are erased, at every level
	deadletter.Purged

	ParentHasCopy bool // the journal of an erased child's parent has its value or error

	parents map[string]bool // see childEraser
}

// EraseError reports that a task cannot be erased as it is. It wraps ErrNoTask, claim.ErrUnfinished or another cause.
type EraseError struct{ Err error }

func (e EraseError) Error() string { return "cannot erase the task: " + e.Err.Error() }
func (e EraseError) Unwrap() error { return e.Err }

var errEraseUnfinished = EraseError{fmt.Errorf("%w: cancel it first", claim.ErrUnfinished)}

// HalfDoneError is wrapped by the EraseError for a failed task whose effect is partial or unknown.
type HalfDoneError struct{ ClaimID string }

func (e HalfDoneError) Error() string { return claim.ErrHalfDone.Error() + ": " + CancelBeforeErase }
func (HalfDoneError) Unwrap() error   { return claim.ErrHalfDone }

// CancelBeforeErase is the advice on a half-done task that an erase has rejected.
const CancelBeforeErase = "finish it, or undo its steps and cancel it first, because an erase removes the record of what it has applied"

// checkErase returns the EraseError for a task that only a cancel may end, or nil.
func checkErase(c *claim.Claim) error { return eraseErrorOf(c.ID, c.CheckErase()) }

// eraseErrorOf converts a rejection by Claim.CheckErase. It returns any other error unchanged.
func eraseErrorOf(claimID string, err error) error {
	switch {
	case errors.Is(err, claim.ErrUnfinished):
		return errEraseUnfinished
	case errors.Is(err, claim.ErrHalfDone):
		return EraseError{HalfDoneError{claimID}}
	}
	return err
}

// ErrMessagesRemain is wrapped by the error of an erase that has erased the claims, and must be repeated.
var ErrMessagesRemain = errors.New("the data in Cosmos DB is erased, but messages may remain in Service Bus")

// Erase removes the data of finished or failed tasks, in the given order, and cancels the failed ones, unless they
// may be half done (claim/C35). It cancels and erases their children. It then peeks at the queues once, and removes the
// messages of all of them. A repeat finishes an interrupted erase.
func (o *Operator) Erase(ctx context.Context, r EraseRequest, claimIDs ...string) (done Erased, err error) {
	var tasks []claim.Claim
	for _, id := range claimIDs {
		c, err := o.manager().ReadPrimary(ctx, id)
		if c != nil {
			if err := c.CheckEraseByLabels(r.Labels); err != nil {
				return done, EraseError{err}
			}
			err = o.checkParent(ctx, r, c, &done)
		}
		switch {
		case err != nil:
			return done, err
		case c == nil || c.Origin == nil || c.Origin.Consumer != o.ConsumerName():
			return done, EraseError{fmt.Errorf("%w of consumer %q", ErrNoTask, o.ConsumerName())}
		}
		if err := checkErase(c); err != nil {
			return done, err
		}
		tasks = append(tasks, *c)
	}
	if err := o.confirmErase(r, tasks); err != nil {
		return done, err
	}
	if r.DryRun {
		done.Claims = tasks
		return done, nil
	}
	record := claim.Erasure{By: o.Name, Reason: message.Line(r.Reason), At: time.Now().UTC()}
	for _, id := range claimIDs {
		c, err := o.manager().EraseByLabels(ctx, id, record, r.Labels)
		if err != nil {
			return done, eraseErrorOf(id, err) // a replay may have just started, or failed
		}
		done.Claims = append(done.Claims, c)
	}
	children := o.newChildEraser(record, r.OnWait)
	for _, c := range done.Claims {
		if err := children.erase(ctx, &c); err != nil {
			return done, fmt.Errorf("claim %s is erased, but not all of its children: %w", c.ID, err)
		}
	}
	if done.Children, done.parents = children.count, children.parents; !r.ClaimsOnly {
		copies := done.Warnings
		done.Purged, err = o.RemoveMessages(ctx, r, done)
		done.Warnings = append(copies, done.Warnings...)
	}
	return done, err
}

// EraseKey is like Erase, for every task whose message has the given key and type. It finds them as CancelKey does.
func (o *Operator) EraseKey(ctx context.Context, setup registry.Setup, to Address, r EraseRequest) (Erased, error) {
	if child, err := o.childAt(ctx, to); err != nil {
		return Erased{}, err
	} else if child != "" {
		return o.Erase(ctx, r, child)
	}
	return o.EraseNamed(ctx, setup, to, func() (Erased, error) { return o.eraseAddress(ctx, setup, to, r) })
}

func (o *Operator) eraseAddress(ctx context.Context, setup registry.Setup, to Address, r EraseRequest) (Erased, error) {
	ids, err := o.locate(setup, to).claimsToErase(ctx, r)
	if rejected, ok := errors.AsType[CancelError](err); ok {
		return Erased{}, EraseError{errors.Unwrap(rejected.Err)} // the cause, without "cannot cancel"
	} else if err != nil {
		return Erased{}, err
	}
	r.confirmed = true
	return o.Erase(ctx, r, ids...)
}

func (l *locator) claimsToErase(ctx context.Context, r EraseRequest) (ids []string, _ error) {
	l.cancelling, l.thorough = true, true
	tasks, err := l.tasksToCancel(ctx)
	has := func(s claim.Status) bool {
		return slices.ContainsFunc(tasks, func(c claim.Claim) bool { return c.Status == s })
	}
	switch {
	case err != nil:
		return nil, err
	case len(tasks) == 0 && l.present != nil:
		return nil, errEraseUnfinished
	case len(tasks) == 0:
		return nil, EraseError{ErrNoTask}
	}
	for _, c := range tasks {
		if err := checkErase(&c); err != nil {
			return nil, err
		}
		ids = append(ids, c.ID)
	}
	if err := l.confirmErase(r, tasks); err != nil {
		return nil, err
	}
	err = l.keepFindable(ctx, ids...) // a repeated erase must find the claims without their key and stored message
	switch {
	case err != nil:
		return nil, err
	case slices.Contains(ids, l.presentID):
		return ids, nil
	case l.present != nil: // a placeholder, with signals that no task will read
		err = l.manager().RequestStop(ctx, l.presentID, claim.Cancellation{By: l.Name, At: time.Now().UTC()})
	case has(claim.StatusFailed) && !has(claim.StatusCompleted): // a cancel also stops a resend, which would have the present id
		_, err = l.cancel(ctx, CancelRequest{})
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
