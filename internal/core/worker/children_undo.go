package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// A compensation runs under its own task's key, or none. So another holder of a child's key could overwrite what the
// compensation has changed (worker/W21). Only the children's claims show their keys: their handlers may be in other
// workers, and release 0.8.0 drops an entry's unknown fields.

// maxNamed limits how many children or compensations a failure names.
const maxNamed = 5

// checkUndo stops the workflow before a compensation of exclusive children. index is that of their step's entry.
func (f *flow) checkUndo(ctx context.Context, name string, index int) journal.Decision {
	current := f.lease.Claim()
	step := current.Workflow.Entries[index]
	if step.Children.Count == 0 || current.UndoBegun(index) {
		return proceed
	}
	keys := make([]string, step.Children.Count)
	err := family{flow: f}.each(ctx, 0, len(keys), func(ctx context.Context, i int) (err error) {
		keys[i], err = f.exclusiveChild(ctx, current.ID, step.Children.Number(i))
		return err
	})
	if err != nil {
		return f.AwaitStore(err)
	}
	if keys = slices.DeleteFunc(keys, func(key string) bool { return key == "" }); len(keys) == 0 {
		return proceed
	}
	var left []string
	for _, c := range slices.Backward(f.compensations) {
		if c.undoes <= index+1 {
			left = append(left, c.step.Name)
		}
	}
	return f.StopWith(message.WorkflowStopped, handler.Report{
		Description: fmt.Sprintf("compensation %q has not started, because %s of step %q, whose next holder could overwrite it: "+
			"undo those children with exclusive tasks, and cancel this one; in the code, replace Compensate with another RunChildren. Compensations that have not run: %s",
			name, message.LacksChildKeys, step.Name, listSome(left)),
		Detail: "the children to undo are " + listSome(keys),
	})
}

// exclusiveChild returns the business key or id of a child whose effect remains, if it or such a descendant had an
// exclusive key. Otherwise it returns "".
func (f *flow) exclusiveChild(ctx context.Context, parentID string, number int) (string, error) {
	stored, err := f.Claims.ReadChild(ctx, parentID, number)
	if stored == nil {
		return "", err
	}
	c := &stored.Claim
	switch effect := c.Effect(); {
	case !c.Finished():
		return "", fmt.Errorf("read claim %s: %w: the replica lags", c.ID, message.ErrTransient)
	case effect == journal.EffectNone, effect == journal.EffectCompensated:
		return "", nil
	}
	found := f.hadKey(c)
	for n := 1; n <= c.Children.Total && !found; n++ {
		below, err := f.exclusiveChild(ctx, c.ID, n)
		if err != nil {
			return "", err
		}
		found = below != ""
	}
	if !found {
		return "", nil
	}
	return cmp.Or(c.Origin.Key, c.ID), nil
}

// hadKey reports whether a finished child had an exclusive key. An erase removes that, so only a handler without the
// option then shows that it had none.
func (f *flow) hadKey(child *claim.Claim) bool {
	h := f.Handlers[child.TaskType]
	return child.Exclusion.Key != "" || child.Erasure != nil && (h == nil || h.Exclusive != nil)
}

func listSome(names []string) string {
	if len(names) <= maxNamed {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), len(names)-maxNamed)
}
