package cron

import (
	"iter"
	"math/bits"
	"slices"
	"time"
)

// The calendar repeats itself after these 28 years, so they show every difference between two expressions.
var (
	cycleStart = time.Date(2028, time.January, 1, 0, 0, 0, 0, time.UTC)
	cycleEnd   = cycleStart.AddDate(28, 0, 0)
)

const oneDay = 24 * time.Hour

// Equal reports whether two expressions and their zones have the same times, however they are written.
func (t Times) Equal(other Times) bool {
	a, b := t.readings, other.readings
	if a.Minute&everyMinute != b.Minute&everyMinute || a.Hour&everyHour != b.Hour&everyHour {
		return false
	}
	for at := cycleStart; at.Before(cycleEnd) && t.zone.String() != other.zone.String(); at = at.Add(oneDay) {
		if !reading(at.In(t.zone)).Equal(reading(at.In(other.zone))) {
			return false
		}
	}
	return slices.EqualFunc(slices.Collect(t.days()), slices.Collect(other.days()), time.Time.Equal)
}

// days yields, as midnight in UTC, each date of the calendar's cycle that has a time.
func (t Times) days() iter.Seq[time.Time] {
	midnights := *t.readings
	midnights.Minute, midnights.Hour = 1, 1
	return func(yield func(time.Time) bool) {
		date := midnights.Next(cycleStart.Add(-time.Second))
		for date.Before(cycleEnd) && yield(date) {
			date = midnights.Next(date.Add(oneDay - time.Second))
		}
	}
}

// Period is a unit of the calendar. A week starts on Sunday, as @weekly does.
type Period int

// The values of Period.
const (
	Day Period = iota
	Week
	Month
)

// SharedPeriod returns the period in which each of two expressions has one time. Two that have at most one time a day
// share the Day, unless both are weekly, or both have at most one time a month.
func (t Times) SharedPeriod(other Times) (_ Period, found bool) {
	if !t.atMostDaily() || !other.atMostDaily() {
		return Day, false
	}
	if p := t.period(); p == other.period() {
		return p, true
	}
	return Day, true
}

func (t Times) atMostDaily() bool {
	return bits.OnesCount64(t.readings.Minute&everyMinute) == 1 && bits.OnesCount64(t.readings.Hour&everyHour) == 1
}

// period returns the period of an expression that has at most one time a day.
func (t Times) period() Period {
	var previous time.Time
	weekly, monthly := true, true
	for date := range t.days() {
		if !previous.IsZero() {
			weekly = weekly && date.Weekday() == previous.Weekday()
			monthly = monthly && Month.number(date) != Month.number(previous)
		}
		if previous = date; !weekly && !monthly {
			return Day
		}
	}
	if monthly {
		return Month
	}
	return Week
}

// Number returns the number of the period in which the zone's wall clock is at the given time. The next period has the
// next number, and a date has the same number in every zone.
func (t Times) Number(p Period, at time.Time) int { return p.number(reading(at.In(t.zone))) }

func (p Period) number(date time.Time) int {
	days := int(date.Unix() / int64(oneDay/time.Second))
	switch p {
	case Month:
		return 12*date.Year() + int(date.Month())
	case Week:
		return (days + int(time.Thursday)) / 7 // the weekday of 1 January 1970
	default:
		return days
	}
}
