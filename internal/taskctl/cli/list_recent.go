package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/taskctl/command"
)

// listRecent prints the most recently updated tasks of an existing queue.
func (t *target) listRecent(ctx context.Context, op *operator.Operator, f operator.TaskFilter) error {
	a := t.app
	peeker, done := a.peeker(ctx, t.claimSource())
	defer done()
	list, err := operator.Recent(ctx, peeker, op.ConsumerName(), f)
	if err == nil && len(list.Tasks) == 0 && !list.More {
		err = t.checkConsumer(ctx, op)
	}
	if err != nil {
		return t.explain(err)
	}
	header := []string{"KEY", "TYPE", "STATUS", "RUN", "UPDATED", "WAITING", "REASON", "EFFECT"}
	labelled := slices.ContainsFunc(list.Tasks, func(r operator.TaskRow) bool { return len(r.Labels) > 0 })
	if labelled {
		header = append(header, "LABELS")
	}
	paint, rows := command.Painter(a.Stdout, a.Env), make([][]string, len(list.Tasks))
	for i, r := range list.Tasks {
		rows[i] = []string{
			a.keyOrID(r.Key, r.Claim), plain(cmp.Or(r.Type, "-")), paint(colourOf(execution.Status(r.Status)), r.Status), strconv.Itoa(r.Run),
			formatTime(r.UpdatedAt), plain(cmp.Or(r.Waiting, "-") + detail(r.Holder)), plain(cmp.Or(r.Reason, "-")), cmp.Or(r.Effect, "-"),
		}
		if labelled {
			rows[i] = append(rows[i], plain(cmp.Or((*labelsFlag)(&r.Labels).String(), "-")))
		}
	}
	if err := a.Print(list, header, rows); err != nil {
		return err
	}
	switch {
	case !list.SearchedFrom.IsZero():
		fmt.Fprintf(a.Stderr, "warning: the search reached its limit of cost, so tasks last updated before %s may be missing: continue with --after %s, or raise --limit to search further\n", formatTime(list.SearchedFrom), list.Next)
	case list.More:
		fmt.Fprintf(a.Stderr, "more results: continue with --after %s, raise --limit, or pass --all\n", list.Next)
	case len(rows) == 0:
		fmt.Fprintf(a.Stderr, "no task of consumer %q matches; case and spaces count in labels and types, a message has no task until a worker has started it, and a finished task is kept only for -keep\n", op.ConsumerName())
	}
	return nil
}
