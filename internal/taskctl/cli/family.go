package cli

import (
	"cmp"
	"context"
	"fmt"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// findWithChildren returns the records of a key, followed by the children that have it as their name.
func (a *app) findWithChildren(ctx context.Context, store queues.Records, setups []registry.Setup, key string, messageTypes []string) ([]queues.Found, error) {
	found, err := queues.Find(ctx, store, setups, key, messageTypes...)
	if err != nil {
		return found, err
	}
	children, complete, err := queues.FindChildren(ctx, store, setups, key)
	if err == nil && !complete {
		fmt.Fprintln(a.Stderr, "warning:", queues.UnsearchedChildren)
	}
	return append(found, children...), err
}

// printChildren prints a table for each step that has children.
func (a *app) printChildren(f tasks.Family) error {
	a.warn(f.Problem)
	if a.Output == command.JSON {
		return nil
	}
	for _, step := range f.Steps {
		fmt.Fprintf(a.Stdout, "\nchildren of step %s: %s\n", plain(step.Step), step.Statuses)
		var rows [][]string
		for _, c := range step.Listed {
			rows = append(rows, []string{a.keyOrID(c.Name, "-"), plain(cmp.Or(c.Type, "-")), c.Status, cmp.Or(c.Effect, "-"), c.Claim, truncate(plain(c.Detail), maxWorkflowData)})
		}
		if rows == nil {
			continue
		}
		if err := a.Print(nil, []string{"NAME", "TYPE", "STATUS", "EFFECT", "CLAIM", "DETAIL"}, rows); err != nil {
			return err
		}
		if step.Unlisted > 0 {
			fmt.Fprintf(a.Stdout, "and %d more\n", step.Unlisted)
		}
	}
	return nil
}
