package schedule

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"oneeffect/internal/core/cron"
	"oneeffect/internal/message"
)

// DueOf returns the time for which Key returns the given key, if there is one.
func DueOf(taskType, key string) (due time.Time, found bool) {
	due, err := time.Parse(time.RFC3339, strings.TrimPrefix(key, taskType+"@"))
	return due, err == nil && Key(taskType, due) == key
}

// DueIn returns the time that a handler reads from a payload, if there is one.
func DueIn(payload []byte) (due time.Time, found bool) {
	var occurrence struct{ Due time.Time }
	err := json.Unmarshal(payload, &occurrence)
	return occurrence.Due, err == nil && !occurrence.Due.IsZero()
}

// CheckKey returns an error if a key that was typed by hand nearly names a time of the schedule. Under such a key, that
// time would run a second time. Otherwise it reports whether the key names a time of the schedule.
func CheckKey(taskType, key string, s message.Schedule) (scheduled bool, _ error) {
	name, text, _ := strings.Cut(strings.TrimSpace(key), "@")
	if !strings.EqualFold(name, taskType) || !leadingYear.MatchString(text) {
		return false, nil // any other key starts a task of its own
	}
	typed, exact := DueOf(taskType, key)
	if !exact {
		return false, fmt.Errorf("the key of a scheduled time has the form %q, in UTC: write it so, or that time would run twice", taskType+"@2027-02-01T01:00:00Z")
	}
	times, err := cron.Parse(s.Expression(), s.Zone)
	if err != nil {
		return false, err
	}
	isTime := func(t time.Time) bool { return times.Next(t.Add(-time.Nanosecond)).Equal(t) }
	if local := times.FromReading(typed); !isTime(typed) && isTime(local) {
		return false, fmt.Errorf("that is the schedule's local time, and its key is %q, in UTC: use that, or the time would run twice", Key(taskType, local))
	}
	return isTime(typed), nil
}

var leadingYear = regexp.MustCompile(`^\d{4}-`)
