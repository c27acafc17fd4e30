package cron_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/cron"
)

func parse(t *testing.T, expression, zone string) cron.Times {
	t.Helper()
	times, err := cron.Parse(expression, zone)
	if err != nil {
		t.Fatal(err)
	}
	return times
}

func instant(t *testing.T, text string) time.Time {
	t.Helper()
	at, err := time.Parse("2006-01-02T15:04Z07:00", text)
	if err != nil {
		t.Fatal(err)
	}
	return at
}

func TestParse_Rejects(t *testing.T) {
	for _, c := range []struct{ expression, zone, names string }{
		{"", "", "0 2 1 * *"},
		{"0 2 * *", "", "found 4"},
		{"0 0 2 * * *", "", "found 6"},
		{"60 * * * *", "", "60"},
		{"0 25-3 * * *", "", "25"},
		{"0 0 28-0/2 * *", "", "(0)"},
		{"0 0 * * MONDAY", "", "MONDAY"},
		{"0 0 LW * *", "", "invalid"},
		{"0 0 * * L", "", "invalid"},
		{"0 0 * * MON#6", "", "invalid"},
		{"0 0 L-30 FEB *", "", "never"},
		{"H * * * *", "", "invalid"},
		{"@reboot", "", "@daily"},
		{"@every 1h", "", "@hourly"},
		{"@manual", "", "@hourly"},
		{"0 0 30 2 *", "", "never"},
		{"0 0 31 APR,JUN *", "", "never"},
		{", * * * *", "", "never"},
		{"TZ=UTC 0 2 * * *", "", "schedule's zone"},
		{" CRON_TZ=Europe/Berlin @daily", "", "schedule's zone"},
		{"@daily", "Local", "Europe/Berlin"},
		{"@daily", "localtime", "localtime"},
		{"@daily", "right/UTC", "right/UTC"},
		{"@daily", "europe/berlin", "europe/berlin"},
		{"@daily", "Europe/Bonn", "Europe/Bonn"},
		{"@daily", "+01:00", "+01:00"},
		{"@daily", "W. Europe Standard Time", "IANA"},
	} {
		_, err := cron.Parse(c.expression, c.zone)
		if err == nil || !strings.Contains(err.Error(), c.names) {
			t.Errorf("Parse(%q, %q) = %v, want an error that names %q", c.expression, c.zone, err, c.names)
		}
	}
}

func TestNext_Examples(t *testing.T) {
	// Each time is the next after the one before it.
	for _, c := range []struct{ name, expression, zone, times string }{
		{"monthly", "0 2 1 * *", "Europe/Berlin", "2027-01-04T09:00Z 2027-02-01T01:00Z 2027-03-01T01:00Z 2027-04-01T00:00Z"},
		{"descriptor", " @weekly\n", "", "2027-01-04T09:00+05:00 2027-01-10T00:00Z 2027-01-17T00:00Z"},
		{"names", "0 9 * feb MON-tue", "Etc/GMT+5", "2027-01-04T09:00Z 2027-02-01T14:00Z 2027-02-02T14:00Z 2027-02-08T14:00Z"},
		{"steps and a range that wraps", "0-59/45 23-1/2 */1 * *", "", "2027-01-04T09:00Z 2027-01-04T23:00Z 2027-01-04T23:45Z 2027-01-05T01:00Z"},
		{"Sunday as 7", "0 0 * * 7", "UTC", "2027-01-04T09:00Z 2027-01-10T00:00Z"},
		{"either day field", "0 0 13 * FRI", "", "2027-01-04T09:00Z 2027-01-08T00:00Z 2027-01-13T00:00Z 2027-01-15T00:00Z"},
		{"first Monday", "0 9 * * MON#1", "", "2027-01-04T09:00Z 2027-02-01T09:00Z 2027-03-01T09:00Z 2027-04-05T09:00Z"},
		{"last Friday", "0 9 * JAN,JUL 5L", "", "2027-01-04T09:00Z 2027-01-29T09:00Z 2027-07-30T09:00Z"},
		{"last day", "0 0 L * *", "Europe/Berlin", "2028-01-04T09:00Z 2028-01-31T00:00+01:00 2028-02-29T00:00+01:00 2028-03-31T00:00+02:00"},
		{"fifth Monday of February", "0 0 * FEB MON#5", "", "2045-01-01T00:00Z 2072-02-29T00:00Z 2112-02-29T00:00Z"},
		{"leap day", "0 0 29 2 *", "Europe/Berlin", "2093-01-01T00:00Z 2096-02-29T00:00+01:00 2104-02-29T00:00+01:00"},
		{"end of a leap year", "0 12 * * *", "Europe/Berlin", "2040-12-30T12:00+01:00 2040-12-31T12:00+01:00 2041-01-01T12:00+01:00"},
		{"skipped", "30 2 * * *", "Europe/Berlin", "2027-03-27T02:30+01:00 2027-03-28T03:00+02:00 2027-03-29T02:30+02:00"},
		{"several skipped", "0,30 2,3 * * *", "America/New_York", "2027-03-14T01:00-05:00 2027-03-14T03:00-04:00 2027-03-14T03:30-04:00"},
		{"skipped half hour", "15 2 * * *", "Australia/Lord_Howe", "2027-10-02T02:15+10:30 2027-10-03T02:30+11:00 2027-10-04T02:15+11:00"},
		{"skipped midnight", "@daily", "America/Santiago", "2026-09-05T00:00-04:00 2026-09-06T01:00-03:00 2026-09-07T00:00-03:00"},
		{"skipped day", "0 12 * * *", "Pacific/Apia", "2011-12-29T12:00-10:00 2011-12-31T00:00+14:00 2011-12-31T12:00+14:00"},
		{"repeated", "30 2 * * *", "Europe/Berlin", "2027-10-30T02:30+02:00 2027-10-31T02:30+02:00 2027-11-01T02:30+01:00"},
		{"from the repeated hour", "30 1 * * *", "America/New_York", "2027-11-07T01:10-05:00 2027-11-08T01:30-05:00"},
		{"rhythm in spring", "*/30 * * * *", "Europe/Berlin", "2027-03-28T00:00Z 2027-03-28T00:30Z 2027-03-28T01:00Z 2027-03-28T01:30Z"},
		{"rhythm in autumn", "@hourly", "Europe/Berlin", "2027-10-30T23:00Z 2027-10-31T00:00Z 2027-10-31T01:00Z 2027-10-31T02:00Z"},
	} {
		t.Run(c.name, func(t *testing.T) {
			times, texts := parse(t, c.expression, c.zone), strings.Fields(c.times)
			for i, want := range texts[1:] {
				got := times.Next(instant(t, texts[i]))
				if !got.Equal(instant(t, want)) || got.Location() != time.UTC {
					t.Errorf("Next(%s) = %v, want %s in UTC", texts[i], got, want)
				}
			}
		})
	}
}

