package sweeper

import (
	"context"
	"errors"

	"oneeffect/internal/core/claim"
)

// maxChecked limits the claims that Overdue reads. The overdue ones that have finished come first.
const maxChecked = 1000

// Overdue returns the id of a claim whose data the sweep before last should have removed, or "". It writes nothing.
// An empty consumer selects all.
func Overdue(ctx context.Context, store Store, consumer string) (id string, _ error) {
	enough, checked := errors.New("enough"), 0
	err := store.EachForUpkeep(ctx, claim.SearchDue, "", 0, func(page []claim.Stored) error {
		for _, s := range page {
			s.Age -= 2 * Interval
			if chore, _ := claim.Upkeep(s, claim.Policy{}); chore != claim.ChoreNone && s.Claim.Parent == nil && (consumer == "" || s.Claim.Origin != nil && s.Claim.Origin.Consumer == consumer) {
				id = s.Claim.ID
				return enough
			}
		}
		if checked += len(page); checked >= maxChecked {
			return enough
		}
		return nil
	})
	if errors.Is(err, enough) {
		err = nil
	}
	return id, err
}
