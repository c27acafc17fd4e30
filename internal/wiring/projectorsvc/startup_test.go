package projectorsvc_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/internal/wiring/projectorsvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

func newProjector(f *fixture.Fixture, container string) *projectorsvc.Service {
	cfg := projectorsvc.Defaults()
	deps := services.Connect(f, &cfg.Settings, "projector")
	cfg.Containers.Inventory = container
	service, err := projectorsvc.New(cfg, deps)
	f.Must(err)
	return service
}

func TestService_RejectsAContainerWithAUniqueKey(t *testing.T) {
	for name, late := range map[string]bool{"at startup": false, "created later": true} {
		t.Run(name, func(t *testing.T) {
			fixture.Run(t, fixture.Options{ServiceBus: fixture.Deployed(t)}, func(t *testing.T, f *fixture.Fixture) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				exited := make(chan error, 1)
				run := func() { exited <- newProjector(f, "own").Run(ctx) }
				if late {
					go run()
					time.Sleep(time.Minute)
				}
				db, err := f.CosmosSDK("owner").NewDatabase(cosmos.DefaultDatabase)
				f.Must(err)
				_, err = db.CreateContainer(ctx, azcosmos.ContainerProperties{
					ID: "own", PartitionKeyDefinition: azcosmos.PartitionKeyDefinition{Paths: []string{"/sku"}},
					UniqueKeyPolicy: &azcosmos.UniqueKeyPolicy{UniqueKeys: []azcosmos.UniqueKey{{Paths: []string{"/email"}}}},
				}, nil)
				f.Must(err)
				if !late {
					run()
				}
				if err := <-exited; !errors.Is(err, cosmos.ErrDiffers) || !strings.Contains(err.Error(), "unique key /email") {
					t.Errorf("Run returned %v", err)
				}
			})
		})
	}
}

func TestService_IsNotReadyOnAForwardedSubscription(t *testing.T) {
	o := fixture.Options{}
	o.ServiceBus.Namespace = broker.Config{
		Queues: []broker.QueueConfig{{Name: "elsewhere"}},
		Topics: []broker.TopicConfig{{Name: inventory.Topic, Subscriptions: []broker.SubscriptionConfig{{Name: inventory.Subscription, ForwardTo: "elsewhere"}}}},
	}
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		service := newProjector(f, "inventory")
		f.Go(service.Run)
		time.Sleep(time.Minute)
		if err := service.Ready(t.Context()); !errors.Is(err, delivery.ErrForwarded) {
			t.Error(err)
		}
	})
}
