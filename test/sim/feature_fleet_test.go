package sim

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/workersvc"
)

// The names of three features. Each declares a task type of the same name, with a downstream endpoint of its own.
const (
	fleet           = "fleet"            // up to 20 workers come and go during an outage
	wrongCredential = "wrong-credential" // the downstream responds with 401 to one worker and its replacements
	retryAfter      = "retry-after"      // the downstream throttles every endpoint, and workers start meanwhile
)

const (
	// While workers share an open circuit breaker, together they make at most one trial call per interval. They make
	// no trial call while the downstream's health check fails.
	checkTrials = "TRIALS"
	// If a worker stops while a message waits in place for its retry, the message's delivery count does not rise.
	checkKept = "KEPT"
	// A worker's first non-idempotent call follows its own successful health check.
	checkHealth = "HEALTH"
	// A worker with a wrong credential does not stop the other workers.
	checkCredential = "CREDENTIAL"
	// A worker with a wrong credential does not receive every message while the other workers get none.
	checkHoarded = "HOARDED"
	// A worker with a wrong credential does not keep a message locked for long.
	checkHeld = "HELD"
	// Every worker obeys a Retry-After that any worker has received.
	checkRetryAfter = "RETRYAFTER"
)

const scalesOut = "the autoscaler adds a worker"

// Times and limits that the documentation guarantees.
const (
	defaultPoll  = 4 * second // the default of -pause-poll
	ownSuccess   = 4 * second // how long after a successful call a worker ignores outages that others report
	firstTrial   = 5 * second // the wait before the first non-idempotent trial call; later waits grow
	longestTrial = 5 * time.Minute
	opensAfter   = 3 // this many failed non-idempotent calls open a breaker; idempotent ones take up to 5
	maxFleet     = 20
	maxReleases  = 7 // up to this delivery count, a worker may abandon a message so that another gets it
)

// endpoints returns a feature's own steps: an idempotent one, and non-idempotent ones with and without a health check.
func endpoints(feature string) []vendorStep {
	return []vendorStep{{name: feature + "-keyed", idempotent: true, items: 1}, {name: feature + "-checked", items: 1}, {name: feature + "-blind", items: 1, unchecked: true}}
}

// commonSteps are the steps of the task types that all features share.
var commonSteps = []vendorStep{chargeStep, shipStep, mailStep, exportStep, renderStep, refundStep, textStep, basketStep}

func init() {
	vendorSteps = slices.Concat(vendorSteps, endpoints(fleet), endpoints(wrongCredential), endpoints(retryAfter))
	register(feature{
		name: fleet, chance: 0.05, steady: true, ambient: true, causes: azureFails | tasksFail, stage: stageTasks,
		checks: []string{checkTrials, checkKept}, counts: []string{scalesOut},
		generate: (*choice).scaleDuringOutage,
		actions:  map[string]func(*simulation, step){scalesOut: (*simulation).scaleOut},
		worker:   (*simulation).pollByDefault,
		check: func(s *simulation) {
			s.checkTrials()
			s.checkKept()
		},
	})
	register(feature{
		name: wrongCredential, chance: 0.08, steady: true, causes: tasksFail, stage: stageTasks, checks: []string{checkCredential, checkHoarded, checkHeld},
		generate: (*choice).breakCredential, worker: (*simulation).pollByDefault,
		check: func(s *simulation) {
			s.checkCredential()
			s.checkHoarded()
			s.checkHeld()
		},
	})
	register(feature{
		name: retryAfter, chance: 0.08, steady: true, causes: tasksFail, stage: stageTasks, checks: []string{checkRetryAfter},
		generate: (*choice).throttleAccount, worker: (*simulation).pollByDefault, check: (*simulation).checkRetryAfter,
	})
	register(feature{name: "promise-health", checks: []string{checkHealth}, check: (*simulation).checkHealth})
}

// pollByDefault gives workers the default -pause-poll until the faults end. The checks' time limits assume that
// value.
func (s *simulation) pollByDefault(w *workerSetup) {
	if !s.recovered.Load() {
		w.override = append(w.override, func(c *workersvc.Config) { c.PausePoll = defaultPoll })
	}
}

// ownType declares a task type that is named after the current feature and has the single step s. It plans one task
// of that type for each of the given times.
func (c *choice) ownType(form string, s vendorStep, times ...time.Duration) *taskType {
	c.plan.Types[c.feature] = &taskType{Form: form, Steps: []vendorStep{s}, Own: true}
	for n, at := range times {
		c.submit(fmt.Sprint(c.feature, n), c.feature, at).Fixed = true
	}
	return c.plan.Types[c.feature]
}

