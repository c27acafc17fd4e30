package catalog

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strings"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/tasks"
)

var keyEscapes = strings.NewReplacer(`\"`, `"`, `\\`, `\`)

// UnquoteKey returns the value of a key that is written as a quoted string.
func UnquoteKey(key string) string {
	if len(key) < 3 || key[0] != '"' || key[len(key)-1] != '"' {
		return key
	}
	return keyEscapes.Replace(key[1 : len(key)-1])
}

// idForKey derives an execution ID from the caller and the idempotency key. Repeated requests thus get the same ID, and
// only one of them can create the execution (orchestrator/O1). Without a key the ID is random.
//
// Quotes around the key are ignored. An execution of database format 1 has the ID that was derived with the quotes, so
// that ID is returned if it exists.
func (cat *Catalog) idForKey(ctx context.Context, caller, key string) (string, error) {
	if key == "" {
		return rand.Text(), nil
	}
	literal, bare := execution.IDForKey(caller, key), UnquoteKey(key)
	if bare == key {
		return literal, nil
	}
	if _, err := cat.Orchestrator.Store.LoadLatest(ctx, literal); !errors.Is(err, message.ErrNotFound) {
		return literal, err
	}
	return execution.IDForKey(caller, bare), nil
}

// FirstUsedKey returns the first of the given keys under which the API caller has submitted an execution, or "".
func (cat *Catalog) FirstUsedKey(ctx context.Context, caller string, keys []string) (string, error) {
	for _, key := range keys {
		id, err := cat.idForKey(ctx, caller, key)
		if err != nil {
			return "", err
		}
		switch _, err := cat.Orchestrator.Store.LoadState(ctx, id); {
		case err == nil:
			return key, nil
		case !errors.Is(err, message.ErrNotFound):
			return "", err
		}
	}
	return "", nil
}

// BatchKey returns the idempotency key of an item of a batch that has one key for all.
func BatchKey(key string, index int) string { return execution.PositionKey(key, index) }

// Check returns the error with which Submit rejects s whatever the database contains.
func Check(s orchestrator.Submission, maxMessage int) error {
	s.ExecutionID = cmp.Or(s.ExecutionID, execution.IDForKey(s.By, s.Key))
	return s.Check(maxMessage)
}

// Submit passes a submission to the orchestrator, and reads no claim. An empty s.ExecutionID is derived from the
// idempotency key. After an error, s and the result still name the execution if one may exist.
func (cat *Catalog) Submit(ctx context.Context, s *orchestrator.Submission, key string) (_ execution.Stored, created bool, err error) {
	if s.ExecutionID == "" {
		if s.ExecutionID, err = cat.idForKey(ctx, s.By, key); err != nil {
			return execution.Stored{}, false, err
		}
	}
	return cat.Orchestrator.Submit(ctx, *s)
}

// Submitted describes the execution that Submit has returned.
func (cat *Catalog) Submitted(ctx context.Context, stored execution.Stored, created bool) tasks.Task {
	t := storedView(stored)
	if created {
		t.Deadline = cat.firstDeadline(stored)
		return t
	}
	// The claim only makes the deadline more exact, so a failed read must not fail the submission.
	c, _ := cat.Orchestrator.ReadClaim(ctx, t.ExecutionID)
	t.Deadline = cat.deadlineOf(ctx, stored, c)
	return t
}
