package cosmos

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

// ExecutionStore stores an execution and its outbox entries in one partition.
type ExecutionStore struct{ d *Database }

var _ execution.Store = (*ExecutionStore)(nil)

// Create writes an execution and its outbox entries in one transactional batch.
func (s *ExecutionStore) Create(ctx context.Context, e execution.Execution, entries ...execution.Entry) (execution.ETag, error) {
	return s.create(ctx, executionDocument{Execution: e}, entries)
}

func (s *ExecutionStore) create(ctx context.Context, e executionDocument, entries []execution.Entry) (execution.ETag, error) {
	name := "create execution " + e.ID
	document, companions, err := s.documents(ctx, e)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	outbox, err := encodeEntries(entries)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	if last := len(companions) - 1; 1+len(outbox)+len(companions) > maxBatchOperations {
		if err := s.createKeyDocument(ctx, e.ID, companions[last]); err != nil {
			return "", err
		}
		companions = companions[:last]
	}
	return s.write(ctx, &operation{name: name, write: true, create: true}, e.ID, func(ctx context.Context, items *azcosmos.ContainerClient) (azcore.ETag, error) {
		key := azcosmos.NewPartitionKeyString(e.ID)
		if len(outbox)+len(companions) == 0 {
			response, err := items.CreateItem(ctx, key, document, nil)
			return response.ETag, err
		}
		batch := items.NewTransactionalBatch(key)
		batch.CreateItem(document, nil)
		for _, entry := range outbox {
			batch.CreateItem(entry, nil)
		}
		for _, companion := range companions {
			// An upsert, because an expired execution with the same ID may have left this document behind.
			batch.UpsertItem(companion, nil)
		}
		return executeBatch(ctx, items, batch)
	})
}

func encodeEntries(entries []execution.Entry) (documents [][]byte, err error) {
	documents = make([][]byte, len(entries))
	for i, entry := range entries {
		if documents[i], err = encode(entry); err != nil {
			return nil, err
		}
	}
	return documents, nil
}

// write runs send as one Cosmos DB operation, and returns the execution's new ETag.
func (s *ExecutionStore) write(ctx context.Context, o *operation, id string, send func(context.Context, *azcosmos.ContainerClient) (azcore.ETag, error)) (execution.ETag, error) {
	var etag azcore.ETag
	err := s.do(ctx, o, id, func(ctx context.Context, items *azcosmos.ContainerClient) (err error) {
		etag, err = send(ctx, items)
		return versioned(etag, err)
	})
	if err != nil {
		return "", err
	}
	return execution.ETag(etag), nil
}

// executeBatch runs a transactional batch and returns the ETag of its first operation.
func executeBatch(ctx context.Context, items *azcosmos.ContainerClient, batch azcosmos.TransactionalBatch) (azcore.ETag, error) {
	response, err := items.ExecuteTransactionalBatch(ctx, batch, nil)
	switch {
	case err != nil:
		return "", err
	case !response.Success:
		return "", rollbackCause(response.OperationResults)
	case len(response.OperationResults) == 0:
		return "", nil
	}
	return response.OperationResults[0].ETag, nil
}

// rollbackCause returns the error of the operation that made a transactional batch fail. It skips the other
// operations, which report 424 Failed Dependency.
func rollbackCause(results []azcosmos.TransactionalBatchResult) batchError {
	for _, r := range results {
		if r.StatusCode >= 300 && r.StatusCode != http.StatusFailedDependency {
			return batchError{int(r.StatusCode)}
		}
	}
	return batchError{http.StatusFailedDependency}
}

// Change updates an execution in one conditional patch. Fields that the change does not set are left as they are,
// including fields that a later release has added.
func (s *ExecutionStore) Change(ctx context.Context, id string, change execution.Change, unchanged execution.ETag) (execution.ETag, error) {
	return s.newRead(id).patch(ctx, operation{name: "update execution"}, guardedPatch(change, unchanged))
}

// Reopen updates an execution, as for a replay, and creates an outbox entry in the same transactional batch.
func (s *ExecutionStore) Reopen(ctx context.Context, id string, change execution.Change, entry execution.Entry, unchanged execution.ETag) (execution.ETag, error) {
	p := guardedPatch(change, unchanged)
	outbox, err := encode(entry)
	var repaired []byte
	if r := change.Reopened; err == nil && r != nil && r.Repairs != nil {
		repaired, err = newRepairDocument(id, r)
	}
	p.err = errors.Join(p.err, err)
	p.batch = func(batch *azcosmos.TransactionalBatch) {
		batch.CreateItem(outbox, nil)
		if repaired != nil {
			// An upsert, because an expired execution with the same ID may have left this document behind.
			batch.UpsertItem(repaired, nil)
		}
	}
	return s.newRead(id).patch(ctx, operation{name: "reopen execution"}, p)
}

// patchBuilder collects patch operations. It encodes their values with encode, because
// the SDK's encoder would produce different JSON.
type patchBuilder struct {
	azcosmos.PatchOperations
	err error
}

func (p *patchBuilder) set(path string, value any) { p.with(p.AppendSet, path, value) }

func (p *patchBuilder) with(add func(string, any), path string, value any) {
	text, err := encode(value)
	p.err = errors.Join(p.err, err)
	add(path, jsontext.Value(text))
}

// note appends n to the execution's history, unless n is zero.
func (p *patchBuilder) note(n execution.Note) {
	if n != (execution.Note{}) {
		p.with(p.AppendAdd, "/history/-", n)
	}
}

