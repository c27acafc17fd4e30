package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/operate/advice"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/service/process"
	"oneeffect/internal/taskctl/command"
)

// keyMatches is what taskctl find prints as JSON.
type keyMatches struct {
	Executions []api.Row     `json:"executions"`
	Messages   []foundRecord `json:"messages"`
	Complete   bool          `json:"complete"` // every source was searched
}

// foundRecord is the claim or receipt of a message of an existing queue.
type foundRecord struct {
	Key        string           `json:"key"`
	Consumer   string           `json:"consumer"`
	Type       string           `json:"type,omitzero"`
	Claim      *claim.Claim     `json:"claim,omitzero"`
	AgeSeconds int64            `json:"ageSeconds,omitzero"`   // the time since the claim's last write
	Overdue    time.Time        `json:"overdueSince,omitzero"` // if the claim is overdue, when its message was due
	Container  string           `json:"container,omitzero"`
	Entity     string           `json:"entity,omitzero"`
	Receipt    *receipt.Receipt `json:"receipt,omitzero"`

	circumstances claim.Circumstances // when the record was read, and the pauses and outages
}

func (r foundRecord) stored() claim.Stored {
	return claim.Stored{Claim: *r.Claim, Age: time.Duration(r.AgeSeconds) * time.Second}
}

func (a *app) find() *cobra.Command {
	var callers, messageTypes []string
	c := &cobra.Command{
		Use: "find KEY", Short: "Show what happened to a business key, and what to do next", Args: cobra.ExactArgs(1),
		Long: `Show the executions that were submitted under an idempotency key, and the claims and
receipts that the registered workers of existing queues have stored under it. The key
must match exactly, and may have any age. It may also be the name of a workflow's children.
For a failed task of an existing queue, find then peeks at the dead letters for a
corrected message.

A source that cannot be searched is a warning if another has the key. --queue, or
--topic and --subscription, limit the search to that source.`,
		Example: `  taskctl find order-5004`,
		PreRunE: func(_ *cobra.Command, args []string) error {
			if args[0] == "" {
				return command.Usage(errors.New("the key is empty"), "give the whole key, such as order-5004")
			}
			return nil
		},
	}
	c.Flags().StringArrayVar(&callers, "caller", nil, callerUsage)
	c.Flags().StringArrayVar(&messageTypes, "message-type", nil, messageTypeUsage)
	t := &target{app: a}
	return t.run(c,
		func(c *cobra.Command, args []string) error {
			return a.findKey(c.Context(), args[0], callers, messageTypes)
		},
		func(c *cobra.Command, args []string) error { return t.findKey(c.Context(), args[0], messageTypes) })
}

// findKey searches for a key among the tasks of one existing queue, even if no worker of that queue is
// registered.
func (t *target) findKey(ctx context.Context, key string, messageTypes []string) error {
	a := t.app
	op, err := t.openStore(ctx)
	if err != nil {
		return err
	}
	found, err := a.findWithChildren(ctx, t.db.Finder(), setupsOf(op.Fleet, op.ConsumerName()), key, messageTypes)
	if err != nil {
		return command.EndpointError(a.Endpoint, err)
	}
	a.noteDeadStarts(ctx, found, func(string) claimSource { return t.claimSource() })
	f := keyMatches{Messages: foundRecords(ctx, t.db, op.Fleet.Now, found), Complete: true}
	if err := a.printMatches(f); err != nil {
		return err
	}
	if len(found) == 0 {
		source := t.claimSource()
		source.operator.Consumer = op.ConsumerName()
		return withNext(nothingStored(key, t.flags(), ""), nextIfWaiting(ctx, key, source))
	}
	a.printNextOfMatches(ctx, f, func(string) claimSource { return t.claimSource() })
	return nil
}

