package registry_test

import (
	"encoding/json/v2"
	"fmt"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/fleet/registry"
)

var now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// ran returns a worker's entry. started and seen are how long ago it started and last wrote its registration.
func ran(id string, s registry.Setup, started, seen time.Duration) registry.Entry {
	return registry.Entry{Process: id, Setup: s, Worker: registry.Worker{ID: id, StartedAt: now.Add(-started), LastSeen: now.Add(-seen)}}
}

func fleet(entries ...registry.Entry) registry.Fleet {
	var r registry.Record
	for _, e := range entries {
		r = r.With(e)
	}
	return r.Fleet(now)
}

func shipping(consumer, retryQueue string) registry.Setup {
	return registry.Setup{Service: registry.ServiceWorker, Topic: "Shop", Subscription: "shipping", Format: "json", Consumer: consumer, RetryQueue: retryQueue}
}

const source = "shop/subscriptions/shipping"

func TestRecord_StaysSmallOverAMonthOfRestartsAndReleases(t *testing.T) {
	r := registry.Record{}.With(ran("expired", registry.Setup{Queue: "gone"}, 0, 31*24*time.Hour)).With(ran("idle", registry.Setup{Queue: "rare"}, 0, 29*24*time.Hour))
	for hour := 28 * 24; hour >= 0; hour -= 2 {
		age := time.Duration(hour) * time.Hour
		r = r.With(ran(fmt.Sprint("pod-", hour), registry.Setup{Queue: "orders", Types: []string{fmt.Sprint("type.", hour)}}, age, age))
	}
	text, err := json.Marshal(r)
	if err != nil || len(r.Workers) != 1 || len(text) > 24<<10 {
		t.Errorf("%d workers in %d bytes: %v", len(r.Workers), len(text), err)
	}
	f := r.Fleet(now)
	if got := fmt.Sprint(f.Sources(), f.Current("orders")[0].Types); got != "[orders rare] [type.0]" {
		t.Errorf("sources and current types: %s", got)
	}
	if got := r.Fleet(now.Add(2 * 24 * time.Hour)).Sources(); len(got) != 1 {
		t.Errorf("after 30 days: %v", got)
	}
}

func TestFleet_Resolve(t *testing.T) {
	const hour = time.Hour
	for name, c := range map[string]struct {
		entries []registry.Entry
		given   registry.Setup
		want    string
	}{
		"no registration":      {nil, registry.Setup{}, "|"},
		"one setup":            {[]registry.Entry{ran("a", shipping("c", "r"), hour, 0)}, registry.Setup{}, "c|r"},
		"a flag wins":          {[]registry.Entry{ran("a", shipping("c", "r"), hour, 0)}, registry.Setup{Consumer: "mine"}, "mine|r"},
		"live before gone":     {[]registry.Entry{ran("a", shipping("old", "r"), 2*hour, hour), ran("b", shipping("new", "s"), 2*hour, 0)}, registry.Setup{}, "new|s"},
		"the last that ran":    {[]registry.Entry{ran("a", shipping("old", "r"), 4*hour, 3*hour), ran("b", shipping("new", "s"), 2*hour, hour)}, registry.Setup{}, "new|s"},
		"retry queue is added": {[]registry.Entry{ran("a", shipping("c", ""), hour, 0), ran("b", shipping("c", "r"), 0, 0)}, registry.Setup{}, "c|r"},
		"conflict":             {[]registry.Entry{ran("a", shipping("c", "r"), hour, 0), ran("b", shipping("d", "r"), 0, 0)}, registry.Setup{}, `-consumer: "d" (b) and "c" (a)`},
		"conflict, both gone":  {[]registry.Entry{ran("a", shipping("c", "r"), 4*hour, 2*hour), ran("b", shipping("c", "s"), 3*hour, hour)}, registry.Setup{}, `-retry-queue: "s" (b) and "r" (a)`},
		"conflict, chosen":     {[]registry.Entry{ran("a", shipping("c", "r"), hour, 0), ran("b", shipping("d", "r"), 0, 0)}, registry.Setup{Consumer: "d"}, "d|r"},
	} {
		setup, err := fleet(c.entries...).Resolve("SHOP/subscriptions/shipping", c.given)
		if got := setup.Consumer + "|" + setup.RetryQueue; err == nil && got != c.want || err != nil && !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%s: %s, %v; want %s", name, got, err, c.want)
		}
	}
}

func TestFleet_CheckTarget(t *testing.T) {
	orders := registry.Setup{Service: registry.ServiceWorker, Queue: "orders", Format: "json"}
	for _, c := range []struct {
		setup                registry.Setup
		source, target, want string
	}{
		{orders, "unregistered", "any", ""},
		{orders, "orders", "Orders", ""},
		{orders, "orders", "typo", "no retry queue"},
		{shipping("c", "r"), source, "r", ""},
		{shipping("c", "r"), source, "typo", `retry queue is "r"`},
		{shipping("c", ""), source, "r", "restart the worker with -retry-queue"},
	} {
		err := fleet(ran("a", c.setup, time.Hour, time.Hour)).CheckTarget(c.source, c.target)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("from %s to %q: %v, want %q", c.source, c.target, err, c.want)
		}
	}
}

func TestFleet_Unserved(t *testing.T) {
	const hour = time.Hour
	setup := registry.Setup{Queue: "tasks", Format: registry.FormatTask, Types: []string{"print"}}
	stopped := func(ago time.Duration) registry.Entry {
		e := ran("a", setup, hour, ago)
		e.Worker.Stopped = true
		return e
	}
	old := registry.Work{Source: "tasks", Type: "print", Since: now.Add(-hour)}
	for name, c := range map[string]struct {
		fleet registry.Fleet
		work  registry.Work
		want  bool
	}{
		"a live worker":                     {fleet(ran("a", setup, hour, 0)), old, false},
		"one write failed":                  {fleet(ran("a", setup, hour, 2*time.Minute)), old, false},
		"crashed":                           {fleet(ran("a", setup, hour, 3*time.Minute)), old, true},
		"stopped":                           {fleet(stopped(2 * time.Minute)), old, true},
		"restarting":                        {fleet(stopped(time.Minute)), old, false},
		"scaling from zero":                 {fleet(stopped(hour)), registry.Work{Source: "tasks", Since: now.Add(-time.Minute)}, false},
		"only other types":                  {fleet(ran("a", setup, hour, 0)), registry.Work{Source: "tasks", Type: "ship", Since: old.Since}, true},
		"never registered":                  {fleet(), old, true},
		"an unregistered worker is working": {fleet(stopped(hour)), registry.Work{Source: "tasks", Type: "print", Since: old.Since, Progress: now}, false},
	} {
		if alarm, got := c.fleet.Unserved(c.work); got != c.want {
			t.Errorf("%s: %v, %+v", name, got, alarm)
		}
	}
}
