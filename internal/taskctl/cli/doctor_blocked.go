package cli

import (
	"context"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/operate/operator"
)

// addBlockedSchedule warns if a schedule's last task lacks an exclusive key that a failed task keeps. The schedule then
// starts its tasks, but none makes a call. It reports whether its finding is all there is to say about the schedule.
func (d *deployment) addBlockedSchedule(ctx context.Context, op *operator.Operator, name string, v operator.ScheduleView) bool {
	if v.Last == nil || v.Last.Status == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var holder *operator.Holder
	last, err := op.Records.Claim(ctx, v.Last.Claim)
	if err == nil {
		holder, err = op.HolderOf(ctx, &last.Claim)
	}
	switch {
	case err != nil:
		d.findings = append(d.findings, finding{Check: name, State: stateUnknown, Detail: "not checked: whether its last task waits for an exclusive key: " + plain(err.Error())})
		return false
	case holder == nil || holder.Status != claim.StatusFailed.Name():
		return false
	}
	d.warn(name, plain("its last task cannot get its exclusive key, because "+holder.String()+" and keeps it"),
		plain("check the downstream, then replay, resolve or cancel that holder; taskctl get "+v.Last.Key+" prints the command that shows it"))
	return v.Waiting == nil || v.Waiting.Reason == operator.ScheduleOverlaps
}
