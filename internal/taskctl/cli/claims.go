package cli

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/deadletter"
)

func (a *app) claims() *cobra.Command {
	return command.Group("claims", "Inspect the claims stored in Cosmos DB", a.claimsGet())
}

func (a *app) claimsGet() *cobra.Command {
	return &cobra.Command{
		Use: "get ID", Short: "Read the claim of an execution", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeIDs(),
		Long: `Read the claim of an execution directly from Cosmos DB. Requires read access.

The age is the time since the last write, measured by Cosmos DB. Another worker can
take over an expired lease after its -challenger-margin has passed.`,
		Example: `  taskctl claims get 82f3`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := message.CheckExecutionID(args[0]); err != nil {
				return command.Usage(err, "taskctl list shows the ids of executions")
			}
			db, err := a.OpenStore()
			if err != nil {
				return err
			}
			stored, err := db.Claims().Record(args[0]).Read(c.Context())
			if errors.Is(err, message.ErrNotFound) {
				return command.Failed(fmt.Errorf("no claim exists for %q", args[0]), "taskctl get "+args[0]+" shows whether the execution exists; its task may not have started yet")
			}
			if err != nil {
				return command.EndpointError(a.Endpoint, err)
			}
			return a.showClaim(tasks.OfClaim(stored, time.Now()), nil)
		},
	}
}

func leaseState(t tasks.Task) string {
	s := t.Stored
	lease := time.Duration(s.Claim.LeaseSeconds) * time.Second
	switch {
	case t.Status != tasks.Running:
		return "none"
	case s.Claim.Released:
		return "released"
	case s.Age > lease:
		return fmt.Sprintf("%v, expired %v ago", lease, (s.Age - lease).Round(time.Second))
	}
	return fmt.Sprintf("%v, %v left", lease, (lease - s.Age).Round(time.Second))
}

// showClaim prints what has happened to a task, the advice in next, its steps and children, and the details of its
// claim. facts are additional rows about what has happened.
func (a *app) showClaim(t tasks.Task, next []string, facts ...[]string) error {
	c, paint := &t.Stored.Claim, command.Painter(a.Stdout, a.Env)
	var rows fields
	if c.Origin != nil {
		rows.add("key", c.Origin.Key)
	}
	rows.add("type", c.TaskType)
	rows = append(rows, []string{"status", paint(colourOf(t.Status), plain(string(t.Status)))})
	rows.addIfSet("effect", shownEffect(t))
	// Only a non-idempotent call sets CallStarted. It is shown only while the claim is in progress, because it means
	// nothing once a result is recorded.
	if t.Status == tasks.Running && c.Pending.CallStarted {
		rows.add("call", "started, with no result recorded yet")
	}
	if w := t.StoredWait(); w != nil && c.WaitingFor() != nil {
		rows.add("waiting", describeWait(w.Reason, w.Description))
		rows.addIfSet(untilLabel(w.Reason, "not before"), when(t.Status == tasks.Running, formatTime(w.Until)))
	} else if t.Status == tasks.Running {
		rows.addIfSet("not before", formatTime(c.NotBefore))
	}
	if c.Result != nil {
		rows.add("result", c.Result.Ref)
	}
	if c.Failure != nil {
		label := "failure"
		if c.Rejected() {
			label = "rejected"
		} else if t.Status != tasks.Failed {
			label = "earlier failure"
		}
		rows.add(label, fmt.Sprintf("%s, effect: %s: %s", c.Failure.Reason, c.Failure.Outcome, c.Failure.Description))
	}
	if r := c.Cancellation; r != nil && t.Status != tasks.Completed {
		label := "cancelled"
		if c.DoneElsewhere() {
			label = tasks.LabelDoneElsewhere
		}
		rows.add(label, formatTime(r.At)+by(r.By)+detail(r.Reason))
		if r.Asserted {
			rows.add("asserted", "its last call was not applied")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.Steps)) {
		r := c.Steps[name]
		rows.add("step", name+detail(r.Ref)+detail(r.Large.String()))
	}
	for _, r := range c.Resolutions {
		rows.add("resolved", "step "+r.Step+by(r.By)+detail(r.Reason))
	}
	if r := c.ResolvedBy; r != nil {
		rows.add("resolved", formatTime(r.At)+by(r.By)+detail(r.Reason))
	}
	for _, r := range c.Replays {
		rows.add("replayed", formatTime(r.At)+" in run "+strconv.Itoa(r.Run)+by(r.By)+detail(r.Reason))
	}
	for _, r := range c.Repairs {
		rows.add("repaired", "in run "+strconv.Itoa(r.Run)+by(r.By)+detail(r.Reason))
		rows.addIfSet("  before", truncate(plain(r.Before), 400))
		rows.addIfSet("  after", truncate(plain(r.After), 400))
	}
	rows.addIfSet("progress", c.Progress)
	rows = slices.Concat(rows, labelRows(c.Labels), facts)
	if err := a.Print(t.Document(), nil, erasedRows(rows, t)); err != nil {
		return err
	}
	a.printNext(next)
	if err := errors.Join(a.printWorkflow(t.Workflow), a.printChildren(t.Family)); err != nil || a.Output == command.JSON {
		return err
	}
	a.Summarize("")
	return a.Print(nil, nil, claimDetails(t))
}

