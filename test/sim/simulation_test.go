package sim

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	brokeremulator "oneeffect/emulator/servicebus"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/orchestratorsvc"
)

// simulation is one run of the whole system with the tasks and faults of a generated plan.
type simulation struct {
	*player
	plan      *plan
	features  []*feature
	checked   *inspection
	vendor    *vendor
	console   console
	operator  *advisedOperator
	recovered atomic.Bool // the faults have ended, and new processes run the final version of the handlers
	states    sync.Map    // each feature's own state, by Go type; see stateOf

	records   sync.Mutex // guards the field checked and the fields below; never held while waiting
	submitted map[string]bool
	closed    map[string]bool       // tasks whose reports are final, because their claims may expire in a long sleep
	reports   map[string]taskReport // the latest report of each task and fan-out
	cancelled map[string]time.Time  // by task or fan-out: when it starts to count as cancelled; see cancelSucceeded
	acted     map[string][]string   // by task: the features that have affected it
}

func newSimulation(p plan) *simulation {
	h := newHistory(p)
	return &simulation{
		plan: &h.plan, features: p.active(), checked: newInspection(h),
		submitted: map[string]bool{}, closed: map[string]bool{}, reports: map[string]taskReport{}, cancelled: map[string]time.Time{}, acted: map[string][]string{},
	}
}

// run simulates the plan, and then runs the checks on what was recorded.
func (p plan) run(t *testing.T) *inspection { return newSimulation(p).check(t, (*simulation).play) }

// check calls play in virtual time, and then runs the checks on what was recorded.
func (s *simulation) check(t *testing.T, play func(*simulation, *player)) *inspection {
	h := s.checked.h
	h.inBubble(t, func(pl *player) { play(s, pl) }, s.entities)
	for _, problem := range h.problems {
		s.checked.violate("SIM", "%s", problem)
	}
	s.each(func(f *feature) func(*simulation) { return f.check })
	s.checked.pairs = s.pairs()
	return s.checked
}

// each calls the selected hook of every enabled feature that has set it.
func (s *simulation) each(hook func(*feature) func(*simulation)) {
	for _, f := range s.features {
		if call := hook(f); call != nil {
			call(s)
		}
	}
}

func (s *simulation) entities(c *brokeremulator.Config) {
	c.Namespace.Queues[0].TimeToLive = 14 * 24 * time.Hour // the same as in a real deployment
	for _, f := range s.features {
		if f.entities != nil {
			f.entities(s.plan, c)
		}
	}
}

func (s *simulation) play(pl *player) {
	s.player, pl.launch = pl, s.startProcess
	s.vendor, s.operator = newVendor(s), newOperator(s)
	s.each(func(f *feature) func(*simulation) { return f.start })
	s.startAll()
	s.background.Go(func() {
		for s.ctx.Err() == nil {
			s.round()
			time.Sleep(time.Minute)
		}
	})
	s.playSteps(s.doStep)
	s.background.Wait()
	s.recoverFromTrouble()
	s.settle()
	s.each(func(f *feature) func(*simulation) { return f.atRest })
	s.each(func(f *feature) func(*simulation) { return f.epilogue })
	synctest.Wait()
	// Call entries for its side effect: it records the last messages of wf.Send as effects. That must happen here,
	// while the test still runs in virtual time.
	s.vendor.entries("")
	s.h.lasted = time.Since(s.start)
	s.each(func(f *feature) func(*simulation) { return f.sequel })
	s.finish()
	if err := s.vendor.server.Close(); err != nil {
		s.reportProblem(err.Error())
	}
	synctest.Wait()
}

// startProcess starts the kind of process that r.slot names, such as a worker for "worker-1".
func (s *simulation) startProcess(r *running) {
	switch role, _, _ := strings.Cut(r.slot, "-"); role {
	case "worker":
		s.startWorker(r)
	case "orchestrator":
		r.stop = s.orchestratorAs(r.id, true, func(c *orchestratorsvc.Config) {
			for _, f := range s.features {
				if f.orchestrator != nil {
					f.orchestrator(s, c)
				}
			}
		})
		r.api = s.api.Handler()
	default:
		for _, f := range s.features {
			if start := f.processes[role]; start != nil {
				start(s, r)
			}
		}
	}
}

