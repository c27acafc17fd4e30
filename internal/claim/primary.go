package claim

import (
	"context"
	"fmt"

	"oneeffect/internal/message"
)

// ReadPrimary is Read for a caller that will not write the claim if none exists. No conflict
// would then reveal a lagging replica, so the primary replica decides whether one exists.
func (m *Manager) ReadPrimary(ctx context.Context, id string) (*Claim, error) {
	record := m.Store.Record(id)
	limited, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	exists, err := record.Exists(limited)
	if err == nil && !exists {
		return nil, nil
	}
	var stored *Stored
	if err == nil {
		stored, err = m.read(ctx, record)
	}
	if err == nil && stored == nil {
		err = message.ErrTransient // it has just expired, or the replica lags
	}
	if err != nil {
		return nil, fmt.Errorf("read claim %s: %w", id, err)
	}
	return &stored.Claim, nil
}
