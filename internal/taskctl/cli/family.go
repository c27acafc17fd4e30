package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/taskctl/command"
)

// readFamily reads the parent and children of a task, and the holder of its key, if it has any. c may be nil.
func (s claimSource) readFamily(ctx context.Context, c *claim.Claim) operator.Family {
	if c == nil || c.Parent == nil && c.Children.Total == 0 && !exclusive.LacksKey(c) {
		return operator.Family{}
	}
	op := operator.Operator{Source: s.operator.Source, Fleet: s.operator.Fleet, Consumer: c.Origin.Consumer, Claims: s.db.Claims(), Records: s.db.Finder()}
	return op.Family(ctx, c)
}

// currentCause returns the description of a wait. The holder that a claim names may have passed its key on.
func currentCause(w *claim.Waiting, f operator.Family) string {
	if w.Reason == claim.WaitExclusive && f.Holder != nil {
		return claim.DescribeExclusionWait(f.Holder.Claim)
	}
	return w.Description
}

// findWithChildren returns the records of a key, followed by the children that have it as their name.
func (a *app) findWithChildren(ctx context.Context, store cosmos.Finder, setups []registry.Setup, key string, messageTypes []string) ([]operator.Found, error) {
	found, err := operator.Find(ctx, store, setups, key, messageTypes...)
	if err != nil {
		return found, err
	}
	children, complete, err := operator.FindChildren(ctx, store, setups, key)
	if err == nil && !complete {
		fmt.Fprintln(a.Stderr, "warning:", operator.UnsearchedChildren)
	}
	return append(found, children...), err
}

// childNameError adds advice to an error that wraps operator.ErrChildName.
func (t *target) childNameError(err error, name string) error {
	return command.Failed(errors.New(plain(err.Error())), "nothing was changed; to list the children: "+commandLine("find", []string{printableOr(name, "NAME")}, t.flags()))
}

// printChildren prints a table for each step that has children.
func (a *app) printChildren(f operator.Family) error {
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
