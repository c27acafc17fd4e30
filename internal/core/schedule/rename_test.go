package schedule

import (
	"errors"
	"testing"
	"time"

	"oneeffect/internal/message"
)

// However many times were missed, one call looks up a limited number, and none whose claim has expired (schedule/T7).
func TestSkipStarted_LimitsItsLookups(t *testing.T) {
	now := march(31, 0)
	item := Item{Owner: owner("@hourly", "UTC", message.MissedAll), Through: now.Add(-40 * day), TookOver: map[string]time.Time{"new": now}}
	times, total := timesOf(t, item.Owner), 0
	for calls := 0; item.Through.Before(now); calls++ {
		lookups := 0
		next, renamed, err := item.skipStarted(times, now, func(string, time.Time) (bool, error) { lookups++; return true, nil })
		if err != nil || lookups > maxLookups || renamed != lookups || calls > 10 {
			t.Fatalf("call %d: %d lookups, %d renamed times, %v", calls, lookups, renamed, err)
		}
		item, total = next, total+renamed
	}
	if total != 30*24+1 || item.Skipped != 40*24 || len(item.Renamed) != MaxSkips || item.Renamed[MaxSkips-1].Key != Key("new", now) {
		t.Errorf("got %d renamed times and %+v", total, item)
	}
}

func TestSkipStarted_ReturnsAFailedLookup(t *testing.T) {
	now, failure := march(3, 0), errors.New("no response")
	item := Item{Owner: owner("@daily", "UTC", message.MissedLatest), Through: march(1, 0), TookOver: map[string]time.Time{"new": now}}
	_, _, err := item.skipStarted(timesOf(t, item.Owner), now, func(string, time.Time) (bool, error) { return false, failure })
	if !errors.Is(err, failure) {
		t.Errorf("got %v", err)
	}
}
