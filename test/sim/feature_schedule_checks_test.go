package sim

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	cosmosemulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/message"
)

// The checks of the feature "cron-schedule", which also uses checkOnce and checkEnds. They go through every version of the schedule's
// item, and share only its field names with the product.
const (
	checkNamed   = "NAMED"   // a task starts only for a named time, the item never moves back, and it records only a start that happened (schedule/T1)
	checkDue     = "DUE"     // no time is named before Cosmos DB's clock has reached it, or while another is unrecorded (schedule/T2)
	checkSerial  = "SERIAL"  // no time is named during a pause, or before the previous task has ended (schedule/T3)
	checkMissed  = "MISSED"  // each time is named as Missed requires, or counted as skipped (schedule/T4)
	checkAdopted = "ADOPTED" // only the newest live worker replaces the schedule, whose earlier times never run (schedule/T5, schedule/T6)
)

const (
	finishesStart      = "another worker finishes the start of a scheduled time"
	waitsForOccurrence = "a scheduled time waits for the previous task"
	catchesUp          = "a missed time runs under MissedAll"
	skipsTimes         = "a missed time is skipped under MissedLatest"
	changesExpression  = "a schedule gets another expression"
	changesConsumer    = "a schedule passes to another consumer"
)

var scheduleCounts = []string{pausesSchedule, finishesStart, waitsForOccurrence, catchesUp, skipsTimes, changesExpression, changesConsumer}

// Times that the documentation guarantees.
const overlapWait, workerLiveFor = 24 * time.Hour, 150 * second

// stateWrite is a version of an item that is not a claim.
type stateWrite struct {
	cosmosemulator.Version
	seq     uint64 // the position of the event log
	n       int    // the position of the next commit or call
	ordinal int    // the position in witness.states
}