// nextIfWaiting returns the advice on a key that was not found, whose message may still be waiting in one of the sources.
func nextIfWaiting(ctx context.Context, key string, sources ...claimSource) (lines []string) {
	if len(sources) == 0 {
		return nil
	}
	states, _ := sources[0].db.Types().States(ctx) // after an error, the advice only lacks the pauses
	for _, source := range sources {
		for _, line := range source.namedKey(ctx, key, states).next() {
			if !slices.Contains(lines, line) { // one pause covers its type in every source
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// registeredSources returns the existing queues and subscriptions whose workers have registered.
func registeredSources(db *cosmos.Database, fleet registry.Fleet) (sources []claimSource) {
	for _, path := range fleet.Sources() {
		if current := fleet.Current(path); len(current) > 0 && current[0].Standalone() {
			source := sourceOf(current[0].Setup)
			s := claimSourceOf(db, source, fleet, source.Flags())
			s.operator.Consumer = current[0].Consumer
			sources = append(sources, s)
		}
	}
	return sources
}

// sourcesByConsumer returns a function that describes the source which a consumer's workers have registered.
func sourcesByConsumer(db *cosmos.Database, fleet registry.Fleet) func(consumer string) claimSource {
	return func(consumer string) claimSource {
		source := sourceOf(setupsOf(fleet, consumer)[0])
		return claimSourceOf(db, source, fleet, source.Flags())
	}
}

// withNext adds lines to the advice of an error, and keeps its exit code.
func withNext(err error, lines []string) error {
	if e, ok := errors.AsType[*command.Error](err); ok {
		for _, line := range lines {
			e.Next += "\nnext: " + plain(line)
		}
	}
	return err
}

// nothingStored returns the error for a key that the search did not find. The error suggests a command that searches
// the dead letters for the key. sourceFlags, such as --queue, are part of that command. otherSources lists the
// flags for other queues or subscriptions to try.
func nothingStored(key, sourceFlags, otherSources string) error {
	list := listByKey(key, sourceFlags)
	if otherSources != "" {
		list += " (for an existing queue, add " + otherSources + ")"
	}
	return command.Failed(fmt.Errorf("not found: nothing is stored under the key %q", key), "check the spelling; an unsent row of oneeffect_outbox has no record, nor has a message that is still queued or was dead-lettered unprocessed: see "+
		list+"; data of an earlier release may need --caller or --message-type")
}

// listByKey returns the command line that lists the dead letters with a key.
func listByKey(key, sourceFlags string) string {
	filter := "--key=" + shellWord(key)
	if key == "" || plain(key) != key { // the key is unknown, or has unprintable characters
		filter = "--key KEY"
	}
	return commandLine("dead-letters list", nil, sourceFlags, filter)
}

const messageTypeUsage = "the message's own type, such as its Subject, if no worker has recorded that type; not the handler's name"

func (a *app) findKey(ctx context.Context, key string, callers, messageTypes []string) error {
	var executions []api.Row
	apiErr, defaultURL := errNoOrchestratorURL, a.OrchestratorURL == defaultOrchestratorURL
	// The default orchestrator URL is local, so it is queried only if the database is local too.
	if _, localStore := process.OnLoopback(a.Endpoint); localStore || !defaultURL {
		executions, apiErr = a.findExecutions(ctx, key, callers)
	}
	db, fleet, messages, storeErr := a.findMessages(ctx, key, messageTypes)
	if errors.Is(apiErr, errNoOrchestratorURL) || defaultURL && isUnreachable(apiErr) && storeErr == nil {
		apiErr = withoutOrchestrator(fleet)
	}
	f := keyMatches{Executions: executions, Messages: messages, Complete: apiErr == nil && storeErr == nil}
	for i, err := range []error{apiErr, storeErr} {
		if err != nil {
			fmt.Fprintf(a.Stderr, "warning: %s not searched: %s\n", []string{"executions", "existing queues"}[i], plain(err.Error()))
		}
	}
	if err := a.printMatches(f); err != nil || len(f.Executions)+len(f.Messages) > 0 {
		a.printNextOfMatches(ctx, f, sourcesByConsumer(db, fleet))
		return err
	}
	var waiting []string
	if storeErr == nil {
		waiting = nextIfWaiting(ctx, key, registeredSources(db, fleet)...)
	}
	if errors.Is(apiErr, errNoOrchestratorURL) && storeErr != nil {
		return storeErr
	}
	if apiErr != nil && waiting != nil {
		waiting = slices.Insert(waiting, 0, fmt.Sprintf("not found: no existing queue has a record of the key %q; for a dead letter without one, see %s",
			key, listByKey(key, "")+" (add "+sourceChoices(fleet)+")"))
	}
	return withNext(cmp.Or(apiErr, storeErr, nothingStored(key, "", sourceChoices(fleet))), waiting)
}

var errNoOrchestratorURL = errors.New("--orchestrator-url is not set")

// withoutOrchestrator returns why a search of Cosmos DB alone, without the orchestrator's API, would be
// incomplete. It returns nil if such a search is complete.
func withoutOrchestrator(fleet registry.Fleet) error {
	switch {
	case len(fleet.Registrations) == 0:
		return command.Failed(fmt.Errorf("%w, and no worker is registered in the database", errNoOrchestratorURL),
			"for an existing queue, check --cosmos-database or add --queue; for executions, set --orchestrator-url")
	case slices.ContainsFunc(fleet.Setups(), func(s registry.Setup) bool { return !s.Standalone() }):
		return command.Failed(errNoOrchestratorURL, "set it to search the executions too")
	}
	return nil
}

// findExecutions returns the executions that were submitted under key, and also the execution whose id equals key.
func (a *app) findExecutions(ctx context.Context, key string, callers []string) ([]api.Row, error) {
	if len(key) > maxKey {
		return nil, nil
	}
	l, err := a.listPages(ctx, client.ListOptions{Key: key, Callers: callers, Details: true}, maxList)
	if err != nil || checkID(key) != nil || slices.ContainsFunc(l.Executions, func(r api.Row) bool { return r.ExecutionID == key }) {
		return l.Executions, err
	}
	e, err := a.api.Get(ctx, key)
	if errors.Is(err, client.ErrNotFound) {
		return l.Executions, nil
	} else if err != nil {
		return l.Executions, a.apiError(err)
	}
	v, err := decode[api.View](a, e.Response.Body)
	row := api.Row{Summary: execution.Stored{Execution: v.Execution, ETag: execution.ETag(e.Response.ETag)}.Summary()}
	row.Waiting = v.Waiting
	return append(l.Executions, row), err
}

func (a *app) findMessages(ctx context.Context, key string, messageTypes []string) (db *cosmos.Database, fleet registry.Fleet, _ []foundRecord, err error) {
	db, err = a.OpenStore()
	if err != nil {
		return db, fleet, nil, err
	}
	_, localStore := process.OnLoopback(a.Endpoint)
	if _, localAPI := process.OnLoopback(a.OrchestratorURL); localStore && !localAPI {
		return db, fleet, nil, command.Usage(errors.New("the orchestrator is remote, but --cosmos-endpoint is the local emulator"), "set --cosmos-endpoint to search existing queues too")
	}
	var found []operator.Found
	if fleet, err = db.Fleet(ctx); err == nil {
		found, err = a.findWithChildren(ctx, db.Finder(), fleet.Everywhere().Setups(), key, messageTypes)
		a.noteDeadStarts(ctx, found, sourcesByConsumer(db, fleet))
	}
	return db, fleet, foundRecords(ctx, db, fleet.Now, found), command.EndpointError(a.Endpoint, err)
}

// foundRecords converts search results for printing. It reads no queue, so a claim that it shows as overdue may
// still have a queued or dead-lettered message.
func foundRecords(ctx context.Context, db *cosmos.Database, now time.Time, found []operator.Found) (records []foundRecord) {
	c := claim.Circumstances{Now: now}
	if slices.ContainsFunc(found, func(f operator.Found) bool { return f.Claim != nil && f.Claim.Claim.Status == claim.StatusInProgress }) {
		c.Types, _ = db.Types().States(ctx) // if the pauses cannot be read, a paused task may be shown as overdue
	}
	for _, f := range found {
		r := foundRecord{Key: strings.ToValidUTF8(f.Key, "\uFFFD"), Consumer: f.Consumer, Type: f.Type, Container: f.Container, Entity: f.Entity, Receipt: f.Receipt, circumstances: c}
		if f.Claim != nil {
			r.Claim, r.AgeSeconds = &f.Claim.Claim, int64(f.Claim.Age/time.Second)
			if due, overdue := f.Claim.Overdue(c); overdue {
				r.Overdue = due.UTC().Truncate(time.Second)
			}
		}
		records = append(records, r)
	}
	return records
}

func (a *app) printMatches(f keyMatches) error {
	if a.Output == command.JSON {
		return a.Print(f, nil, nil)
	}
	if len(f.Executions) > 0 {
		if err := a.showList(listing{Executions: f.Executions}); err != nil || len(f.Messages) == 0 {
			return err
		}
		a.Summarize("")
	}
	var rows [][]string
	for _, m := range f.Messages {
		rows = append(rows, append([]string{a.keyOrID(m.Key, "-"), plain(m.Consumer), plain(cmp.Or(m.Type, "-"))}, m.outcome()...))
	}
	if len(rows) == 0 {
		return nil
	}
	return a.Print(nil, []string{"KEY", "CONSUMER", "TYPE", "STATUS", "AGE", "RECORD", "DETAIL"}, rows)
}

// outcome returns the record's cells for the status, age, record and detail columns of "taskctl find".
func (r foundRecord) outcome() []string {
	c := r.Claim
	var repairOf string // for a repaired event: the key and entity that it had before the repair
	if c == nil && r.Receipt.RepairOf != nil {
		repairOf = fmt.Sprintf(" (original: %s in %s)", strings.TrimSpace(r.Receipt.RepairOf.Key), r.Receipt.RepairOf.Entity)
	}
	if c == nil && r.Receipt.ReplacedBy != nil {
		return []string{"replaced", "-", plain("mark in " + r.Container), plain(fmt.Sprintf("%s, no effect: a repair moved it to %s%s", r.Entity, r.Receipt.ReplacedBy.Entity, repairOf))}
	}
	if c == nil {
		return []string{plain(string(r.Receipt.Outcome)), "-", plain("receipt in " + r.Container), plain(fmt.Sprintf("%s, version %d%s", r.Entity, r.Receipt.Version, repairOf))}
	}
	var facts []string
	if effect := c.ReportedEffect(); effect != "" {
		facts = append(facts, "effect: "+effect)
	}
	switch waiting := advice.OfClaim(r.stored(), advice.Letters{}, advice.Source{Circumstances: r.circumstances}).Waiting; {
	case c.Erasure != nil:
		facts = append(facts, "erased "+describeErasure(c.Erasure), unsweptNote)
	case c.DoneElsewhere():
		facts = append(facts, claim.LabelDoneElsewhere+detail(c.Cancellation.Reason))
	case c.Result != nil:
		facts[0] += detail(c.Result.Ref)
	case c.Status == claim.StatusFailed && c.Failure != nil:
		if queued := c.QueuedRun(); queued != nil {
			facts = append(facts, "a "+queued.Reason+" was sent, and has not started")
		} else if c.Discarded() {
			facts = append(facts, "an operator discarded its dead letter")
		}
		for _, s := range c.Unconsumed() {
			facts = append(facts, fmt.Sprintf("signal %q is stored", s.Name))
		}
		facts = append(facts, c.Failure.Reason+detail(c.Failure.Description))
	case c.Rejected():
		facts = append(facts, "rejected", c.Failure.Reason+detail(c.Failure.Description))
	case c.Waiting != nil && c.Waiting.Reason == operator.WaitDeadLettered:
		facts = append(facts, describeWait(c.Waiting.Reason, c.Waiting.Description))
	case !r.Overdue.IsZero():
		facts = append(facts, "overdue since "+formatTime(r.Overdue))
	case waiting != nil && waiting.Reason == claim.WaitRetrying && c.Unstarted():
		facts = append(facts, "retrying, unless its message has expired"+detail(waiting.Description))
	case waiting != nil:
		facts = append(facts, describeWait(waiting.Reason, waiting.Description))
	}
	return []string{plain(c.Status.Name()), r.stored().Age.String(), "claim " + plain(c.ID), truncate(plain(strings.Join(facts, "; ")), 200)}
}
