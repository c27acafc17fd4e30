package claim

import (
	"context"
	"time"
)

// ETag identifies one version of a claim. Only a Store creates one.
type ETag string

// Stored is a claim as one response returned it.
type Stored struct {
	Claim Claim
	ETag  ETag
	Age   time.Duration // the response's Date minus the document's _ts (C6)
}

// claim returns the first two arguments of a decision. s may be nil.
func (s *Stored) claim() (*Claim, time.Duration) {
	if s == nil {
		return nil, 0
	}
	return &s.Claim, s.Age
}

// Store holds claims. Its errors wrap those of package message; an operation without a
// response returns message.ErrUnknown.
type Store interface {
	// Record opens a session on one claim. It passes on the session token of each response,
	// including errors, so that a read returns at least what the session has already seen.
	Record(id string) Record
}

// Record reads and writes one claim. It is used by one goroutine at a time.
type Record interface {
	Read(ctx context.Context) (Stored, error)
	// Create writes the first version, or returns message.ErrExists.
	Create(ctx context.Context, c Claim) (ETag, error)
	// Replace overwrites the version with the given ETag, or returns message.ErrConflict.
	Replace(ctx context.Context, c Claim, unchanged ETag) (ETag, error)
}
