package worker

import (
	"context"
	"errors"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// This file has what the worker does for tasks that began under other settings, above all before -type-from was set.
// The pattern does not depend on it.

// Formers is the decoder's hook for a message whose claim may exist under another id, which an earlier release or
// configuration derived (W8). Package former implements it.
type Formers interface {
	// Adopt switches t to such a claim, if there is one. It returns claim.ErrLeased if it must wait for a lease.
	Adopt(ctx context.Context, w *Worker, t *Task) error
	// Existing returns the id of such a claim, or "".
	Existing(ctx context.Context, claims *claim.Manager) (string, error)
	// IDs returns the ids that such a claim may have.
	IDs() []string
}

// adoptFormer calls the task's hook, if it has one. An error or a claim.Busy state ends the delivery.
func (a *attempt) adoptFormer(ctx context.Context) (_ claim.State, err error) {
	if a.task.Formers != nil {
		err = a.task.Formers.Adopt(ctx, a.Worker, &a.task)
		a.traceTask(ctx)
	}
	if errors.Is(err, claim.ErrLeased) {
		return claim.State{Kind: claim.Busy, Wait: a.Claims.Lease + a.Claims.ChallengerMargin}, nil
	}
	return claim.State{}, err
}

// existingID returns the id of the claim that the hook finds, or "". formers may be nil.
func (w *Worker) existingID(ctx context.Context, formers Formers) (string, error) {
	if formers == nil {
		return "", nil
	}
	return formers.Existing(ctx, w.Claims)
}

// readClaim returns the task's claim, under its present id or else a former one, or nil.
func (a *attempt) readClaim(ctx context.Context) (*claim.Claim, error) {
	c, err := a.Claims.Read(ctx, a.task.ExecutionID)
	if c != nil || err != nil {
		return c, err
	}
	id, err := a.existingID(ctx, a.task.Formers)
	if id == "" {
		return nil, err
	}
	return a.Claims.Read(ctx, id)
}

// reserveSignal reserves a signal for this task, so that no other task with the same type and business key consumes it
// (claim/C31). If another task has reserved the signal first, reserveSignal returns that task's claim id.
func (f *flow) reserveSignal(ctx context.Context, s journal.Signal) (other string, _ error) {
	switch {
	case f.task.Source.HasExecution:
		return "", nil
	case !f.task.Origin.TypeFrom:
		return "", f.indexForRepeats(ctx)
	}
	first, err := f.RecordConsumption(context.WithoutCancel(ctx), claim.BusinessKeyEntry{TaskID: f.presentID, ClaimID: f.task.ExecutionID}, s)
	if err != nil || !first.Excludes(f.task.ExecutionID, s) {
		return "", err
	}
	return first.ClaimID, nil
}

// indexForRepeats stores the task's message, and an index entry that leads from the business key to the claim. Usually
// both were already stored when the workflow started to wait.
//
// They matter if an operator later sets -type-from, which can change the task's type. A sender that repeats a signal
// then derives a different claim id, and needs the message and the entry to find this task.
func (f *flow) indexForRepeats(ctx context.Context) error {
	if f.lease.Claim().Workflow.Message.Until.After(f.delivery.BrokerNow().Add(claim.RepeatWindow)) {
		return nil
	}
	err := f.storeMessage(ctx, claim.SignalledMessageID(f.task.ExecutionID), claim.RepeatWindow)
	if errors.Is(err, message.ErrRefused) { // the message is too large, so store only the index entry
		return f.indexBusinessKey(ctx, f.task.ExecutionID, claim.RepeatWindow)
	}
	return err
}
