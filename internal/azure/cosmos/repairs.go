package cosmos

import (
	"context"
	"slices"
	"time"
)

// reservedRepair records, as a digest, the new body that an operator has chosen for a dead letter that has no
// claim.
type reservedRepair struct {
	DeadLetter string `json:"deadLetter"`
	Digest     string `json:"digest"`
}

// ReserveRepair lets a dead letter be repaired with only one new body. It stores that body's digest unless the dead
// letter already has one, and returns the stored digest. All digests share one Cosmos DB item. If that item is full,
// the oldest are dropped, because a digest matters only until its dead letter is removed.
func (f Finder) ReserveRepair(ctx context.Context, deadLetter, digest string) (stored string, err error) {
	if claims, err := f.d.readContainer(ctx, f.d.options.Containers.Claims); err != nil || claims == nil {
		// Workers that run only projections have no claims container. The digest is then accepted without being stored.
		return digest, err
	}
	repairs := &listItem[reservedRepair]{d: f.d, id: "~repairs"}
	err = repairs.update(ctx, func(all []reservedRepair, _ time.Time) []reservedRepair {
		if i := slices.IndexFunc(all, func(r reservedRepair) bool { return r.DeadLetter == deadLetter }); i >= 0 {
			stored = all[i].Digest
			return all
		}
		stored, all = digest, append(all, reservedRepair{deadLetter, digest})
		return all[max(len(all)-maxListEntries, 0):]
	})
	return stored, err
}