func (w *witness) committedSchedule(v cosmosemulator.Version) {
	if !strings.HasPrefix(v.ID, schedulePrefix) && v.ID != workersItemID {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.states = append(w.states, stateWrite{v, w.hub.Last(), len(w.commits) + len(w.calls), len(w.states)})
}

type scheduleOwner struct{ Consumer, Cron string }

// scheduleItem is a version of the schedule's item.
type scheduleItem struct {
	write stateWrite
	by    string    // the process that wrote it
	clock time.Time // the latest time that the clock of Cosmos DB had shown by then; it may have jumped back since

	scheduleOwner
	ETag    string `json:"_etag"`
	Stamp   int64  `json:"_ts"`
	Through time.Time
	Skipped int
	Last    struct {
		Due   time.Time
		Claim string
	}
	HeldBeside []string
	ReplacedBy string
}

func (i scheduleItem) unrecorded() bool { return !i.Last.Due.IsZero() && i.Last.Claim == "" }

func (s *simulation) scheduleItems(taskType string) (items []scheduleItem) {
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	for _, w := range s.h.states {
		if item := (scheduleItem{write: w}); w.ID == schedulePrefix+taskType {
			s.Must(json.Unmarshal(w.Text, &item))
			items = append(items, item)
		}
	}
	return items
}

// attributed adds the writer and the clock to each version, from the complete event log.
func (s *simulation) attributed(items []scheduleItem) []scheduleItem {
	for n := range items {
		item := &items[n]
		item.clock = time.Unix(item.Stamp, 0)
		for k := range s.h.events {
			e := &s.h.events[k]
			if e.Seq <= item.write.seq {
				item.clock = message.Latest(item.clock, e.At)
			}
			if e.Key == item.write.ID && e.ETagAfter == item.ETag && e.ETagBefore != item.ETag && e.Operation != "read" {
				item.by = e.Client
			}
		}
	}
	return items
}

func (s *simulation) checkSchedule() {
	owed, items, claims := s.scheduleOwes(), s.attributed(s.scheduleItems(reportType)), s.claimsByKey(reportsQueue, archiveQueue)
	s.expect(checkEnds, owed == "", "the schedule is unfinished: %s", owed)
	named := map[string]scheduleItem{} // by the task's key: the version that first named its time
	var adopted scheduleItem           // the version that brought the present expression
	for n, next := range items {
		if n == 0 {
			adopted = next
			continue
		}
		old := items[n-1]
		s.checkProgress(old, next)
		key := occurrenceKey(next.Last.Due)
		switch _, again := named[key]; {
		case next.scheduleOwner != old.scheduleOwner:
			if s.checkAdoption(items[:n], next); next.Cron != old.Cron {
				adopted = next
			}
		case !next.Last.Due.Equal(old.Last.Due):
			s.expect(checkNamed, !again, "%s names %s again", next.by, key)
			named[key] = next
			s.checkNaming(adopted, old, next)
			s.checkTurn(old, next, claims[occurrenceKey(old.Last.Due)])
		default:
			started := slices.ContainsFunc(claims[key], func(v claimVersion) bool { return v.ID == next.Last.Claim && v.n < next.write.n })
			s.expect(checkNamed, started, "%s records the claim %q for %s, which has not started", next.by, next.Last.Claim, key)
			if next.by != named[key].by {
				s.count(finishesStart)
			}
		}
	}
	for key, versions := range claims {
		item, isNamed := named[key]
		first := versions[0]
		s.expect(checkNamed, isNamed && item.write.n <= first.n && item.Consumer == first.Origin.Consumer, "%s starts on %s before the item names it", key, first.Origin.Consumer)
		s.checkOneEffect(key, versions)
	}
}

// checkProgress checks that a write accounts for each time that it passes.
func (s *simulation) checkProgress(old, next scheduleItem) {
	abandons := old.unrecorded() && next.Consumer != old.Consumer && next.Last.Due.IsZero()
	names := next.Last.Due.After(old.Last.Due)
	keeps := next.Last.Due.Equal(old.Last.Due) && (old.unrecorded() || next.Last.Claim == old.Last.Claim)
	s.expect(checkNamed, !next.Through.Before(old.Through) && (abandons || names || keeps), "%s moves the item back to %s, from %s", next.by, next.write.Text, old.write.Text)
	s.expect(checkDue, !next.Through.After(next.clock), "%s moves the item to %s at %s", next.by, clockTime(next.Through), clockTime(next.clock))
	skipped := len(timesOf(old.Cron, old.Through, next.Through))
	switch {
	case names:
		skipped--
	case next.Cron == old.Cron:
		s.expect(checkMissed, skipped == 0, "%s passes %d times up to %s, and names none", next.by, skipped, clockTime(next.Through))
	}
	if abandons {
		skipped++
	}
	s.expect(checkMissed, next.Skipped-old.Skipped == skipped, "%s counts %d skipped times up to %s, want %d", next.by, next.Skipped-old.Skipped, clockTime(next.Through), skipped)
}

// checkNaming checks which time a write names.
func (s *simulation) checkNaming(adopted, old, next scheduleItem) {
	due, clockError := next.Last.Due, s.plan.serverClockError()
	s.expect(checkDue, !due.After(next.clock), "%s names %s at %s", next.by, clockTime(due), clockTime(next.clock))
	s.expect(checkDue, !old.unrecorded(), "%s names %s while %s is unrecorded", next.by, clockTime(due), clockTime(old.Last.Due))
	lives := stateOf[scheduleState](s).clerks
	s.expect(checkAdopted, lives[next.by].Consumer == next.Consumer, "%s names %s for the consumer %s", next.by, clockTime(due), next.Consumer)
	since := lives[adopted.by].started.Add(-clockError).Truncate(second)
	s.expect(checkAdopted, due.After(since), "%s names %s, but %s has brought the expression only at %s", next.by, clockTime(due), adopted.by, clockTime(since))

	passed := timesOf(old.Cron, old.Through, due)
	s.expect(checkMissed, slices.ContainsFunc(passed, due.Equal), "%s names %s, which is no time of %q after %s", next.by, clockTime(due), old.Cron, clockTime(old.Through))
	later := timesOf(old.Cron, due, time.Unix(old.Stamp, 0).Add(-clockError)) // the writer has read old after these times
	if planned[schedulePlan](s.plan).Missed == oneeffect.MissedAll {
		s.expect(checkMissed, len(passed) <= 1, "%s names %s before %d earlier times", next.by, clockTime(due), len(passed)-1)
		if next.clock.Sub(due) > time.Minute {
			s.count(catchesUp)
		}
		return
	}
	s.expect(checkMissed, len(later) == 0, "%s names %s, although %d later times have passed", next.by, clockTime(due), len(later))
	if len(passed) > 1 {
		s.count(skipsTimes)
	}
}

// checkTurn checks that a time has waited for a resume, and for the task with the claim previous.
func (s *simulation) checkTurn(old, next scheduleItem, previous []claimVersion) {
	due, paused := next.Last.Due, stateOf[scheduleState](s).paused
	// The writer has read the pauses after the previous write, and after the time had come.
	reached := slices.IndexFunc(s.h.events, func(e control.Event) bool { return !e.At.Before(due) })
	if paused[1] > 0 && reached >= 0 && !s.plan.claimsLag() {
		within := max(old.write.seq, s.h.events[reached].Seq) > paused[0] && next.write.seq < paused[1]
		s.expect(checkSerial, !within, "%s names %s while its type is paused", next.by, clockTime(due))
	}
	waiting := timesOf(old.Cron, old.Through, due)
	if old.Last.Claim == "" || len(waiting) == 0 || next.clock.Sub(waiting[0]) >= overlapWait {
		return
	}
	end := slices.IndexFunc(previous, func(v claimVersion) bool { return v.ended() && v.n < next.write.n })
	s.expect(checkSerial, end >= 0, "%s names %s before the task of %s has ended", next.by, clockTime(due), clockTime(old.Last.Due))
	if end >= 0 && previous[end].Stamp > waiting[0].Unix() {
		s.count(waitsForOccurrence)
	}
}

// checkAdoption checks a write that replaces the expression or the consumer.
func (s *simulation) checkAdoption(earlier []scheduleItem, next scheduleItem) {
	old, life := earlier[len(earlier)-1], stateOf[scheduleState](s).clerks[next.by]
	s.expect(checkAdopted, life.scheduleOwner == next.scheduleOwner, "%s stores %v, but has %v", next.by, next.scheduleOwner, life.scheduleOwner)
	if next.Consumer == old.Consumer {
		s.count(changesExpression)
	} else {
		s.count(changesConsumer)
	}
	// The writer has read the registrations after its own start, and after the last write of another worker.
	since := life.seq
	for _, item := range earlier {
		if item.by != next.by {
			since = max(since, item.write.seq)
		}
	}
	decides := true
	for _, w := range s.h.states[:next.write.ordinal] {
		if w.ID == workersItemID {
			decides = decides && w.seq > since || !s.outranked(w, old.Consumer, next)
		}
	}
	s.expect(checkAdopted, decides, "%s replaces %v with %v at %s, although another live worker decides", next.by, old.scheduleOwner, next.scheduleOwner, clockTime(next.clock))
}

// outranked reports whether the registrations have a live worker of the consumer that started after all those with the new schedule.
func (s *simulation) outranked(registrations stateWrite, consumer string, next scheduleItem) bool {
	var record struct {
		Setups map[string]struct {
			Consumer  string
			Schedules map[string]struct{ Cron string }
		}
		Workers map[string]struct {
			Setup               string
			StartedAt, LastSeen time.Time
			Stopped             bool
		}
	}
	s.Must(json.Unmarshal(registrations.Text, &record))
	var own, rival time.Time
	for _, w := range record.Workers {
		switch setup := record.Setups[w.Setup]; {
		case setup.Consumer != consumer, w.Stopped:
		case next.scheduleOwner == scheduleOwner{consumer, setup.Schedules[reportType].Cron}:
			own = message.Latest(own, w.StartedAt)
		case next.clock.Sub(w.LastSeen) <= workerLiveFor:
			rival = message.Latest(rival, w.StartedAt)
		}
	}
	return rival.After(own)
}
