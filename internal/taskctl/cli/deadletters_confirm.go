package cli

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/deadletter"
)

// halfDone counts the dead letters of a discard whose effect is partial or unknown (deadletter/O11).
type halfDone struct {
	count int
	first []string
}

// add counts a dead letter if it has such an effect, and reports whether it has.
func (h *halfDone) add(name, effect string) bool {
	if !deadletter.NeedsConfirmation(effect) {
		return false
	}
	if h.count++; len(h.first) <= maxCandidates {
		h.first = append(h.first, name+" ("+effect+")")
	}
	return true
}

func (h *halfDone) warn(a *app) {
	if h.count > 0 {
		fmt.Fprintf(a.Stderr, "warning: %d may be half done, and a discard neither finishes nor undoes a task: %s\n", h.count, candidates(h.first))
	}
}

// confirm asks whether to discard them, if there are any.
func (h *halfDone) confirm(c *cobra.Command, a *app) bool {
	h.warn(a)
	return h.count == 0 || a.confirm(c, fmt.Sprintf("include these %d, Enter to skip them, or Ctrl-C to stop", h.count))
}

// asksFirst reports whether the command is a discard that a person confirms.
func (l *letters) asksFirst(c *cobra.Command) bool {
	return c.Name() == "discard" && !l.dryRun && l.app.asks(c)
}

// confirmMessages previews a discard on an existing queue, and returns its operator.Action.Confirmed.
func (l *letters) confirmMessages(c *cobra.Command, op *operator.Operator, s operator.Selection) (func(id string) bool, error) {
	var found halfDone
	shown, line := map[string]bool{}, l.app.progress()
	_, err := op.Discard(c.Context(), operator.Action{Selection: s, DryRun: true, Report: func(r operator.Result, p deadletter.Progress) {
		if line.bar(p.Handled(), p.Total, "checking"); r.Err == nil && found.add(cmp.Or(r.Key(), r.ID), r.Effect()) {
			shown[r.ID] = true
		}
	}})
	line.clear()
	yes := err == nil && found.confirm(c, l.app)
	return func(id string) bool { return yes && shown[id] }, cmp.Or(err, c.Context().Err())
}

// confirmTasks previews a discard on the task queue. It returns the requests for the confirmed dead letters, and the
// results of the others.
func (l *letters) confirmTasks(c *cobra.Command, request client.BulkRequest, post func(client.BulkRequest) (client.BulkResponse, error)) (_ []client.BulkRequest, skipped []client.BulkResult, err error) {
	var found halfDone
	var results []client.BulkResult
	preview, line := request, l.app.progress()
	preview.DryRun = true
	_, err = deadletter.Follow(preview, post, func(r client.BulkResult, p deadletter.Progress) error {
		if results = append(results, r); r.Result == string(deadletter.Done) {
			found.add(cmp.Or(r.Key, r.ExecutionID), r.Effect)
		}
		line.bar(p.Handled(), p.Total, "checking")
		return nil
	})
	if line.clear(); err != nil {
		return nil, nil, err
	}
	var ids []string
	yes := found.confirm(c, l.app)
	for _, r := range results {
		if r.Result == string(deadletter.Done) && !yes && deadletter.NeedsConfirmation(r.Effect) {
			r.Result, r.Detail = string(deadletter.Skipped), operator.ErrUnconfirmed.Error()
		}
		if r.Result == string(deadletter.Done) {
			ids = append(ids, r.ID)
		} else {
			skipped = append(skipped, r)
		}
	}
	requests, err := deadletter.Batches(request, ids)
	return requests, skipped, cmp.Or(err, c.Context().Err())
}

// confirmExecutions returns those of the named executions whose discard needs no confirmation, or gets it.
func (l *letters) confirmExecutions(c *cobra.Command, ids []string) (others []string, _ error) {
	var found halfDone
	for _, id := range ids {
		e, err := l.app.readEffect(c, id)
		if err != nil {
			return nil, err
		}
		if !found.add(id, e.Effect) {
			others = append(others, id)
		}
	}
	if found.confirm(c, l.app) {
		return ids, nil
	}
	fmt.Fprintf(l.app.Stderr, "skipped %d, because %v\n", found.count, operator.ErrUnconfirmed)
	return others, c.Context().Err()
}
