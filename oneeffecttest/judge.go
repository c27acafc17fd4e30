package oneeffecttest

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// judge returns what is wrong with a run, or nil. The argument "clean" is the run without faults, or nil if o is
// that run.
func (o *observation) judge(clean *observation) *finding {
	switch {
	case clean == nil:
		return cmp.Or(o.broken, o.keyOfTwoTasks(), o.keyOfTwoCalls(), o.keyFromHost(), o.severalEffects(), o.intervention(), o.misreport(), o.overtaking(), o.judgeClean())
	case o.fault.judge != nil:
		return cmp.Or(o.broken, o.fault.judge(o, clean))
	case o.lostTry(clean):
		return cmp.Or(o.broken, o.judgeLostTry(clean))
	case o.diverted(clean):
		return cmp.Or(o.broken, o.intervention(), o.misreport())
	}
	if c := o.failedBesideWait(clean); c != nil {
		return cmp.Or(o.broken, o.changedRequest(), o.intervention(), o.misreport(), o.judgeTask(*c, clean))
	}
	end := o.withoutAllowedRepeats(clean).judgeEnd(clean)
	if end != nil && o.fault.reorder != nil { // only the order differs from the run without faults
		end.cause = whyOrder
	}
	return cmp.Or(o.broken, o.changedRequest(), o.intervention(), o.misreport(), o.overtaking(), end)
}

// diverted reports whether an injected 409 rejected a workflow step or a child that was not rejected in clean, the run
// without faults. The workflow is then allowed to take another path.
func (o *observation) diverted(clean *observation) bool {
	return o.fault.rule.Status == http.StatusConflict && slices.ContainsFunc(o.endings, func(e ending) bool {
		in, step := roundOf(e.input), journal.StoredName(e.step.Name)
		return (e.workflow || findClaim(o.claims, in.task).Parent != nil) && o.rejectedIn(in, step) && !clean.rejectedIn(in, step)
	})
}

// rejectedIn reports whether the downstream rejected a step in round r. The claim has only the last round's
// steps, so for earlier rounds it uses the recorded outcomes.
func (o *observation) rejectedIn(r round, step string) bool {
	if c := findClaim(o.claims, r.task); c.Round() == r.number {
		return rejected(c, step)
	}
	return slices.ContainsFunc(o.endings, func(e ending) bool {
		return roundOf(e.input) == r && journal.StoredName(e.step.Name) == step && e.outcome.Kind == handler.NotApplied && e.outcome.Retry == handler.Final
	})
}

func (o *observation) changedRequest() *finding {
	first, second, found := o.pair(func(a, b Call) bool { return a.sharesKey(b) && a.request() != b.request() })
	if !found {
		return nil
	}
	return &finding{
		fmt.Sprintf("key %q was sent with two different requests:\n  %.300s\n  %.300s", first.key(), first.request(), second.request()),
		o.whyKeyReused(first, second),
	}
}

// judgeLateRetry checks a run in which a step was retried at the end of its key window. It checks only that step,
// because a task may rightly give up after so long.
func (o *observation) judgeLateRetry(clean *observation, step *invocation) *finding {
	got, want := o.effectsOf(step), clean.effectsOf(step)
	if changed := o.changedRequest(); changed != nil || got <= want {
		return changed
	}
	problem := fmt.Sprintf("%s applied %d effects, want %d, when it was retried at the end of its key window", step.name(), got, want)
	return &finding{problem, o.whyRepeated()}
}

