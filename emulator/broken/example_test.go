package broken_test

import (
	"testing"

	"oneeffect/emulator/broken"
	"oneeffect/emulator/control"
)

// A test passes its control.Hub to Break, so that EveryVariantIsCaught can rerun the test with one emulator
// guarantee disabled.
func ExampleBreak() {
	_ = func(t *testing.T) { // the body of a test
		hub := control.New()
		defer hub.Close()
		broken.Break(t, hub)
	}
}
