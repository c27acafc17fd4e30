package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// halfDone counts the dead letters of a discard whose effect is partial or unknown (deadletter/O11).
type halfDone struct {
	count, resends int
	first          []string
}

// add counts a dead letter if it has such an effect, and reports whether it has.
func (h *halfDone) add(r tasks.Result) bool {
	if !deadletter.NeedsConfirmation(r.Effect) {
		return false
	}
	if h.count++; r.Message != nil && r.Message.MayBeResend() {
		h.resends++
	} else if len(h.first) < maxCandidates {
		h.first = append(h.first, cmp.Or(r.Key, r.ExecutionID, r.ID)+" ("+r.Effect+")")
	}
	return true
}

func (h *halfDone) warn(a *app) {
	if h.resends > 0 {
		fmt.Fprintf(a.Stderr, "warning: %d may be a resend of another task, which a discard does not change; if one is a separate event instead, the producer must send it again\n", h.resends)
	}
	if n := h.count - h.resends; n > 0 {
		fmt.Fprintf(a.Stderr, "warning: %d may be half done, and a discard neither finishes nor undoes a task: %s\n", n, plain(strings.Join(h.first, ", "))+when(n > len(h.first), " and more"))
	}
}

// confirm asks whether to discard them, if there are any.
func (h *halfDone) confirm(c *cobra.Command, a *app) bool {
	h.warn(a)
	return h.count == 0 || a.confirm(c, fmt.Sprintf("include these %d, Enter to skip them, or Ctrl-C to stop", h.count))
}

// discardOn runs a discard. At a terminal it first asks about the dead letters that may be half done, and otherwise it
// warns of them afterwards.
func (l *letters) discardOn(c *cobra.Command, source tasks.Source, a tasks.Action) (p deadletter.Progress, err error) {
	if l.dryRun || !l.app.asks(c) {
		report := a.Report
		a.Report = func(r tasks.Result, p deadletter.Progress) {
			if report(r, p); r.Err == nil {
				l.unasked.add(r)
			}
		}
	} else if a, err = l.confirmDiscard(c, source, a); err != nil {
		return p, err
	}
	return source.Discard(c.Context(), a)
}

// confirmDiscard previews a discard, and limits it to the dead letters of that preview which the person has confirmed.
func (l *letters) confirmDiscard(c *cobra.Command, source tasks.Source, a tasks.Action) (tasks.Action, error) {
	var found halfDone
	var unconfirmed []tasks.Result
	preview, line := a, l.app.progress()
	a.Only = map[string]bool{}
	preview.DryRun, preview.Report = true, func(r tasks.Result, p deadletter.Progress) {
		line.bar(p.Handled(), p.Total, "checking")
		if a.Only[r.ID] = true; r.Err == nil && found.add(r) {
			unconfirmed = append(unconfirmed, r)
		}
	}
	_, err := source.Discard(c.Context(), preview)
	if line.clear(); err != nil {
		return a, err
	}
	yes := found.confirm(c, l.app)
	a.Confirmed = func(id string) bool {
		return yes && slices.ContainsFunc(unconfirmed, func(r tasks.Result) bool { return r.ID == id })
	}
	for _, r := range unconfirmed {
		if !yes && !l.isExisting && a.Tasks == nil { // see tasks.Action.Confirmed
			delete(a.Only, r.ID)
			r.Outcome, r.Err = deadletter.Skipped, tasks.ErrUnconfirmed
			a.Report(r, deadletter.Progress{})
		}
	}
	return a, c.Context().Err()
}
