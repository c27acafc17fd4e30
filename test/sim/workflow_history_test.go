package sim

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
)

// Random histories of generated workflows. No step or compensation is applied twice, nothing
// unknown is compensated, and no signal is lost.
func TestWorkflowHistories(t *testing.T) { // C16 C17 C18 C19 E10
	coverage := slices.Concat(workflowChecks, []string{
		replaysSafe, replaysAll, takesNewKey, assertsNothing, resolvesStep, resolvesAgain, replaysEnded, replaysRolledBack,
		string(unauthorised), string(isDown), repeatsSignal, lagsTime, killsAt, pauses, deploysPatch, deploysBroken,
	})
	histories, apart := *seeds, *stride
	if histories == 0 {
		histories, apart = 4, 7 // four themes, two on each path
	}
	playSeeds(t, "workflows", workflowPlanOf, histories, apart, coverage)
}

// What else is counted.
const (
	replaysEnded      = "operator: replays a workflow that has ended in failure"
	replaysRolledBack = "operator: replays after a rollback"
	repeatsSignal     = "a signal is recognised by its key"
)

// workflowHistory is one run of a workflow plan.
type workflowHistory struct {
	*adviceHistory
	programs map[string][]instruction
	release  atomic.Pointer[release] // of workers that start
	quotes   atomic.Int64

	// The operator's.
	asserted      map[string]bool // by effectID
	replayedEnded map[string]bool

	signals []sentSignal // guarded by records
}

// sentSignal is what the sender knows about a signal.
type sentSignal struct {
	signalPlan
	requests int
	accepted time.Time // when a request first succeeded
}

func playWorkflows(t *testing.T, p plan) *inspection {
	w := &workflowHistory{adviceHistory: newAdviceHistory(p), programs: p.Workflows.Programs, asserted: map[string]bool{}, replayedEnded: map[string]bool{}}
	for _, s := range p.Workflows.Signals {
		w.signals = append(w.signals, sentSignal{signalPlan: s})
	}
	w.release.Store(&release{})
	w.register = func(worker *oneeffect.Worker) {
		interpreter{*w.release.Load(), worker, w.programs, &w.quotes}.register()
	}
	w.playAs(t, w)
	w.checkHistory()
	return w.checked
}

func (w *workflowHistory) doStep(s step) {
	next := *w.release.Load()
	switch s.Kind {
	case signals:
		w.background.Go(func() {
			for try := 0; try < 3 && !w.signal(s.N); try++ {
				time.Sleep(time.Duration(try) * second)
			}
		})
		return
	case deploysPatch:
		next.patched = true
	case deploysBroken:
		next.broken = w.breakages(s.N)
	case rollsBack:
		next.broken = nil
	default:
		w.adviceHistory.doStep(s)
		return
	}
	w.release.Store(&next)
	w.note(s.Kind, "", fmt.Sprint(next), 0)
	w.count(s.Kind)
}

// breakages changes the newest applied step of each task, whose result may not be recorded yet.
// A change beyond it would be valid, and the rollback would then be the breaking change.
func (w *workflowHistory) breakages(shift int) map[string]breakage {
	broken := map[string]breakage{}
	for n, id := range w.executions() {
		for _, e := range w.vendor.entries(id) {
			if e.step == w.programs[id][e.item].Step.name {
				broken[id] = breakage{e.item, []string{renamesStep, dropsStep, failsAtStep}[(n+shift)%3]}
			}
		}
	}
	return broken
}

func (w *workflowHistory) recoverFromTrouble() {
	w.release.Store(&release{patched: true})
	w.adviceHistory.recoverFromTrouble()
}

