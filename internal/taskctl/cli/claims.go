package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/taskctl/command"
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
			if err := checkID(args[0]); err != nil {
				return err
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
			return a.showClaim(stored, operator.Family{}, nil)
		},
	}
}

func addMessageType(c *cobra.Command, messageType *string) {
	c.Flags().StringVar(messageType, "message-type", "", "on an existing queue: the message's own type, such as its Subject, or the result of the worker's -type-from; not the handler's name (needed to select one of several types with the key)")
}

var (
	errNoClaim       = errors.New("no claim exists")
	errSeveralClaims = errors.New("several claims, or only receipts")
)

// withClaim finds the claim of an existing queue's task by its key or claim id, and passes it to the callback.
// The key may instead match several claims, or a receipt. withClaim then prints the matches if the parameter
// list is true, and otherwise fails.
func (t *target) withClaim(ctx context.Context, key, messageType string, list bool, use func(claim.Stored) error) error {
	a := t.app
	op, err := t.openStore(ctx)
	if err != nil {
		return err
	}
	found, err := a.recordsOfKey(ctx, t.db, op, key, messageType)
	if list && err == nil {
		a.noteDeadStarts(ctx, found, func(string) claimSource { return t.claimSource() })
	}
	untyped := slices.IndexFunc(found, func(f operator.Found) bool { return f.Claim != nil && f.Type == "" && f.Key == key })
	switch {
	case err != nil:
		return command.EndpointError(a.Endpoint, err)
	case len(found) == 0 && messageType != "":
		return command.Failed(fmt.Errorf("%w for consumer %q, message type %q and key %q", errNoClaim, op.ConsumerName(), messageType, key), "copy the key from the KEY column of "+t.listCommand()+
			", and check --consumer and --message-type (the message's own type or the result of -type-from, not the worker's -type; omit it to search every type); otherwise the message has not run, or its claim has expired")
	case len(found) == 0:
		return command.Failed(fmt.Errorf("%w for consumer %q and key %q", errNoClaim, op.ConsumerName(), key),
			"check the key and --consumer; if only an earlier release has used the message's type, pass that as --message-type; for a child's name or another consumer's claim id, use taskctl find; otherwise the message has not run, or its claim has expired")
	case len(found) == 1 && found[0].Claim != nil:
		return use(*found[0].Claim)
	case untyped >= 0: // prefer the claim without a type, because no value of --message-type could select it
		fmt.Fprintln(a.Stderr, "warning: messages with a type have this key too: taskctl find lists them")
		return use(*found[untyped].Claim)
	case !list:
		return command.Failed(fmt.Errorf("the key %q has %w", key, errSeveralClaims), "pass a claim id, which "+commandLine("find", []string{key})+" shows")
	}
	return a.printMatches(keyMatches{Messages: foundRecords(ctx, t.db, op.Fleet.Now, found), Complete: true})
}

// recordsOfKey returns the consumer's claims and receipts that have the given key. It first tries key as a claim
// id.
func (a *app) recordsOfKey(ctx context.Context, db *cosmos.Database, op *operator.Operator, key, messageType string) ([]operator.Found, error) {
	if message.CheckExecutionID(key) == nil {
		stored, err := db.Claims().Record(key).Read(ctx)
		if origin := stored.Claim.Origin; err == nil && origin != nil && origin.Consumer == op.ConsumerName() {
			return []operator.Found{{Claim: &stored}}, nil
		} else if err != nil && !errors.Is(err, message.ErrNotFound) {
			return nil, err
		}
	}
	if operator.IsChildKey(key) { // whatever the message type is
		child, err := operator.FindRelative(ctx, db.Finder().Claim, key)
		if err != nil || child != nil && child.Claim.Origin.Consumer == op.ConsumerName() {
			return []operator.Found{{Claim: child}}, err
		}
	}
	if messageType == "" {
		return operator.Find(ctx, db.Finder(), setupsOf(op.Fleet, op.ConsumerName()), key)
	}
	stored, err := op.Claim(ctx, messageType, key)
	// For a message without a type, taskctl's TYPE column shows the handler's name. The operator may have
	// copied that name into --message-type, so also try the key without a type.
	if errors.Is(err, message.ErrNotFound) {
		if stored, err = op.Claim(ctx, "", key); errors.Is(err, message.ErrNotFound) || err == nil && stored.Claim.TaskType != messageType {
			return nil, nil
		} else if err == nil {
			fmt.Fprintf(a.Stderr, "warning: %q is this claim's handler; its message had no type, so omit --message-type\n", messageType)
		}
	}
	return []operator.Found{{Claim: &stored}}, err
}

