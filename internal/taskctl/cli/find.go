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

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/executions"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
)

// keyMatches is what taskctl find prints as JSON.
type keyMatches struct {
	Executions []tasks.ExecutionRow `json:"executions"`
	Messages   []queues.FoundView   `json:"messages"`
	Complete   bool                 `json:"complete"` // every source was searched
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
	t := &target{app: a, readsClaims: true, everywhere: true}
	return t.runEach(c,
		func(c *cobra.Command, args []string) error {
			return a.findKey(c.Context(), args[0], callers, messageTypes)
		},
		func(c *cobra.Command, args []string) error { return t.findKey(c.Context(), args[0], messageTypes) })
}

// findKey searches for a key among the tasks of one existing queue, even if no worker of that queue is
// registered.
func (t *target) findKey(ctx context.Context, key string, messageTypes []string) error {
	a := t.app
	queue, err := t.open(ctx)
	if err != nil {
		return err
	}
	found, err := a.findWithChildren(ctx, queue.Records, queues.SetupsOf(queue.Fleet, queue.ConsumerName()), key, messageTypes)
	if err != nil {
		return err
	}
	own := func(string) flaggedSource { return flaggedSource{queue, t.flags()} }
	f := keyMatches{Messages: viewsOf(ctx, found, own), Complete: true}
	if err := a.printMatches(f); err != nil {
		return err
	}
	if len(found) == 0 {
		return withNext(nothingStored(key, t.flags(), ""), nextIfWaiting(ctx, key, own("")))
	}
	a.printNextOfMatches(ctx, f, own)
	return nil
}

// printClaims lists the claims and receipts of a key that names no single task.
func (t *target) printClaims(ctx context.Context, ref tasks.Ref) error {
	found, err := t.queue.Search(ctx, ref)
	if err != nil {
		return err
	}
	return t.app.printMatches(keyMatches{Messages: viewsOf(ctx, found, func(string) flaggedSource { return flaggedSource{Source: t.queue} }), Complete: true})
}

// flaggedSource is a source with the flags that select it in a command.
type flaggedSource struct {
	*queues.Source
	flags string
}

// viewsOf describes the results of a search, and notes which started tasks have a dead letter.
func viewsOf(ctx context.Context, found []queues.Found, sourceOf func(consumer string) flaggedSource) []queues.FoundView {
	if len(found) == 0 {
		return nil
	}
	for _, f := range found {
		if f.Claim != nil {
			sourceOf(f.Consumer).NoteDeadStarts(ctx, f.Claim)
		}
	}
	first := sourceOf(found[0].Consumer)
	return queues.ViewsOf(ctx, first.Records, first.Fleet.Now, found)
}