// doStep performs one planned action or fault. It looks for a function for st.Kind in the feature that planned the
// step, and then in all features. If there is none, the step is a fault, which player.inject causes.
func (s *simulation) doStep(st step) {
	s.actedOn(st.Feature, s.plan.tasksOf(st.Target)...)
	for _, f := range append([]*feature{featureNamed(st.Feature)}, features...) {
		if action := f.actions[st.Kind]; action != nil {
			action(s, st)
			return
		}
	}
	s.inject(st)
}

// inBackground wraps a blocking function for use in feature.actions, by running it on its own goroutine.
func inBackground(do func(*simulation, step)) func(*simulation, step) {
	return func(s *simulation, st step) { s.background.Go(func() { do(s, st) }) }
}

// insist repeats a request until it succeeds. It reports a problem if the request still fails long after the
// faults.
func (s *simulation) insist(what string, try func() bool) {
	for limit := time.Now().Add(2 * faultPhase); !try(); time.Sleep(10 * second) {
		if time.Now().After(limit) {
			s.reportProblem(what + " never succeeds")
			return
		}
	}
}

func (s *simulation) submitTask(st step) {
	s.insist("submitting "+st.Target, func() bool { return s.console.submit(st.Target) })
	s.markSubmitted(st.Target)
}

// markSubmitted records that a task or fan-out was submitted, so that the operator and the checks include it.
func (s *simulation) markSubmitted(id string) {
	s.records.Lock()
	defer s.records.Unlock()
	s.submitted[id] = true
}

// executions returns the submitted tasks and fan-outs, each parent after its children.
func (s *simulation) executions() (ids []string) {
	s.records.Lock()
	defer s.records.Unlock()
	for _, id := range slices.Sorted(maps.Keys(s.submitted)) {
		ids = append(append(ids, s.plan.Children[id]...), id)
	}
	return ids
}

// tasks returns the submitted tasks, except the parent executions of fan-outs.
func (s *simulation) tasks() (all []*taskSpec) {
	for _, id := range s.executions() {
		if t := s.plan.Specs[id]; t != nil {
			all = append(all, t)
		}
	}
	return all
}

// claimID returns the id of a task's claim. On an existing queue, it returns the id that a worker has used. Until a
// claim exists, it derives an id from the task's type and key.
func (s *simulation) claimID(task string) string {
	if s.plan.has(existingQueue) {
		return cmp.Or(s.h.claimOfTask(task), decoder.ClaimID(message.Tasks, s.plan.Tasks[task], task))
	}
	return task
}

// round lets the operator inspect every task, and then calls each feature's round hook. It reports whether work is
// pending.
func (s *simulation) round() (pending bool) {
	s.keepEvents()
	pending = s.operator.round()
	for _, f := range s.features {
		pending = f.round != nil && f.round(s) || pending
	}
	return pending
}

// settle waits until no work is pending, and reads the last report of every execution.
func (s *simulation) settle() {
	for limit := time.Now().Add(drainTimeout); time.Now().Before(limit); {
		for s.round() && time.Now().Before(limit) {
			time.Sleep(time.Minute)
		}
		time.Sleep(6 * time.Minute) // longer than any retry delay
		if !s.round() {
			break
		}
	}
	for _, id := range s.executions() {
		if !s.isClosed(id) {
			s.look(id)
		}
	}
}

func (s *simulation) isClosed(id string) bool {
	s.records.Lock()
	defer s.records.Unlock()
	return s.closed[id]
}

// recoverFromTrouble stops and restarts every process after the fault phase. If plan.Morning is set, it skips to
// that time in between, because virtual time passes cheaply while no process runs.
func (s *simulation) recoverFromTrouble() {
	s.stopAll()
	if s.plan.Morning > 0 {
		s.sleepDisconnected(time.Until(s.start.Add(s.plan.Morning)))
	}
	s.recovered.Store(true)
	s.each(func(f *feature) func(*simulation) { return f.recover })
	workers, others := s.plan.processes()[:s.plan.Workers], s.plan.processes()[s.plan.Workers:]
	s.restart(others)
	if s.plan.ResumeFirst {
		defer s.restart(workers)
	} else {
		s.restart(workers)
		time.Sleep(time.Minute)
	}
	s.each(func(f *feature) func(*simulation) { return f.resume })
}

// stopAll stops every process gracefully.
func (s *simulation) stopAll() {
	for _, r := range s.slots {
		s.stopping(r)
		s.background.Go(r.stop)
	}
	s.background.Wait()
}

// restart starts a replacement for each of the named processes, which must have stopped.
func (s *simulation) restart(slots []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, slot := range slots {
		s.startNext(s.slots[slot])
	}
}
