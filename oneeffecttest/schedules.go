package oneeffecttest

import (
	jsonv2 "encoding/json/v2"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/cron"
	"oneeffect/internal/core/schedule"
	"oneeffect/internal/core/typestate"
)

// schedulePrefix and a task type form the id of a schedule's item.
const schedulePrefix = "~schedule:"

// scheduleState is a schedule's item, as last written. The zero value means that no worker has created it yet.
type scheduleState struct {
	last schedule.Occurrence
	next time.Time // the first time that is neither named nor skipped
	held bool      // it starts no time (schedule/T7)
}

// scheduleWritten records a new version of a schedule's item. The caller holds d.mu.
func (d *documents) scheduleWritten(id string, text []byte) {
	var item schedule.Item
	if jsonv2.Unmarshal(text, &item) != nil {
		return
	}
	times, err := cron.Parse(item.Expression(), item.Zone)
	if err != nil {
		return
	}
	if d.schedules == nil {
		d.schedules = map[string]scheduleState{}
	}
	taskType := strings.TrimPrefix(id, schedulePrefix)
	if item.Last.Claim != "" && item.Last.Claim != d.schedules[taskType].last.Claim {
		d.occurrences++
	}
	d.schedules[taskType] = scheduleState{last: item.Last, next: item.Next(times, item.Through), held: item.Held()}
}

func (d *documents) scheduleOf(taskType string) scheduleState {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.schedules[taskType]
}

// countOccurrences returns how many tasks the schedules have started.
func (d *documents) countOccurrences() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.occurrences
}

// beforeSchedules returns the earliest time at which a schedule needs a running worker, or limit if that is earlier.
func (s *System) beforeSchedules(limit time.Time) time.Time {
	s.t.Helper()
	times := []time.Time{limit}
	for _, taskType := range s.scheduled.all() {
		state := s.documents.scheduleOf(taskType)
		switch {
		case state.held:
		case state.last.Unrecorded():
			times = append(times, state.last.Due)
		case state.next.IsZero() || state.next.After(s.hub.Now()):
			times = append(times, state.next)
		default:
			times = append(times, s.endOfHold(taskType, state, limit))
		}
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// endOfHold returns when a time that has passed may start, if no task ends before (schedule/T3). It returns limit
// while the type is paused.
func (s *System) endOfHold(taskType string, state scheduleState, limit time.Time) time.Time {
	s.t.Helper()
	pauses, err := s.conns.Cosmos.Types().Pauses(s.ctx)
	s.must(err)
	previous := findClaim(s.claims(), state.last.Claim)
	wait := schedule.Item{Last: state.last}.Wait(state.next, typestate.States{Pauses: pauses}.Pause(taskType), &previous)
	switch {
	case wait.Paused:
		return limit
	case wait.Running:
		return wait.Until
	}
	return state.next
}
