package catalog

import (
	"context"
	"errors"
	"slices"
	"strings"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// MaxBatch is the most executions that one batch submits.
const MaxBatch = 1000

// maxFound limits how many executions a search by key returns. It is enough for a full batch of submissions.
const maxFound = 2 * MaxBatch

var keyQuotes = strings.NewReplacer(`"`, `\"`, `\`, `\\`)

// withKey returns the executions of any age that were submitted under a key, and their children.
//
// Most execution IDs are derived from the API caller's name and the key. withKey therefore computes and reads
// the possible IDs for each known caller, and for the callers in the parameter "also". That costs three
// point reads per caller.
//
// Some IDs cannot be derived, for example if the key was sent with an executionId or for a whole batch. Such a
// submission stores a small extra document, which one indexed query finds.
func (cat *Catalog) withKey(ctx context.Context, key string, also []string) ([]execution.Summary, error) {
	callers, err := cat.Views.Callers(ctx)
	if err != nil {
		return nil, err
	}
	callers = slices.Concat(callers, also, cat.index.recentCallers())
	slices.Sort(callers)
	callers = slices.Compact(callers)
	s := keySearch{store: cat.Orchestrator.Store, key: strings.ToValidUTF8(key, "\uFFFD"), read: map[string]bool{}}
	indexed, err := cat.Views.IndexedUnder(ctx, s.key, maxFound)
	if err != nil {
		return nil, err
	}
	var derived []string
	for _, caller := range callers {
		// Also try the key in quotes. Under database format 1, quotes around an Idempotency-Key count as part of the
		// key.
		quoted := `"` + keyQuotes.Replace(key) + `"`
		derived = append(derived, execution.IDForKey(caller, key), execution.IDForKey(caller, quoted), execution.IDForKey(caller, execution.PositionKey(key, 0)))
	}
	if err := s.add(ctx, append(derived, indexed...), s.hasKey); err != nil {
		return nil, err
	}
	for _, caller := range callers {
		if err := s.addBatch(ctx, caller, key); err != nil {
			return nil, err
		}
	}
	// Add the children of the executions found so far. Check each one's ParentID, because an unrelated execution may
	// have the ID that a child would have.
	err = s.add(ctx, s.children, func(e *execution.Execution) bool { return s.read[e.ParentID] })
	return s.found, err
}

// keySearch collects the executions that were submitted with one idempotency key, and their children.
type keySearch struct {
	store    execution.Store
	key      string
	read     map[string]bool // has every ID that was read; true if its execution has the key
	found    []execution.Summary
	children []string
}

func (s *keySearch) hasKey(e *execution.Execution) bool {
	return e.Key == "" || e.Key == s.key || e.Key == UnquoteKey(s.key)
}

// add reads the executions with the given IDs, skipping those that it has already read. It adds an execution to
// s.found if the callback returns true for it.
func (s *keySearch) add(ctx context.Context, ids []string, belongs func(*execution.Execution) bool) error {
	var unread []string
	for _, id := range ids {
		if _, read := s.read[id]; !read && len(s.found) < maxFound && len(unread) < maxFound {
			s.read[id], unread = false, append(unread, id)
		}
	}
	stored := make([]execution.Stored, len(unread))
	err := concurrency.ForEach(len(unread), readConcurrency, func(i int) (err error) {
		if stored[i], err = s.store.LoadState(ctx, unread[i]); errors.Is(err, message.ErrNotFound) {
			return nil
		}
		return err
	})
	for _, one := range stored {
		e := &one.Execution
		if e.ID == "" || !belongs(e) {
			continue
		}
		if e.Key == "" { // earlier releases did not store the key
			e.Key = s.key
		}
		s.read[e.ID], s.found = true, append(s.found, one.Summary())
		for _, child := range e.Children {
			s.children = append(s.children, child.ExecutionID)
		}
	}
	return err
}

// addBatch finds the executions of a batch that was submitted under one key. Their IDs derive from the key and
// their position, so it reads successive positions until it finds no more.
func (s *keySearch) addBatch(ctx context.Context, caller, key string) error {
	ids := []string{execution.IDForKey(caller, execution.PositionKey(key, 0))}
	for next := 1; next < MaxBatch && slices.ContainsFunc(ids, func(id string) bool { return s.read[id] }); {
		for ids = nil; len(ids) < readConcurrency; next++ {
			ids = append(ids, execution.IDForKey(caller, execution.PositionKey(key, next)))
		}
		if err := s.add(ctx, ids, s.hasKey); err != nil {
			return err
		}
	}
	return nil
}

// TaskFilter completes a filter of dead letters with the executions that have its key, which may also be an id.
func (cat *Catalog) TaskFilter(ctx context.Context, f deadletter.Filter, callers []string) (deadletter.TaskFilter, error) {
	ids := []string{f.Key}
	if f.Key != "" {
		found, err := cat.withKey(ctx, f.Key, callers)
		if err != nil {
			return deadletter.TaskFilter{}, err
		}
		for _, s := range found {
			ids = append(ids, s.ExecutionID)
		}
	}
	return f.ForTasks(ids)
}