// every returns n times that are one interval apart, starting at the given offset.
func every(interval time.Duration, n int, from time.Duration) (times []time.Duration) {
	for i := range time.Duration(n) {
		times = append(times, from+i*interval)
	}
	return times
}

// takeAllDown plans the outage o for the given step's endpoint, and for the endpoints of all commonSteps.
func (c *choice) takeAllDown(own vendorStep, o vendorOutage) {
	for _, s := range append([]vendorStep{own}, commonSteps...) {
		o.Feature, o.Step = c.feature, s.name
		c.plan.Outages = append(c.plan.Outages, o)
	}
}

// ownOutage returns the first downstream outage that a feature has planned, with its start and end.
func (s *simulation) ownOutage(feature string) (o vendorOutage, from, until time.Time) {
	o = s.plan.Outages[slices.IndexFunc(s.plan.Outages, func(o vendorOutage) bool { return o.Feature == feature })]
	return o, s.start.Add(o.From), s.start.Add(o.Until)
}

func (c *choice) scaleDuringOutage() {
	c.plan.Slots = min(c.plan.Slots, 2)
	s, from := oneOf(c, endpoints(fleet)...), c.time(20*second, 2*time.Minute)
	o := vendorOutage{
		Feature: fleet, Step: s.name, From: from, Until: from + c.time(3*time.Minute, 6*time.Minute), HidesHealth: s.checked() && c.oneIn(4),
		Status: oneOf(c, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout), Takes: oneOf(c, 0, 0, c.time(second, 15*second)),
	}
	c.plan.Outages = append(c.plan.Outages, o)
	// Submit two tasks just before the outage and eight at its start. Then submit one every ten seconds, so that
	// there are always new tasks which are not backing off.
	c.ownType(oneOf(c, goLists, yamlLists), s, slices.Concat(every(second, 2, from-2*second), every(0, 8, from), every(10*second, 12, from+10*second))...)
	for n := range oneOf(c, 4, 10, maxFleet) {
		at := max(from+c.time(-20*second, 80*second), 0)
		c.add(step{At: at, For: c.time(10*second, 3*time.Minute), Kind: scalesOut, Target: fmt.Sprint("worker-", 101+n), Body: oneOf(c, terminates, terminates, kills)})
	}
	if s.idempotent || c.oneIn(3) { // restart the workers repeatedly, so that none sees the whole outage
		for _, slot := range c.plan.processes()[:c.plan.Workers] {
			for at := from + c.time(5*second, 20*second); at < o.Until; at += c.time(15*second, 30*second) {
				c.add(step{At: at, For: second, Kind: terminates, Target: slot})
			}
		}
	}
}

// scaleOut starts an additional worker. After st.For, the worker is stopped or killed, as st.Body specifies, and
// is not replaced.
func (s *simulation) scaleOut(st step) {
	r := &running{slot: st.Target}
	s.mu.Lock()
	alive := 0
	for slot, other := range s.slots {
		if isWorker(slot) && !other.down {
			alive++
		}
	}
	if alive >= maxFleet {
		s.mu.Unlock()
		return
	}
	s.slots[r.slot] = r
	s.startNext(r)
	s.mu.Unlock()
	s.count(st.Kind)
	var end func()
	end = func() {
		s.mu.Lock()
		generation, down := r.generation, r.down
		s.mu.Unlock()
		// If another fault has stopped the worker, that fault will also restart it. So stop it again in 30 seconds.
		if down {
			s.in(30*second, end)
		}
		s.endProcess(r, generation, st.Body, 2*faultPhase)
	}
	s.in(st.For, end)
}

// workerSlots returns the names of all workers, such as "worker-1", including those that scaleOut has added.
func (s *simulation) workerSlots() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.slots)), func(slot string) bool { return !isWorker(slot) })
}

// sharedAt returns when a task type's circuit breaker was first stored in Cosmos DB with the given state, or the
// zero time if it never was.
func (s *simulation) sharedAt(taskType, state string) time.Time {
	for _, o := range s.h.outages {
		if o.Type == taskType && o.State == state {
			return o.stored
		}
	}
	return time.Time{}
}

// knows reports whether a worker must have learned of a downstream outage by the time "at". The parameter "stored" is
// when the outage was written to Cosmos DB.
func (s *simulation) knows(worker string, stored, at time.Time) bool {
	return s.h.lives[worker].started.After(stored) || at.Sub(stored) > defaultPoll+ownSuccess
}

