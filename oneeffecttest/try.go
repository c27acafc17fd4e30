package oneeffecttest

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

const (
	whyTriedAgain = "the workflow repeats a TryStep whose call may have been applied. Try again only after oneeffect.EffectNone."
	whyDoneTwice  = "after a failed TryStep, the workflow sends one request in two steps. If it returns an error, its compensations run too: undo a step in only one of these ways."
)

// failedTry is a TryStep that has returned "none" or "unknown".
type failedTry struct {
	round
	step, effect string
}

// lostTry reports whether a TryStep has failed as it does not in clean, the run without faults. That step may then have
// no effect, and the workflow may take another path.
func (o *observation) lostTry(clean *observation) bool {
	return slices.ContainsFunc(o.failedTries, func(f failedTry) bool { return !slices.Contains(clean.failedTries, f) })
}

// judgeLostTry checks a run that may have fewer or other effects than the run without faults. No effect may be
// repeated, and a task may fail only if its workflow function has decided that.
func (o *observation) judgeLostTry(clean *observation) *finding {
	if found := cmp.Or(o.changedRequest(), o.intervention(), o.misreport(), o.severalEffects(), o.repeatedAfterTry(clean), o.extraEffects(clean)); found != nil {
		return found
	}
	if !o.finished {
		return &finding{problem: "after a TryStep had failed, the work did not finish within Scenario.Timeout: " + o.ends()}
	}
	for _, c := range o.claims {
		was := findClaim(clean.claims, c.ID)
		if f := c.Failure; f != nil && f.Reason != message.WorkflowFailed && f.Reason != message.DownstreamRejected &&
			!sameEnd(c, was) && !failedBehindFailure(c, o.claims) {
			return &finding{problem: "after a TryStep had failed, the task failed: " + describeFailure(c)}
		}
		if was.Effect() == Compensated && c.Effect() == journal.EffectPartial && !c.OnlyTried() {
			return &finding{problem: fmt.Sprintf("after a TryStep had failed, a step stayed applied, and without faults all are compensated. The steps are %v", stepsOf(c))}
		}
	}
	return nil
}

// repeatedAfterTry finds a TryStep that was called twice, or a request that has had another effect under any step's name.
func (o *observation) repeatedAfterTry(clean *observation) *finding {
	if _, e, twice := lastPair(o.endings, func(a, b ending) bool { return a.step.Try && a.sameStep(b.invocation) }); twice {
		return &finding{problem: e.name() + " is a TryStep, and was called twice"}
	}
	for _, r := range o.requests {
		if r.by == nil {
			continue
		}
		if got, want := o.effectsOfEqual(r), max(clean.effectsOfEqual(r), 1); got > want {
			cause := whyDoneTwice
			if r.by.step.Try {
				cause = whyTriedAgain
			}
			return &finding{fmt.Sprintf("the request of %s to %s had %d effects, want at most %d", r.by.name(), r.endpoint(), got, want), cause}
		}
	}
	return nil
}

// extraEffects compares the scenario's own counts, unless a step has run that the run without faults lacks.
func (o *observation) extraEffects(clean *observation) *finding {
	if slices.ContainsFunc(o.endings, func(e ending) bool {
		return !slices.ContainsFunc(clean.endings, func(was ending) bool { return was.sameStep(e.invocation) })
	}) {
		return nil
	}
	counted := o.withoutAllowedRepeats(clean)
	more, _ := compareEndpoints(counted.byEndpoint, clean.byEndpoint)
	if counted.effects > clean.effects {
		more = fmt.Sprintf("the downstream applied %d effects, want at most %d", counted.effects, clean.effects)
	}
	if more == "" {
		return nil
	}
	return &finding{"after a TryStep had failed, " + more, o.whyRepeated()}
}

// effectsOfEqual counts the effects of the requests that equal r, in the same round of its task. It omits those of
// at-least-once steps.
func (o *observation) effectsOfEqual(r request) (n int) {
	for _, other := range o.requests {
		if other.by != nil && !other.by.step.AtLeastOnce && roundOf(other.by.input) == roundOf(r.by.input) && other.writes() && o.withoutKey(other) == o.withoutKey(r) {
			n += other.effects
		}
	}
	return n
}

// withoutKey returns a request without its idempotency key, which differs between steps and may be in the URL or body.
func (o *observation) withoutKey(r request) string {
	text := r.request()
	for _, key := range []string{o.scenario.keyOf(r.Call), r.by.input.Key} {
		text = strings.ReplaceAll(strings.ReplaceAll(text, key, ""), url.QueryEscape(key), "")
	}
	return text
}
