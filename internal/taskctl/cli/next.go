package cli

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"oneeffect/client"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/operate/advice"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/deadletter"
	"oneeffect/internal/queue/decoder"
	"oneeffect/internal/service/process"
	"oneeffect/internal/service/telemetry"
	"oneeffect/internal/taskctl/command"
)

// namedTask is a task with the arguments that select it in a command.
type namedTask struct {
	advice.Situation
	name, sourceFlags string
}

// reasonFlag ends a suggested command. The operator replaces <TEXT>. The angle brackets make a shell reject a
// command that was pasted without an edit, such as an assertion that no operator has checked.
const reasonFlag = "--reason <TEXT>"

// next returns the advice on the task: its explanation, then a line for each step that the situation calls for.
func (t namedTask) next() []string { return append(t.Explanation(), t.steps()...) }

// steps returns a line for each step that is not optional. A command is always last on its line.
func (t namedTask) steps() (lines []string) {
	for _, step := range t.Advise() {
		if step.When != advice.Optional {
			lines = append(lines, step.Describe(t.command(step)))
		}
	}
	return lines
}

// optionalCancel returns the line for a cancel that is possible, although no step calls for it.
func (t namedTask) optionalCancel() []string {
	for _, step := range t.Advise() {
		if step.Do == advice.Cancel && step.When == advice.Optional {
			if step.When = advice.NoLongerWanted; t.AwaitedByParent() {
				step.When = advice.ChildGivenUp
			}
			return []string{step.Describe(t.command(step))}
		}
	}
	return nil
}

// command returns the command line that takes a step, or "" if taskctl cannot take it.
func (t namedTask) command(s advice.Step) string {
	args, flags := []string{cmp.Or(s.Task, t.name)}, []string{t.sourceFlags}
	if s.Letters != nil {
		args, flags = nil, []string{"--sequence " + strings.Join(s.Letters, ","), t.sourceFlags}
	}
	line := func(name string, more ...string) string { return commandLine(name, args, append(flags, more...)...) }
	switch s.Do {
	case advice.Signal:
		args = append(args, s.Signal, "VALUE")
		return line("signal", "--idempotency-key "+s.Key)
	case advice.Wake:
		args = append(args, s.Signal)
		return line("signal", "--repeat="+shellWord(s.SignalID))
	case advice.Pause:
		return commandLine("pause", []string{t.Type}, reasonFlag)
	case advice.Resume:
		return commandLine("resume", []string{t.Type})
	case advice.Replay:
		return line("dead-letters replay", when(s.NewKey, "--new-key"), when(s.ForgetSignals, "--forget-signals"), reasonFlag)
	case advice.Assert: // the ID of a dead letter names its run
		return line("dead-letters replay", "--assert-not-applied", when(s.NewKey, "--new-key"), when(s.Letters == nil, "--run "+strconv.Itoa(s.Run)), reasonFlag)
	case advice.LookUp:
		return line("dead-letters replay", "--if-not-found", reasonFlag)
	case advice.Repair:
		return line("dead-letters replay", "--payload '@FILE'", when(s.ForgetSignals, "--forget-signals"), reasonFlag)
	case advice.Resolve:
		ref := cmp.Or(shellWord(printableOr(s.ResultRef, "")), "<REF>")
		return line("resolve", when(s.Step != "", "--step "+shellWord(s.Step)), when(s.All, "--all"), "--result-ref "+ref, when(s.NeedsValue, "--value VALUE"), reasonFlag)
	case advice.Cancel:
		args[0] = printableOr(args[0], "KEY")
		return line("cancel", when(s.Asserted, "--assert-not-applied --run "+strconv.Itoa(s.Run)),
			when(s.Early, "--early"), when(s.Early || s.MessageType != "", messageTypeFlag(s.Args)), reasonFlag)
	case advice.MarkDone:
		args[0] = printableOr(s.Task, "KEY")
		return line("mark-done", messageTypeFlag(s.Args), reasonFlag)
	case advice.Restart:
		return commandLine("start", []string{printableOr(s.Task, "KEY"), t.Type, cmp.Or(s.Payload, "@FILE")}, t.sourceFlags, messageTypeFlag(s.Args))
	case advice.Discard:
		return line("dead-letters discard", reasonFlag)
	case advice.DiscardOverdue:
		return commandLine("dead-letters discard", nil, "--key="+shellWord(printableOr(t.Key, "KEY")), t.sourceFlags, reasonFlag)
	case advice.Show:
		if s.Elsewhere {
			return commandLine("find", args)
		}
		return line(cmp.Or(when(s.Letters != nil, "dead-letters show"), "get"))
	case advice.List:
		return listByKey(t.Key, t.sourceFlags)
	}
	return ""
}

