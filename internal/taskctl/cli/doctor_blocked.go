package cli

import (
	"context"
	"fmt"
	"slices"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/telemetry"
)

// listedHolders limits how many blocked keys of one source get a finding of their own.
const listedHolders = 20

// storeSource returns a source that reads the claims of a worker's source, and has no connection to Service Bus.
func storeSource(db *cosmos.Database, fleet registry.Fleet, s registry.Setup) *queues.Source {
	return &queues.Source{From: sourceOf(s), Consumer: s.Consumer, Fleet: fleet, Claims: db.Claims(), Records: db.Finder(), Timeout: requestTimeout}
}

// addBlockedKeys warns of each exclusive key that a task of the source keeps until an operator acts.
func (d *deployment) addBlockedKeys(ctx context.Context, a *app, db *cosmos.Database, fleet registry.Fleet, source string) {
	if !slices.ContainsFunc(fleet.Of(source), queues.MayBeExclusive) {
		return
	}
	setup := fleet.Current(source)[0].Setup
	op := storeSource(db, fleet, setup)
	name, flags := "exclusive keys of "+plain(source), op.From.Flags()
	list := commandLine("dead-letters list", nil, flags) + " marks the holders"
	op.From.RetryQueue = setup.RetryQueue
	blocked, err := a.searchBlockedKeys(ctx, op)
	switch {
	case err != nil:
		d.findings = append(d.findings, finding{Check: name, State: stateUnknown, Detail: "not checked: whether one is blocked: " + plain(err.Error())})
	case blocked.Incomplete:
		d.warn(name, "the search reached its limit, and may have missed blocked keys", list)
	case len(blocked.Holders) == 0:
		d.findings = append(d.findings, finding{Check: name, State: stateHolds, Detail: "no failed, dead-lettered or overdue task keeps one"})
	}
	for _, h := range blocked.Holders[:min(len(blocked.Holders), listedHolders)] {
		d.warnOfHolder(name, "a key is blocked", h, commandLine("get", []string{h.Claim}, flags)+" shows how")
	}
	if n := len(blocked.Holders); n > listedHolders {
		d.warn(name, fmt.Sprintf("%d are blocked, of which %d are listed", n, listedHolders), list)
	}
}

// searchBlockedKeys connects op to Service Bus for one search.
func (a *app) searchBlockedKeys(ctx context.Context, op *queues.Source) (queues.BlockedKeys, error) {
	bus, err := a.OpenBus(telemetry.Providers{})
	if err != nil {
		return queues.BlockedKeys{}, err
	}
	defer command.CloseBus(ctx, bus)
	ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()
	op.Bus = bus
	return op.BlockedKeys(ctx)
}

// warnOfHolder warns of what a holder causes that needs an operator. how leads to the holder's advice.
func (d *deployment) warnOfHolder(name, effect string, h tasks.Holder, how string) {
	cause := h.String()
	if h.Status != string(tasks.Failed) {
		cause += " but overdue or dead-lettered,"
	}
	d.warn(name, plain(effect+", because "+cause+" and keeps it"), plain("check the downstream, then finish or cancel that holder; "+how))
}

// addBlockedSchedule warns if a schedule's last task lacks an exclusive key that a failed task keeps. The schedule then
// starts its tasks, but none makes a call. It reports whether its finding is all there is to say about the schedule.
func (d *deployment) addBlockedSchedule(ctx context.Context, op *queues.Source, name string, v queues.ScheduleView) bool {
	if v.Last == nil || v.Last.Status == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var holder *tasks.Holder
	last, err := op.Records.Claim(ctx, v.Last.Claim)
	if err == nil {
		holder, err = op.HolderOf(ctx, &last.Claim)
	}
	switch {
	case err != nil:
		d.findings = append(d.findings, finding{Check: name, State: stateUnknown, Detail: "not checked: whether its last task waits for an exclusive key: " + plain(err.Error())})
		return false
	case holder == nil || holder.Status != string(tasks.Failed):
		return false
	}
	d.warnOfHolder(name, "its last task cannot get its exclusive key", *holder, commandLine("get", []string{v.Last.Key}, op.From.Flags())+" prints the command that shows it")
	return v.Waiting == nil || v.Waiting.Reason == queues.ScheduleOverlaps
}