// judgeEnd compares the effects, tasks and states with those of the run without faults.
func (o *observation) judgeEnd(clean *observation) *finding {
	want := clean.effects
	more, fewer := compareEndpoints(o.byEndpoint, clean.byEndpoint)
	switch {
	case o.effects > want && !slices.ContainsFunc(o.claims, func(c claim.Claim) bool { return compensatedByFault(c, findClaim(clean.claims, c.ID)) }):
		return &finding{fmt.Sprintf("the downstream applied %d effects, want %d", o.effects, want), o.whyRepeated()}
	case !o.finished:
		return &finding{problem: "the work did not finish within Scenario.Timeout: " + o.ends()}
	}
	stopped := false // a task has ended early, as it must when an outcome is unknown
	for _, c := range o.claims {
		was := findClaim(clean.claims, c.ID)
		if stopped && o.scenario.sessions() && o.rejectedByDownstream(c) {
			// An earlier task was dead-lettered. In a session, this task may depend on that task's effect, so the
			// downstream may be right to reject it.
			continue
		}
		if found := o.judgeTask(c, clean); found != nil {
			return found
		}
		stopped = stopped || c.Failure != nil && !sameEnd(c, was)
	}
	switch {
	case more != "":
		return &finding{more, o.whyRepeated()}
	case !stopped && !o.replayed && o.unexpectedLetter(clean) != nil:
		return &finding{problem: "a message was dead-lettered: " + o.unexpectedLetter(clean).failure()}
	case !stopped && o.effects < want:
		return &finding{fmt.Sprintf("the task finished with %d effects, want %d", o.effects, want), o.whyLost(clean)}
	case !stopped && fewer != "":
		return &finding{fewer, o.whyLost(clean)}
	case !slices.Equal(o.states, clean.states):
		found := &finding{problem: fmt.Sprintf("the final states are\n  %s\nwant\n  %s", strings.Join(o.states, "\n  "), strings.Join(clean.states, "\n  "))}
		// Blame the projection only if the order of the messages is fixed. Otherwise the fault may have reordered them.
		if o.scenario.hasOneOrder() {
			found.cause = whyImpure
		}
		return found
	case !stopped:
		return o.judgeSent(clean)
	}
	return nil
}

// judgeTask compares how a task ended with how it ended in the test run without faults.
func (o *observation) judgeTask(c claim.Claim, clean *observation) *finding {
	was := findClaim(clean.claims, c.ID)
	pending, _ := c.PendingStep()
	switch {
	case compensatedByFault(c, was):
		return &finding{fmt.Sprintf("a fault started the compensations: %s. The steps are %v", c.Workflow.Undoing, stepsOf(c)), o.whyOtherPath()}
	case blocked(c, o.claims): // its dead-lettered child is judged instead
	case failedBehindFailure(c, o.claims): // the key's holder is judged instead
	case c.Failure == nil && was.Failure != nil:
		return &finding{"the task completed, and without faults it fails: " + was.Failure.Description, o.whyOtherPath()}
	case c.Failure == nil, sameEnd(c, was):
	case c.Failure.Reason == message.WorkflowFailed:
		return &finding{fmt.Sprintf("the workflow function returned an error only after a fault: %s. The steps are %v", c.Failure.Description, stepsOf(c)), o.whyOtherPath()}
	case c.Effect() != journal.EffectUnknown && o.replayed:
		return &finding{"the task failed again: " + c.Failure.Description, o.whyFailed(c)}
	case c.Effect() != journal.EffectUnknown && o.mayFailUnapplied(c):
	case c.Effect() != journal.EffectUnknown:
		return &finding{fmt.Sprintf("the task failed as not applied, with effect %s, after %d effects: %s", c.Effect(), o.effects, describeFailure(c)), o.whyFailed(c)}
	// An unknown outcome is acceptable if the call cannot be repeated. It is also acceptable if the downstream rejects
	// the step even without faults, because a rejected retry does not show whether the earlier call was applied.
	case !c.Repeatable(), clean.rejectedIn(round{c.ID, c.Round()}, pending.Name):
	default:
		return &finding{"an idempotent task failed after one fault: " + describeFailure(c), o.whyFailed(c)}
	}
	return nil
}

