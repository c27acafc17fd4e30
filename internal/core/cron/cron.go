// Package cron computes the times of a five-field cron expression in a time zone.
//
// A library parses the expression and finds the next matching reading of a clock that is never set forward or back. This
// package turns that reading into an instant, because no library follows the rules of [Times.Next] for daylight saving.
// [Check] rejects an expression that means different days in different schedulers, and advises how to get each meaning.
package cron

import (
	"fmt"
	"regexp"
	"strings"
	"time"
	_ "time/tzdata" // an image may have no time zones

	gocron "github.com/netresearch/go-cron"
)

const (
	everyMinute = 1<<60 - 1
	everyHour   = 1<<24 - 1
	everyDay    = 1<<32 - 2
	// longestWait is the most years between two fifth Mondays of February.
	longestWait = 40
	syntax      = `write minute, hour, day of month, month and day of week, such as "0 2 1 * *", or @hourly, @daily, @weekly, @monthly or @yearly`
)

// With DowOrDom, a day matches if either of two restricted day fields does. Only a stored expression has two.
var parser = gocron.MustNewParser(gocron.Minute | gocron.Hour | gocron.Dom | gocron.Month | gocron.Dow | gocron.Descriptor | gocron.DowOrDom |
	gocron.DomL | gocron.DowNth | gocron.DowLast).
	WithMaxSearchYears(longestWait)

var rangeOrStep = regexp.MustCompile(`-|/\d+`)

// lastWeekday matches a weekday field's FRIL or 5L, which the library writes with #L.
var lastWeekday = regexp.MustCompile(`(?i)\b(\d|SUN|MON|TUE|WED|THU|FRI|SAT)L\b`)

// zoneName excludes what only some machines have in their directory of zones, such as localtime and right/UTC.
var zoneName = regexp.MustCompile(`^[A-Z][\w+-]*(/[A-Z][\w+-]*)*$`)

// Times is a parsed expression in a zone. It is safe for concurrent use. The zero value is not valid.
type Times struct {
	readings *gocron.SpecSchedule // in UTC, which stands for the zone's wall clock
	zone     *time.Location
}

// Parse parses five fields, or a descriptor such as @daily. zone is an IANA name, or empty for UTC.
// It rejects an expression that never matches, and whatever depends on a worker's machine or start time.
// It accepts the ambiguous expressions that [Check] rejects, because a stored schedule may have one.
func Parse(expression, zone string) (Times, error) {
	readings, err := parseExpression(expression)
	if err != nil {
		return Times{}, err
	}
	location, err := Zone(zone)
	if err != nil {
		return Times{}, err
	}
	return Times{readings: readings, zone: location}, nil
}

// Zone returns the zone with an IANA name, or UTC for an empty name. It rejects a name that depends on the machine.
func Zone(name string) (*time.Location, error) {
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" || name != "" && !zoneName.MatchString(name) {
		return nil, fmt.Errorf("time zone %.80q is not in the IANA database: use a name such as Europe/Berlin or UTC", name)
	}
	return zone, nil
}

func parseExpression(expression string) (*gocron.SpecSchedule, error) {
	if strings.Contains(expression, "TZ=") {
		return nil, fmt.Errorf("cron expression %.80q contains a time zone: remove it, and set the schedule's zone instead", expression)
	}
	return parseFields(expression)
}

func parseFields(expression string) (*gocron.SpecSchedule, error) {
	text := lastWeekday.ReplaceAllString(strings.TrimSpace(expression), "${1}#L")
	parsed, err := parser.Parse(text)
	if err == nil { // the library does not check the ends of a range that wraps, such as the hours 25-3, so list them
		_, err = parser.Parse(rangeOrStep.ReplaceAllString(text, ","))
	}
	if err != nil {
		return nil, fmt.Errorf("cron expression %.80q is invalid: %w; %s", expression, err, syntax)
	}
	readings, ok := parsed.(*gocron.SpecSchedule)
	if !ok {
		return nil, fmt.Errorf("cron expression %.80q names no time of day that workers could agree on: %s", expression, syntax)
	}
	readings.Location = time.UTC
	if readings.Minute == 0 || readings.Next(time.Unix(0, 0)).IsZero() { // the search for no minute would visit every minute
		return nil, fmt.Errorf("cron expression %.80q never matches: choose a time and a day that exist in its months", expression)
	}
	return readings, nil
}

// Next returns the first time strictly after the given one, in UTC. It is never zero.
//
// An expression that matches every hour follows the wall clock wherever that is set, so it keeps its rhythm.
// Any other has fixed times, each due when the wall clock first reaches or passes it: a repeated time is due only
// the first time, and the times in a gap are one time, at the end of the gap.
func (t Times) Next(after time.Time) time.Time {
	fixed := t.readings.Hour&everyHour != everyHour
	from := after.In(t.zone)
	passed := reading(from)
	if changed, _ := from.ZoneBounds(); fixed && !changed.IsZero() {
		passed = later(passed, reading(changed.Add(-time.Nanosecond)))
	}
	for { // over the periods in which the zone's offset is constant
		_, offset := from.Zone()
		due := t.readings.Next(passed).Add(-time.Duration(offset) * time.Second)
		end := periodEnd(from)
		if end.IsZero() || due.Before(end) {
			return later(due, from).UTC()
		}
		from = end
		if !fixed {
			passed = reading(from).Add(-time.Nanosecond)
		}
	}
}

// Upcoming is the next times of a schedule, in its zone.
type Upcoming [3]time.Time

// Upcoming returns the first times after the given one.
func (t Times) Upcoming(after time.Time) (u Upcoming) {
	for i := range u {
		after = t.Next(after)
		u[i] = after.In(t.zone)
	}
	return u
}

// String lists the times for people. It has their weekdays, which show most mistakes in an expression.
func (u Upcoming) String() string {
	var texts []string
	for _, t := range u {
		texts = append(texts, t.Format("Mon 2006-01-02 15:04 MST"))
	}
	return strings.Join(texts, ", ")
}

// FromReading returns the time at which the zone's wall clock shows what a clock in UTC shows at r.
func (t Times) FromReading(r time.Time) time.Time {
	r = r.UTC()
	return time.Date(r.Year(), r.Month(), r.Day(), r.Hour(), r.Minute(), r.Second(), r.Nanosecond(), t.zone).UTC()
}

// reading returns the time at which a clock in UTC shows what the wall clock shows at t.
func reading(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// periodEnd returns a time after t until which t's offset is constant, or zero if it never changes.
func periodEnd(t time.Time) time.Time {
	_, end := t.ZoneBounds()
	if !end.IsZero() && !end.After(t) { // beyond a zone's table of changes, Go ends a leap year one day early
		return end.Add(24 * time.Hour)
	}
	return end
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
