package main

import (
	"context"

	"oneeffect"
)

type (
	change struct {
		Account string `json:"account"`
		Add     int    `json:"add"` // negative to remove seats
	}
	seats struct {
		Count int `json:"count"`
	}
	outcome struct {
		Applied bool `json:"applied"` // false if the account has too few seats to remove
		Seats   int  `json:"seats"`
	}
)

// changeSeats reads the count and overwrites it. Without the exclusive key, two changes could read the same count, and
// one would be lost. Without the order, a removal could overtake the addition before it, and find too few seats.
func (b billing) changeSeats(wf *oneeffect.Workflow[change]) (outcome, error) {
	address := b.seatsURL(wf.Payload.Account)
	before, err := oneeffect.RunStep(wf, "read", oneeffect.ReadOnly(), func(ctx context.Context, t oneeffect.Task[change]) (seats, error) {
		return getJSON[seats](ctx, t.HTTPClient, address)
	})
	if err != nil {
		return outcome{}, err
	}
	after := seats{Count: before.Count + wf.Payload.Add}
	if after.Count < 0 {
		return outcome{Seats: before.Count}, nil // an error would leave a dead letter for an operator
	}
	_, err = oneeffect.RunStep(wf, "write", idempotent, func(ctx context.Context, t oneeffect.Task[change]) (struct{}, error) {
		return oneeffect.PostJSON[struct{}](ctx, t, address, after)
	})
	return outcome{Applied: true, Seats: after.Count}, err
}
