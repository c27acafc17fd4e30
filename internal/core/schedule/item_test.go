package schedule

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/cron"
	"oneeffect/internal/message"
)

const day = 24 * time.Hour

// march returns an hour of March 2027, in UTC. The clocks of Europe change on the 28th.
func march(day, hour int) time.Time { return time.Date(2027, time.March, day, hour, 0, 0, 0, time.UTC) }

func owner(expression, zone, missed string) Owner {
	return Owner{Consumer: "orders", Schedule: message.Schedule{Cron: expression, Zone: zone, Missed: missed}}
}

func timesOf(t *testing.T, o Owner) cron.Times {
	t.Helper()
	times, err := cron.Parse(o.Cron, o.Zone)
	if err != nil {
		t.Fatal(err)
	}
	return times
}

// matches compares two items, of which only the first lists its skipped times. lastSkipped is the newest of those.
func matches(got, want Item, lastSkipped time.Time) bool {
	skips := got.Skips
	got.Skips = nil
	return reflect.DeepEqual(got, want) && len(skips) == min(want.Skipped, MaxSkips) && (skips == nil || skips[len(skips)-1].Due.Equal(lastSkipped))
}

// Stored claims depend on these values: a change would run an occurrence again, or reject its start.
func TestKeyAndPayload_NeverChange(t *testing.T) {
	due := time.Date(2027, time.February, 1, 2, 0, 0, 0, time.FixedZone("CET", 3600))
	if got := Key("billing.month", due); got != "billing.month@2027-02-01T01:00:00Z" {
		t.Errorf("got the key %s", got)
	}
	if got := string(Payload(due)); got != `{"due":"2027-02-01T01:00:00Z"}` {
		t.Errorf("got the payload %s", got)
	}
	if got, err := claim.Fingerprint("", Payload(due)); err != nil || got != "sha256:7f35a090c62fdecaae593a028d70399a42027a4a6d08525d47f5949e2cf0fb21" {
		t.Errorf("got the fingerprint %s, %v", got, err)
	}
}

