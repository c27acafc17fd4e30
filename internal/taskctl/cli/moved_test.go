package cli

import (
	"testing"

	"oneeffect/internal/taskctl/command"
)

func TestMovedCommands_NameTheirSuccessors(t *testing.T) {
	for name, want := range map[string]string{"evidence": "bin/local evidence", "drill": "bin/local drill", "standalone": "dead-letters & --sequence"} {
		if got := taskctl(t, nil, name, "run"); got.code != command.ExitUsage || !got.names(want) {
			t.Errorf("%s: got %+v, want a usage error that names %q", name, got, want)
		}
	}
}
