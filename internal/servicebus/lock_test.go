package servicebus

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/message"
)

func TestRenewOnce_AbandonsACallThatIgnoresItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blocked, start := make(chan struct{}), time.Now()
		defer close(blocked)
		err := renewOnce(t.Context(), 20*time.Second, func(context.Context) error { <-blocked; return nil })
		if took := time.Since(start); !errors.Is(err, message.ErrUnknown) || took != 10*time.Second+abandonAfter {
			t.Errorf("got %v after %v", err, took)
		}
	})
}

func TestRenewOnce_ReturnsTheErrorOfACancelledCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := renewOnce(t.Context(), 20*time.Second, func(ctx context.Context) error { <-ctx.Done(); return errLockLost })
		if !errors.Is(err, errLockLost) {
			t.Error(err)
		}
	})
}
