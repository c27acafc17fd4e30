package sim

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"oneeffect/client"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/deadletter"
)

const checkAdvice = "ADVICE" // checks that an operator who follows oneeffect's advice gets the result that the advice states

const (
	typos          = "mistyped-resolves"
	correctsValue  = "operator: corrects a resolved value"
	signalsAgain   = "operator: replays and sends a signal again"
	replayThenSend = "then send the signal again" // the advice in the API's 409 response to a signal
)

// adviceWatch is the state of checkAdvice. Only the operator's goroutine uses it.
type adviceWatch struct {
	mistyped map[string]resolution // the correct result of each task that was resolved with a wrong value
	stranded map[string]taskReport // for each task, the report at which its wait for a matching handler version began
	followed map[int]taskReport    // for each rejected signal, the failed run that the operator then replayed
}

func init() {
	register(feature{
		name: typos, chance: 0.5, counts: []string{correctsValue},
		attend: (*advisedOperator).correctValue,
	})
	register(feature{
		name: "promise-advice", checks: []string{checkAdvice},
		start: func(s *simulation) {
			*stateOf[adviceWatch](s) = adviceWatch{map[string]resolution{}, map[string]taskReport{}, map[int]taskReport{}}
		},
		observe: (*simulation).observeStranded,
		attend:  (*advisedOperator).signalAgain,
	})
}

// checkAccepted checks that oneeffect has not rejected an operator action that it advised in the task report r. A
// rejection is allowed if the task has changed since that report.
func (o *advisedOperator) checkAccepted(action string, r taskReport) (violated bool) {
	detail := o.refusal
	if detail != "" && !o.plan.has(replicaLag) && !o.clockJumped() && time.Since(o.doubted) > o.pace.replaySettle {
		now, ok := o.console.get(r.id)
		violated = ok && now.status == r.status && now.run == r.run && now.verdict == r.verdict && now.why == r.why
	}
	o.expect(checkAdvice, !violated, "%s: refused for %s (%s, verdict %q): %s", action, r.id, r.reason, r.verdict, detail)
	return violated
}

// sentRuns has the latest run that a replay has sent, by claim id.
type sentRuns struct {
	mu     sync.Mutex
	latest map[string]int
}

func (r *sentRuns) add(claimID string, sent delivery.Dead) {
	run, _ := strconv.Atoi(sent.Text(delivery.PropertyRun))
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest == nil {
		r.latest = map[string]int{}
	}
	r.latest[claimID] = max(r.latest[claimID], run)
}

func (r *sentRuns) latestOf(claimID string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.latest[claimID]
}

// checkQueuedAdvice runs after the operator has replayed the dead letter l. It checks that oneeffect advises waiting
// until a worker has started the requested run, and no longer.
func (s *simulation) checkQueuedAdvice(ctx context.Context, l deadletter.Message, sent delivery.Dead) {
	if l.Claim == nil || s.plan.has(replicaLag) {
		return
	}
	stored, err := s.db.Claims().Record(l.ClaimID).Read(ctx)
	if err != nil || stored.Claim.Discarded() {
		return
	}
	run, _ := strconv.Atoi(sent.Text(delivery.PropertyRun))
	latest := stateOf[sentRuns](s).latestOf(l.ClaimID)
	situation := advice.OfClaim(stored, tasks.Letters{}, tasks.Conditions{Circumstances: claim.Circumstances{Now: time.Now()}})
	waits := slices.ContainsFunc(situation.Advise(), func(step advice.Step) bool { return step.When == advice.RunQueued })
	switch c := stored.Claim; {
	case c.Status == claim.StatusFailed && c.Run < run && l.Claim.Status == claim.StatusFailed:
		s.expect(checkAdvice, waits, "run %d of %s is queued, but the advice is to act again", run, l.CorrelationID)
	case c.Status == claim.StatusFailed && c.Run < latest: // the replay of another dead letter has queued a later run
	case c.Run > l.Claim.Run:
		s.expect(checkAdvice, !waits, "run %d of %s has started, but the advice is to wait for it", run, l.CorrelationID)
	}
}

// mistypes decides at random whether the operator resolves a step with a value that the next step cannot use.
func (o *advisedOperator) mistypes(r taskReport, found resolution) bool {
	t, w := o.plan.typeOf(r.id), stateOf[adviceWatch](o.simulation)
	position := slices.IndexFunc(t.Steps, func(s vendorStep) bool { return s.name == r.failedStep })
	read := position >= 0 && position < len(t.Steps)-1
	if t.Form == workflows {
		name, _, _ := strings.Cut(r.failedStep, ":")
		read = name == chargeStep.name || name == shipStep.name || name == mailStep.name
	}
	if _, before := w.mistyped[r.id]; before || !read || found.all || !o.plan.has(typos) || o.random.IntN(3) == 0 {
		return false
	}
	found.step = r.failedStep
	w.mistyped[r.id] = found
	o.actedOn(typos, r.id)
	return true
}

