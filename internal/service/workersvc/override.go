package workersvc

import "context"

type overrideKey struct{}

// WithOverride returns a context under which the Go library passes its finished Config to
// change. The test kit uses it for settings that the public API does not expose.
func WithOverride(ctx context.Context, change func(*Config)) context.Context {
	return context.WithValue(ctx, overrideKey{}, change)
}

// Override applies the function that WithOverride attached to ctx, if any.
func (c *Config) Override(ctx context.Context) {
	if change, ok := ctx.Value(overrideKey{}).(func(*Config)); ok {
		change(c)
	}
}
