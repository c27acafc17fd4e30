package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/standalone"
)

// resendAdvice is the fix for an overdue claim.
const resendAdvice = "send the message again with the same type and payload"

// overdueView is the JSON form of an overdue claim.
type overdueView struct {
	Key         string       `json:"key"`
	Type        string       `json:"type"`
	MessageType string       `json:"messageType,omitzero"`
	MessageID   string       `json:"messageId,omitzero"`
	Claim       string       `json:"claim"`
	Status      claim.Status `json:"status"`
	Due         time.Time    `json:"due"`
	Effect      string       `json:"effect"`

	found *claim.Claim
}

// overdue returns the overdue claims that match the filter. A failure is only a warning, so that
// the dead letters are still listed.
func (l *letters) overdue(ctx context.Context, op *standalone.Operator) (views []overdueView) {
	if f := l.filter; f.Verdict != "" || f.Reason != "" || f.Cause != "" || f.Unreadable || !f.Since.IsZero() || !f.Until.IsZero() || l.from.Sequence != 0 { // these select dead letters
		return nil
	}
	found, err := op.Overdue(ctx)
	if err != nil {
		op.Warn("overdue claims may be missing: " + plain(err.Error()))
	}
	for _, o := range found {
		c := &o.Claim
		views = append(views, overdueView{c.Origin.Key, c.TaskType, c.Origin.Type, c.Origin.MessageID, c.ID, c.Status, o.Due.UTC().Truncate(time.Second), c.Effect(), c})
	}
	return slices.DeleteFunc(views, func(v overdueView) bool {
		return cmp.Or(l.filter.Key, v.Key) != v.Key || cmp.Or(l.filter.Type, v.Type) != v.Type
	})
}

// discardOverdue gives up the overdue claims that match the filter.
func (l *letters) discardOverdue(ctx context.Context, op *standalone.Operator) error {
	views := l.overdue(ctx, op)
	if l.matchedOverdue = len(views) > 0; !l.matchedOverdue && !l.alias {
		op.Warn(fmt.Sprintf("no overdue claim matches: a claim whose message is gone can be discarded %.0f minutes after it was due", claim.OverdueAfter.Minutes()))
	}
	for _, v := range views {
		if !l.dryRun {
			if err := op.RecordDiscard(ctx, v.found); err != nil {
				return err
			}
		}
		fmt.Fprintf(l.app.Stderr, "overdue claim %s of key %s: %s\n", plain(v.Claim), l.app.keyOrID(v.Key, "-"), pastTense("discarded", l.dryRun))
	}
	return nil
}

// printOverdue prints the table that follows that of the dead letters.
func (a *app) printOverdue(views []overdueView) error {
	rows := make([][]string, len(views))
	for i, v := range views {
		rows[i] = []string{a.keyOrID(v.Key, "-"), plain(v.Type), string(v.Status), formatTime(v.Due), v.Effect, plain(v.Claim)}
	}
	fmt.Fprintf(a.Stderr, "\nwarning: %d overdue claims seem to have no message: for each key, %s\n", len(views), resendAdvice)
	if slices.ContainsFunc(views, func(v overdueView) bool { return v.Status == claim.StatusFailed }) {
		fmt.Fprintln(a.Stderr, "For a FAILED one, that calls nothing and recreates its dead letter. Skip it if its replay is still queued, and run discard --key if its dead letter was removed on purpose.")
	}
	return a.Print(nil, []string{"OVERDUE KEY", "TYPE", "STATUS", "DUE", "EFFECT", "CLAIM"}, rows)
}