// intervalsBegun returns how many trial intervals have started in an outage of the given age. An open circuit
// breaker allows one trial call in each interval.
func intervalsBegun(age time.Duration) (n int) {
	for start := time.Duration(0); start <= age; start += min(max(start, firstTrial), longestTrial) {
		n++
	}
	return n
}

func (s *simulation) checkTrials() {
	o, from, until := s.ownOutage(fleet)
	until = s.sharingWorks(fleet, from, until)
	calls := slices.DeleteFunc(s.callsOf(fleet), func(v visit) bool { return v.did != isDown || !v.sent.Before(until) })
	shared := s.sharedAt(fleet, "open")
	failed := map[string]map[string]bool{} // by worker: the tasks whose calls have failed
	trials := 0
	for _, v := range calls {
		// Check the number of trial calls only for a non-idempotent step, where a failed trial dead-letters its task.
		if v.step.idempotent {
			break
		}
		if failed[v.worker] == nil {
			failed[v.worker] = map[string]bool{}
		}
		failed[v.worker][v.task] = true
		if due := v.responded.Add(second); len(failed[v.worker]) == opensAfter && due.Before(until) && s.h.lives[v.worker].spans(v.sent, due) {
			s.expect(checkTrials, !shared.IsZero() && !shared.After(due), "%d calls of %s have failed by %s, and no breaker is shared", opensAfter, v.worker, clockTime(v.responded))
		}
		if shared.IsZero() || !v.sent.After(shared) || !s.knows(v.worker, shared, v.sent) {
			continue
		}
		trials++
		allowed := intervalsBegun(v.sent.Sub(shared) + second) // add a second, because Cosmos DB rounds its timestamps
		if v.step.checked() && !o.HidesHealth {
			allowed = 0
		}
		s.expect(checkTrials, trials <= allowed, "%s makes call %d at %s under the breaker that was shared at %s, want at most %d", v.worker, trials, clockTime(v.sent), clockTime(shared), allowed)
	}
	s.checkFleetLetters(calls, from, s.calm(fleet, from, until))
}

// checkFleetLetters checks the dead letters of a period. Each needs one of the failed calls, or an excuse such as a
// worker that was killed just after saving callStarted.
func (s *simulation) checkFleetLetters(calls []visit, from, until time.Time) {
	for _, e := range s.h.events {
		if s.plan.Tasks[e.CorrelationID] != fleet || e.At.Before(from) || !e.At.Before(until) {
			continue
		}
		if e.Kind == "dead-lettered" {
			s.expect(checkTrials, e.Reason != "MaxDeliveryCountExceeded", "%s has no delivery left at %s, because workers came and went while it waited", e.CorrelationID, clockTime(e.At))
		}
		if e.Kind == "settled" && e.Disposition == "dead-lettered" && isWorker(e.Client) && !s.cancelledWith(e.CorrelationID) {
			called := slices.ContainsFunc(calls, func(v visit) bool { return v.task == e.CorrelationID && !v.sent.After(e.At) })
			killed := slices.ContainsFunc(s.claimsOf(e.CorrelationID), func(v claimVersion) bool {
				l := s.h.lives[pod(v.Owner)]
				return v.CallStarted && l != nil && !l.spans(v.at, v.at.Add(second))
			})
			s.expect(checkTrials, called || killed || isForged(&e) || s.outlivedMessage(e.CorrelationID, e.At), "%s is dead-lettered with %s, although no call of it has failed", e.CorrelationID, e.Reason)
		}
	}
}

// checkKept checks that workers without a retry queue rarely abandon a task's message. One abandon is allowed for
// each call, because a stopping worker may close its link before the call ends. One more is allowed for a worker
// that stops while it writes the claim.
func (s *simulation) checkKept() {
	if !s.plan.has(noRetryQueue) {
		return
	}
	_, from, until := s.ownOutage(fleet)
	until = s.calm(fleet, from, until)
	allowed := map[string]int{}
	for _, v := range s.callsOf(fleet) {
		allowed[v.task]++
	}
	for _, e := range s.h.events {
		if e.Kind != "settled" || !isWorker(e.Client) || s.plan.Tasks[e.CorrelationID] != fleet || e.At.Before(from) || !e.At.Before(until) {
			continue
		}
		if e.Disposition == "abandoned" {
			allowed[e.CorrelationID]--
		}
		s.expect(checkKept, allowed[e.CorrelationID] >= -1, "%s spends delivery %d of %s at %s, although the task only waits", e.Client, e.Delivery, e.CorrelationID, clockTime(e.At))
	}
}

