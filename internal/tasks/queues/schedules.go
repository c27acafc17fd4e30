package queues

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/cron"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/schedule"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// lateAfter is how long a time may wait without a reason. A worker reads a schedule's item once per interval, and leaves
// an interrupted start to its worker for another.
const lateAfter = 2 * schedule.Interval

// The values of ScheduleWait.Reason.
const (
	ScheduleElsewhere = "other-consumer"
	ScheduleHeld      = "held"
	SchedulePaused    = "paused"
	ScheduleNoWorker  = "no-worker"
	ScheduleOverlaps  = "previous-task"
	ScheduleStuck     = "unknown"
)

// ScheduleView is the state of one task type's schedule.
type ScheduleView struct {
	Type   string `json:"type"`
	Cron   string `json:"cron"`
	Zone   string `json:"zone"`
	Policy string `json:"missedPolicy"` // which missed times run

	Last *ScheduledTask `json:"last,omitzero"`
	Next time.Time      `json:"next"` // the first time in the future

	Missed      int       `json:"missed"` // the times that have passed, and have neither started nor been skipped
	FirstMissed time.Time `json:"firstMissed,omitzero"`
	Skipped     int       `json:"skipped"` // the times that never start by themselves
	// NotRun has those of the newest skipped times that have no task, oldest first.
	NotRun []time.Time `json:"notRun,omitempty"`

	Waiting *ScheduleWait `json:"waiting,omitzero"`
	Late    bool          `json:"late"` // a missed time should have started, and no rule of the schedule delays it
}

// ScheduledTask is the task of one time.
type ScheduledTask struct {
	Key    string    `json:"key"`
	Due    time.Time `json:"due"`
	Claim  string    `json:"claim,omitzero"`  // absent until its start is recorded
	Status string    `json:"status,omitzero"` // absent until then, and once its claim is forgotten
}

// ScheduleWait is why a schedule starts no task.
type ScheduleWait struct {
	Reason      string `json:"reason"`
	Description string `json:"description"`
	Remedy      string `json:"remedy"`
}

// Schedules returns the state of each schedule that the source's current workers have registered, sorted by type.
func (o *Source) Schedules(ctx context.Context) (views []ScheduleView, _ error) {
	registered := o.registeredSchedules()
	if len(registered) == 0 {
		return nil, nil
	}
	circumstances, err := o.Records.Circumstances(ctx)
	if err != nil {
		return nil, err
	}
	for _, taskType := range slices.Sorted(maps.Keys(registered)) {
		s := scheduleState{
			taskType: taskType, own: schedule.Owner{Consumer: o.ConsumerName(), Schedule: registered[taskType]},
			pause: circumstances.Types.Pause(taskType), source: AcceptFlags(o.From, o.ConsumerName()),
		}
		err = o.readSchedule(ctx, o.Records.Schedules(), &s)
		if err != nil {
			return nil, fmt.Errorf("read the schedule of type %q: %w", taskType, err)
		}
		views = append(views, s.view())
	}
	return views, nil
}

// registeredSchedules returns the schedules of the source's current workers, by type.
func (o *Source) registeredSchedules() map[string]message.Schedule {
	all := map[string]message.Schedule{}
	for _, r := range slices.Backward(o.Fleet.Current(o.From.Entity())) {
		if r.Consumer == o.ConsumerName() {
			maps.Copy(all, r.Schedules)
		}
	}
	return all
}

// scheduleOf returns the schedule that the current workers have for a handler, or else the one in the caller's setup.
func (o *Source) scheduleOf(setup registry.Setup, taskType string) (_ message.Schedule, found bool) {
	s := cmp.Or(o.registeredSchedules()[taskType], setup.Schedules[taskType])
	return s, s != message.Schedule{}
}

// OccurrenceID returns the claim id that workers with the setup give the task of a scheduled time.
func OccurrenceID(setup registry.Setup, taskType, key string) string {
	if setup.TypeFrom == decoder.NoType {
		taskType = ""
	}
	return decoder.ClaimID(setup.Consumer, taskType, key)
}

// asOccurrence returns the request as the schedule would make it, if it has the key that a schedule gives its tasks. It
// rejects a key or payload with which one of the schedule's times would run twice, or for another time.
func (o *Source) asOccurrence(ctx context.Context, setup registry.Setup, r StartRequest) (StartRequest, error) {
	s, has := o.scheduleOf(setup, r.Type)
	if r.Scheduled || !has {
		return r, nil
	}
	scheduled, err := schedule.CheckKey(r.Type, r.Key, s)
	if err != nil {
		return r, tasks.InvalidTask.Of(err)
	}
	due, isTime := schedule.DueOf(r.Type, r.Key)
	r.Scheduled = isTime && (setup.TypeFrom == decoder.NoType || !r.Untyped && cmp.Or(r.MessageType, r.Type) == r.Type)
	if scheduled && !r.Scheduled {
		return r, rejectStart("under another message type, that scheduled time would run twice: omit the message type")
	}
	if isTime && r.Payload.Kind() == 'n' {
		r.Payload = schedule.Payload(due)
	}
	given, _ := message.Canonical(r.Payload) // the caller rejects invalid JSON
	if scheduled && !bytes.Equal(given, schedule.Payload(due)) {
		return r, rejectStart("the payload of that scheduled time is %s: pass that, or none", schedule.Payload(due))
	}
	if scheduled {
		err = o.checkAhead(ctx, setup, due)
	}
	return r, err
}

