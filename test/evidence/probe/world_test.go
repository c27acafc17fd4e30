package probe

import (
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"testing"
	"time"

	broker "oneeffect/emulator/servicebus"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/projector"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/test/fixture"

	"go.opentelemetry.io/otel/metric/noop"
)

// world is a set of probes connected to the emulators. Probes that kill a process or use webhooks cannot run
// in virtual time; the tests of cmd/local cover them.
type world struct {
	t      *testing.T
	probes *Probes
}

func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	file, err := os.Open("../../harness/evidence/servicebus.json")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	entities, err := broker.ReadConfig(file)
	if err != nil {
		t.Fatal(err)
	}
	fixture.Run(t, fixture.Options{ServiceBus: entities, NoDatabase: true}, func(t *testing.T, f *fixture.Fixture) {
		o := f.CosmosOptions("probes")
		o.Database, o.Timeout = Database, 10*time.Second
		db, err := cosmos.Open(o)
		f.Must(err)
		f.OnClose(db.Close)
		f.Must(db.Setup(t.Context()))
		unguarded, err := OpenUnguarded(o)
		f.Must(err)
		f.OnClose(unguarded.Close)
		bus, err := servicebus.Dial(servicebus.Options{ConnectionString: fixture.ConnectionString, ApplicationID: "probes", NewConn: f.Dial})
		f.Must(err)
		f.OnClose(func() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			if err := bus.Close(ctx); err != nil {
				t.Error(err)
			}
		})
		counters, err := projector.NewCounters(noop.Meter{})
		f.Must(err)
		test(t, &world{t: t, probes: &Probes{
			Bus: bus, Topic: Topic, Subscription: Subscription, Lock: Lock, Inventory: db.Receipts(inventory.Layout), Webhooks: db.Webhooks(),
			Unguarded: unguarded, Timeout: 10 * time.Second, Counters: counters, Log: slog.New(slog.DiscardHandler), token: rand.Text(),
		}})
	})
}
