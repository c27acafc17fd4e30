package cli

import (
	"cmp"
	"context"
	"fmt"

	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
)

// listAll prints every matching task of an existing queue as it is read, so that memory does not grow with their number.
// After an error the JSON stays unclosed, and cannot be mistaken for the whole list.
func (t *target) listAll(ctx context.Context, f tasks.Filter) error {
	a := t.app
	if err := t.checkConsumer(ctx); err != nil {
		return err
	}
	out := &stream[tasks.Row]{app: a, line: a.progress(), field: "tasks", header: []string{"KEY", "MESSAGE TYPE", "STATUS", "REASON", "EFFECT"}}
	keyless := 0
	err := t.queue.EachTask(ctx, f, func(task tasks.Task) error {
		r := tasks.RowOf(*task.Stored)
		if r.Key == "" {
			keyless++
		}
		return out.add(r, []string{plain(cmp.Or(r.Key, "-")), plain(cmp.Or(r.MessageType, "-")), r.Status, plain(cmp.Or(r.Reason, r.Waiting, "-")), cmp.Or(r.Effect, "-")})
	})
	if err == nil {
		err = out.end(map[string]bool{"more": false})
	}
	if out.err != nil {
		return command.Failed(out.err, "the list is incomplete: check where the output goes")
	}
	if keyless > 0 {
		fmt.Fprintf(a.Stderr, "warning: %d of these tasks were erased, and have no key, so another consumer would run a resend of them: take their keys from your erasure requests, or from the downstream\n", keyless)
	}
	return err
}