func (p *patchBuilder) join(j execution.Joined) {
	child := "/tasks/" + strconv.Itoa(j.Index)
	p.set(child+"/status", j.Child.Status)
	p.set(child+"/run", j.Child.Run)
	p.set(child+"/resultRef", j.Child.Ref)
	p.set(child+"/resultDigest", j.Child.Digest)
	p.set(child+"/reason", j.Child.Reason)
}

// plainETag matches the ETags that are safe to put into a SQL condition. An ETag that arrives in an event can be
// any text.
var plainETag = regexp.MustCompile(`^"[0-9a-f-]{1,64}"$`)

// guardedPatch returns the patch for a change, conditional on the given ETag. The condition is normally an
// If-Match header.
//
// An execution that was created with an "unsent" mark needs a SQL condition instead. Clearing the mark changes
// its _etag, and saves the former value in markedETag, so the condition accepts a match with either field.
func guardedPatch(change execution.Change, unchanged execution.ETag) conditionalPatch {
	p := patchFor(change)
	if change.Marked && plainETag.MatchString(string(unchanged)) {
		// Escape the ETag's quotes, because the SDK puts the condition into the request's JSON without escaping it.
		etag := strings.ReplaceAll(string(unchanged), `"`, `\"`)
		inState := p.holds
		p.where += " AND (c._etag = '" + etag + "' OR c.markedETag = '" + etag + "')"
		p.holds = func(c guarded) bool { return inState(c) && (c.ETag == unchanged || c.MarkedETag == unchanged) }
		p.form = formETagCondition
	} else if p.err == nil {
		p.ifMatch, p.err = ifUnchanged(unchanged)
	}
	return p
}

// patchFor converts a change to patch operations. Cosmos DB allows at most ten in one patch. The patch applies only if
// the execution has the status and run that the caller expects. The ETag alone is not enough: an ETag from an event may
// match although the execution is in another state.
func patchFor(change execution.Change) (p conditionalPatch) {
	switch change.From {
	case execution.Running, execution.Completed, execution.Failed, execution.Cancelled:
		p.where = "c.status = '" + string(change.From) + "'"
		if change.FromRun > 0 {
			p.where += " AND c.run = " + strconv.Itoa(change.FromRun)
		}
		p.holds = func(c guarded) bool {
			return c.Status == change.From && (change.FromRun <= 0 || c.Run == change.FromRun)
		}
	default:
		p.err = fmt.Errorf("%w: invalid current status %q", message.ErrRefused, change.From)
	}
	p.set("/status", change.Status)
	if !change.EndedAt.IsZero() {
		p.set("/endedAt", change.EndedAt)
	}
	if change.Result != nil {
		p.set("/result", change.Result)
	}
	if change.Failure != nil {
		p.set("/failure", change.Failure)
	}
	if change.ResolvingRun > 0 {
		p.set("/resolvingRun", change.ResolvingRun)
	}
	if r := change.Reopened; r != nil {
		p.set("/run", r.Run)
		if !r.Deadline.IsZero() {
			p.set("/deadline", r.Deadline)
			p.set("/asserted", r.Asserted)
			p.set("/newKey", r.NewKey)
			p.set("/idleUntil", 0) // an earlier run's idleUntil would make the reconciler skip the new run
		}
		if r.IfNotFound {
			p.set("/ifNotFoundRun", r.Run)
		}
		if r.SameDownstream {
			p.set("/sameDownstreamRun", r.Run)
		}
		if r.Repairs != nil {
			p.set("/repairs", r.Repairs)
		}
		p.AppendRemove("/endedAt")
		p.AppendRemove("/failure")
	}
	if j := change.Joined; j != nil {
		p.join(*j)
	}
	p.note(change.Note)
	return p
}

// Reserve rewrites an outbox entry, which resets its age. Relays list only entries of a minimum age, so every
// orchestrator skips this entry for a while.
func (s *ExecutionStore) Reserve(ctx context.Context, entry execution.Entry) error {
	p := conditionalPatch{
		item:  entry.ID,
		where: "NOT IS_DEFINED(c.reservations) OR c.reservations = " + strconv.Itoa(entry.Reservations),
		holds: func(c guarded) bool { return c.Reservations == nil || *c.Reservations == entry.Reservations },
	}
	p.AppendIncrement("/reservations", 1)
	_, err := s.newRead(entry.ExecutionID).patch(ctx, operation{name: "reserve outbox entry " + entry.ID + " of"}, p)
	return err
}

// MarkStopped records in the outbox entry of a cancel that the cancel has been written to all affected claims.
func (s *ExecutionStore) MarkStopped(ctx context.Context, entry execution.Entry) error {
	var p azcosmos.PatchOperations
	p.AppendSet("/stopped", true)
	o := &operation{name: "update outbox entry " + entry.ID, write: true}
	return s.do(ctx, o, entry.ExecutionID, patching(entry.ExecutionID, entry.ID, p, nil))
}

// DeleteEntry deletes an outbox entry. It also succeeds if the entry is already gone, which means that another process
// has sent the message too.
func (s *ExecutionStore) DeleteEntry(ctx context.Context, entry execution.Entry) error {
	o := &operation{name: "remove outbox entry " + entry.ID, write: true}
	err := s.do(ctx, o, entry.ExecutionID, deleting(entry.ExecutionID, entry.ID, nil))
	return ignore(message.ErrNotFound, err)
}

// do runs an operation on the executions container with the session token of one execution, and saves the token of
// the response.
func (s *ExecutionStore) do(ctx context.Context, o *operation, id string, send request) error {
	return s.d.sessions.do(ctx, s.d, o, s.d.options.Containers.resolve(containerExecutions), id, send)
}
