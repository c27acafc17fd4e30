package cosmos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// ExecutionStore keeps an execution and its outbox in one partition.
type ExecutionStore struct{ d *Database }

var _ execution.Store = (*ExecutionStore)(nil)

// Create writes execution and outbox entries in one transactional batch, or none.
func (s *ExecutionStore) Create(ctx context.Context, e execution.Execution, entries ...execution.Entry) (execution.ETag, error) {
	name := "create execution " + e.ID
	document, companions, err := s.documents(ctx, e)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	outbox := make([][]byte, len(entries))
	for i, entry := range entries {
		if outbox[i], err = encode(entry); err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}
	}
	var etag azcore.ETag
	err = s.do(ctx, &operation{name: name, write: true, create: true}, e.ID, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		batch := items.NewTransactionalBatch(azcosmos.NewPartitionKeyString(e.ID))
		batch.CreateItem(document, nil)
		for _, entry := range outbox {
			batch.CreateItem(entry, nil)
		}
		for _, companion := range companions {
			batch.UpsertItem(companion, nil) // one may have outlived an earlier execution with this ID
		}
		made, err := atOnce(ctx, items, batch)
		etag = made
		return err
	})
	if err != nil {
		return "", err
	}
	return execution.ETag(etag), nil
}

// atOnce carries out a batch, all of it or nothing, and returns the ETag that its
// first operation has made.
func atOnce(ctx context.Context, items *azcosmos.ContainerClient, batch azcosmos.TransactionalBatch) (azcore.ETag, error) {
	answer, err := items.ExecuteTransactionalBatch(ctx, batch, nil)
	if err != nil {
		return "", err
	}
	if !answer.Success {
		return "", refusedBy(answer.OperationResults)
	}
	var etag azcore.ETag
	if len(answer.OperationResults) > 0 {
		etag = answer.OperationResults[0].ETag
	}
	return etag, versioned(etag, nil)
}

// refusedBy finds the operation that a batch was rolled back for: the first one
// that does not merely depend on another.
func refusedBy(results []azcosmos.TransactionalBatchResult) refusal {
	for _, r := range results {
		if r.StatusCode >= 300 && r.StatusCode != http.StatusFailedDependency {
			return refusal{int(r.StatusCode)}
		}
	}
	return refusal{http.StatusFailedDependency}
}

// Change applies a transition in one conditional patch: what it does not name stays
// as it is, whoever wrote it.
func (s *ExecutionStore) Change(ctx context.Context, id string, change execution.Change, unchanged execution.ETag) (execution.ETag, error) {
	name := "update execution " + id
	patch, err := patchFor(change)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	condition, err := ifUnchanged(unchanged)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	var etag azcore.ETag
	err = s.do(ctx, &operation{name: name, write: true}, id, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		answer, err := items.PatchItem(ctx, azcosmos.NewPartitionKeyString(id), id, patch, &azcosmos.ItemOptions{IfMatchEtag: condition})
		etag = answer.ETag
		return versioned(etag, err)
	})
	if err != nil {
		return "", err
	}
	return execution.ETag(etag), nil
}

// Reopen writes another run and its outbox entry in one transactional batch.
func (s *ExecutionStore) Reopen(ctx context.Context, id string, change execution.Change, entry execution.Entry, unchanged execution.ETag) (execution.ETag, error) {
	name := "reopen execution " + id
	patch, err := patchFor(change)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	outbox, err := encode(entry)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	condition, err := ifUnchanged(unchanged)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	var etag azcore.ETag
	err = s.do(ctx, &operation{name: name, write: true}, id, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		batch := items.NewTransactionalBatch(azcosmos.NewPartitionKeyString(id))
		batch.PatchItem(id, patch, &azcosmos.TransactionalBatchItemOptions{IfMatchETag: condition})
		batch.CreateItem(outbox, nil)
		made, err := atOnce(ctx, items, batch)
		etag = made
		return err
	})
	if err != nil {
		return "", err
	}
	return execution.ETag(etag), nil
}

// patching is patch operations whose values are written by encode: the SDK's own
// encoder would write them otherwise.
type patching struct {
	azcosmos.PatchOperations
	failed error
}

func (p *patching) set(path string, value any) { p.with(p.AppendSet, path, value) }