func (s *simulation) checkHealth() {
	passed := map[string]bool{} // whether a health check has passed, by worker and endpoint
	for _, v := range s.vendor.visited(func(v visit) bool { return v.step.checked() }) {
		switch key := v.worker + " " + v.step.name; v.kind {
		case visitHealth:
			passed[key] = passed[key] || v.status == http.StatusOK
		case visitCall:
			s.expect(checkHealth, passed[key], "%s calls %s for %s before its health check has passed", v.worker, v.step.name, v.task)
		}
	}
}

func (c *choice) breakCredential() {
	c.plan.Workers = max(c.plan.Workers, 2)
	s, from := oneOf(c, endpoints(wrongCredential)...), c.time(5*second, time.Minute)
	broken, interval, lasts := c.anyWorker(), c.time(3*second, 12*second), c.time(6*time.Minute, 12*time.Minute)
	if c.oneIn(3) { // all tasks arrive at once, while only the worker with the wrong credential runs
		interval = 0
		away := oneOf(c, 15*second, c.time(4*time.Minute, 6*time.Minute))
		lasts += away / 2
		for _, slot := range c.plan.processes()[:c.plan.Workers] {
			if slot != broken {
				c.add(step{At: from - 2*second, For: away, Kind: terminates, Target: slot})
			}
		}
	}
	c.takeAllDown(s, vendorOutage{Status: http.StatusUnauthorized, Slot: broken, Until: lasts, HidesHealth: c.oneIn(2)})
	c.ownType(oneOf(c, goLists, yamlLists), s, every(interval, 14, from)...)
}

// checkCredential checks that a worker with the right credential calls the downstream as soon as it gets a new task.
// There is one exception, after the worker with the wrong credential has opened the shared circuit breaker. The other
// workers may then postpone tasks until the breaker's first trial call, and until they have read that call's result
// from Cosmos DB.
func (s *simulation) checkCredential() {
	o, from, until := s.ownOutage(wrongCredential)
	until = earliest(s.sharingWorks(wrongCredential, from, until), s.calm(wrongCredential, from, until))
	visits := s.vendor.visited(func(v visit) bool { return v.step.name == o.Step })
	excused := func(at time.Time) bool {
		rejected := map[string]int{} // the number of rejected requests, by worker process
		for n, v := range visits {
			if v.did != isDown || v.sent.After(at) {
				continue
			}
			// Only a rejection that may have opened the circuit breaker allows the other workers to postpone a task. A
			// worker's breaker is open after two to five rejections, depending on its slots, so skip later ones.
			if rejected[v.worker]++; rejected[v.worker] > max(min(s.plan.Slots, 5), 2) {
				continue
			}
			trial := slices.IndexFunc(visits[n:], func(v visit) bool { return v.kind == visitCall && v.did != isDown })
			if at.Sub(v.sent) <= firstTrial+second || trial >= 0 && !visits[n+trial].sent.After(at) && at.Sub(visits[n+trial].sent) <= defaultPoll {
				return true
			}
		}
		return false
	}
	for _, t := range s.tasksOfType(wrongCredential) {
		e := s.firstOf(t.ID, "delivered")
		if e == nil || !isWorker(e.Client) || slotOf(e.Client) == o.Slot {
			continue
		}
		due := e.At.Add(second)
		if !due.Before(until) || !s.h.lives[e.Client].spans(e.At, due) || excused(e.At) || s.slotsFill(wrongCredential, e.At, due).Before(due) {
			continue
		}
		called := slices.ContainsFunc(visits, func(v visit) bool { return v.task == t.ID && !v.sent.After(due) })
		s.expect(checkCredential, called, "%s gets %s at %s and makes no call, although only the credential of %s is wrong", e.Client, t.ID, clockTime(e.At), o.Slot)
	}
}

