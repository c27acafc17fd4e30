package cli

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"oneeffect/client"
	"oneeffect/internal/claim"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/diagram"
	"oneeffect/internal/wire"
)

// taskState is what an operator's next command depends on, for a task of either kind of source.
type taskState struct {
	name, sourceFlags string // select it in a command
	run               int

	verdict   deadletter.Verdict // empty unless it has failed, and is not discarded
	inDoubt   bool               // its last call may have been applied
	newKey    bool               // an assertion also needs a new key
	canRepair bool
	sent      wire.Sent // by the failed step

	signal   string // that it waits for, and can be sent
	expected *wire.Expected
}

// stateOfExecution returns the state of an execution that name selects.
func stateOfExecution(e client.Execution, name string) taskState {
	sent, _ := wire.SentFor(e.Sent, e.FailedStep)
	s := taskState{
		name: printableOr(name, e.ExecutionID), run: e.Run, inDoubt: !e.Replay.NotBefore.IsZero(), newKey: e.Replay.NewKeyIfAsserted,
		canRepair: e.Replay.RepairAllowed, sent: sent.Sent, expected: e.Expected,
	}
	if !e.Discarded {
		s.verdict = e.Replay.Verdict
	}
	if e.Status == client.Running && e.Workflow != nil {
		s.signal = diagram.AwaitedSignal(e.Workflow)
	}
	return s
}

// stateOfClaim returns the state of a task of an existing queue.
func stateOfClaim(c *claim.Claim, name, sourceFlags string) taskState {
	s := taskState{name: printableOr(name, c.ID), sourceFlags: sourceFlags, run: c.Run}
	if c.Status == claim.StatusFailed && c.Failure != nil && !c.Discarded() {
		sent, _ := wire.SentFor(c.Sent(), c.StepToResolve())
		s.verdict, s.sent, s.expected = deadletter.VerdictOf(c, time.Now()), sent.Sent, c.Expected()
		s.inDoubt, s.newKey, s.canRepair = c.InDoubt(), c.StoredError(), c.Repairable() == nil
	}
	return s
}

// printableOr returns a name that can be copied from a terminal.
func printableOr(name, id string) string {
	if plain(name) != name {
		return id
	}
	return cmp.Or(name, id)
}

// next returns advice, one line for each choice. A line ends with its command.
func (s taskState) next() []string {
	with := func(name string, flags ...string) string {
		return commandLine(name, []string{s.name}, append(append([]string{s.sourceFlags}, flags...), "--reason TEXT")...)
	}
	var like, value, newKey string
	if s.expected != nil { // the example stays out of the command, because its zero values would be accepted
		like, value = " (VALUE is like "+string(s.expected.Example)+")", "--value VALUE"
	}
	if s.newKey {
		newKey = "--new-key"
	}
	switch {
	case s.signal != "":
		return []string{"it waits for a signal" + like + ": " + commandLine("signal", []string{s.name, s.signal, "VALUE"})}
	case s.verdict == deadletter.OutcomeUnknown, s.verdict == deadletter.Safe && s.inDoubt:
		return []string{
			"the last call may have succeeded: look for its effect in the downstream" + detail(wire.Describe(s.sent)),
			"if it is there" + like + ": " + with("resolve", "--result-ref REF", value),
			"if it is not: " + with("dead-letters replay", "--assert-not-applied", newKey, "--run "+strconv.Itoa(s.run)),
		}
	case s.verdict == deadletter.Safe && s.canRepair:
		return []string{"once the cause is fixed: " + with("dead-letters replay"), "if the payload is wrong: " + with("dead-letters replay", "--payload @FILE")}
	case s.verdict == deadletter.Safe:
		return []string{"once the cause is fixed: " + with("dead-letters replay")}
	case s.verdict == deadletter.RejectionStored:
		return []string{"once the cause is fixed: " + with("dead-letters replay", "--new-key")}
	case s.verdict != "":
		return []string{"read its verdict: " + commandLine("dead-letters show", []string{s.name}, s.sourceFlags)}
	}
	return nil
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

// printNextOfMatches prints the next command for the first few results of a search. flagsOf
// returns the source flags of a consumer.
func (a *app) printNextOfMatches(ctx context.Context, f keyMatches, flagsOf func(consumer string) string) {
	if a.Output == command.JSON {
		return
	}
	only := len(f.Executions)+len(f.Messages) == 1
	show := func(s taskState) {
		lines := s.next()
		if lines == nil {
			lines = []string{"for details: " + commandLine("get", []string{s.name}, s.sourceFlags)}
		}
		a.printNext(lines)
	}
	for _, row := range f.Executions[:min(len(f.Executions), maxCandidates)] {
		s := taskState{name: row.ExecutionID}
		if only {
			s.name = printableOr(row.Key, row.ExecutionID)
		}
		if row.Status == client.Failed || row.Status == client.Running {
			if e, err := a.api.Get(ctx, row.ExecutionID); err == nil { // otherwise get reports the error
				s = stateOfExecution(e, s.name)
			}
		}
		show(s)
	}
	for _, m := range f.Messages[:min(len(f.Messages), maxCandidates)] {
		switch {
		case m.Claim == nil: // a receipt leaves nothing to do
		case only:
			show(stateOfClaim(m.Claim, m.Key, flagsOf(m.Consumer)))
		default:
			show(stateOfClaim(m.Claim, m.Claim.ID, flagsOf(m.Consumer)))
		}
	}
}