// signal makes one request for a signal, and reports whether it succeeded.
func (w *workflowHistory) signal(n int) bool {
	w.records.Lock()
	w.signals[n].requests++
	s := w.signals[n]
	w.records.Unlock()
	body := strconv.Quote(s.Value)
	if s.Malformed {
		body = "[" + body + "]"
	}
	status, response := w.exchangeWith(http.MethodPost, "/v1/executions/"+s.Task+"/signals/"+s.Name, body, http.Header{"Idempotency-Key": {s.Value}})
	w.note(signals, s.Task, s.Name+" "+s.Value, status)
	switch status {
	case http.StatusOK:
		w.count(repeatsSignal)
	case http.StatusAccepted:
	case http.StatusBadRequest, http.StatusUnprocessableEntity:
		w.reportProblem(fmt.Sprintf("%s of %s: %s", s.Value, s.Task, response))
		return false
	default:
		return false
	}
	w.records.Lock()
	defer w.records.Unlock()
	w.signals[n].accepted = cmp.Or(w.signals[n].accepted, time.Now())
	return true
}

// resendSignals repeats the signals of a task that have not been accepted, as a webhook's sender
// does. One whose step was dropped from the plan is sent once the faults have ended.
func (w *workflowHistory) resendSignals(task string) {
	w.records.Lock()
	sent := slices.Clone(w.signals)
	w.records.Unlock()
	for n, s := range sent {
		if s.Task == task && s.accepted.IsZero() && (s.requests > 0 || w.ctx.Err() != nil) {
			w.signal(n)
		}
	}
}

func (w *workflowHistory) look(id string) (taskReport, bool) {
	r, ok := w.console.get(id)
	if ok {
		w.reports[id] = r
	}
	return r, ok
}

// ended reports whether a workflow has no step or compensation left to run. If the message of a
// later replay is dead-lettered, the reason is the dead letter's, and only the verdict shows the end.
func (r taskReport) ended() bool {
	return r.status == "COMPLETED" || r.status == "CANCELLED" || r.status == "FAILED" && r.effect == "compensated" ||
		r.status == "FAILED" && r.failedStep == "" && (r.reason == "WorkflowFailed" || r.reason == "DownstreamRejected" || r.verdict == "inert")
}

// round is the operator's look at every task. It reports whether any is unfinished.
func (w *workflowHistory) round() (unfinished bool) {
	o := w.operator
	if o.random.IntN(6) == 0 {
		o.did(replaysAll, "", w.console.replayAllSafe())
	}
	for _, id := range w.unfinished() {
		r, ok := w.look(id)
		unfinished = unfinished || !ok || !r.ended() && !w.cancelledWith(id)
		switch {
		case !ok, r.ended() && w.replayedEnded[id]:
		case r.status == "FAILED" && r.ended():
			w.replayedEnded[id], unfinished = true, true
			o.replay(replaysEnded, r, replayChoice{}) // against any advice: it must change nothing
		case r.verdict == "handler changed" && w.release.Load().broken == nil:
			o.replay(replaysRolledBack, r, replayChoice{})
		case r.verdict != "":
			o.follow(r, w.investigate)
		case r.status == "RUNNING":
			w.resendSignals(id)
		}
	}
	return unfinished
}

// investigate looks up the failed step or compensation in the vendor's ledger.
func (w *workflowHistory) investigate(r taskReport, f *failureSeen) {
	o := w.operator
	f.since = time.Now() // a lagging replica may show this failure again
	step, position, _ := strings.Cut(r.failedStep, ":")
	n, _ := strconv.Atoi(position)
	found := resolution{ref: effectID(r.id, step, n)}
	if o.random.IntN(2) == 0 {
		found.step = r.failedStep
	}
	switch {
	case slices.ContainsFunc(w.vendor.entries(r.id), func(e ledgerEntry) bool { return e.step == step && e.item == n && !e.visible.After(time.Now()) }):
		o.resolve(r, f, found)
	case r.verdict == "outcome unknown":
		w.asserted[found.ref] = true
		o.replay(assertsNothing, r, replayChoice{asserted: true, newKey: r.newKeyIfAsserted})
	default:
		o.replay(replaysSafe, r, replayChoice{})
	}
}
