package gateway

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

const queue = "in"

type payload struct {
	Name string `json:"name"`
}

// system is a queue and a database on the emulators.
type system struct {
	*fixture.Fixture
	t      *testing.T
	config oneeffect.Config // for a worker of the queue
	sender *azservicebus.Sender
}

func newSystem(t *testing.T) *system {
	var o fixture.Options
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: queue}}
	fixture.SetLock(&o.ServiceBus, time.Minute)
	f := fixture.New(t, o)
	var at process.Settings
	deps := services.Connect(f, &at, "worker")
	sender, err := f.ServiceBusSDK("test").NewSender(queue, nil)
	f.Must(err)
	return &system{f, t, oneeffect.Config{
		Queue: queue, Format: oneeffect.FormatJSON, Key: ".messageId", Logger: deps.Log, Concurrency: 32,
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	}, sender}
}

func (s *system) submit(taskType, name string) {
	s.Must(s.sender.SendMessage(s.Context(), &azservicebus.Message{MessageID: &name, Subject: &taskType, Body: fmt.Appendf(nil, `{"name":%q}`, name)}, nil))
}

// await returns the claims of the named tasks, once each meets the condition.
func (s *system) await(names []string, condition func(claim.Claim) bool) map[string]claim.Claim {
	s.t.Helper()
	container, err := s.CosmosSDK("test").NewContainer("oneeffect", "claims")
	s.Must(err)
	finder, claims := s.OpenCosmos("test").Finder(), map[string]claim.Claim{}
	eventually(s.t, func() string {
		for pager := container.NewQueryItemsPager("SELECT c.id, c.origin.key FROM c WHERE IS_DEFINED(c.origin)", azcosmos.NewPartitionKey(), nil); pager.More(); {
			page, err := pager.NextPage(s.Context())
			s.Must(err)
			for _, item := range page.Items {
				var row struct{ ID, Key string }
				if s.Must(json.Unmarshal(item, &row)); !condition(claims[row.Key]) {
					stored, err := finder.Claim(s.Context(), row.ID)
					s.Must(err)
					claims[row.Key] = stored.Claim
				}
			}
		}
		for _, name := range names {
			if !condition(claims[name]) {
				return fmt.Sprintf("the claim of %s is %+v", name, claims[name])
			}
		}
		return ""
	})
	return claims
}

func finished(c claim.Claim) bool { return c.Status != "" && c.Status != claim.StatusInProgress }

// eventually waits until "problem" returns "".
func eventually(t *testing.T, problem func() string) {
	t.Helper()
	for start := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if p := problem(); p == "" {
			return
		} else if time.Since(start) > time.Minute {
			t.Fatal(p)
		}
	}
}