func (p *patching) with(add func(string, any), path string, value any) {
	text, err := encode(value)
	p.failed = errors.Join(p.failed, err)
	add(path, jsontext.Value(text))
}

// note appends to the history; the zero note is none.
func (p *patching) note(n execution.Note) {
	if n != (execution.Note{}) {
		p.with(p.AppendAdd, "/history/-", n)
	}
}

func (p *patching) join(j execution.Joined) {
	part := "/tasks/" + strconv.Itoa(j.Index)
	p.set(part+"/status", j.Part.Status)
	p.set(part+"/run", j.Part.Run)
	p.set(part+"/resultRef", j.Part.Ref)
	p.set(part+"/resultDigest", j.Part.Digest)
	p.set(part+"/reason", j.Part.Reason)
}

// patchFor is the change as patch operations, at most ten, which the service takes.
// The state that it leaves, and its run, are a condition of their own: an ETag fits
// the version that it names, whatever its bearer believes of that.
func patchFor(change execution.Change) (azcosmos.PatchOperations, error) {
	var p patching
	switch change.From {
	case execution.Running, execution.Completed, execution.Failed, execution.Cancelled:
		condition := "FROM c WHERE c.status = '" + string(change.From) + "'"
		if change.FromRun > 0 {
			condition += " AND c.run = " + strconv.Itoa(change.FromRun)
		}
		p.SetCondition(condition)
	default:
		p.failed = fmt.Errorf("%w: invalid current status %q", message.ErrRefused, change.From)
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
	if r := change.Reopened; r != nil {
		p.set("/run", r.Run)
		if !r.Deadline.IsZero() {
			p.set("/deadline", r.Deadline)
			p.set("/asserted", r.Asserted)
			p.set("/newKey", r.NewKey)
		}
		p.AppendRemove("/endedAt")
		p.AppendRemove("/failure")
	}
	if j := change.Joined; j != nil {
		p.join(*j)
	}
	p.note(change.Note)
	return p.PatchOperations, p.failed
}

// Reserve rewrites an outbox entry, which makes it too young for the relays of all replicas.
func (s *ExecutionStore) Reserve(ctx context.Context, entry execution.Entry) error {
	var p azcosmos.PatchOperations
	p.SetCondition("FROM c WHERE NOT IS_DEFINED(c.reservations) OR c.reservations = " + strconv.Itoa(entry.Reservations))
	p.AppendIncrement("/reservations", 1)
	return s.patchEntry(ctx, "reserve", entry, p)
}

// MarkStopped records that every claim of a cancel is marked.
func (s *ExecutionStore) MarkStopped(ctx context.Context, entry execution.Entry) error {
	var p azcosmos.PatchOperations
	p.AppendSet("/stopped", true)
	return s.patchEntry(ctx, "update", entry, p)
}

func (s *ExecutionStore) patchEntry(ctx context.Context, verb string, entry execution.Entry, p azcosmos.PatchOperations) error {
	o := &operation{name: verb + " outbox entry " + entry.ID, write: true}
	return s.do(ctx, o, entry.ExecutionID, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		_, err := items.PatchItem(ctx, azcosmos.NewPartitionKeyString(entry.ExecutionID), entry.ID, p, nil)
		return err
	})
}

// Sent removes an outbox entry. One that is gone was removed by somebody who sent
// the same message.
func (s *ExecutionStore) Sent(ctx context.Context, entry execution.Entry) error {
	o := &operation{name: "remove outbox entry " + entry.ID, write: true}
	err := s.do(ctx, o, entry.ExecutionID, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		_, err := items.DeleteItem(ctx, azcosmos.NewPartitionKeyString(entry.ExecutionID), entry.ID, nil)
		return err
	})
	if errors.Is(err, message.ErrNotFound) {
		return nil
	}
	return err
}

// do is onItems with the session of one execution.
func (s *ExecutionStore) do(ctx context.Context, o *operation, id string, send func(context.Context, *azcosmos.ContainerClient) error) error {
	sent := s.d.sessions.of(id)
	o.session = sent
	err := s.d.onItems(ctx, o, containerExecutions, send)
	s.d.sessions.advance(id, sent, o.session)
	return err
}
