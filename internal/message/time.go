package message

import (
	"context"
	"time"
)

// ClockStep is the resolution of Cosmos DB's clock. Some deadlines are computed from a Cosmos DB timestamp, such as the
// time at which an operator replayed a task or resumed its type. That timestamp can be up to ClockStep too early, so a
// worker extends deadlines by ClockStep.
const ClockStep = time.Second

// Within is context.WithTimeout, except that it creates no timer if ctx already expires within
// limit.
func Within(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return WithinCause(ctx, limit, nil)
}

// WithinCause is like context.WithTimeoutCause, but returns ctx itself if that expires within limit anyway.
func WithinCause(ctx context.Context, limit time.Duration, cause error) (context.Context, context.CancelFunc) {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= limit {
		return ctx, func() {}
	}
	return context.WithTimeoutCause(ctx, limit, cause)
}

// Pause waits for d. If ctx is cancelled first, it returns the cause.
func Pause(ctx context.Context, d time.Duration) error {
	if d <= 0 { // a timer that is already due may crash the race detector under testing/synctest
		return context.Cause(ctx)
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Latest returns the later of two times.
func Latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