// correctValue resolves a step again with the right value, if the task has failed because of a mistyped one.
func (o *advisedOperator) correctValue(r taskReport) bool {
	w := stateOf[adviceWatch](o.simulation)
	right := w.mistyped[r.id]
	if r.effect == "unknown" { // a call with the wrong value may have been made, so the runbook has the operator investigate
		return false
	}
	undecoded := r.reason == "InvalidPayload" || r.reason == "WorkflowStopped"
	if right.ref == "" || r.status != "FAILED" || r.verdict == "" || !undecoded || o.cancelledWith(r.id) {
		return false
	}
	o.refusal = ""
	ok := o.console.resolve(r, right)
	if strings.Contains(o.refusal, "already resolved with this result") { // an earlier resolve seemed to fail, but was applied
		ok, o.refusal = true, ""
	}
	if ok {
		o.confirmed[r.id] = right
		delete(w.mistyped, r.id) // the value is corrected, so a later failure cannot be blamed on it
	}
	violated := o.checkAccepted(correctsValue, r)
	o.did(correctsValue, r.id, ok)
	// Finish the task by hand, so that other checks do not report the same violation.
	if violated && o.plan.typeOf(r.id).Steps != nil {
		for _, s := range o.plan.typeOf(r.id).Steps {
			o.vendor.finishByHand(r.id, s)
		}
		o.resolve(r, &failureSeen{}, resolution{ref: "by hand", all: true})
	}
	return true
}

// signalAgain handles a signal that a failed workflow has rejected with 409. As that response advises, it replays
// the workflow and sends the signal again. The workflow must then consume the signal, unless it fails for a new
// reason.
func (o *advisedOperator) signalAgain(r taskReport) bool {
	w := stateOf[adviceWatch](o.simulation)
	for n, sent := range stateOf[signalSender](o.simulation).all() {
		if sent.Task != r.id || sent.Malformed || r.status != "FAILED" || !o.ended(r) || o.cancelledWith(r.id) {
			continue
		}
		switch before, followed := w.followed[n]; {
		case followed && r.run > before.run:
			consumed := slices.ContainsFunc(r.journal, func(e client.WorkflowEntry) bool { return string(e.Value) == strconv.Quote(sent.Value) })
			called := slices.ContainsFunc(o.vendor.requests(r.id), func(a arrival) bool { return !a.at.Before(before.at) })
			o.expect(checkAdvice, consumed || called || sent.superseded, "%s was replayed and %s sent again, as its 409 advised, but it fails in the same way (%s)", r.id, sent.Value, r.reason)
		case !followed && sent.accepted.IsZero() && strings.Contains(sent.refusal, replayThenSend) && !o.signal(n):
			if !strings.Contains(stateOf[signalSender](o.simulation).all()[n].refusal, replayThenSend) {
				continue // the new rejection no longer advises a replay: that advice was for an earlier failure
			}
			if o.replay(signalsAgain, r, replayChoice{}) {
				w.followed[n] = r
				o.signal(n)
			}
			return true
		}
	}
	return false
}

// observeStranded checks that guarding a code change with Patched works as documented. Once every worker runs the
// changed function, no workflow may still be waiting for a different version.
func (s *simulation) observeStranded(r taskReport) {
	t, w := s.plan.Specs[r.id], stateOf[adviceWatch](s)
	if t == nil || !s.recovered.Load() || !slices.ContainsFunc(t.Program, func(i instruction) bool { return i.Patch }) || s.plan.typeOf(r.id).Versioned {
		return // Versioned task types are exempt: they rename a step without Patched, so their tasks may have to wait.
	}
	// A task may wait at most 20 minutes for a different handler version, counted from its report in w.stranded.
	// Restart that time if the task is not waiting for one. Also restart it if the task has nothing left to run,
	// because the operator replays such a task only once, possibly before all workers have the new code.
	// And restart it if the task's message was lost, because no worker can continue until it is resent.
	if r.waiting != "handler-changed" && r.reason != "HandlerChanged" || s.ended(r) || w.stranded[r.id].at.IsZero() || s.messageDeleted(r.id) {
		w.stranded[r.id] = r
	}
	first := w.stranded[r.id]
	// The time limit applies to a failed task only once it has been replayed and has failed again.
	tried := r.waiting == "handler-changed" || r.status == "FAILED" && r.run > first.run
	s.expect(checkAdvice, !tried || r.at.Sub(first.at) < 20*time.Minute || r.status == "CANCELLED" || s.cancelledWith(r.id), "%s cannot continue on any worker, although every change is guarded with Patched", r.id)
}
