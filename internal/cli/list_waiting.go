package cli

import (
	"context"
	"fmt"
	"time"
)

// waitingView is the JSON form of a task of an existing queue that waits for a signal.
type waitingView struct {
	Key    string    `json:"key"`
	Type   string    `json:"type"`
	Signal string    `json:"signal"`
	Until  time.Time `json:"until"`
	Claim  string    `json:"claim"`
}

// listWaiting prints the tasks that wait for a signal, and the command for the first few.
func (t *target) listWaiting(ctx context.Context, limit int) error {
	a := t.app
	db, op, err := t.openStore(ctx)
	if err != nil {
		return err
	}
	defer db.Close()
	op.Records = db.Finder()
	tasks, more, err := op.Waiting(ctx, limit)
	if err != nil {
		return t.explain(err)
	}
	views, rows := make([]waitingView, len(tasks)), make([][]string, len(tasks))
	for i, s := range tasks {
		v := waitingView{s.Claim.Origin.Key, s.Claim.TaskType, s.Claim.Workflow.Wait.Name, s.Claim.NotBefore, s.Claim.ID}
		views[i], rows[i] = v, []string{a.keyOrID(v.Key, "-"), plain(v.Type), plain(v.Signal), formatTime(v.Until), plain(v.Claim)}
	}
	if err := a.Print(struct {
		Waiting []waitingView `json:"waiting"`
		More    bool          `json:"more"`
	}{views, more}, []string{"KEY", "TYPE", "WAITS FOR SIGNAL", "TIMES OUT", "CLAIM"}, rows); err != nil {
		return err
	}
	switch {
	case more && len(tasks) == limit:
		fmt.Fprintln(a.Stderr, "more results: raise --limit")
	case more:
		fmt.Fprintln(a.Stderr, "warning: the search reached its limit, and may have missed older waits: taskctl doctor shows whether the claims container lacks an index")
	case len(tasks) == 0:
		fmt.Fprintf(a.Stderr, "no task of consumer %q waits for a signal: taskctl workers lists the sources; for failed tasks, run %s\n", op.ConsumerName(), t.listCommand())
	}
	for _, s := range tasks[:min(len(tasks), maxCandidates)] {
		a.printNext(t.claimSource().namedClaim(s, s.Claim.Origin.Key).next())
	}
	return nil
}
