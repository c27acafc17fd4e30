package queues

import (
	"context"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/tasks"
)

// Parked returns about limit tasks that wait for a missing or changed handler. more is true if others may be missing.
func (o *Source) Parked(ctx context.Context, limit int) (parked []tasks.Relative, more bool, err error) {
	found, err := o.Records.Parked(ctx, o.ConsumerName(), limit)
	for _, s := range found.Claims {
		if s.Claim.Phase() == claim.PhaseParked {
			parked = append(parked, tasks.RelativeOf(&s.Claim))
		}
	}
	return parked, !found.Unsearched.IsZero(), err
}
