package message_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/message"
)

func TestWithin_UsesEarlierDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for caller, want := range map[time.Duration]time.Duration{
			0: 10 * time.Second, time.Second: time.Second, 10 * time.Second: 10 * time.Second, time.Minute: 10 * time.Second,
		} {
			ctx := t.Context()
			if caller > 0 {
				allowed, cancel := context.WithTimeout(ctx, caller)
				defer cancel()
				ctx = allowed
			}
			start := time.Now()
			limited, cancel := message.Within(ctx, 10*time.Second)
			<-limited.Done()
			cancel()
			if took := time.Since(start); took != want {
				t.Errorf("caller's timeout %v: expired after %v, want %v", caller, took, want)
			}
			if early := caller == 0 || caller > 10*time.Second; early && ctx.Err() != nil {
				t.Errorf("caller's timeout %v: the caller's context expired too", caller)
			}
		}
	})
}
