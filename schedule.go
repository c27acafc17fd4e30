package oneeffect

import (
	"cmp"
	"encoding/json"
	"reflect"
	"time"

	"oneeffect/internal/core/cron"
	"oneeffect/internal/core/schedule"
	"oneeffect/internal/message"
)

// Occurrence is the payload of a task that a schedule has started.
type Occurrence struct {
	Due time.Time `json:"due"` // the scheduled time, in UTC; the task may run much later

	zone *time.Location // set by the worker, because it is no part of the payload
}

// Local returns the scheduled time in the zone of the handler's schedule. Take a job's day or month from it: midnight
// on 1 February in Berlin is still January in UTC.
//
// In a handler without [WithSchedule], such as that of a child, Local returns Due. So pass a child its day or month.
func (o Occurrence) Local() time.Time { return o.Due.In(cmp.Or(o.zone, o.Due.Location())) }

func (o *Occurrence) setZone(zone *time.Location) {
	if o != nil {
		o.zone = zone
	}
}

// localize gives a schedule's zone to a payload that is, points to or embeds an Occurrence. zone is nil without a schedule.
func localize[P any](payload *P, zone *time.Location) {
	if zone == nil {
		return
	}
	v := reflect.ValueOf(payload)
	if v.Elem().Kind() == reflect.Pointer {
		v = v.Elem()
	}
	if o, ok := v.Interface().(interface{ setZone(*time.Location) }); ok && !v.IsNil() {
		o.setZone(zone)
	}
}

// Missed decides which of a schedule's missed times run. Times are missed while no worker runs, while the task type is
// paused, and while the previous occurrence is still running.
type Missed string

// The values of Missed.
const (
	MissedAll    Missed = message.MissedAll    // run each, in order: for work that belongs to its time, such as a month's bill
	MissedLatest Missed = message.MissedLatest // run only the last: for work that catches up by itself, such as a clean-up
)

// WithSchedule starts one task at each time of a cron expression, however many workers run. With "0 2 1 * *" and
// "Europe/Berlin", the handler "billing.month" runs at 02:00 on the first of each month. Its payload is an
// [Occurrence], and February's task has the key "billing.month@2027-02-01T01:00:00Z". Take the month from
// [Occurrence.Local], because with time.Now a late task would bill the wrong one.
//
// expression has five fields, or is a name such as "@daily". zone is an IANA name, or empty for UTC. A fixed time that
// daylight saving skips or repeats runs once. A starting worker logs the next three times.
//
// "0 9 * * MON#1" is the first Monday of each month, and "0 9 L * *" its last day. An expression that restricts both day
// fields, or has ? beside a numeric weekday, is rejected, because schedulers read it differently.
//
// A time waits up to 24 hours for the previous occurrence to end, and a failed task does not stop the schedule. Only a
// running worker starts a task, so do not scale to zero. missed decides which times run after a gap, but none starts
// more than 21 days late.
//
// A time that passed before a worker had this expression and zone never runs. If you first deploy on 2 February, start
// February's bill yourself with [Worker.Start] or "taskctl start".
//
// A new schedule is held if its worker lacks another schedule of the queue, because it may be that job under another
// name. The worker then logs the "taskctl accept" commands that declare a rename or a new job.
//
// The source must be an existing queue without sessions, or a subscription with [Config.RetryQueue]. See
// docs/reference/schedules.md.
func WithSchedule(expression, zone string, missed Missed) Option {
	return func(o *options) {
		o.task.schedule = new(message.NewSchedule(expression, zone, string(missed)))
		err := cron.Check(expression, cron.Go)
		o.require(err == nil, "WithSchedule: %w", err)
		o.task.zone, err = cron.Zone(zone)
		o.require(err == nil, "WithSchedule: %w", err)
		o.require(missed == MissedAll || missed == MissedLatest, "WithSchedule: missed is %q: pass MissedAll or MissedLatest", missed)
	}
}

// setSchedule applies WithSchedule, if it was passed, to a handler with the given type of payload.
func (r *registration) setSchedule(payload reflect.Type) {
	if r.Schedule = r.options.task.schedule; r.Schedule != nil {
		err := json.Unmarshal(schedule.Payload(time.Unix(0, 0)), reflect.New(payload).Interface())
		r.options.require(err == nil, "WithSchedule: the handler accepts %v: make it accept Occurrence", payload)
	}
}
