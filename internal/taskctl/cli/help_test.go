package cli

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

func TestHelp_GroupsCommandsAndListsConnectionFlagsOnce(t *testing.T) {
	root := taskctl(t, nil, "--help")
	if !strings.Contains(root.out, (&app{}).root().Groups()[0].Title) {
		t.Errorf("want groups:\n%s", root.out)
	}
	if got := taskctl(t, nil, "handlers", "validate", "--help"); !strings.Contains(got.out, "--file") {
		t.Errorf("want the flags of the parent:\n%s", got.out)
	}
	pages := []result{root, taskctl(t, nil, "help", "connection")}
	eachCommand((&app{}).root(), func(c *cobra.Command) {
		pages = append(pages, taskctl(t, nil, append(strings.Fields(c.CommandPath())[1:], "--help")...))
	})
	listed := 0
	for _, page := range pages {
		listed += strings.Count(page.out, "--cosmos-database string")
		for line := range strings.Lines(page.out) {
			if utf8.RuneCountInString(line) > helpWidth+1 {
				t.Errorf("too wide: %s", line)
			}
		}
	}
	if listed != 1 {
		t.Errorf("the connection flags are listed %d times", listed)
	}
}

func TestHelp_ReflowsForANarrowTerminal(t *testing.T) {
	eachCommand((&app{}).root(), func(c *cobra.Command) {
		for line := range strings.Lines(reflow(c.Long, 80) + "\n" + usage(c, 80)) {
			// Examples are exempt: they are not wrapped, so that they can be copied.
			if utf8.RuneCountInString(line) > 81 && !strings.Contains(c.Example, strings.TrimSpace(line)) {
				t.Errorf("%s: too wide: %s", c.CommandPath(), line)
			}
		}
	})
}
