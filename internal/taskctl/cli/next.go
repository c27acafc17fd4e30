package cli

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"oneeffect/client"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
)

// namedTask is a task with the arguments that select it in a command.
type namedTask struct {
	advice.Situation
	name, sourceFlags string
}

// nameTask returns the advice on a task that an operator has called name.
func nameTask(t tasks.Task, name, sourceFlags string) namedTask {
	if t.Stored != nil && t.ParentClaim() != "" && name != t.Key { // an idempotency key selects no dead letter
		name = ""
	}
	return namedTask{advice.Of(t), printableOr(name, cmp.Or(t.ExecutionID, t.ID)), sourceFlags}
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
		return line("dead-letters replay", when(s.SameDownstream, "--same-downstream"), when(s.NewKey, "--new-key"), when(s.ForgetSignals, "--forget-signals"), when(s.OutOfOrder, "--out-of-order"), reasonFlag)
	case advice.Assert: // the ID of a dead letter names its run
		return line("dead-letters replay", "--assert-not-applied", when(s.NewKey, "--new-key"), when(s.Letters == nil, "--run "+strconv.Itoa(s.Run)), when(s.OutOfOrder, "--out-of-order"), reasonFlag)
	case advice.LookUp:
		return line("dead-letters replay", "--if-not-found", when(s.OutOfOrder, "--out-of-order"), reasonFlag)
	case advice.Repair:
		return line("dead-letters replay", "--payload '@FILE'", when(s.ForgetSignals, "--forget-signals"), when(s.OutOfOrder, "--out-of-order"), reasonFlag)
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
		fmt.Sprintf("%d inherited: the queue's previous consumer may have applied them, so check every step in the downstream, and finish by hand those that have only some; for each that is complete: %s", n,
			namedTask{sourceFlags: t.flags()}.command(advice.Step{Do: advice.MarkDone, Args: advice.Args{NeedsType: true}})),
		"once you have checked every inherited dead letter of the source, to replay the others: " + commandLine("dead-letters replay", nil, t.flags(), "--all --assert-not-applied", reasonFlag),
	}
}

// peekTimeout limits how long one command searches dead letters for its advice.
const peekTimeout = 10 * time.Second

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

// maxCandidates limits how many tasks an advice or warning lists.
const maxCandidates = 10

// printNextOfMatches suggests a command for each of the first few results of a search.
func (a *app) printNextOfMatches(ctx context.Context, f keyMatches, sourceOf func(consumer string) flaggedSource) {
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
			if e, err := a.executions.Find(ctx, tasks.Ref{ID: row.ExecutionID}, tasks.ForAdvice); err == nil { // after an error, the advice is only to run taskctl get
				t = nameTask(e, t.name, "")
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
		source := sourceOf(m.Consumer)
		t := nameTask(source.Describe(ctx, *m.Task.Stored, tasks.ForAdvice), name, source.flags)
		if show(t); m.Task.Status == tasks.Running {
			a.printNext(t.optionalCancel())
		}
	}
}
