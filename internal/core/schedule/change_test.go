package schedule

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/cron"
	"oneeffect/internal/message"
)

// ledger changes an item as a Runner does, and records the times that run.
type ledger struct {
	t     *testing.T
	item  Item
	times cron.Times
	runs  []time.Time
}

func newLedger(t *testing.T, expression, zone string, since time.Time) *ledger {
	o := owner(expression, zone, message.MissedAll)
	return &ledger{t: t, item: Item{Owner: o, Through: since}, times: timesOf(t, o)}
}

func (l *ledger) runUntil(now time.Time) {
	for !l.item.Next(l.times, l.item.Through).After(now) {
		l.item = l.item.name(l.times, l.item.Next(l.times, l.item.Through))
		l.item.Last.Claim, l.runs = "recorded", append(l.runs, l.item.Last.Due)
	}
}

func (l *ledger) change(expression, zone string, now time.Time) {
	o := owner(expression, zone, message.MissedAll)
	own := timesOf(l.t, o)
	l.item, l.times = l.item.adopt(o, l.times, own, now, now), own
}

// 1 March 2027 is a Monday (schedule/T8).
func TestChange_Examples(t *testing.T) {
	for name, c := range map[string]struct {
		old, next, zone string
		stop, at, end   time.Time // the old workers stop, the new ones start, and the test ends
		want            string
	}{
		"later":               {"0 3 * * *", "0 5 * * *", "", march(1, 4), march(1, 4), march(2, 9), "01T03 02T05"},
		"earlier":             {"0 5 * * *", "0 3 * * *", "", march(1, 4), march(1, 4), march(2, 9), "01T05 02T03"},
		"before both":         {"0 3 * * *", "0 5 * * *", "", march(1, 2), march(1, 2), march(2, 9), "01T05 02T05"},
		"after both":          {"0 3 * * *", "0 5 * * *", "", march(1, 6), march(1, 6), march(2, 9), "01T03 02T05"},
		"old is missed":       {"0 3 * * *", "0 5 * * *", "", march(1, 2), march(1, 4), march(2, 9), "01T05 02T05"},
		"both are missed":     {"0 3 * * *", "0 5 * * *", "", march(1, 2), march(1, 6), march(2, 9), "01T03 02T05"},
		"one time of both":    {"0 3 * * *", "0 3 * * MON-FRI", "", march(1, 2), march(1, 6), march(2, 9), "01T03 02T03"},
		"zone to the west":    {"0 3 * * *", "0 3 * * *", "America/New_York", march(1, 4), march(1, 4), march(2, 9), "01T03 02T08"},
		"zone to the east":    {"0 5 * * *", "0 5 * * *", "Europe/Moscow", march(1, 4), march(1, 4), march(2, 9), "01T05 02T02"},
		"later in the week":   {"0 3 * * MON", "0 3 * * SAT", "", march(2, 0), march(2, 0), march(14, 0), "01T03 13T03"},
		"into the next week":  {"0 3 * * MON", "0 3 * * SUN", "", march(2, 0), march(2, 0), march(8, 9), "01T03 07T03"},
		"earlier in the week": {"0 3 * * FRI", "0 3 * * TUE", "", march(3, 0), march(3, 0), march(13, 0), "05T03 09T03"},
		"later in the month":  {"0 3 1 * *", "0 3 L * *", "", march(2, 0), march(2, 0), march(62, 0), "01T03 30T03"},
		"earlier in a month":  {"0 3 20 * *", "0 3 * * MON#1", "", march(9, 0), march(9, 0), march(55, 0), "20T03 05T03"},
		"daily to weekly":     {"0 3 * * *", "0 5 * * TUE", "", march(1, 4), march(1, 4), march(8, 0), "01T03 02T05"},
		"twice a day":         {"0 3 * * *", "0 5,7 * * *", "", march(1, 4), march(1, 4), march(1, 9), "01T03 01T05 01T07"},
	} {
		l := newLedger(t, c.old, "UTC", march(1, 0))
		l.runUntil(c.stop)
		l.change(c.next, c.zone, c.at)
		l.runUntil(c.end)
		var got []string
		for _, due := range l.runs {
			got = append(got, due.Format("02T15"))
		}
		if strings.Join(got, " ") != c.want || l.item.Skipped != 0 {
			t.Errorf("%s: got %q and %+v, want %s and no time listed early", name, got, l.item, c.want)
		}
	}
}

// However often and whenever the time is moved, each period has exactly one run (schedule/T8).
func TestChange_GivesEachPeriodOneRun(t *testing.T) {
	for period, expressions := range map[cron.Period][]string{
		cron.Day:   {"@daily", "30 2 * * *", "0 12 * * *", "59 23 * * *"},
		cron.Week:  {"@weekly", "0 9 * * MON", "0 17 * * MON", "59 23 * * SAT"},
		cron.Month: {"@monthly", "0 9 15 * *", "0 9 * * MON#2", "59 23 L * *"},
	} {
		length := map[cron.Period]time.Duration{cron.Day: day, cron.Week: 7 * day, cron.Month: 30 * day}[period]
		for seed := range uint64(5) {
			r, now := rand.New(rand.NewPCG(seed, 0)), march(20, 0)
			l := newLedger(t, expressions[0], "Europe/Berlin", now)
			now = l.times.Next(now)
			for range 40 {
				now = now.Add(time.Duration(r.Float64() * r.Float64() * float64(length)).Truncate(time.Minute))
				l.runUntil(now)
				l.change(expressions[r.IntN(len(expressions))], "Europe/Berlin", now)
			}
			l.runUntil(now.Add(2 * length))
			for n, due := range l.runs {
				if l.times.Number(period, due) != l.times.Number(period, l.runs[0])+n {
					t.Fatalf("%q, seed %d: run %d is at %v, in %v", expressions, seed, n, due, l.runs)
				}
			}
		}
	}
}
