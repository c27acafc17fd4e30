package sim

import (
	"maps"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/message"
)

const fleetRate = "fleet-rate"

const (
	checkRate       = "RATE"       // a rate limit of n per period allows at most 1.2 n + 1 calls and polls in any period
	checkRateUsed   = "RATEUSED"   // with a backlog, workers use at least 80 % of the limit
	checkRateWrites = "RATEWRITES" // a worker writes a type's rate-limit item at most once a second
)

// lastReservation is how much of the shared rate limit a worker may waste: two seconds' worth of calls. Workers reserve
// calls in advance, so a worker that runs out of tasks leaves some of them unused.
const lastReservation = 2 * second

// tokenLead is the longest time that the shared rate limit may still delay a call after the claim has authorised it.
const tokenLead = 1250 * time.Millisecond

// oldestToken is how long a rate-limit token stays usable after a worker has reserved it.
const oldestToken = 15 * second

// rate is a number of calls per period.
type rate struct {
	Calls  int
	Period time.Duration
}

var polledEndpoint = vendorStep{name: fleetRate + "-polled", idempotent: true, polled: true, items: 1}

func init() {
	vendorSteps = append(slices.Concat(vendorSteps, endpoints(fleetRate)), polledEndpoint)
	register(feature{
		name: fleetRate, chance: 0.1, steady: true, stage: stageTasks, checks: []string{checkRate, checkRateUsed, checkRateWrites},
		generate: (*choice).limitRates,
		check: func(s *simulation) {
			for _, name := range slices.Sorted(maps.Keys(s.plan.Types)) {
				s.checkRate(name)
			}
			s.checkRateUsed()
			s.checkRateWrites()
		},
	})
}

// limitRates submits a backlog of a rate-limited task type. It also gives a rate limit to about half of the other task
// types, except those that a feature has reserved for itself (Own).
func (c *choice) limitRates() {
	limit := oneOf(c, rate{1, time.Minute}, rate{6, time.Minute}, rate{2, 10 * second}, rate{5, 10 * second}, rate{1, second}, rate{3, second})
	form, s := oneOf(c, goLists, yamlLists), oneOf(c, endpoints(fleetRate)...)
	if form == yamlLists && c.oneIn(3) {
		s = polledEndpoint
	}
	tasks := 18
	if limit.Period/time.Duration(limit.Calls) == time.Minute {
		tasks = 7
	}
	c.ownType(form, s, every(0, tasks, c.time(5*second, 6*time.Minute))...).FleetRate = limit
	for _, name := range slices.Sorted(maps.Keys(c.plan.Types)) {
		if t := c.plan.Types[name]; !t.Own && c.oneIn(2) {
			t.FleetRate = oneOf(c, rate{2, 10 * second}, rate{1, second}, rate{20, second})
		}
	}
}

// checkRate checks that a task type's calls stay within its rate limit. It ignores requests whose timing the
// user's code decides: those of a call that makes several requests, or that middleware delays.
func (s *simulation) checkRate(taskType string) {
	limit := s.plan.Types[taskType].FleetRate
	if limit.Calls == 0 {
		return
	}
	calls := slices.DeleteFunc(s.callsOf(taskType), func(v visit) bool {
		m := stateOf[unrulyMiddleware](s)
		return v.step.retried || v.step.items > 1 || slices.ContainsFunc(m.history(v.task, waitsEarly), func(met habitMet) bool {
			return !v.sent.Before(met.at) && v.sent.Sub(met.at) <= callTimeout
		})
	})
	most, first := 12*limit.Calls/10+1, 0
	for n, v := range calls {
		for v.sent.Sub(calls[first].sent) >= limit.Period {
			first++
		}
		s.actedOn(fleetRate, v.task)
		restarts := s.jumpsBetween(calls[first].sent.Add(-oldestToken), v.sent)
		s.expect(checkRate, n-first < most*(1+restarts), "%s makes %d calls from %s to %s, under a limit of %d in %v",
			taskType, n-first+1, clockTime(calls[first].sent), clockTime(v.sent), limit.Calls, limit.Period)
	}
}

// jumpsBetween counts the jumps of the emulators' clock between two times. Rate limits are measured by that clock,
// so each jump starts a new rate-limit period.
func (s *simulation) jumpsBetween(from, until time.Time) (n int) {
	var offset time.Duration
	for _, e := range s.h.events {
		if e.Service == "sim" && e.Kind == "jump" {
			d, _ := time.ParseDuration(e.Reason)
			if offset += d; !e.At.Add(-offset).Before(from) && !e.At.Add(-offset).After(until) {
				n++
			}
		}
	}
	return n
}

// checkRateUsed checks that workers use most of the rate limit while there is a backlog. It counts the requests
// from the first call after the backlog is queued, until every task has been called.
func (s *simulation) checkRateUsed() {
	calls, limit, queued := s.callsOf(fleetRate), s.plan.Types[fleetRate].FleetRate, s.backlogQueued()
	first := slices.IndexFunc(calls, func(v visit) bool { return !v.sent.Before(queued) })
	if first < 0 {
		return
	}
	from, until := calls[first].sent, calls[first].sent
	for _, t := range s.tasksOfType(fleetRate) {
		if n := slices.IndexFunc(calls, func(v visit) bool { return v.task == t.ID }); n >= 0 && calls[n].sent.After(until) {
			until = calls[n].sent
		}
	}
	submitted := s.start.Add(s.plan.Specs[fleetRate+"0"].At)
	until = s.unhindered(fleetRate, submitted, earliest(until, s.start.Add(faultPhase)))
	calls = slices.DeleteFunc(calls[first:], func(v visit) bool { return v.sent.After(until) })
	workers := map[string]bool{}
	for _, v := range calls {
		workers[v.worker] = true
	}
	usable := until.Sub(from) - time.Duration(max(len(workers)-1, 0))*lastReservation
	if usable < 2*limit.Period {
		return
	}
	made, least := len(calls), int(0.8*float64(limit.Calls)*float64(usable)/float64(limit.Period))
	s.expect(checkRateUsed, made >= least, "a backlog gets %d calls from %s to %s, under a limit of %d in %v", made, clockTime(from), clockTime(until), limit.Calls, limit.Period)
}

// backlogQueued returns when the last task of the backlog first had a message. A fault can delay the orchestrator's
// sends, while a duplicate of one task is already called.
func (s *simulation) backlogQueued() (at time.Time) {
	for _, t := range s.tasksOfType(fleetRate) {
		if e := s.firstOf(t.ID, "enqueued"); e != nil {
			at = message.Latest(at, e.At)
		}
	}
	return at
}

// checkRateWrites checks that a worker writes a rate-limit item at most once a second. It ignores writes during
// and shortly after an injected fault, because they may arrive late or be repeated by the SDK.
func (s *simulation) checkRateWrites() {
	// The times of the last write and of the last injected fault, by worker and rate-limit item.
	written, faulted := map[string]time.Time{}, map[string]time.Time{}
	for _, e := range s.h.events {
		switch key := e.Client + " " + e.Key; {
		case e.Kind == "jump":
			clear(written)
		case !strings.HasPrefix(e.Key, "~rate-"):
		case e.Rule != "":
			faulted[key] = e.At
		case e.Operation == "create" || e.Operation == "replace":
			if e.At.Sub(faulted[key]) > longestFault {
				s.expect(checkRateWrites, e.At.Sub(written[key]) >= second, "%s writes %s at %s and at %s", e.Client, e.Key, clockTime(written[key]), clockTime(e.At))
			}
			written[key] = e.At
		}
	}
}
