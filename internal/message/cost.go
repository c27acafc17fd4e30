package message

import (
	"context"
	"sync/atomic"
)

// Cost accumulates the request units of the database operations made with a context.
type Cost struct{ hundredths atomic.Int64 }

type costKey struct{}

// WithCost returns a context whose operations are added to c.
func WithCost(ctx context.Context, c *Cost) context.Context {
	return context.WithValue(ctx, costKey{}, c)
}

// CostOf returns the context's Cost, or nil.
func CostOf(ctx context.Context) *Cost {
	c, _ := ctx.Value(costKey{}).(*Cost)
	return c
}

// Add records a charge.
func (c *Cost) Add(units float64) { c.hundredths.Add(int64(units*100 + 0.5)) }

// Take returns the units added since the last call.
func (c *Cost) Take() float64 { return float64(c.hundredths.Swap(0)) / 100 }
