package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// waitingView is the JSON form of a task of an existing queue that waits for a signal.
type waitingView struct {
	Key    string    `json:"key"`
	Type   string    `json:"type"`
	Signal string    `json:"signal"`
	Until  time.Time `json:"until"`
	Claim  string    `json:"claim"`

	AnyOf        []string `json:"anyOf,omitempty"`       // every awaited signal, if there are several
	SignalStored bool     `json:"signalStored,omitzero"` // the signal has arrived, but no worker has continued the workflow
}

// listWaiting prints the tasks that wait for a signal. For the first few, it also prints the command that sends
// the signal.
func (t *target) listWaiting(ctx context.Context, filter tasks.Filter) error {
	a, op := t.app, t.queue
	waits, err := op.Waiting(ctx, filter)
	waiting, more := waits.Tasks, waits.More
	if err == nil && len(waiting) == 0 {
		err = t.checkConsumer(ctx)
	}
	if err != nil {
		return err
	}
	views, rows := make([]waitingView, len(waiting)), make([][]string, len(waiting))
	for i, s := range waiting {
		c, names := &s.Claim, s.Claim.Workflow.Wait.Names()
		v := waitingView{Key: c.Origin.Key, Type: c.TaskType, Signal: names[0], Until: c.Workflow.Wait.Until, Claim: c.ID, SignalStored: c.Signalled()}
		if len(names) > 1 {
			v.AnyOf = names
		}
		signal := strings.Join(names, " or ")
		if v.SignalStored {
			signal += " (stored, not read)"
		}
		views[i], rows[i] = v, []string{a.keyOrID(v.Key, "-"), plain(v.Type), plain(signal), formatTime(v.Until), plain(v.Claim)}
	}
	if err := a.Print(struct {
		Waiting []waitingView `json:"waiting"`
		More    bool          `json:"more"`

		Groups []queues.WaitGroup `json:"groups"`
	}{views, more, waits.Groups}, []string{"KEY", "TYPE", "WAITS FOR SIGNAL", "TIMES OUT", "CLAIM"}, rows); err != nil {
		return err
	}
	for _, g := range waits.Groups {
		if len(waits.Groups) > 1 || more {
			list := commandLine("list", nil, t.flags(), "--type "+shellWord(g.Type), "--signal "+shellWord(g.Signals[0]))
			fmt.Fprintln(a.Stderr, plain(fmt.Sprintf("%s%d of type %s for %s: %s", when(g.Incomplete, "at least "), g.Count, g.Type, strings.Join(g.Signals, " or "), list)))
		}
	}
	switch {
	case more && len(waiting) == filter.Limit:
		fmt.Fprintln(a.Stderr, "more results: raise --limit")
	case more:
		fmt.Fprintln(a.Stderr, "warning: the search reached its limit, and may have missed older waits: taskctl doctor shows whether the claims container lacks an index")
	case len(waiting) == 0 && filter.Signal != "":
		fmt.Fprintf(a.Stderr, "no matching task of consumer %q waits for the signal %q: omit --signal and --type to see what its tasks wait for\n", op.ConsumerName(), filter.Signal)
	case len(waiting) == 0:
		fmt.Fprintf(a.Stderr, "no task of consumer %q waits for a signal: add --status all for its recent tasks; for its dead letters, run %s\n", op.ConsumerName(), t.listCommand())
	}
	var lines []string
	for _, s := range waiting[:min(len(waiting), maxCandidates)] {
		for _, line := range nameTask(op.Describe(ctx, s, a.depth()), s.Claim.Origin.Key, t.flags()).next() {
			if !slices.Contains(lines, line) { // one resume covers every task of its type
				lines = append(lines, line)
			}
		}
	}
	a.printNext(lines)
	return nil
}

// checkConsumer returns an error if the database has neither a registration nor a claim of the consumer. The
// operator has then probably named the wrong source, and an empty list would wrongly suggest that no task is
// waiting.
func (t *target) checkConsumer(ctx context.Context) error {
	op, consumer := t.queue, t.queue.ConsumerName()
	if slices.ContainsFunc(op.Fleet.Everywhere().Setups(), func(s registry.Setup) bool { return s.Standalone() && s.Consumer == consumer }) {
		return nil
	}
	if found, err := op.Records.HasClaims(ctx, consumer); found || err != nil {
		return err
	}
	next := "no existing queue has a registered worker: check --cosmos-database"
	if choices := sourceChoices(op.Fleet); choices != "" {
		next = "pass a registered source: " + choices
	}
	return command.Failed(fmt.Errorf("no worker is registered for consumer %q, and no task of it was found", consumer), next)
}
