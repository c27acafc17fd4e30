package cli

import (
	"context"
	"errors"
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/taskctl/command"
)

// resolveChild resolves the child that args name, unless its dead letter can do that. handled is false if it has done nothing.
func (l *letters) resolveChild(ctx context.Context, args []string, r claim.ResolveRequest) (handled bool, _ error) {
	if len(args) == 0 {
		return false, nil
	}
	db, err := l.app.OpenStore()
	if err != nil {
		return true, err
	}
	found, err := operator.FindRelative(ctx, db.Finder().Claim, args[0])
	if found == nil || found.Claim.Parent == nil {
		return err != nil, command.EndpointError(l.app.Endpoint, err)
	}
	op, done, err := l.open(ctx)
	if err != nil {
		return true, err
	}
	defer done()
	if _, err := op.IDsOf(ctx, args, operator.Pick{All: true}); err == nil && !found.Claim.Phase().Waits() && !found.Claim.Rejected() || found.Claim.Origin.Consumer != op.ConsumerName() {
		return false, nil
	} else if err != nil && !errors.As(err, new(operator.SelectionError)) {
		return true, l.explain(err)
	}
	resolve := op.ResolveChild
	if l.dryRun {
		resolve = op.PlanResolveChild
	}
	c, err := resolve(ctx, found.Claim.ID, r)
	if _, rejected := errors.AsType[claim.ResolveError](err); rejected {
		return true, command.Failed(fmt.Errorf("cannot resolve child %q: %s", args[0], plain(withFix(err.Error(), wire.FixOf(err)))),
			"to see what can be done: "+commandLine("get", []string{found.Claim.ID}, l.flags()))
	} else if err != nil {
		return true, l.explain(err)
	}
	view := struct {
		Claim  string `json:"claim"`
		Key    string `json:"key"`
		Type   string `json:"type"`
		Result string `json:"result"`
	}{c.ID, c.Origin.Key, c.TaskType, pastTense("resolved", l.dryRun)}
	err = l.app.Print(view, nil, [][]string{{"key", plain(view.Key)}, {"claim", c.ID}, {"type", plain(view.Type)}, {"result", view.Result}})
	if !l.dryRun && op.Circumstances(ctx).Types.Paused(c.TaskType) {
		l.app.printNext([]string{"its type is paused; once the reason for that is gone: " + commandLine("resume", []string{c.TaskType})})
	}
	return true, err
}
