package cli

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"oneeffect/client"
	"oneeffect/internal/api"
	"oneeffect/internal/claim"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/wire"
)

// namedTask is a task with the arguments that select it in a command.
type namedTask struct {
	api.Situation
	name, sourceFlags string
}

// namedExecution returns an execution that name selects. If its response cannot be decoded, it has no advice.
func (a *app) namedExecution(e client.Execution, name string) namedTask {
	v, _ := decode[api.View](a, e.Response.Body)
	return namedTask{Situation: api.SituationOf(v), name: printableOr(name, e.ExecutionID)}
}

// namedClaim returns a task of an existing queue.
func namedClaim(s claim.Stored, name, sourceFlags string) namedTask {
	return namedTask{api.SituationOfClaim(s, time.Now(), defaultReplaySettle), printableOr(name, s.Claim.ID), sourceFlags}
}

// printableOr returns a name that can be copied from a terminal.
func printableOr(name, id string) string {
	if plain(name) != name {
		return id
	}
	return cmp.Or(name, id)
}

// next returns advice, one line for each choice. A line ends with its command.
func (t namedTask) next() (lines []string) {
	o, next := t.Offers, t.Next()
	offer := func(offered bool, when, name string, flags ...string) {
		if offered {
			lines = append(lines, when+": "+commandLine(name, []string{t.name}, append(append([]string{t.sourceFlags}, flags...), "--reason TEXT")...))
		}
	}
	var like, value string
	if example := t.Example(next == api.NextSignal); example != "" { // it stays out of the command, because its zero values would be accepted
		like, value = " (VALUE is like "+example+")", "--value VALUE"
	}
	newKey := map[bool]string{true: "--new-key"}
	switch next {
	case api.NextSignal:
		return []string{"it waits for a signal" + like + ": " + commandLine("signal", []string{t.name, t.AwaitedSignal(), "VALUE"}, t.sourceFlags)}
	case api.NextCheck:
		lines = []string{"the last call may have succeeded: look for its effect in the downstream" + detail(wire.Describe(t.Doubted().Sent))}
		offer(o.Resolve, "if it is there"+like, "resolve", "--result-ref REF", value)
		offer(o.Assert, "if it is not", "dead-letters replay", "--assert-not-applied", newKey[o.AssertNewKey], "--run "+strconv.Itoa(t.Run))
		offer(!o.Assert, "if it is not, the task cannot run again", "dead-letters discard")
		if o.AssertLater != "" {
			lines = append(lines, o.AssertLater)
		}
	case api.NextDiscard:
		offer(true, "its work is done", "dead-letters discard")
	case api.NextRepair, api.NextReplay:
		offer(o.Replay, "once the cause is fixed", "dead-letters replay", newKey[o.NeedsNewKey()])
		offer(next == api.NextRepair, "if the payload is wrong", "dead-letters replay", "--payload @FILE")
	case api.NextJudge:
		return []string{"read its verdict: " + commandLine("dead-letters show", []string{t.name}, t.sourceFlags)}
	case api.NextNothing:
	}
	return lines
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
	show := func(s namedTask) {
		lines := s.next()
		if lines == nil {
			lines = []string{"for details: " + commandLine("get", []string{s.name}, s.sourceFlags)}
		}
		a.printNext(lines)
	}
	for _, row := range f.Executions[:min(len(f.Executions), maxCandidates)] {
		s := namedTask{name: row.ExecutionID}
		if only {
			s.name = printableOr(row.Key, row.ExecutionID)
		}
		if row.Status == client.Failed || row.Status == client.Running {
			if e, err := a.api.Get(ctx, row.ExecutionID); err == nil { // otherwise get reports the error
				s = a.namedExecution(e, s.name)
			}
		}
		show(s)
	}
	for _, m := range f.Messages[:min(len(f.Messages), maxCandidates)] {
		switch {
		case m.Claim == nil: // a receipt leaves nothing to do
		case only:
			show(namedClaim(m.stored(), m.Key, flagsOf(m.Consumer)))
		default:
			show(namedClaim(m.stored(), m.Claim.ID, flagsOf(m.Consumer)))
		}
	}
}
