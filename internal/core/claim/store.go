package claim

import (
	"context"
	"time"
)

// ETag identifies one version of a claim. Only a Store creates one.
type ETag string

// Stored is a claim as read from Cosmos DB, with its ETag and age.
type Stored struct {
	Claim Claim
	ETag  ETag

	// WrittenAt is the claim's last write by the clock of Cosmos DB. While a worker holds the claim,
	// only that worker's writes count (C23).
	WrittenAt time.Time
	Age       time.Duration // the time since WrittenAt, measured by the Date header of the Cosmos DB response (claim/C6)

	// UpdatedAt is the item's _ts, by which lists select and sort. Unlike WrittenAt, a signal or cancel request changes it.
	UpdatedAt time.Time
	// Lasting is set if the item was stored so that it lasts. Release 0.8.0 lets every claim expire.
	Lasting bool
}

// NewStored returns c with its age. written is the document's _ts, and now is the response's Date.
func NewStored(c Claim, etag ETag, written, now time.Time) Stored {
	updated := written
	if c.HolderWrite.Nonce != c.Nonce {
		c.HolderWrite = HolderWrite{}
	} else if !c.HolderWrite.At.IsZero() {
		written = c.HolderWrite.At
	}
	return Stored{Claim: c, ETag: etag, WrittenAt: written, Age: now.Sub(written), UpdatedAt: updated}
}

// HolderWrite records when a claim's holder last wrote. A lease normally counts from the claim's _ts, which every write
// resets. A signal or cancel request therefore stores this record, so that its write does not extend the lease. The
// holder's next write changes the claim's nonce (a random id of the write), which makes this record obsolete.
type HolderWrite struct {
	Nonce string    `json:"w"`  // the nonce of the holder's last write
	At    time.Time `json:"at"` // when the holder last wrote, by the clock of Cosmos DB
}

// KeepLease is for a writer other than the claim's holder. It adds the time of the holder's last write to the
// new version of the claim, so that storing that version does not extend the lease (C23). s may be nil.
func (s *Stored) KeepLease(next Claim) Claim {
	if next.HolderWrite = (HolderWrite{}); s != nil && next.held() {
		next.HolderWrite = HolderWrite{Nonce: next.Nonce, At: s.WrittenAt}
	}
	return next
}

// claim returns the stored claim and its age, or nil and 0 if s is nil.
func (s *Stored) claim() (*Claim, time.Duration) {
	if s == nil {
		return nil, 0
	}
	return &s.Claim, s.Age
}

// Store holds claims. Its errors wrap those of package message; an operation without a
// response returns message.ErrUnknown.
type Store interface {
	// Record returns a handle for one claim. The handle sends the Cosmos DB session token of its last response, even
	// of an error, so a read is never older than what the handle has already seen.
	Record(id string) Record
}

// Record reads and writes one claim. It is used by one goroutine at a time.
type Record interface {
	Attachments
	// Read returns message.ErrNotFound if the claim does not exist, or ErrForgotten.
	Read(ctx context.Context) (Stored, error)
	// Exists queries the primary replica, which never lags.
	Exists(ctx context.Context) (bool, error)
	// Create writes a new claim, or returns message.ErrExists.
	Create(ctx context.Context, c Claim) (ETag, error)
	// Replace overwrites the claim if it still has the given ETag, and otherwise returns message.ErrConflict.
	Replace(ctx context.Context, c Claim, unchanged ETag) (ETag, error)
	// Delete removes the version with the given ETag, or returns message.ErrConflict.
	Delete(ctx context.Context, unchanged ETag) error
}
