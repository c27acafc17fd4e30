package dashboard

import (
	"testing"

	"oneeffect/internal/tasks/advice"
)

func TestCommand_QuotesTheKeyAndType(t *testing.T) {
	for want, args := range map[string]advice.Args{
		`'order' --reason <TEXT> -- '-it'\''s $x'`: {Task: "-it's $x", MessageType: "order"},
		`'' --reason <TEXT> -- <KEY>`:              {Task: "a\nb"},
		`<TYPE> --reason <TEXT> -- <KEY>`:          {NeedsType: true},
	} {
		f := stepForm{Step: advice.Step{Do: advice.MarkDone, Args: args}, Of: task{sourceFlags: "--queue orders"}}
		if got := f.Command(); got != "taskctl mark-done --queue orders --message-type "+want {
			t.Errorf("got %s, want it to end with %s", got, want)
		}
	}
}
