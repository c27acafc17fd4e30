package paths

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
)

// remoteEmulators starts emulators on loopback that stand in for Azure in a live test run. They already have other
// entities and a database, as a namespace and account in use would.
func remoteEmulators(t *testing.T) (*remote, *fixture.Fixture) {
	f := fixture.New(t, fixture.Options{ServiceBus: fixture.Deployed(t)})
	r, err := newRemote(process.Environment{"SERVICEBUS_CONNECTION_STRING=" + f.ListenServiceBus(), "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + f.ListenHTTP(f.Cosmos)})
	f.Must(err)
	return r, f
}

func TestLiveRun_ReportsAndRemovesWhatItCreated(t *testing.T) {
	t.Parallel()
	r, f := remoteEmulators(t)
	before := f.Hub.Last()
	run := &liveRun{remote: r, limit: time.Minute, start: time.Now()}
	run.run(t, regexp.MustCompile(`^claim/(steps run.*/(go-orchestrator|yaml-queue)|(lost lease|call outlasts).*/go-queue)$`), 1)
	f.Must(r.createQueue(servicebus.Entity{Name: r.Database + "-interrupted", MaxDelivery: 10}))
	f.Must(r.remove())

	for _, want := range []string{"test-live: 2 passed, 0 failed, 2 left out", ": injects a fault", ": takes "} {
		if !strings.Contains(run.report(), want) {
			t.Errorf("the report lacks %q:\n%s", want, run.report())
		}
	}
	for _, e := range f.Hub.Events(before) {
		if e.Entity == taskQueue || e.Entity == "claims" {
			t.Errorf("the run touched %+v", e)
		}
	}
	_, interrupted := r.manager.Queue(t.Context(), r.Database+"-interrupted")
	_, first := r.manager.Queue(t.Context(), r.Database+"-1-"+taskQueue)
	_, second := r.manager.Queue(t.Context(), r.Database+"-2-"+taskQueue)
	for i, err := range []error{interrupted, first, second, r.manager.CheckTopic(t.Context(), r.Database+"-1-"+eventsTopic), r.manager.CheckTopic(t.Context(), r.Database+"-2-"+eventsTopic)} {
		if !errors.Is(err, message.ErrNotFound) {
			t.Errorf("entity %d remains: %v", i, err)
		}
	}
	for name, exists := range map[string]bool{r.Database: false, "oneeffect": true} {
		db, err := r.account.NewDatabase(name)
		f.Must(err)
		if _, err := db.Read(t.Context(), nil); ignoreNotFound(err) != nil || (err == nil) != exists {
			t.Errorf("database %s: %v", name, err)
		}
	}
	if r.create("late", func(context.Context) error { return nil }, nil) == nil {
		t.Error("a resource was created after the removal")
	}
}

func TestAzAccount_MustBeThatOfTheEndpoint(t *testing.T) {
	const id = "/subscriptions/s/resourceGroups/g/providers/Microsoft.DocumentDB/databaseAccounts/shop"
	if args, err := azAccount(id, "https://shop.example/"); err != nil || strings.Join(args, " ") != "--subscription s --resource-group g --account-name shop" {
		t.Errorf("got %q, %v", args, err)
	}
	for id, endpoint := range map[string]string{id: "https://shop-2.example/", "": "https://shop.example/"} {
		if _, err := azAccount(id, endpoint); err == nil || !strings.Contains(err.Error(), "set COSMOS_KEY") {
			t.Errorf("%q for %s: %v", id, endpoint, err)
		}
	}
}
