package oneeffecttest

import (
	"testing"

	"oneeffect/emulator/control"
)

// startNegotiateClaimRenewer has the name of the goroutine that the SDK can leak, and never ends either.
func startNegotiateClaimRenewer() { select {} }

func TestClock_BlamesTheHandlerOnlyForItsOwnGoroutines(t *testing.T) {
	// The goroutine of the first run stays blocked, and must not count against the second.
	for _, own := range []bool{true, false} {
		leak := withClock(t, false, func(*testing.T, *control.Hub) {
			go startNegotiateClaimRenewer()
			if own {
				go func() { select {} }()
			}
		})
		if (leak != nil) != own {
			t.Errorf("the test leaked a goroutine of its own: %t; the finding is %v", own, leak)
		}
	}
}