// claimDetails returns the rows that an operator seldom needs. Most have no meaning after an erase.
func claimDetails(t tasks.Task) fields {
	s, c := t.Stored, &t.Stored.Claim
	rows := fields{{"claim", plain(c.ID)}, {"run", strconv.Itoa(c.Run)}, {"age", s.Age.Round(time.Second).String()}}
	if c.Erasure == nil {
		rows.add("lease", leaseState(t))
		rows.add("idempotent", idempotence(t))
		rows.add("first call", formatTime(c.Pending.FirstCallAt))
		rows.add("starts", strconv.Itoa(c.Starts))
		if c.Result != nil {
			rows.add("digest", c.Result.Digest)
		}
		for _, attempt := range c.Attempts {
			rows.add("attempt", fmt.Sprintf("fence %d  %s  %s  %s", attempt.Fence, formatTime(attempt.At), attempt.Owner, attempt.End)+detail(attempt.Wait))
		}
		rows.add("fence", strconv.FormatInt(c.Fence, 10))
		rows.add("owner", c.Owner)
	}
	rows.add("etag", string(s.ETag))
	return rows
}

func labelRows(labels map[string]string) (rows fields) {
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		rows.add("label", name+"="+labels[name])
	}
	return rows
}

func idempotence(t tasks.Task) string {
	c := &t.Stored.Claim
	if c.Workflow != nil {
		return "declared by each step"
	}
	for _, step := range c.Plan.Steps {
		if step.AtLeastOnce {
			return "false: a call is declared at least once"
		}
	}
	return strconv.FormatBool(c.Plan.Idempotent)
}

// shownEffect returns the effect to print for a claim. A workflow that merely sleeps or waits is not shown as "partial".
func shownEffect(t tasks.Task) string {
	c := &t.Stored.Claim
	if c.Children.Open > 0 && c.Erasure == nil {
		return "each child has its own"
	}
	if w := c.WaitingFor(); w != nil && tasks.IsSuspension(w.Reason) && t.Effect == journal.EffectPartial {
		return "steps applied so far"
	}
	return t.Effect
}

// facts returns the rows of a claim that depend on its dead letters and relatives.
func (t namedTask) facts() fields {
	rows := factRows(t.Sent, t.Expected)
	rows.addIfSet("resolved", deadletter.ResolveReason(&t.Stored.Claim))
	if o := t.Offers; o.Verdict != "" {
		rows.add("replay", o.Verdict+detail(o.Why))
	}
	for _, w := range t.Warnings {
		rows.add("warning", w)
	}
	if p := t.Family.Parent; p != nil {
		rows.add("parent", strings.TrimSpace(p.Key+" "+p.Status)+": "+commandLine("get", []string{p.Claim}, t.sourceFlags))
	}
	if h := t.Family.Holder; h != nil {
		name := "holder"
		if h.InLine {
			name = "behind"
		}
		rows.add(name, h.String()+": "+t.command(advice.ShowHolder(*h, advice.Optional)))
	}
	return rows
}