// rejectedByDownstream reports whether a request of a task got a 4xx that no fault has injected.
func (o *observation) rejectedByDownstream(c claim.Claim) bool {
	return slices.ContainsFunc(o.requests, func(r request) bool {
		return r.by != nil && r.by.input.Task == c.ID && r.Status/100 == 4 && r.Status != o.fault.status()
	})
}

// mayFailUnapplied reports whether the injected fault may make a correct handler fail the task of c as "not applied".
// Any step may treat an injected 409 as a rejection. An at-most-once step may also fail after a fault in a request that
// only reads, or after a 429 unless it declares RetryIfNotApplied.
func (o *observation) mayFailUnapplied(c claim.Claim) bool {
	if o.fault.rule.Status == http.StatusConflict {
		return true
	}
	for _, e := range slices.Backward(o.endings) {
		if e.input.Task == c.ID {
			return !e.step.Idempotent && (o.fault.read || o.fault.rule.Status == http.StatusTooManyRequests && !e.step.RetryIfNotApplied)
		}
	}
	return false
}

func sameEnd(c, was claim.Claim) bool {
	at, _ := c.PendingStep()
	wasAt, _ := was.PendingStep()
	return c.Failure != nil && was.Failure != nil && c.Status == was.Status && c.Failure.Reason == was.Failure.Reason && c.Failure.Outcome == was.Failure.Outcome && at.Name == wasAt.Name
}

// compensatedByFault reports whether the workflow of claim c has wrongly started its compensations. Starting them is
// wrong if the run without faults, whose claim is the argument "was", compensates nothing. It is also wrong while a
// step's outcome is unknown.
func compensatedByFault(c, was claim.Claim) bool {
	if c.Workflow == nil || c.Workflow.Undoing == "" {
		return false
	}
	pending, _ := c.PendingStep()
	return was.Workflow == nil || was.Workflow.Undoing == "" || c.Effect() == journal.EffectUnknown && pending.Kind != journal.KindUndo
}

// rejected reports whether the downstream has rejected a step of a task.
func rejected(c claim.Claim, step string) bool {
	if pending, ok := c.PendingStep(); ok && pending.Name == step && c.Failure != nil {
		return c.Failure.Reason == message.DownstreamRejected
	}
	return slices.ContainsFunc(stepsOf(c), func(s Step) bool { return s.Name == step && s.Outcome == "rejected" })
}

// compareEndpoints describes an endpoint with too many effects and one with too few, if any.
func compareEndpoints(got, want map[string]int) (more, fewer string) {
	for _, endpoint := range slices.Concat(slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want))) {
		text := fmt.Sprintf("%s applied %d effects, want %d", endpoint, got[endpoint], want[endpoint])
		if got[endpoint] > want[endpoint] {
			more = cmp.Or(more, text)
		} else if got[endpoint] < want[endpoint] {
			fewer = cmp.Or(fewer, text)
		}
	}
	return more, fewer
}

// unexpectedLetter returns the first unexpected dead letter, or nil. A dead letter is expected if a task also failed
// for the same reason in the run without faults ("clean"). That failure must have the effect in Scenario.WantFailure.
func (o *observation) unexpectedLetter(clean *observation) *DeadLetter {
	for _, letter := range o.dead {
		if !slices.ContainsFunc(clean.claims, func(c claim.Claim) bool {
			return c.Failure != nil && c.Failure.Reason == letter.Reason && c.Failure.Outcome == o.scenario.WantFailure
		}) {
			return &letter
		}
	}
	return nil
}

func (o *observation) keyOfTwoCalls() *finding {
	first, second, found := o.pair(func(a, b Call) bool {
		return a.sharesKey(b) && a.Status/100 == 2 && (!o.scenario.SharedKey || len(o.claims) == 1) && !o.repeatsWithinStep(a, b)
	})
	if !found {
		return nil
	}
	return &finding{fmt.Sprintf("key %q was used for two calls:\n  %.300s\n  %.300s", first.key(), first.request(), second.request()), o.whyKeyReused(first, second)}
}

