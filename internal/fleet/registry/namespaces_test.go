package registry_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"oneeffect/internal/fleet/registry"
)

func TestNamespaceOf_IgnoresSpelling(t *testing.T) {
	for address, want := range map[string]string{
		"shop.example":              "shop.example",
		"sb://Shop.example/":        "shop.example",
		"https://shop.example:443/": "shop.example",
		"sb://localhost:15672":      "127.0.0.1:15672",
		"sb://127.0.0.1:15672":      "127.0.0.1:15672",
	} {
		if got := registry.NamespaceOf(address); got != want {
			t.Errorf("%s: got %s, want %s", address, got, want)
		}
	}
}

func orders(namespace, consumer string) registry.Setup {
	return registry.Setup{Queue: "orders", Format: "json", Namespace: namespace, Consumer: consumer}
}

func TestFleet_InANamespace(t *testing.T) {
	const h = time.Hour
	type entries = []registry.Entry
	shared, separate := orders("b", "orders"), orders("b", "other")
	b := ran("b", separate, time.Second, 0)
	invoices := ran("invoices", registry.Setup{Queue: "invoices", Namespace: "b", Consumer: "invoices"}, h, 0)
	for name, c := range map[string]struct {
		from    string
		others  entries
		want    string
		warning bool
	}{
		"another namespace":          {"a", entries{b, invoices}, "[a]", false},
		"from the other side":        {"b", entries{b, invoices}, "[b invoices]", false},
		"no namespace configured":    {"", entries{b}, "[a b]", false},
		"unregistered alias":         {"alias", entries{b}, "[a b]", false},
		"worker of 0.3.0":            {"a", entries{b, ran("old", orders("", "third"), h, 0)}, "[a old]", false},
		"moved to an alias":          {"a", entries{ran("b", shared, h, 0)}, "[a b]", true},
		"another source by an alias": {"a", entries{invoices}, "[a invoices]", false},
		"consumer changed":           {"a", entries{ran("old", shared, 2*h, h), b}, "[a]", false},
		"changed after a kill":       {"a", entries{ran("old", shared, h, time.Minute), b}, "[a]", false},
		"old consumer still running": {"a", entries{ran("old", shared, h, 0), b}, "[a]", true},
		"rolled out, scaled to zero": {"a", entries{ran("old", shared, 4*h, 2*h), ran("b", separate, 3*h, h)}, "[a]", false},
		"rolled back":                {"a", entries{ran("b", separate, 2*h, h), ran("old", shared, 3*h, 0)}, "[a b old]", true},
	} {
		f := fleet(append(entries{ran("a", orders("a", "orders"), 9*h, 8*h)}, c.others...)...).In(c.from)
		var ids []string
		for _, r := range f.Registrations {
			ids = append(ids, r.Workers[0].ID)
		}
		slices.Sort(ids)
		if hosts := f.Namespaces("orders"); fmt.Sprint(ids) != c.want || len(hosts) > 1 != c.warning {
			t.Errorf("%s: workers %v and namespaces %v, want %s and warning %t", name, ids, hosts, c.want, c.warning)
		}
	}
}

func TestRecord_BusyNamespaceBesideAnIdleOne(t *testing.T) {
	r := registry.Record{}.With(ran("a", orders("a", "orders"), time.Hour, time.Hour))
	for i := range 100 {
		setup, age := orders("b", "other"), time.Duration(99-i)*30*time.Second
		setup.Types = []string{"ship", fmt.Sprint(i)}
		r = r.With(ran(fmt.Sprint("b", i), setup, age, age))
	}
	f := r.Fleet(now).In("a")
	if f.Serves("orders", "ship") || f.MayClaim("orders", "other") || len(r.In("a", now).Active("orders", now)) > 0 {
		t.Errorf("the other namespace's workers count: %+v", f.Registrations)
	}
	if len(f.Behind()) == 0 {
		t.Error("the other namespace's workers do not hold up an upgrade")
	}
	f = fleet(ran("a", orders("a", "orders"), time.Hour, time.Hour), ran("b", orders("b", "other"), 0, 0), ran("a2", orders("a", "next"), 0, 0))
	if f.In("a").Registrations[1].Resumed.IsZero() {
		t.Error("the idle source has not resumed")
	}
}
