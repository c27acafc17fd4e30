package worker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
)

// A cancel writes the children's claims a few at a time, and workers start children faster than that. So a child also
// checks its ancestors (W12). It only waits for the cancel: if it cancelled itself, its parent might continue and
// compensate before the cancel had reached that parent.

const (
	// ancestorValidity is how long a check permits a child's calls.
	ancestorValidity = time.Second
	// ancestorSharing is how long the children in one process share the read of an ancestor.
	ancestorSharing = 200 * time.Millisecond
)

// checkAncestors returns why a child must not call or start children now, or "".
func (a *attempt) checkAncestors(ctx context.Context) string {
	// Reads that took too long are repeated only once, so that a slow Cosmos DB does not stop every child.
	for range 2 {
		if a.lease.Claim().Parent == nil || time.Since(a.ancestorsReadAt) < ancestorValidity {
			break
		}
		stopped, readAt, err := a.FindAncestor(ctx, (*claim.Claim).Stopped)
		switch {
		case err != nil:
			return "could not check whether a task above this child is cancelled: " + err.Error()
		case stopped != nil:
			return fmt.Sprintf("task %s above this child is cancelled: if that cancel was interrupted, repeat it", stopped.ID)
		}
		a.ancestorsReadAt = readAt
	}
	return ""
}

// FindAncestor returns the nearest claim above this task's that matches, or nil. readAt is when the oldest of its reads
// was sent. A missing claim ends the search.
func (a *attempt) FindAncestor(ctx context.Context, matches func(*claim.Claim) bool) (_ *claim.Claim, readAt time.Time, err error) {
	readAt = time.Now()
	for level, parent := 0, a.lease.Claim().Parent; parent != nil && level < handler.MaxChildLevels; level++ {
		r := a.ancestors.read(ctx, a.Claims, parent.ID)
		readAt = slices.MinFunc([]time.Time{readAt, r.sentAt}, time.Time.Compare)
		if r.claim == nil || matches(r.claim) {
			return r.claim, readAt, r.err
		}
		parent = r.claim.Parent
	}
	return nil, readAt, nil
}

// ancestorReads has the running and recent reads of a process. The zero value is ready for use.
type ancestorReads struct {
	mu   sync.Mutex
	byID map[string]*ancestorRead
}

// ancestorRead is one read of a claim on the primary replica.
type ancestorRead struct {
	sentAt time.Time
	done   chan struct{} // closed once the fields below are set

	claim *claim.Claim // nil after an error, or if it does not exist
	err   error
}

func (r *ancestorRead) outdated() bool {
	select {
	case <-r.done:
		return time.Since(r.sentAt) >= ancestorSharing
	default:
		return false
	}
}

// read returns a finished read. It ignores the cancellation of ctx, which belongs to only one of the children that wait.
// The manager's timeout limits it.
func (s *ancestorReads) read(ctx context.Context, claims *claim.Manager, id string) *ancestorRead {
	r, isNew := s.join(id)
	if isNew {
		r.claim, r.err = claims.ReadPrimary(context.WithoutCancel(ctx), id)
		close(r.done)
	}
	<-r.done
	return r
}

// join returns the read of a claim that the caller may share, or a new one that the caller must carry out.
func (s *ancestorReads) join(id string) (r *ancestorRead, isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r = s.byID[id]; r != nil && !r.outdated() {
		return r, false
	}
	if s.byID == nil {
		s.byID = map[string]*ancestorRead{}
	}
	maps.DeleteFunc(s.byID, func(_ string, r *ancestorRead) bool { return r.outdated() })
	s.byID[id] = &ancestorRead{sentAt: time.Now(), done: make(chan struct{})}
	return s.byID[id], true
}