// messageTypeFlag returns the flag with the type of a step's message, or with a placeholder.
func messageTypeFlag(s advice.Args) string {
	if s.NeedsType && s.MessageType == "" || plain(s.MessageType) != s.MessageType {
		return "--message-type <TYPE>"
	}
	return "--message-type " + cmp.Or(shellWord(s.MessageType), "''")
}

// nextForLookups returns the advice on n dead letters whose unknown outcome a lookup can settle.
func (t *target) nextForLookups(n int) []string {
	if n == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%d with an unknown outcome and a lookup; once you have checked that the lookup finds an effect that you know, to call again for each that it does not find: %s", n,
		commandLine("dead-letters replay", nil, t.flags(), "--all --if-not-found", reasonFlag))}
}

// nextForInherited returns the advice on n inherited dead letters.
func (t *target) nextForInherited(n int) []string {
	if n == 0 {
		return nil
	}
	return []string{
		fmt.Sprintf("%d inherited: the queue's previous consumer may have applied them, so check the downstream; for each that is there: %s", n,
			namedTask{sourceFlags: t.flags()}.command(advice.Step{Do: advice.MarkDone, Args: advice.Args{NeedsType: true}})),
		"once you have checked every inherited dead letter of the source, to replay the others: " + commandLine("dead-letters replay", nil, t.flags(), "--all --assert-not-applied", reasonFlag),
	}
}

// namedExecution pairs an execution with the name that suggested commands use for it. If the API's response cannot
// be decoded, no command is suggested.
func (a *app) namedExecution(e client.Execution, name string) namedTask {
	v, _ := decode[api.View](a, e.Response.Body)
	return namedTask{Situation: advice.OfExecution(v), name: printableOr(name, e.ExecutionID)}
}

// claimSource describes an existing queue or subscription, for suggesting commands about its tasks.
type claimSource struct {
	advice.Source
	flags    string
	db       *cosmos.Database
	operator *operator.Operator // has no connection to Service Bus
}

// claimSourceOf collects what the workers' registrations show about an existing queue. That includes whether a replay
// could send its message to them.
func claimSourceOf(db *cosmos.Database, source decoder.Source, fleet registry.Fleet, flags string) claimSource {
	registered, _ := fleet.RetryQueue(source.Entity()) // This fails if the workers use different retry queues. The suggested command reports that error when it is run.
	source.RetryQueue = cmp.Or(source.RetryQueue, registered)
	s := claimSource{advice.Source{ReplayDelay: defaultReplaySettle}, flags, db, &operator.Operator{Source: source, Fleet: fleet, Claims: db.Claims(), Records: db.Finder()}}
	s.Now = cmp.Or(fleet.Now, time.Now())
	if source.Entity() != "" {
		s.CannotSend = s.operator.CheckReplay(operator.Action{}, deadletter.ReplayOptions{})
	}
	return s
}

// namedKey returns the situation of a message with the key that no worker has received.
func (s claimSource) namedKey(ctx context.Context, key string, states typestate.States) namedTask {
	setup, _ := s.operator.WorkflowSetup()
	messageTypes, _ := s.operator.MessageTypes(ctx, setup) // after an error, the advice only lacks the list
	s.Types = states.Of(s.operator.Source.Entity())
	return namedTask{advice.OfKey(key, setup, messageTypes, s.Source), key, s.flags}
}

// namedClaim pairs a claim with the name and the flags that suggested commands use for its task.
func (s claimSource) namedClaim(stored claim.Stored, letters advice.Letters, name string) namedTask {
	return namedTask{advice.OfClaim(stored, letters, s.Source), printableOr(name, stored.Claim.ID), s.flags}
}

// peekTimeout limits how long one command searches dead letters for its advice.
const peekTimeout = 10 * time.Second

// inspectClaim reads what the advice on a task of an existing queue depends on: the pauses and outages and, if the
// task may need an operator, its dead letters and the queue's backlog. It also reads its parent and children.
func (a *app) inspectClaim(ctx context.Context, s claimSource, stored claim.Stored, name string) namedTask {
	if c := &stored.Claim; c.Parent != nil && name != c.Origin.Key { // an idempotency key selects no dead letter
		name = c.ID
	}
	t := a.inspectMessages(ctx, s, stored, name)
	t.Situation = t.With(s.readFamily(ctx, &stored.Claim))
	return t
}