// checkAgain rejects a new task that would repeat the work of a scheduled time's own task (schedule/T9).
func (o *Source) checkAgain(ctx context.Context, setup registry.Setup, r StartRequest) error {
	if _, has := o.scheduleOf(setup, r.Type); !has || r.Again {
		return nil
	}
	due, found := schedule.DueIn(r.Payload)
	if inner, quoted := content.Unquote(r.Payload); quoted {
		due, found = schedule.DueIn(inner)
	}
	if !found {
		return nil
	}
	item, err := o.Records.Schedules().Read(ctx, r.Type)
	names := item.OtherNames()
	if !r.Scheduled || r.Key != schedule.Key(r.Type, due) {
		names = append(names, r.Type)
	}
	setup.Consumer = o.ConsumerName()
	for i := 0; i < len(names) && err == nil; i++ {
		err = o.checkNoEffect(ctx, setup, names[i], schedule.Key(names[i], due))
	}
	return err
}

// checkNoEffect is the part of checkAgain for one task of the time.
func (o *Source) checkNoEffect(ctx context.Context, setup registry.Setup, taskType, key string) error {
	c, err := o.manager().ReadPrimary(ctx, OccurrenceID(setup, taskType, key))
	var state string
	switch {
	case err != nil, c == nil, c.AwaitsMessage():
		return err
	case c.DoneElsewhere():
		state = "is marked as " + claim.LabelDoneElsewhere
	case c.Status == claim.StatusInProgress:
		state = "has not ended"
	case c.Effect() != journal.EffectNone:
		state = fmt.Sprintf("is %s with the effect %s", c.Status.Name(), c.Effect())
	default:
		return nil
	}
	return rejectStart(`the payload's time belongs to task %q, which %s, and another key would run every step and child again: `+
		`start only the missing work, or repeat all of it with --again (Start.Again in Go, "again" in the console and its API)`, key, state)
}

// checkAhead rejects the start of a scheduled time whose key could be forgotten before the schedule reaches that time.
func (o *Source) checkAhead(ctx context.Context, setup registry.Setup, due time.Time) error {
	forgets := func(r registry.Registration) bool { return !r.Remembers }
	if workers := o.Fleet.Current(o.From.Entity()); !slices.ContainsFunc(workers, forgets) && (len(workers) > 0 || setup.Remembers) {
		return nil
	}
	circumstances, err := o.Records.Circumstances(ctx) // for the clock that the schedule follows
	earliest := due.Add(-schedule.MaxAhead)
	if err == nil && circumstances.Now.Before(earliest) {
		return rejectStart("that scheduled time is over 21 days ahead, and a worker has -forget or is of release 0.8.0, so the time could run twice: leave it to the schedule, or start it from %s on", earliest.Format(time.RFC3339))
	}
	return err
}

// namesScheduledTimes reports whether the message type has a schedule, and every key has the form that it gives its tasks.
func (l *locator) namesScheduledTimes(keys []string) bool {
	_, scheduled := l.registeredSchedules()[l.messageType]
	return scheduled && !slices.ContainsFunc(keys, func(key string) bool {
		_, isTime := schedule.DueOf(l.messageType, key)
		return !isTime
	})
}

// scheduleState has everything that decides whether a schedule's next time starts.
type scheduleState struct {
	taskType string
	own      schedule.Owner
	pause    typestate.Pause
	source   string // its flags for taskctl

	item     schedule.Stored
	times    cron.Times
	live     []schedule.Owner
	previous *claim.Stored // the task of item.Last, or nil
	notRun   []time.Time
	served   time.Time // when the oldest live worker with the schedule started
}

func (o *Source) readSchedule(ctx context.Context, store schedule.Store, s *scheduleState) (err error) {
	s.item, err = store.Read(ctx, s.taskType)
	if err != nil {
		return err
	}
	if s.item.ETag == "" { // no time that passes before a worker creates the item runs
		s.item.Item = schedule.Item{Owner: s.own, Through: s.item.Now}
	}
	s.times, err = cron.Parse(s.item.Expression(), s.item.Zone)
	if err == nil {
		s.live, err = store.Live(ctx, s.taskType)
	}
	if err == nil && s.item.Last.Claim != "" {
		s.previous, err = o.manager().StoredOnPrimary(ctx, s.item.Last.Claim)
	}
	if err == nil {
		s.notRun, err = o.skippedWithoutTask(ctx, s.taskType, s.item)
	}
	s.served = o.servedSince(s.taskType, s.item.Now)
	return err
}

