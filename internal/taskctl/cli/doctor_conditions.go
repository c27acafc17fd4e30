package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/fleet/sweeper"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/overview"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/telemetry"
)

// listedIssues limits how many issues of one condition and source get a finding of their own.
const listedIssues = 20

var stateOfLevel = map[overview.Level]string{
	overview.Fine: stateHolds, overview.Unchecked: stateUnknown, overview.Notice: stateWarning, overview.Needed: stateWarning, overview.Broken: stateBroken,
}

// addConditions checks overview.Conditions in each source. It also reports the pauses and the overdue data that belong to
// none of them, as those of a retired queue do.
func (d *deployment) addConditions(ctx context.Context, a *app, db *cosmos.Database, fleet registry.Fleet, sources []decoder.Source) error {
	bus, err := a.OpenBus(telemetry.Providers{})
	if err != nil {
		return err
	}
	defer command.CloseBus(ctx, bus)
	for _, from := range sources {
		source := &queues.Source{From: from, Fleet: fleet, Bus: bus, Claims: db.Claims(), Records: db.Finder(), Timeout: requestTimeout}
		taskQueue := !d.standalone && strings.EqualFold(from.Entity(), a.QueueName())
		if current := fleet.Current(from.Entity()); len(current) > 0 {
			source.Consumer, source.From.RetryQueue = current[0].Consumer, current[0].RetryQueue
		}
		from.RetryQueue = ""
		for _, check := range overview.Examine(ctx, source, taskQueue) {
			d.addCheck(check, from)
		}
		d.addPreviousHandlers(ctx, db, fleet, from.Entity())
	}
	d.addOnce(a.pauseWarnings(ctx)...)
	switch id, err := sweeper.Overdue(ctx, db.Finder(), ""); {
	case errors.Is(err, cosmos.ErrNoContainer): // another finding reports that
	case err != nil:
		d.addOnce(finding{Check: "-keep", State: stateUnknown, Detail: "not checked: whether data is overdue for removal: " + plain(err.Error())})
	case id != "":
		d.addOnce(findingOf(overview.ExpiredData(id)[0], "", ""))
	}
	return nil
}

func (d *deployment) addCheck(c overview.Check, from decoder.Source) {
	name, listed := plain(c.Name+" of "+strings.ToLower(from.Entity())), c.Items[:min(len(c.Items), listedIssues)]
	for _, issue := range slices.Concat(listed, c.Others) {
		d.addOnce(findingOf(issue, name, from.Flags()))
	}
	if len(listed) < len(c.Items) {
		d.warn(name, fmt.Sprintf("%d were found, of which %d are listed", c.Count, len(listed)), "taskctl console shows more")
	}
	if c.Incomplete {
		d.addOnce(finding{Check: name, State: stateUnknown, Detail: "not checked completely: " + plain(cmp.Or(c.Problem, "the search reached its limit"))})
	} else if len(c.Items)+len(c.Others) == 0 {
		d.addOnce(finding{Check: name, State: stateHolds, Detail: "none"})
	}
}

// findingOf converts an issue. name is its check unless it has a subject, and flags select its source.
func findingOf(issue overview.Issue, name, flags string) finding {
	f := finding{cmp.Or(plain(issue.Subject), name), stateOfLevel[issue.Level], plain(issue.Description), plain(issue.Remedy)}
	if issue.Task != "" {
		f.Remedy = strings.TrimPrefix(f.Remedy+"; for the next steps: "+plain(commandLine("get", []string{issue.Task}, flags)), "; ")
	}
	if f.State == stateWarning && f.Remedy != "" { // the table has no column for remedies
		f.Detail += ": " + f.Remedy
	}
	return f
}

// addOnce adds the findings that are new. Sources can share a task type or a destination.
func (d *deployment) addOnce(all ...finding) {
	for _, f := range all {
		if !slices.Contains(d.findings, f) {
			d.findings = append(d.findings, f)
		}
	}
}