// nextIfWaiting returns the advice on a key that was not found, whose message may still be waiting in one of the sources.
func nextIfWaiting(ctx context.Context, key string, sources ...flaggedSource) (lines []string) {
	if len(sources) == 0 {
		return nil
	}
	facts, _ := sources[0].Records.Circumstances(ctx) // after an error, the advice only lacks the pauses
	for _, source := range sources {
		for _, line := range (namedTask{advice.OfKey(ctx, key, source.Source, facts.Types), key, source.flags}).next() {
			if !slices.Contains(lines, line) { // one pause covers its type in every source
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// sourcesByConsumer returns a function that returns the source which a consumer's workers have registered.
func (a *app) sourcesByConsumer(db *cosmos.Database, fleet registry.Fleet) func(consumer string) flaggedSource {
	return func(consumer string) flaggedSource {
		setup := queues.SetupsOf(fleet, consumer)[0]
		return flaggedSource{a.registeredSource(db, fleet, setup), sourceOf(setup).Flags()}
	}
}

// registeredSources returns the existing queues and subscriptions whose workers have registered.
func (a *app) registeredSources(db *cosmos.Database, fleet registry.Fleet) (sources []flaggedSource) {
	for _, path := range fleet.Sources() {
		if current := fleet.Current(path); len(current) > 0 && current[0].Standalone() {
			sources = append(sources, flaggedSource{a.registeredSource(db, fleet, current[0].Setup), sourceOf(current[0].Setup).Flags()})
		}
	}
	return sources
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
	var rows []tasks.ExecutionRow
	apiErr, defaultURL := errNoOrchestratorURL, a.OrchestratorURL == defaultOrchestratorURL
	// The default orchestrator URL is local, so it is queried only if the database is local too.
	if _, localStore := process.OnLoopback(a.Endpoint); localStore || !defaultURL {
		rows, apiErr = a.findExecutions(ctx, key, callers)
	}
	db, fleet, messages, storeErr := a.findMessages(ctx, key, messageTypes)
	if errors.Is(apiErr, errNoOrchestratorURL) || defaultURL && isUnreachable(apiErr) && storeErr == nil {
		apiErr = withoutOrchestrator(fleet)
	}
	f := keyMatches{Executions: rows, Messages: messages, Complete: apiErr == nil && storeErr == nil}
	for i, err := range []error{apiErr, storeErr} {
		if err != nil {
			fmt.Fprintf(a.Stderr, "warning: %s not searched: %s\n", []string{"executions", "existing queues"}[i], plain(err.Error()))
		}
	}
	if err := a.printMatches(f); err != nil || len(f.Executions)+len(f.Messages) > 0 {
		a.printNextOfMatches(ctx, f, a.sourcesByConsumer(db, fleet))
		return err
	}
	var waiting []string
	if storeErr == nil {
		waiting = nextIfWaiting(ctx, key, a.registeredSources(db, fleet)...)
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
func (a *app) findExecutions(ctx context.Context, key string, callers []string) ([]tasks.ExecutionRow, error) {
	if len(key) > executions.MaxKey {
		return nil, nil
	}
	l, err := a.executions.List(ctx, tasks.Filter{Key: key, Callers: callers, Details: true, Limit: maxList})
	if err != nil || message.CheckExecutionID(key) != nil || slices.ContainsFunc(l.Executions, func(r tasks.ExecutionRow) bool { return r.ExecutionID == key }) {
		return l.Executions, a.apiError(err)
	}
	t, err := a.executions.Find(ctx, tasks.Ref{ID: key}, tasks.Alone)
	if err == nil {
		l.Executions = append(l.Executions, t.ExecutionRow())
	} else if tasks.KindOf(err) == tasks.NotFound {
		err = nil
	}
	return l.Executions, a.apiError(err)
}

func (a *app) findMessages(ctx context.Context, key string, messageTypes []string) (db *cosmos.Database, fleet registry.Fleet, _ []queues.FoundView, err error) {
	db, err = a.OpenStore()
	if err != nil {
		return db, fleet, nil, err
	}
	_, localStore := process.OnLoopback(a.Endpoint)
	if _, localAPI := process.OnLoopback(a.OrchestratorURL); localStore && !localAPI {
		return db, fleet, nil, command.Usage(errors.New("the orchestrator is remote, but --cosmos-endpoint is the local emulator"), "set --cosmos-endpoint to search existing queues too")
	}
	var found []queues.Found
	if fleet, err = db.Fleet(ctx); err == nil {
		found, err = a.findWithChildren(ctx, db.Finder(), fleet.Everywhere().Setups(), key, messageTypes)
	}
	return db, fleet, viewsOf(ctx, found, a.sourcesByConsumer(db, fleet)), command.EndpointError(a.Endpoint, err)
}

func (a *app) printMatches(f keyMatches) error {
	if a.Output == command.JSON {
		return a.Print(f, nil, nil)
	}
	if len(f.Executions) > 0 {
		if err := a.showList(tasks.Page{Executions: f.Executions}); err != nil || len(f.Messages) == 0 {
			return err
		}
		a.Summarize("")
	}
	var rows [][]string
	for _, m := range f.Messages {
		rows = append(rows, append([]string{a.keyOrID(m.Key, "-"), plain(m.Consumer), plain(cmp.Or(m.Type, "-"))}, outcomeOf(m)...))
	}
	if len(rows) == 0 {
		return nil
	}
	return a.Print(nil, []string{"KEY", "CONSUMER", "TYPE", "STATUS", "AGE", "RECORD", "DETAIL"}, rows)
}

// outcomeOf returns the record's cells for the status, age, record and detail columns of "taskctl find".
func outcomeOf(r queues.FoundView) []string {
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
	if effect := r.Task.Effect; effect != "" {
		facts = append(facts, "effect: "+effect)
	}
	switch waiting := advice.Of(r.Task).Waiting; {
	case c.Expired():
		if c.DoneElsewhere() {
			facts = append(facts, tasks.LabelDoneElsewhere)
		}
		facts = append(facts, expiredNote)
	case c.Erasure != nil:
		facts = append(facts, "erased "+describeErasure(r.Task), unsweptNote)
	case c.DoneElsewhere():
		facts = append(facts, tasks.LabelDoneElsewhere+detail(c.Cancellation.Reason))
	case c.Result != nil:
		facts[0] += detail(c.Result.Ref)
	case r.Task.Status == tasks.Failed && c.Failure != nil:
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
	case c.Waiting != nil && c.Waiting.Reason == tasks.WaitDeadLettered:
		facts = append(facts, describeWait(c.Waiting.Reason, c.Waiting.Description))
	case !r.Overdue.IsZero():
		facts = append(facts, "overdue since "+formatTime(r.Overdue))
	case waiting != nil && waiting.Reason == tasks.WaitRetrying && c.Unstarted():
		facts = append(facts, "retrying, unless its message has expired"+detail(waiting.Description))
	case waiting != nil:
		facts = append(facts, describeWait(waiting.Reason, waiting.Description))
	}
	return []string{plain(c.Status.Name()), r.Task.Stored.Age.Truncate(time.Second).String(), "claim " + plain(c.ID), truncate(plain(strings.Join(facts, "; ")), 200)}
}
