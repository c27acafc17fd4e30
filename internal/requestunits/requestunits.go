// Package requestunits adds up the Cosmos DB request units that are spent under a
// context. It lets a service pace itself without importing the Cosmos DB adapter.
package requestunits

import (
	"context"
	"sync/atomic"
)

// Counter accumulates request units.
type Counter struct{ hundredths atomic.Int64 }

type contextKey struct{}

// NewContext returns a context whose operations are added to c.
func NewContext(ctx context.Context, c *Counter) context.Context {
	return context.WithValue(ctx, contextKey{}, c)
}

// FromContext returns the context's Counter, or nil.
func FromContext(ctx context.Context) *Counter {
	c, _ := ctx.Value(contextKey{}).(*Counter)
	return c
}

// Add records a charge.
func (c *Counter) Add(units float64) { c.hundredths.Add(int64(units*100 + 0.5)) }

// Take returns the units added since the last call.
func (c *Counter) Take() float64 { return float64(c.hundredths.Swap(0)) / 100 }
