package harness

import (
	"errors"
	"flag"
	"strings"
	"testing"
)

func TestRun_HelpListsCommands(t *testing.T) {
	for _, arg := range []string{"-h", "-help", "--help", "help"} {
		var out strings.Builder
		if err := Run(t.Context(), []string{arg}, &out, &out); !errors.Is(err, flag.ErrHelp) || out.String() != usage+"\n" {
			t.Errorf("local %s: error %v, output %q", arg, err, out.String())
		}
	}
}
