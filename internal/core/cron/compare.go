package cron

import (
	"iter"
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
