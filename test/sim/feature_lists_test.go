package sim

import (
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/wiring/orchestratorsvc"
)

const executionList = "execution-list"

// checkListed checks that the API's execution list is current. The orchestrator stops reading the change feed while no
// client reads the list, so it must catch up on the next request. The list may be stale only if reading the feed has
// failed, and its field asOf must then show its age. A stale or incomplete list must have a warning.
const checkListed = "LISTED"

const (
	readsList = "the execution list is read"
	failsList = "a fault meets a request for the list"
)

// listing is one successful response of the API's execution list.
type listing struct {
	requested  time.Time
	AsOf       time.Time
	Warning    string
	Executions []struct {
		ExecutionID, Status string
		Run                 int
	}
}

type listings struct{ all []listing } // guarded by the mutex simulation.records

func init() {
	register(feature{
		name: executionList, chance: 0.2, requires: []string{orchestrated}, ambient: true, stage: stageSteps, checks: []string{checkListed}, counts: []string{readsList},
		generate: func(c *choice) {
			for at := c.time(0, time.Minute); at < faultPhase; at += oneOf(c, c.time(second, 20*second), c.time(40*second, 3*time.Minute)) {
				c.add(step{At: at, Kind: readsList})
			}
		},
		orchestrator: func(s *simulation, c *orchestratorsvc.Config) { c.NoList = s.recovered.Load() },
		actions:      map[string]func(*simulation, step){readsList: inBackground((*simulation).readList)},
		check: func(s *simulation) {
			for _, l := range stateOf[listings](s).all {
				s.checkListAge(l)
				s.checkListRows(l)
			}
		},
	})
	register(feature{
		name: "list-faults", chance: 0.5, requires: []string{executionList}, ambient: true, causes: azureFails, stage: stageFaults, counts: []string{failsList},
		generate: func(c *choice) {
			for _, read := range slices.Clone(c.plan.Steps) {
				if read.Kind == readsList && c.oneIn(4) {
					c.add(step{At: max(read.At-time.Millisecond, 0), For: c.time(2*second, 30*second), Kind: failsList, Target: "orchestrator-1", Rule: &control.Rule{
						Match: control.Match{Service: "cosmos", Entity: "executions"}, Do: "answer", Status: http.StatusServiceUnavailable,
					}})
				}
			}
		},
	})
}

func (s *simulation) readList(step) {
	l := listing{requested: time.Now()}
	status, body := s.exchange(http.MethodGet, "/v1/executions?limit=200", "", "")
	if status != http.StatusOK {
		s.expect(checkListed, s.plan.causes(azureFails) || status == 0, "the list responds with %d: %s", status, detailOf(body))
		return
	}
	if err := json.Unmarshal(body, &l); err != nil {
		s.reportProblem(err.Error())
	}
	s.count(readsList)
	s.records.Lock()
	defer s.records.Unlock()
	read := stateOf[listings](s)
	read.all = append(read.all, l)
}

func (s *simulation) checkListAge(l listing) {
	nextRead := l.AsOf.Add(2 * second)
	failed := s.firstEvent(l.AsOf, nextRead, func(e *control.Event) bool {
		return e.Kind == "rule-reached" && isOrchestrator(e.Client) || e.Kind == "cut off"
	}).Before(nextRead)
	s.expect(checkListed, failed || !l.requested.After(nextRead), "the list of %s is as of %s", clockTime(l.requested), clockTime(l.AsOf))
	s.expect(checkListed, l.Warning != "" || l.requested.Sub(l.AsOf) <= 12*second, "the list of %s is as of %s, without a warning", clockTime(l.requested), clockTime(l.AsOf))
}

// checkListRows checks that the execution list reflects every write before its timestamp, AsOf. If the simulation
// injects Azure faults, the check allows two exceptions. The list may be up to longestFault behind, because its last
// read may have been slow. It may also lack executions if it has a warning.
func (s *simulation) checkListRows(l listing) {
	lags := slices.ContainsFunc(s.plan.Steps, func(st step) bool { return st.Entity == "executions" })
	// Skip the check after replica lag or a clock jump. Without a change feed, the list finds changes by their _ts, so
	// either fault may hide a change.
	if lags || s.clockJumped() {
		return
	}
	since := l.AsOf.Add(-second)
	if s.plan.causes(azureFails) {
		since = l.AsOf.Add(-longestFault)
	}
	states, missing := map[string][]*document{}, map[string]bool{}
	for _, c := range s.h.commits {
		for _, v := range c.versions {
			if v.doc == nil || v.container != "executions" || v.doc.Kind != "execution" || c.at.After(l.requested.Add(time.Minute)) {
				continue
			}
			if c.at.Before(since) {
				states[v.id], missing[v.id] = nil, true
			}
			states[v.id] = append(states[v.id], v.doc)
		}
	}
	for _, row := range l.Executions {
		delete(missing, row.ExecutionID)
		had := slices.ContainsFunc(states[row.ExecutionID], func(d *document) bool { return d.Status == row.Status && d.Run == row.Run })
		s.expect(checkListed, had, "the list of %s shows %s as %s in run %d", clockTime(l.requested), row.ExecutionID, row.Status, row.Run)
	}
	s.expect(checkListed, len(missing) == 0 || len(l.Executions) == 200 || l.Warning != "" && s.plan.causes(azureFails), "the list of %s lacks %v", clockTime(l.requested), missing)
}