func (a *app) inspectMessages(ctx context.Context, s claimSource, stored claim.Stored, name string) namedTask {
	c, op := &stored.Claim, s.operator
	if a.Output == command.JSON || c.Stopped() || c.AwaitsSignal() && !c.Discarded() && s.Now.Before(c.NotBefore) {
		return s.namedClaim(stored, advice.Letters{}, name)
	}
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	op.Consumer, op.Bus, op.Timeout = cmp.Or(c.Origin, &claim.Origin{}).Consumer, nil, a.StoreLimit
	s.Circumstances = op.Circumstances(ctx)

	_, overdue := stored.Overdue(s.Circumstances)
	// The message of a child or a start may have expired or lacked a handler, and its claim does not show that.
	unstarted := c.Parent != nil && c.Fence == 1 || advice.WasStarted(c) && c.Fence == 0
	blocking := exclusive.KeepsKey(c) && c.Released && c.NotBefore.Before(s.Now) // its message may be a dead letter
	if healthy := c.Status != claim.StatusFailed && !overdue && !unstarted && !blocking && !c.NeedsWakeUp() && !c.Discarded(); healthy || !a.canPeek(op) {
		return s.namedClaim(stored, advice.Letters{}, name)
	}
	bus, err := a.OpenBus(telemetry.Providers{})
	if err != nil {
		return s.namedClaim(stored, advice.Letters{Err: err}, name)
	}
	defer func() { _ = bus.Close(ctx) }() // an error is harmless, because the client has only peeked
	op.Bus = bus
	s.Circumstances = op.Circumstances(ctx)
	letters, err := op.LettersOf(ctx, c)
	return s.namedClaim(stored, advice.Letters{All: letters, Read: err == nil, Err: err}, name)
}

// canPeek reports whether the operator's source and its namespace are known. Service Bus defaults to the local emulator,
// which does not have the messages of a remote deployment.
func (a *app) canPeek(op *operator.Operator) bool {
	_, localStore := process.OnLoopback(a.Endpoint)
	_, localBus := process.OnLoopback(a.BrokerHost())
	return op.Source.Entity() != "" && (localStore || !localBus)
}

// peeker returns the source's operator, with a client of Service Bus if it can have one. That connects at its first use.
func (a *app) peeker(ctx context.Context, s claimSource) (op *operator.Operator, done func()) {
	op = s.operator
	bus, err := a.OpenBus(telemetry.Providers{})
	if err != nil {
		return op, func() {}
	}
	if a.canPeek(op) {
		op.Bus, op.Timeout, op.Warn = bus, a.StoreLimit, func(text string) { a.warn(text) }
	}
	return op, func() { command.CloseBus(ctx, bus) }
}

// noteDeadStarts applies Operator.NoteDeadStarts to the queued claims that a search has found.
func (a *app) noteDeadStarts(ctx context.Context, found []operator.Found, sourceOf func(consumer string) claimSource) {
	for _, f := range found {
		if f.Claim != nil && advice.WasStarted(&f.Claim.Claim) && f.Claim.Claim.Phase() == claim.PhaseQueued {
			op, done := a.peeker(ctx, sourceOf(f.Claim.Claim.Origin.Consumer))
			op.NoteDeadStarts(ctx, f.Claim)
			done()
		}
	}
}

// printableOr returns name, or id if name is empty or has characters that cannot be copied from a terminal.
func printableOr(name, id string) string {
	if plain(name) != name {
		return id
	}
	return cmp.Or(name, id)
}

// printNext writes advice to standard error, so that the output stays a table.
func (a *app) printNext(lines []string) {
	if a.Output == command.JSON {
		return
	}
	for _, line := range lines {
		fmt.Fprintln(a.Stderr, "next:", plain(line))
	}
}

// printNextOfMatches suggests a command for each of the first few results of a search.
func (a *app) printNextOfMatches(ctx context.Context, f keyMatches, sourceOf func(consumer string) claimSource) {
	if a.Output == command.JSON {
		return
	}
	only := len(f.Executions)+len(f.Messages) == 1
	show := func(t namedTask) {
		lines := t.next()
		if lines == nil {
			lines = []string{"for details: " + t.command(advice.Step{Do: advice.Show})}
		}
		a.printNext(lines)
	}
	for _, row := range f.Executions[:min(len(f.Executions), maxCandidates)] {
		t := namedTask{name: row.ExecutionID}
		if only {
			t.name = printableOr(row.Key, row.ExecutionID)
		}
		if row.Status != client.Completed {
			if e, err := a.api.Get(ctx, row.ExecutionID); err == nil { // after an error, the advice is only to run taskctl get
				t = a.namedExecution(e, t.name)
			}
		}
		show(t)
	}
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	for _, m := range f.Messages[:min(len(f.Messages), maxCandidates)] {
		if m.Claim == nil { // the match is a receipt, which needs no action
			continue
		}
		name := m.Claim.ID
		if only {
			name = m.Key
		}
		t := a.inspectClaim(ctx, sourceOf(m.Consumer), m.stored(), name)
		if show(t); m.Claim.Status == claim.StatusInProgress {
			a.printNext(t.optionalCancel())
		}
	}
}
