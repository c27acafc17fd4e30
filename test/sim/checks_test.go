package sim

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"time"
)

var onlyCheck = flag.String("check", "", "report only the violations of this check")

// The checks of every task.
const (
	checkOnce     = "ONCE"     // no effect is in the ledger twice
	checkMessages = "MESSAGES" // a task's messages do not multiply
	checkReleased = "RELEASED" // a receiver does not leave the messages that it requested to the SDK
	checkEnds     = "ENDS"     // following the advice ends every task and fan-out that was not cancelled
)

func init() {
	register(feature{
		name: "tasks", checks: []string{checkOnce, checkMessages, checkReleased, checkEnds},
		counts:  []string{replaysSafe, replaysAll, takesNewKey, assertsNothing, resolvesStep, resolvesAgain, resolvesAll, replaysEnded},
		actions: map[string]func(*simulation, step){submits: inBackground((*simulation).submitTask)},
		check: func(s *simulation) {
			s.checkReleases()
			for _, t := range s.tasks() {
				s.checkLedger(t.ID)
				s.checkMessages(t.ID)
				if r := s.report(t.ID); !s.cancelledWith(t.ID) {
					s.expect(checkEnds, s.ended(r), "%s is still %s (run %d, %s at %q, verdict %q)", t.ID, r.status, r.run, r.reason, r.failedStep, r.verdict)
				}
			}
		},
	})
}

// expect counts a check, and records a violation unless it holds.
func (s *simulation) expect(check string, holds bool, format string, args ...any) {
	s.records.Lock()
	defer s.records.Unlock()
	s.checked.exercise(check)
	if holds || *onlyCheck != "" && *onlyCheck != check {
		return
	}
	text := fmt.Sprintf(format, args...)
	if !slices.ContainsFunc(s.checked.violations, func(v violation) bool { return v.Text == text }) {
		s.checked.violations = append(s.checked.violations, violation{check, s.hub.Last(), text})
	}
}

// look returns the product's report, after every feature has observed it.
func (s *simulation) look(id string) (taskReport, bool) {
	// The ledger is read first: the report must account for every effect that precedes it.
	var ledger []ledgerEntry
	for _, task := range s.plan.tasksOf(id) {
		ledger = append(ledger, s.vendor.entries(task)...)
	}
	at := time.Now()
	r, ok := s.console.get(id)
	if !ok {
		return r, false
	}
	r.at, r.steps = at, originalNames(r.steps)
	r.ledger = s.upToRun(r, ledger)
	for _, f := range s.features {
		if f.observe != nil {
			f.observe(s, r)
		}
	}
	s.records.Lock()
	defer s.records.Unlock()
	s.reports[id] = r
	return r, true
}

// upToRun omits the effects of later runs from the ledger, if a lagging replica may have shown an earlier one.
// It keeps those whose steps the report shows, because the product has then read the later run.
func (s *simulation) upToRun(r taskReport, ledger []ledgerEntry) []ledgerEntry {
	if !s.plan.claimsLag() {
		return ledger
	}
	for _, v := range s.claimsOf(r.id) {
		if v.Run > r.run {
			return slices.DeleteFunc(ledger, func(e ledgerEntry) bool {
				return e.seq >= v.seq && !slices.Contains(r.steps, s.plan.stepOf(r.id, e))
			})
		}
	}
	return ledger
}

// report returns the latest report that look has read.
func (s *simulation) report(id string) taskReport {
	s.records.Lock()
	defer s.records.Unlock()
	return s.reports[id]
}

// ended reports whether a task has nothing left to run, or a fan-out has no such child.
func (s *simulation) ended(r taskReport) bool {
	switch children := s.plan.Children[r.id]; {
	case r.status == "COMPLETED", r.status == "CANCELLED":
		return true
	case r.status != "FAILED":
		return false
	case children != nil:
		return !slices.ContainsFunc(children, func(id string) bool { return !s.ended(s.report(id)) })
	}
	return s.plan.formOf(r.id).ended(r)
}

// spared reports whether nothing in the plan may fail a task, so that only the product can.
func (s *simulation) spared(id string) bool {
	t := s.plan.Specs[id]
	return t != nil && !t.MayFail && !s.plan.causes(azureFails|tasksFail)
}

func (s *simulation) checkLedger(task string) {
	counts := map[string]int{}
	for _, e := range s.vendor.entries(task) {
		counts[effectID(task, e.step, e.item)]++
	}
	for _, id := range slices.Sorted(maps.Keys(counts)) {
		s.expect(checkOnce, counts[id] == 1, "the ledger has %s %d times", id, counts[id])
	}
}

// checkMessages limits how many messages of a task wait in the queue at once. Each run,
// each send by the producer or operator, and each fault may add one. So may a copy from the
// reconciler that acquires the claim before its original does, which takes a backlog or a
// restart after the deadline, and each of a workflow's wake-ups.
func (s *simulation) checkMessages(task string) {
	limit, peak, queued := 1, 0, 0
	if s.plan.has(orchestrated) {
		limit += s.report(task).run + 1
		if s.plan.Morning > 0 || s.plan.Specs[task].Dormant {
			limit++
		}
	}
	var last time.Time
	retried := map[string]int{} // by worker: its retries whose originals it has yet to settle, which a throttling broker delays
	for _, e := range s.h.events {
		if e.At.After(last) {
			waiting := queued
			for _, n := range retried {
				waiting -= n
			}
			last, peak = e.At, max(peak, waiting)
		}
		switch {
		case e.Kind == "ended" && e.Reason != terminates, e.Kind == "cut off", e.Kind == "rule-reached" && e.Entity != notifyTopic, e.Kind == signals && e.Key == task:
			limit++
		case isLoss(e):
			queued = 0
			limit++
		case e.Kind == "delivered" && e.Client == "test" && e.CorrelationID == task: // the reconciler may replace it
			limit++
		case e.CorrelationID == task && s.plan.carriesTasks(e.Entity):
			if e.Kind == "enqueued" && e.Client != "" && !isWorker(e.Client) && !isOrchestrator(e.Client) {
				limit++
			}
			queued += queueChange(&e)
			switch {
			case e.Kind == "delivered" && e.Delivery > 1: // an original was not settled
				clear(retried)
			case isWorker(e.Client):
				retried[e.Client] = max(retried[e.Client]+queueChange(&e), 0)
			}
		}
	}
	s.expect(checkMessages, peak <= limit, "%s has %d messages in the queue at once, want at most %d", task, peak, limit)
}

// checkReleases allows the SDK to release a message only as one receive call follows another, which
// is just after a delivery. Under throttling, a release would fail and leave the message locked.
func (s *simulation) checkReleases() {
	if s.plan.causes(azureFails) || s.plan.has(noRetryQueue) { // without a retry queue, the worker itself releases
		return
	}
	delivered := map[string][2]time.Time{} // by worker and entity: the last two deliveries
	for _, e := range s.h.events {
		switch link := e.Client + " " + e.Entity; {
		case !isWorker(e.Client) || !s.plan.carriesTasks(e.Entity):
		case e.Kind == "delivered":
			delivered[link] = [2]time.Time{delivered[link][1], e.At}
		case e.Kind == "settled":
			s.expect(checkReleased, e.Disposition != "released" || e.At.Sub(delivered[link][0]) < time.Second, "%s requested message %s, and released it", e.Client, e.Key)
		}
	}
}
