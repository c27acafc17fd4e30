package claim

import (
	"context"
	"fmt"

	"oneeffect/internal/message"
)

// ReadPrimary is like Read, but the primary replica decides whether the claim exists. A lagging replica can miss
// a claim, which a caller normally notices when its create conflicts. Use ReadPrimary if no such write will
// follow.
func (m *Manager) ReadPrimary(ctx context.Context, id string) (*Claim, error) {
	stored, err := m.StoredOnPrimary(ctx, id)
	current, _ := stored.claim()
	return current, err
}

// StoredOnPrimary reads a claim with its ETag and age. The primary replica decides whether the claim exists.
func (m *Manager) StoredOnPrimary(ctx context.Context, id string) (*Stored, error) {
	stored, err := m.readPrimary(ctx, m.Store.Record(id))
	if err != nil {
		return nil, fmt.Errorf("read claim %s: %w", id, err)
	}
	return m.remembered(stored), nil
}

// updatePrimary is like update, but decides from a claim that is no older than the primary replica's. Use it if a
// stale read could make a decision without a write wrong.
func (m *Manager) updatePrimary(ctx context.Context, id string, decide decision) (Claim, error) {
	record := m.Store.Record(id)
	if _, err := m.readPrimary(ctx, record); err != nil { // later reads of the record are never older
		return Claim{}, err
	}
	return m.updateRecord(ctx, record, decide)
}

// readFor reads the claim of a request. If the claim is missing, is held just after its release, or has a repair that
// excludes the request, readFor confirms that on the primary replica. No write follows, so no conflict would reveal a
// stale read.
func (m *Manager) readFor(ctx context.Context, record Record, req *Request) (*Stored, error) {
	stored, err := m.read(ctx, record)
	if current, _ := stored.claim(); err == nil && (req.missesClaim(current) || req.excludedBy(current) || req.JustReleased && current != nil && current.Phase() == PhaseHeld) {
		return m.readPrimary(ctx, record)
	}
	return stored, err
}

// readPrimary returns a claim that is no older than the primary replica's, or nil if none exists.
func (m *Manager) readPrimary(ctx context.Context, record Record) (*Stored, error) {
	limited, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	if exists, err := record.Exists(limited); err != nil || !exists {
		return nil, err
	}
	stored, err := m.read(ctx, record)
	if err == nil && stored == nil {
		// Either the replica lags, or the claim has just expired or been deleted.
		if exists, err := record.Exists(limited); err != nil || !exists {
			return nil, err
		}
		err = message.ErrTransient
	}
	return stored, err
}
