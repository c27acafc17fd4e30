package aging

import (
	"cmp"
	"flag"
	"fmt"
	"runtime"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/measure"
)

var exclusiveKeys = flag.Int("exclusive-keys", 0, "measure only different keys, with this many")

var exclusive = []oneeffect.Option{byAccount}

func TestExclusive(t *testing.T) {
	if *exclusiveKeys > 0 {
		run(t, "", measureManyKeys)
		return
	}
	run(t, "exclusive.json", fixedPart("alone", measureUncontended), fixedPart("busy", measureBusyKey), backlogPart("crowded", measureCrowdedKey),
		backlogPart("holder", measureLongHolder), backlogPart("keys", measureManyKeys))
}

// fixedPart is a backlogPart that has only one size.
func fixedPart(name string, m func(*testing.T, *measure.Table)) measurement {
	return func(t *testing.T, table *measure.Table, scale int) {
		if scale == 1 {
			t.Run(name, func(t *testing.T) { m(t, table) })
		}
	}
}

// measureUncontended compares a handler with and without the option. Only a task's first attempt finds no item.
func measureUncontended(t *testing.T, table *measure.Table) {
	const tasks, retries = 10, 4
	units := func(retries int, opts ...oneeffect.Option) (perTask float64) {
		withAccounts(t, opts, func(s *accountSite) {
			for i := range tasks {
				s.queue(1, change{Account: fmt.Sprint(i), Call: usualCall, Retries: retries})
			}
			s.finish(tasks)
			perTask = s.units / tasks
		})
		return perTask
	}
	one, several := units(0, byAccount)-units(0), units(retries, byAccount)-units(retries)
	table.Row("no contention, one attempt: more request units", "per attempt", measure.AtMost(15), "").Add(one)
	table.Row("no contention, five attempts: more request units", "per attempt", measure.AtMost(15), "").Add(several / (retries + 1))
	table.Row("no contention, each further attempt: more request units", "per attempt", measure.AtMost(15), "").Add((several - one) / retries)
}

func measureBusyKey(t *testing.T, table *measure.Table) {
	for _, load := range []struct {
		tasks int
		call  time.Duration
		goal  measure.Goal
	}{{100, usualCall, measure.AtMost(8.1)}, {20, 10 * time.Second, measure.Goal{}}} {
		withAccounts(t, exclusive, func(s *accountSite) {
			began, name := s.queue(load.tasks, change{Account: "busy", Call: load.call}), fmt.Sprintf("%d tasks of %v on one key: ", load.tasks, load.call)
			table.Row(name+"time", "s", load.goal, "").Add(s.finish(load.tasks).Sub(began).Seconds())
			s.addCosts(table, name, load.tasks, measure.Goal{}, measure.Goal{})
		})
	}
}

func (s *accountSite) addCosts(table *measure.Table, name string, tasks int, deliveries, units measure.Goal) {
	table.Row(name+"most deliveries", "of a task", deliveries, "").Add(s.mostDeliveries())
	table.Row(name+"request units", "per task", units, "").Add(s.units / float64(tasks))
}

// measureCrowdedKey sends a task with a key of its own every second, once the workers have received the crowd.
func measureCrowdedKey(t *testing.T, table *measure.Table, scale int) {
	tasks := min(300*scale, 1000) // both are more than the workers' lines hold
	name := fmt.Sprintf("%d tasks of %v on one key: ", tasks, usualCall)
	withAccounts(t, exclusive, func(s *accountSite) {
		began := s.queue(tasks, change{Account: "crowded", Call: usualCall})
		s.until(func() bool { return len(s.deliveries) == tasks })
		others := map[string]time.Time{}
		s.until(func() bool {
			account := fmt.Sprint("other-", len(others))
			if s.account("crowded").ended == tasks {
				return true
			}
			others[account] = time.Now()
			s.queue(1, change{Account: account})
			return false
		})
		s.finish(tasks + len(others))
		var longest time.Duration
		for account, sent := range others {
			longest = max(longest, s.account(account).lastEnd.Sub(sent))
		}
		table.Row(name+"time", "s", measure.AtMost(600), "").Add(s.account("crowded").lastEnd.Sub(began).Seconds())
		table.Row(name+"most deliveries", "of a task", measure.AtMost(15), "").Add(s.mostDeliveries())
		table.Row(name+"longest wait of another key", "s", measure.AtMost(2), "").Add(longest.Seconds())
	})
}

// measureLongHolder subtracts the request units of a run in which the holder is alone.
func measureLongHolder(t *testing.T, table *measure.Table, scale int) {
	const waiters = 20
	name, holder := "20 tasks behind a call of one hour: ", change{Account: "held", Call: time.Hour}
	if scale > 1 { // too slow for make bench-guard
		name, holder = "20 tasks behind 600 retries: ", change{Account: "held", Retries: 600}
	}
	var alone float64
	withAccounts(t, exclusive, func(s *accountSite) {
		s.queue(1, holder)
		s.finish(1)
		alone = s.units
	})
	withAccounts(t, exclusive, func(s *accountSite) {
		s.queue(1, holder)
		s.pass(time.Second)
		s.queue(waiters, change{Account: "held", Call: usualCall})
		table.Row(name+"time after its end", "s", measure.AtMost(120), "").Add(s.finish(1 + waiters).Sub(s.account("held").firstEnd).Seconds())
		delete(s.deliveries, "0") // the holder
		s.units -= alone
		s.addCosts(table, name, waiters, measure.AtMost(70), measure.AtMost(500))
	})
}

// measureManyKeys compares two runs whose numbers of keys differ tenfold. Every tenth key has two tasks. The emulators
// retain every task in the same heap, so the workers' memory is what becomes free when they stop.
func measureManyKeys(t *testing.T, table *measure.Table, scale int) {
	after := func(keys int) (heap float64, items int) {
		withAccounts(t, exclusive, func(s *accountSite) {
			for i := range keys {
				c := change{Account: fmt.Sprint(i), Call: usualCall}
				if s.queue(1, c); i%10 == 0 {
					s.queue(1, c)
				}
			}
			s.finish(s.sent)
			s.pass(time.Minute)
			items, heap = s.keyItems(), liveHeap()
			for _, stop := range s.stops {
				stop()
			}
			s.pass(time.Minute)
			heap -= liveHeap()
		})
		return heap, items
	}
	keys := cmp.Or(*exclusiveKeys, 1000) * scale
	few, _ := after(keys / 10)
	many, items := after(keys)
	t.Logf("the workers' live heap is %.0f KB after %d keys, and %.0f KB after %d", few/1000, keys/10, many/1000, keys)
	table.Row(fmt.Sprintf("%d keys: workers' live heap ÷ with a tenth", keys), "ratio", measure.AtMost(1.1), "").Add(many / few)
	table.Row(fmt.Sprintf("%d keys: items left", keys), "items", measure.AtMost(0), "").Add(float64(items))
	if items > 0 { // the file of recorded counts cannot express a limit of zero
		t.Errorf("%d of %d free keys still have an item", items, keys)
	}
}

func liveHeap() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties every sync.Pool
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}