// servedSince returns when the oldest current worker with a schedule started, or else now.
func (o *Source) servedSince(taskType string, now time.Time) time.Time {
	since := now
	for _, r := range o.Fleet.Current(o.From.Entity()) {
		for _, w := range r.Workers {
			if _, has := r.Schedules[taskType]; has && w.StartedAt.Before(since) {
				since = w.StartedAt
			}
		}
	}
	return since
}

// skippedWithoutTask returns the skipped times that no operator has started. It omits those that were skipped so long ago
// that the claim of such a start may have expired.
func (o *Source) skippedWithoutTask(ctx context.Context, taskType string, item schedule.Stored) (times []time.Time, _ error) {
	setup, _ := o.WorkflowSetup()
	setup.Consumer = item.Consumer
	for _, skip := range item.Skips {
		if item.Now.Sub(skip.At) > schedule.MaxLate {
			continue
		}
		c, err := o.manager().ReadPrimary(ctx, OccurrenceID(setup, taskType, schedule.Key(taskType, skip.Due)))
		if err != nil {
			return nil, err
		}
		if c == nil {
			times = append(times, skip.Due)
		}
	}
	return times, nil
}

func (s *scheduleState) view() ScheduleView {
	item := s.item
	v := ScheduleView{
		Type: s.taskType, Cron: item.Expression(), Zone: item.Zone, Policy: item.Missed,
		Next: item.Next(s.times, message.Latest(item.Through, item.Now)), Skipped: item.Skipped, NotRun: s.notRun,
	}
	if last := item.Last; !last.Due.IsZero() {
		v.Last = &ScheduledTask{Key: last.Key(s.taskType), Due: last.Due, Claim: last.Claim}
	}
	if s.previous != nil {
		v.Last.Status = s.previous.Claim.Status.Name()
	}
	if item.Last.Unrecorded() {
		v.Missed, v.FirstMissed = 1, item.Last.Due
	}
	for t := range item.Passed(s.times, item.Now) {
		if v.Missed++; v.Missed == 1 {
			v.FirstMissed = t
		}
	}
	v.Waiting, v.Late = s.wait(v)
	return v
}

// wait returns why the schedule starts no task, or nil, and whether that makes it late. It follows schedule/T3, T6 and T7.
func (s *scheduleState) wait(v ScheduleView) (_ *ScheduleWait, late bool) {
	now, owner := s.item.Now, s.item.Consumer
	isLive := func(consumer string) bool {
		return slices.ContainsFunc(s.live, func(o schedule.Owner) bool { return o.Consumer == consumer })
	}
	var previous *claim.Claim
	if s.previous != nil {
		previous = &s.previous.Claim
	}
	wait := s.item.Wait(v.FirstMissed, s.pause, previous)
	switch {
	case owner != s.own.Consumer && isLive(owner):
		return &ScheduleWait{ScheduleElsewhere, fmt.Sprintf("the workers of consumer %q run it", owner), "if both consumers should run it, give their handlers different names"}, false
	case s.item.Held():
		cause, remedy := s.item.Hold(s.taskType, s.source)
		return &ScheduleWait{ScheduleHeld, cause, remedy}, v.Missed > 0
	case wait.Paused:
		return &ScheduleWait{SchedulePaused, strings.TrimSuffix("its type is paused: "+s.pause.Reason, ": "), "once the reason is gone, run taskctl resume " + s.taskType}, false
	case !isLive(s.own.Consumer):
		return &ScheduleWait{ScheduleNoWorker, "no live worker has it", "start a worker, and do not scale to zero: a time starts no replica"}, v.Missed > 0
	case v.Missed == 0:
		return nil, false
	}
	ready := wait.Until
	if previous != nil && !wait.Running {
		ready = message.Latest(ready, s.previous.WrittenAt)
	}
	switch {
	case wait.Running && now.Before(ready):
		until := "the previous task has not ended, so the next waits until " + ready.UTC().Format(time.RFC3339) + " at most"
		return &ScheduleWait{ScheduleOverlaps, until, "see what taskctl get shows for " + v.Last.Key + ": once its cause is fixed, it ends by itself; after a cancel, nothing can finish the rest of its work"}, false
	case now.Sub(message.Latest(ready, s.served)) > lateAfter:
		return &ScheduleWait{ScheduleStuck, "its workers are live, but have not started the time", `search their log for "schedule cannot start its tasks yet"`}, true
	}
	return nil, false
}
