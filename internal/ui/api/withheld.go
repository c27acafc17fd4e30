package api

import (
	"context"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
)

// This file reduces the responses to a caller without the role Read (O14). Each function copies the fields that are
// ids or statuses, so a new field is withheld unless it is added here.

// withheldWarning replaces a warning that describes a task.
const withheldWarning = "the request was accepted with a warning that needs the role read: check the task"

func mayReadAll(ctx context.Context) bool { return PrincipalOf(ctx).May(Read) }

func isCaller(ctx context.Context, name string) bool {
	return name != "" && name == PrincipalOf(ctx).Name
}

// mayRead reports whether the caller has the role Read, or has submitted the execution or its parent.
func (srv *Server) mayRead(ctx context.Context, submitter, parentID string) bool {
	return mayReadAll(ctx) || isCaller(ctx, submitter) || parentID != "" && srv.mayReadID(ctx, parentID)
}

// mayReadID is mayRead for an execution that has not been read. After a failed read, it returns false.
func (srv *Server) mayReadID(ctx context.Context, id string) bool {
	if mayReadAll(ctx) {
		return true
	}
	stored, err := srv.Orchestrator.Store.Load(ctx, id)
	return err == nil && srv.mayRead(ctx, stored.Execution.Caller(), stored.Execution.ParentID)
}

// executionStatus takes the place of a tasks.Task.
type executionStatus struct {
	ID          string       `json:"id"`
	ExecutionID string       `json:"executionId"`
	Status      tasks.Status `json:"status"`
	Warnings    []string     `json:"warnings,omitempty"`
}

func statusOfView(v tasks.Task) executionStatus {
	return executionStatus{ID: v.ID, ExecutionID: v.ExecutionID, Status: v.Status, Warnings: v.RequestWarnings}
}

// statusOfSummary retains the type, which the request has named.
func statusOfSummary(s wire.Summary) wire.Summary {
	return wire.Summary{ExecutionID: s.ExecutionID, Type: s.Type, Status: s.Status, Run: s.Run, ETag: s.ETag}
}

func statusOfBulkResult(r wire.BulkResult) wire.BulkResult {
	return wire.BulkResult{Sequence: r.Sequence, ID: r.ID, ExecutionID: r.ExecutionID, Verdict: r.Verdict, Result: r.Result, Effect: r.Effect}
}

// statusOfCancelled has the key and message type as the request has named them.
func statusOfCancelled(v tasks.CancelledView, to tasks.Ref) tasks.CancelledView {
	status := tasks.CancelledView{
		Claim: v.Claim, Key: to.Key, MessageType: to.MessageType, Status: v.Status, Effect: v.Effect, MayApplyUntil: v.MayApplyUntil,
		Repeated: v.Repeated, Duplicates: v.Duplicates, RemovedDeadLetters: v.RemovedDeadLetters,
	}
	if v.Warning != "" {
		status.Warning = withheldWarning
	}
	return status
}

// statusOfErased retains what the erase has removed and what it could not reach.
func statusOfErased(r tasks.EraseReport) tasks.EraseReport {
	return tasks.EraseReport{Purged: r.Purged, ErasedView: tasks.ErasedView{
		Claim: r.Claim, Status: r.Status, Effect: r.Effect, Erasure: &wire.Erasure{At: r.Erasure.At},
		OtherClaims: r.OtherClaims, Children: r.Children, ParentHasCopy: r.ParentHasCopy,
	}}
}