// repeatsWithinStep reports whether two calls that share an idempotency key are identical requests from the same
// idempotent step, as when a client sends a slow request a second time. Together they have only one effect.
func (o *observation) repeatsWithinStep(a, b Call) bool {
	keyed := slices.DeleteFunc(slices.Clone(o.requests), func(r request) bool { return !r.sharesKey(a) || isRead(r.Method) })
	return a.request() == b.request() && !slices.ContainsFunc(keyed, func(r request) bool { return !r.by.sameStep(keyed[0].by) || !r.by.step.Idempotent })
}

func (o *observation) judgeClean() *finding {
	more, fewer := compareEndpoints(o.byEndpoint, o.scenario.WantEffectsByEndpoint)
	switch want, letter := o.scenario.WantEffects, o.unexpectedLetter(o); {
	case !o.finished && slices.ContainsFunc(o.claims, func(c claim.Claim) bool { return keepsContinuing(c, nil) }):
		return &finding{fmt.Sprintf("the run without faults did not finish in %d rounds: %s", maxRounds, o.ends()), "the workflow never ends. Add the signal that ends it to Scenario.Signals, or start it near its last round."}
	case !o.finished:
		return &finding{problem: "the run without faults did not finish: " + o.ends()}
	case len(o.unsent) > 0:
		return &finding{problem: fmt.Sprintf("the task finished before signal %q was due: %s", o.unsent[0].Name, o.ends())}
	case letter != nil:
		return &finding{problem: fmt.Sprintf("the run without faults failed: %s\n%s\nIf the task is meant to fail, set WantFailure to its effect.", letter.failure(), o.ends())}
	case o.missedWait() != nil:
		return o.missedWait()
	case o.scenario.WantFailure != "" && len(o.dead) == 0:
		return &finding{problem: fmt.Sprintf("the run without faults did not fail with effect %s: %s", o.scenario.WantFailure, o.ends())}
	case o.effects+o.sent == 0 && o.scenario.WantFailure != journal.EffectNone && (len(o.claims) > 0 || len(o.states) == 0):
		if o.scenario.counter() == nil && len(o.claims) > 0 {
			return &finding{"the run without faults had no effect", "the scenario counts none. Set Scenario.Effects or EffectsByEndpoint."}
		}
		return &finding{problem: "the run without faults had no effect"}
	case o.scenario.WantEffectsByEndpoint != nil && more+fewer != "":
		return &finding{problem: fmt.Sprintf("without faults, %s: %s", cmp.Or(more, fewer), o.ends())}
	case want != 0 && o.effects != want:
		return &finding{problem: fmt.Sprintf("the downstream applied %d effects without faults, want %d", o.effects, want)}
	}
	return nil
}

func describeFailure(c claim.Claim) string { return c.Failure.Reason + ": " + c.Failure.Description }

func (d DeadLetter) failure() string { return d.Reason + ": " + d.Description }

// ends describes how each task has ended.
func (o *observation) ends() string {
	var ends []string
	for _, c := range o.claims {
		ends = append(ends, fmt.Sprintf("%s with effect %s and steps %v", c.Status, c.Effect(), stepsOf(c)))
	}
	return cmp.Or(strings.Join(ends, "; "), "no task has started")
}

// pair returns the last pair of downstream requests that satisfies match, the earlier request first. It ignores reads.
func (o *observation) pair(match func(first, second Call) bool) (first, second Call, found bool) {
	return lastPair(slices.DeleteFunc(slices.Clone(o.calls), func(c Call) bool { return isRead(c.Method) }), match)
}

func lastPair[T any](all []T, match func(first, second T) bool) (first, second T, found bool) {
	for i, second := range slices.Backward(all) {
		for _, first := range slices.Backward(all[:i]) {
			if match(first, second) {
				return first, second, true
			}
		}
	}
	return first, second, false
}