// setupsOf returns the configurations that the consumer's workers have registered. It adds a default configuration
// for the claims of workers that have no registration.
func setupsOf(fleet registry.Fleet, consumer string) []registry.Setup {
	return append(slices.DeleteFunc(fleet.Everywhere().Setups(), func(s registry.Setup) bool { return s.Consumer != consumer }), registry.Setup{Consumer: consumer})
}

func leaseState(s claim.Stored) string {
	lease := time.Duration(s.Claim.LeaseSeconds) * time.Second
	switch {
	case s.Claim.Status != claim.StatusInProgress:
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
func (a *app) showClaim(s claim.Stored, family operator.Family, next []string, facts ...[]string) error {
	c, paint := s.Claim, command.Painter(a.Stdout, a.Env)
	var rows fields
	if c.Origin != nil {
		rows.add("key", c.Origin.Key)
	}
	rows.add("type", c.TaskType)
	rows = append(rows, []string{"status", paint(colourOf(execution.Status(c.Status.Name())), plain(c.Status.Name()))})
	rows.addIfSet("effect", shownEffect(&c))
	// Only a non-idempotent call sets CallStarted. It is shown only while the claim is in progress, because it means
	// nothing once a result is recorded.
	if c.Status == claim.StatusInProgress && c.Pending.CallStarted {
		rows.add("call", "started, with no result recorded yet")
	}
	notBefore := "not before"
	if w := c.WaitingFor(); w != nil {
		notBefore = untilLabel(w.Reason, notBefore)
		rows.add("waiting", describeWait(w.Reason, currentCause(w, family)))
	}
	if until := c.WaitsUntil(); !until.IsZero() && c.Status == claim.StatusInProgress {
		rows.add(notBefore, formatTime(until))
	}
	if c.Result != nil {
		rows.add("result", c.Result.Ref)
	}
	if c.Failure != nil {
		label := "failure"
		if c.Rejected() {
			label = "rejected"
		} else if c.Status != claim.StatusFailed {
			label = "earlier failure"
		}
		rows.add(label, fmt.Sprintf("%s, effect: %s: %s", c.Failure.Reason, c.Failure.Outcome, c.Failure.Description))
	}
	if r := c.Cancellation; r != nil && c.Status != claim.StatusCompleted {
		label := "cancelled"
		if c.DoneElsewhere() {
			label = claim.LabelDoneElsewhere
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
	view := operator.ViewOf(s, family)
	if err := a.Print(view, nil, erasedRows(rows, c.Erasure)); err != nil {
		return err
	}
	a.printNext(next)
	if err := errors.Join(a.printWorkflow(view.Workflow), a.printChildren(family)); err != nil || a.Output == command.JSON {
		return err
	}
	a.Summarize("")
	return a.Print(nil, nil, claimDetails(s))
}

// claimDetails returns the rows that an operator seldom needs. Most have no meaning after an erase.
func claimDetails(s claim.Stored) fields {
	c := &s.Claim
	rows := fields{{"claim", plain(c.ID)}, {"run", strconv.Itoa(c.Run)}, {"age", s.Age.Round(time.Second).String()}}
	if c.Erasure == nil {
		rows.add("lease", leaseState(s))
		rows.add("idempotent", idempotence(c))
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

func idempotence(c *claim.Claim) string {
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