// checkHoarded checks that the worker with the wrong credential does not receive and reschedule one message after
// another while the other workers get none.
func (s *simulation) checkHoarded() {
	const most, longest = 6, 30 * second
	o, _, until := s.ownOutage(wrongCredential)
	var series []time.Time
	for _, e := range s.h.events {
		switch {
		case !isWorker(e.Client) || !s.plan.carriesTasks(e.Entity) || !e.At.Before(until):
		case e.Kind == "delivered" && slotOf(e.Client) != o.Slot:
			series = nil
		case e.Kind == "scheduled" && slotOf(e.Client) == o.Slot && s.plan.Tasks[e.CorrelationID] == wrongCredential:
			series = append(series, e.At)
			from := series[max(len(series)-1-most, 0)]
			if early := e.At.Add(-longest); from.After(early) && !series[0].After(early) {
				from = early
			}
			if until := e.At.Add(time.Millisecond); s.unhindered(wrongCredential, from, until).Equal(until) {
				s.expect(checkHoarded, len(series) <= most || e.At.Sub(from) < longest, "%s defers %d messages from %s to %s, and no other worker gets one", e.Client, len(series), clockTime(series[0]), clockTime(e.At))
			}
		}
	}
}

// checkHeld checks that the worker with the wrong credential keeps no message of a subscription locked for long. That
// applies even if the other workers are idle, and so make no call that shows that the downstream works.
func (s *simulation) checkHeld() {
	const longest, afterJoin = 2 * time.Minute, time.Minute
	o, from, until := s.ownOutage(wrongCredential)
	until = earliest(s.sharingWorks(wrongCredential, from, until), s.calm(wrongCredential, from, until))
	shared, back := s.sharedAt(wrongCredential, "open"), s.start
	for _, st := range s.plan.Steps {
		if st.Feature == wrongCredential && st.Kind == terminates {
			back = s.start.Add(st.At + st.For)
		}
	}
	for n, e := range s.h.events {
		if e.Kind != "delivered" || !isWorker(e.Client) || slotOf(e.Client) != o.Slot || !s.plan.carriesTasks(e.Entity) ||
			s.plan.Tasks[e.CorrelationID] != wrongCredential || e.Delivery > maxReleases || s.plan.has(sessions) {
			continue
		}
		held := message.Latest(e.At, shared).Add(30 * second)
		since := message.Latest(held, back.Add(30*second)) // allow 30 s for the other workers to restart
		due := message.Latest(held.Add(longest), since.Add(afterJoin))
		if shared.IsZero() || !due.Before(until) || !s.h.lives[e.Client].spans(shared, due) || s.unhindered(wrongCredential, since, due).Before(due) {
			continue
		}
		settled := slices.ContainsFunc(s.h.events[n:], func(later control.Event) bool {
			return later.Kind == "settled" && handle(&later) == handle(&e) && !later.At.After(due)
		})
		s.expect(checkHeld, settled, "%s gets %s at %s and still holds it at %s, although only its own calls fail", e.Client, e.CorrelationID, clockTime(e.At), clockTime(due))
	}
}

func (c *choice) throttleAccount() {
	s, from, d := oneOf(c, endpoints(retryAfter)...), c.time(10*second, 5*time.Minute), c.time(2*time.Minute, 5*time.Minute)
	c.takeAllDown(s, vendorOutage{Status: http.StatusTooManyRequests, From: from, Until: from + d, RetryAfter: true, HidesHealth: true})
	c.ownType(oneOf(c, goLists, yamlLists), s, append(every(d/5, 5, from), from-2*second)...)
	for range 3 {
		c.stopWorker(from + c.time(0, d/2))
	}
}

// checkRetryAfter checks that all workers obey the Retry-After of the first throttled call. The check is skipped
// if the worker that made the call stopped before it could store the Retry-After.
func (s *simulation) checkRetryAfter() {
	_, from, until := s.ownOutage(retryAfter)
	until = s.sharingWorks(retryAfter, from, until)
	calls := slices.DeleteFunc(s.callsOf(retryAfter), func(v visit) bool { return v.sent.Before(from) || !v.sent.Before(until) })
	if len(calls) == 0 || calls[0].status != http.StatusTooManyRequests {
		return
	}
	stored := calls[0].sent.Add(second)
	if !s.h.lives[calls[0].worker].spans(calls[0].sent, stored) {
		return
	}
	for _, e := range s.h.events {
		if e.Kind != "delivered" || s.plan.Tasks[e.CorrelationID] != retryAfter || !isWorker(e.Client) || e.At.Before(stored) || !e.At.Before(until) {
			continue
		}
		n := slices.IndexFunc(calls, func(v visit) bool {
			return v.worker == e.Client && v.sent.After(stored) && s.knows(v.worker, stored, v.sent)
		})
		s.expect(checkRetryAfter, n < 0, "%s calls the vendor during the Retry-After that %s received at %s", e.Client, calls[0].worker, clockTime(calls[0].sent))
	}
}
