package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
)

// showRecent prints the most recently updated tasks of an existing queue.
func (t *target) showRecent(ctx context.Context, list tasks.Page) error {
	a := t.app
	if len(list.Tasks) == 0 && !list.More {
		if err := t.checkConsumer(ctx); err != nil {
			return err
		}
	}
	header := []string{"KEY", "TYPE", "STATUS", "RUN", "UPDATED", "WAITING", "REASON", "EFFECT"}
	labelled := slices.ContainsFunc(list.Tasks, func(r tasks.Row) bool { return len(r.Labels) > 0 })
	if labelled {
		header = append(header, "LABELS")
	}
	paint, rows := command.Painter(a.Stdout, a.Env), make([][]string, len(list.Tasks))
	for i, r := range list.Tasks {
		rows[i] = []string{
			a.keyOrID(r.Key, r.Claim), plain(cmp.Or(r.Type, "-")), paint(colourOf(tasks.Status(r.Status)), r.Status), strconv.Itoa(r.Run),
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
		fmt.Fprintf(a.Stderr, "no task of consumer %q matches; case and spaces count in labels and types, a message has no task until a worker has started it, and a finished task is listed only for -keep\n", t.queue.ConsumerName())
	}
	return nil
}
