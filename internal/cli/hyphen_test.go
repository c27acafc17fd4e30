package cli

import (
	"strings"
	"testing"

	"oneeffect/internal/cli/command"
)

// One in 64 ids that are derived from an idempotency key starts with a hyphen.
func TestFlagError_ExplainsAnIDWithALeadingHyphen(t *testing.T) {
	if got := taskctl(t, nil, "get", "-Xb93HVG"); got.code != command.ExitUsage || !strings.Contains(got.errOut, "after --") {
		t.Errorf("got %+v, want a hint about --", got)
	}
}
