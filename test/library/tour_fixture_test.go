package library_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

const tourQueue = "tours"

// tourPlan is the payload of a tour and of its children. The start of a leg's name selects what that child does.
type tourPlan struct {
	Guest       string
	Legs, Later []string // the legs of this round and of the next
}

type tourTicket struct{ Code string }

// tours runs workflows with children, for the tests of what operators see and do.
type tours struct {
	*fixture.Fixture
	t       *testing.T
	worker  *oneeffect.Worker
	conns   process.Connections
	fixed   atomic.Bool // every leg succeeds
	effects atomic.Int32
}

func tourOptions(t *testing.T) fixture.Options {
	o := fixture.Options{ServiceBus: fixture.Deployed(t)}
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: tourQueue}}
	return o
}

func withTours(t *testing.T, test func(*tours)) {
	fixture.Run(t, tourOptions(t), func(t *testing.T, f *fixture.Fixture) { test(startTours(t, f, func(*oneeffect.Config) {})) })
}

func startTours(t *testing.T, f *fixture.Fixture, configure func(*oneeffect.Config)) *tours {
	var at process.Settings
	deps := services.Connect(f, &at, "agency")
	cfg := oneeffect.Config{
		ID: "agency", Logger: deps.Log, ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport, Queue: tourQueue, Format: oneeffect.FormatJSON, Key: ".correlationId",
	}
	configure(&cfg)
	s := &tours{Fixture: f, t: t, worker: oneeffect.NewWorker(cfg), conns: services.Open(f, "operator")}
	oneeffect.HandleWorkflow(s.worker, "tour", runTour)
	oneeffect.Handle(s.worker, "leg", oneeffect.AtMostOnce(), s.bookLeg)
	oneeffect.HandleWorkflow(s.worker, "visa", func(wf *oneeffect.Workflow[tourPlan]) (tourTicket, error) {
		ticket, err := oneeffect.RunStep(wf, "apply", oneeffect.Idempotent(24*time.Hour), s.bookLeg)
		_, _ = oneeffect.WaitForSignal[bool](wf, "granted", 72*time.Hour)
		return ticket, err
	})
	f.Go(s.worker.Run)
	return s
}

func runTour(wf *oneeffect.Workflow[tourPlan]) (all tourTicket, _ error) {
	var children []oneeffect.Child
	for _, name := range wf.Payload.Legs {
		child := oneeffect.Child{Name: name, Type: "leg", Payload: tourPlan{Guest: wf.Payload.Guest, Legs: []string{name}}}
		switch name {
		case "visa", "unhandled":
			child.Type = name
		case "invalid":
			child.Payload = []int{1}
		case "nested":
			child.Type, child.Payload = "tour", tourPlan{Guest: wf.Payload.Guest, Legs: []string{"lost", "visa"}}
		}
		children = append(children, child)
	}
	for _, r := range oneeffect.RunChildren[tourTicket](wf, "legs", children) {
		all.Code += r.Value.Code
	}
	if len(wf.Payload.Later) > 0 {
		return all, wf.Continue(tourPlan{Guest: wf.Payload.Guest, Legs: wf.Payload.Later})
	}
	return all, nil
}

func (s *tours) bookLeg(_ context.Context, t oneeffect.Task[tourPlan]) (tourTicket, error) {
	switch name := t.Payload.Legs[0]; {
	case s.fixed.Load():
	case strings.HasPrefix(name, "lost"):
		return tourTicket{}, errors.New("no response")
	case strings.HasPrefix(name, "full"):
		return tourTicket{}, oneeffect.Permanent(errors.New("sold out"))
	}
	s.effects.Add(1)
	return tourTicket{t.Payload.Guest}, nil
}

// book sends a tour whose key is its guest, and returns the id of its claim.
func (s *tours) book(plan tourPlan) string {
	body, err := json.Marshal(plan)
	s.Must(err)
	sender, err := s.ServiceBusSDK("shop").NewSender(tourQueue, nil)
	s.Must(err)
	s.Must(sender.SendMessage(s.Context(), &azservicebus.Message{MessageID: new(rand.Text()), CorrelationID: &plan.Guest, Subject: new("tour"), Body: body}, nil))
	return decoder.ClaimID(tourQueue, "tour", plan.Guest)
}

// await waits until a claim has the given status or reason for waiting.
func (s *tours) await(id string, state any) *claim.Claim {
	s.t.Helper()
	for start := time.Now(); ; time.Sleep(20*time.Millisecond + time.Since(start)/20) {
		stored, err := s.conns.Cosmos.Claims().Record(id).Read(s.Context())
		if c := &stored.Claim; c.Status == state || c.WaitingFor() != nil && c.WaitingFor().Reason == state {
			return c
		} else if time.Since(start) > time.Minute {
			s.t.Fatalf("claim %s: got %+v, %+v, %v, want %v", id, c, c.Failure, err, state)
		}
	}
}

// lose deletes a claim.
func (s *tours) lose(id string) {
	claims, err := s.CosmosSDK("test").NewContainer("oneeffect", "claims")
	s.Must(err)
	_, err = claims.DeleteItem(s.Context(), azcosmos.NewPartitionKeyString(id), id, nil)
	s.Must(err)
}