// field is the values that one field of an expression matches. Nil matches all.
type field []int

func (f field) has(value int) bool { return f == nil || slices.Contains(f, value) }

func (f field) String() string {
	if f == nil {
		return "*"
	}
	var texts []string
	for _, value := range f {
		texts = append(texts, strconv.Itoa(value))
	}
	return strings.Join(texts, ",")
}

func randomField(random *rand.Rand, values ...int) field {
	var f field
	for range random.IntN(3) {
		f = append(f, values[random.IntN(len(values))])
	}
	return f
}

// scan returns the times between from and until, by reading the wall clock every minute.
func scan(from, until time.Time, minutes, hours, weekdays field) []time.Time {
	read := func(t time.Time) time.Time {
		return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), 0, 0, time.UTC)
	}
	matches := func(t time.Time) bool {
		return minutes.has(t.Minute()) && hours.has(t.Hour()) && weekdays.has(int(t.Weekday()))
	}
	var times []time.Time
	reached := read(from)
	for at := from.Add(time.Minute); at.Before(until); at = at.Add(time.Minute) {
		shown, due := read(at), false
		for reached.Before(shown) {
			reached = reached.Add(time.Minute)
			due = due || matches(reached)
		}
		if hours == nil {
			due = matches(shown)
		}
		if due {
			times = append(times, at)
		}
	}
	return times
}

// Around a change of the offset, Next agrees with a scan from any instant.
func TestNext_AgreesWithScan(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	zones := []string{"Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "America/Santiago", "America/Havana", "Antarctica/Troll", "Pacific/Chatham"}
	for range 200 {
		name := zones[random.IntN(len(zones))]
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		_, change := time.Date(2024+random.IntN(30), time.Month(2+5*random.IntN(2)), 1, 12, 0, 0, 0, zone).ZoneBounds()
		minutes, hours := randomField(random, 0, 15, 30, 45, 59), randomField(random, 0, 1, 2, 3, 23)
		weekdays := randomField(random, 6, 0, 1)
		expression := fmt.Sprintf("%v %v * * %v", minutes, hours, weekdays)
		times := parse(t, expression, name)
		after := change.Add(-30 * time.Hour)
		for _, want := range scan(after, change.Add(30*time.Hour), minutes, hours, weekdays) {
			for ; after.Before(want); after = after.Add(time.Duration(random.Int64N(int64(20 * time.Minute)))) {
				if got := times.Next(after); !got.Equal(want) {
					t.Fatalf("%q in %s: Next(%v) = %v, want %v", expression, name, after, got.In(zone), want)
				}
			}
			after = want
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, expression := range []string{"0 2 1 * *", "*/15 22-2 ? NOV-FEB 5-7", "0 0 29 2 *", "0 0 L-3 * FRI#5,1L", "@daily", "@every 1s", "TZ=UTC"} {
		f.Add(expression, "Australia/Lord_Howe", uint32(1_800_000_000))
	}
	f.Fuzz(func(t *testing.T, expression, zone string, seconds uint32) {
		times, err := cron.Parse(expression, zone)
		if err != nil {
			return
		}
		after := time.Unix(int64(seconds), 0)
		next := times.Next(after)
		if !next.After(after) || !times.Next(next.Add(-time.Nanosecond)).Equal(next) {
			t.Errorf("%q in %q: Next(%v) = %v, which is not later or not the next from just before it", expression, zone, after, next)
		}
	})
}

func TestEqual_ComparesTheTimes(t *testing.T) {
	for _, c := range []struct {
		a, b, zone string // zone is that of b
		want       bool
	}{
		{"@daily", "0 0 1-31 * *", "Europe/Paris", true},
		{"0 9 ? * 1-5", "0 9 * * MON-FRI", "Europe/Berlin", true},
		{"0 9 * * 5L", "0 9 * * fri#L", "Europe/Berlin", true},
		{"0 9 L JAN *", "0 9 31 1 *", "Europe/Berlin", true},
		{"0 9 L FEB *", "0 9 28 2 *", "Europe/Berlin", false},
		{"0 9 * * MON#4", "0 9 * * MONL", "Europe/Berlin", false},
		{"0 9 1-7 * MON", "0 9 * * MON#1", "Europe/Berlin", false},
		{"@daily", "1 0 * * *", "Europe/Berlin", false},
		{"@daily", "0 1 * * *", "Europe/Berlin", false},
		{"@daily", "@daily", "Africa/Lagos", false},
	} {
		if got := parse(t, c.a, "Europe/Berlin").Equal(parse(t, c.b, c.zone)); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