// MissedAll names the oldest time that is not too late, and MissedLatest the newest (schedule/T4).
func TestName_ChoosesAmongTheMissedTimes(t *testing.T) {
	all, latest := owner("@daily", "UTC", message.MissedAll), owner("@daily", "UTC", message.MissedLatest)
	monthly := owner("@monthly", "UTC", message.MissedLatest)
	for name, tc := range map[string]struct {
		owner             Owner
		through, now, due time.Time
		skipped           int
		lastSkipped       time.Time
	}{
		"on time":            {owner: latest, through: march(1, 0), now: march(2, 0), due: march(2, 0)},
		"all":                {owner: all, through: march(1, 0), now: march(4, 5), due: march(2, 0)},
		"latest":             {latest, march(1, 0), march(4, 5), march(4, 0), 2, march(3, 0)},
		"exactly 21 days":    {owner: all, through: march(1, 0), now: march(23, 0), due: march(2, 0)},
		"a second later":     {all, march(1, 0), march(23, 0).Add(time.Second), march(3, 0), 1, march(2, 0)},
		"latest of too many": {latest, march(1, 0), march(31, 0), march(31, 0), 29, march(30, 0)},
		"only a late one":    {monthly, march(0, 0), march(25, 0), time.Time{}, 1, march(1, 0)},
		"years":              {monthly, march(0, 0).AddDate(-5, 0, 0), march(9, 0), march(1, 0), 11, march(1, 0).AddDate(0, -1, 0)},
	} {
		before := Item{Owner: tc.owner, Through: tc.through, Last: Occurrence{Due: tc.through, Claim: "previous"}}
		want := Item{Owner: tc.owner, Through: tc.due, Last: Occurrence{Due: tc.due, NamedAt: tc.now}, Skipped: tc.skipped}
		if tc.due.IsZero() {
			want.Through, want.Last = tc.now, before.Last
		}
		if got := before.name(timesOf(t, tc.owner), tc.now); !matches(got, want, tc.lastSkipped) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

// Another expression or zone starts from now (schedule/T5). Another consumer does not repeat a start (schedule/T6).
func TestAdopt_KeepsOnlyWhatTheNewOwnerCanFinish(t *testing.T) {
	now := march(3, 5)
	before := Item{Owner: owner("@daily", "UTC", message.MissedAll), Through: march(1, 0), Last: Occurrence{Due: march(1, 0), NamedAt: march(1, 0)}}
	other := Owner{Consumer: "other", Schedule: before.Schedule}
	for name, want := range map[string]Item{
		"missed":     {Owner: owner("@daily", "UTC", message.MissedLatest), Through: before.Through, Last: before.Last},
		"expression": {Owner: owner("@hourly", "UTC", message.MissedAll), Through: now, Last: before.Last, Skipped: 2},
		"zone":       {Owner: owner("@daily", "Asia/Tokyo", message.MissedAll), Through: march(3, 0).Add(-time.Second), Owed: march(3, 0), Covered: march(2, 15), Last: before.Last, Skipped: 1},
		"consumer":   {Owner: other, Through: before.Through, Skipped: 1},
	} {
		lastSkipped := map[int]time.Time{1: march(1, 0), 2: march(3, 0)}[want.Skipped]
		if !want.Owed.IsZero() { // the missed time of 3 March still runs (schedule/T8)
			lastSkipped = march(2, 0)
		}
		if got := before.adopt(want.Owner, timesOf(t, before.Owner), timesOf(t, want.Owner), now, now); !matches(got, want, lastSkipped) {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
	before.Last.Claim = "recorded"
	if got := before.adopt(other, timesOf(t, before.Owner), timesOf(t, other), now, now); got.Last != before.Last || got.Skipped != 0 {
		t.Errorf("another consumer would not wait for the previous task: %+v", got)
	}
}

// In any history of outages, changes and clocks that are set back, every time is started once, or counted as skipped, or
// still to come. None starts early, too late, out of order or from before its expression (schedule/T1, schedule/T4, schedule/T5).
func TestItem_AccountsForEveryTime(t *testing.T) {
	var owners []Owner
	for _, expression := range []string{"30 2 * * *", "0 */6 * * *", "0 9 * * MON", "@monthly"} {
		for _, zone := range []string{"UTC", "Europe/Berlin"} {
			owners = append(owners, owner(expression, zone, message.MissedAll), owner(expression, zone, message.MissedLatest))
		}
	}
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		h := history{t: t, seed: seed, now: march(1, 0), counted: march(1, 0), item: Item{Owner: owners[r.IntN(len(owners))], Through: march(1, 0)}}
		h.times = timesOf(t, h.item.Owner)
		for range 60 {
			gap := []time.Duration{-time.Hour, time.Minute, 6 * time.Hour, 3 * day, 40 * day}[r.IntN(5)]
			h.pass(time.Duration(r.Float64() * float64(gap)).Truncate(time.Second))
			if r.IntN(6) == 0 {
				next := owners[r.IntN(len(owners))]
				next.Consumer = []string{"orders", "other"}[r.IntN(2)]
				// TestChange_GivesEachPeriodOneRun has the changes that T8 governs.
				if _, periodic := h.times.SharedPeriod(timesOf(t, next)); !periodic || next.Cron == h.item.Cron && next.Zone == h.item.Zone {
					h.adopt(next)
				}
			} else {
				h.advance()
			}
			h.check()
		}
	}
}

// history changes an item as a Runner does, and keeps its own account of the times.
type history struct {
	t     *testing.T
	seed  uint64
	now   time.Time
	item  Item
	times cron.Times

	counted   time.Time   // open has every time up to this one
	open      []time.Time // the times that have passed, and are neither named nor skipped
	skipped   int
	lastNamed time.Time
}

func (h *history) pass(d time.Duration) {
	h.now = h.now.Add(d)
	for t := h.times.Next(h.counted); !t.After(h.now); t = h.times.Next(t) {
		h.open, h.counted = append(h.open, t), t
	}
}

// due returns the open times that the clock has reached. It may have been set back.
func (h *history) due() []time.Time {
	return slices.DeleteFunc(slices.Clone(h.open), func(t time.Time) bool { return t.After(h.now) })
}

func (h *history) adopt(next Owner) {
	if next.Consumer != h.item.Consumer && h.item.Last.Unrecorded() {
		h.skipped++
	}
	own := timesOf(h.t, next)
	if next.Cron != h.item.Cron || next.Zone != h.item.Zone {
		h.skipped, h.open, h.counted = h.skipped+len(h.due()), nil, message.Latest(h.item.Through, h.now)
	}
	h.item, h.times = h.item.adopt(next, h.times, own, h.now, h.now), own
}

// advance records the named time, or names the next.
func (h *history) advance() {
	due := h.due()
	if h.item.Last.Unrecorded() {
		h.item.Last.Claim = "recorded"
		return
	} else if len(due) == 0 {
		return
	}
	h.item = h.item.name(h.times, h.now)
	first := slices.IndexFunc(due, func(t time.Time) bool { return h.now.Sub(t) <= 21*day })
	if first < 0 {
		h.skipped, h.open = h.skipped+len(due), h.open[len(due):]
		return
	}
	if h.item.Missed == message.MissedLatest {
		first = len(due) - 1
	}
	if want := (Occurrence{Due: due[first], NamedAt: h.now}); h.item.Last != want || !want.Due.After(h.lastNamed) {
		h.t.Fatalf("seed %d: got %+v after %v, want %+v", h.seed, h.item, h.lastNamed, want)
	}
	h.skipped, h.open, h.lastNamed = h.skipped+first, h.open[first+1:], due[first]
}

func (h *history) check() {
	passed := slices.Collect(h.item.Passed(h.times, h.now))
	if !slices.Equal(passed, h.due()) || h.item.Skipped != h.skipped || h.item.Through.Before(h.lastNamed) || h.item.Last.Due.After(h.lastNamed) {
		h.t.Fatalf("seed %d at %v: got %+v and the open times %v, want %d skipped and %v", h.seed, h.now, h.item, passed, h.skipped, h.due())
	}
}
