package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/outbox"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// The queues, containers and kinds of process of the feature "chain"; see feature_chain_test.go.
const (
	placed, counted                  = "placed", "counted"
	ordersContainer, totalsContainer = "orders", "totals"
	producer, counter, approver      = "producer", "counter", "approver"
)

// chainOrder is the body of the messages in the queues "placed" and "counted". Its field For is the id of the task
// that the order finally becomes.
type chainOrder struct {
	For      string `json:"for"`
	Customer string `json:"customer"`
	Request  string `json:"request"` // a new id for each try at placing the order
}

const orderType = "order.placed"

func (o chainOrder) message() *azservicebus.Message {
	body, _ := json.Marshal(o) // a struct of strings always encodes
	return &azservicebus.Message{Subject: new(orderType), CorrelationID: &o.Request, Body: body}
}

// runningProducer is a process that commits orders through an outbox.
type runningProducer struct {
	outbox *outbox.Outbox
	life   context.Context
}

func (p runningProducer) place(o chainOrder) error {
	ctx, cancel := context.WithTimeout(p.life, 20*second)
	defer cancel()
	batch := p.outbox.NewBatch(o.Customer)
	batch.CreateItem(fmt.Appendf(nil, `{"id":%q,"customer":%q,"request":%q}`, o.For, o.Customer, o.Request), nil)
	batch.Send(placed, o.message())
	return batch.Commit(ctx)
}

func (s *simulation) createCustomerContainers(names ...string) {
	database, err := s.CosmosSDK("test").NewDatabase("oneeffect")
	s.Must(err)
	for _, name := range names {
		_, err := database.CreateContainer(s.Context(), azcosmos.ContainerProperties{
			ID: name, PartitionKeyDefinition: azcosmos.PartitionKeyDefinition{Paths: []string{"/customer"}, Version: 2},
		}, nil)
		s.Must(err)
	}
}

func (s *simulation) startProducer(r *running) {
	stateOf[chainRun](s).producers.Store(r.slot, s.startOutbox(r, ordersContainer, false))
}

func (s *simulation) startOutbox(r *running, name string, ordered bool) runningProducer {
	container, err := s.CosmosSDK(r.id).NewContainer("oneeffect", name)
	s.Must(err)
	bus := s.sdkClient(r.id)
	s.CloseClient(bus)
	box := outbox.New(container, bus, outbox.Options{PartitionKeyPath: "/customer", Ordered: ordered, Logger: s.log(r.id)})
	life, hangUp := context.WithCancel(s.Context())
	stop := s.run(box, nil)
	r.stop = func() {
		hangUp()
		stop()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_ = bus.Close(ctx) // an error is expected if the simulation has killed the process
	}
	return runningProducer{box, life}
}

func (s *simulation) startCounter(r *running) {
	s.startConsumer(r, placed, func(w *oneeffect.Worker) {
		oneeffect.ProjectAndSend(w, oneeffect.Projection[chainOrder]{
			Container: totalsContainer, PartitionKeyPath: "/customer", PartitionKey: func(o chainOrder) string { return o.Customer },
		}, func(total int, o chainOrder) (int, []oneeffect.Outgoing, error) {
			return total + 1, []oneeffect.Outgoing{{Entity: counted, Message: o.message()}}, nil
		})
	})
}

func (s *simulation) startApprover(r *running) {
	s.startConsumer(r, counted, func(w *oneeffect.Worker) {
		oneeffect.HandleWorkflow(w, orderType, func(wf *oneeffect.Workflow[chainOrder]) (string, error) {
			task := wf.Payload.For
			m := s.plan.message(task, s.plan.payload(task))
			m.MessageID = nil // wf.Send derives the MessageId
			return task, wf.Send("approve", s.plan.sourceName(), m)
		})
	})
}

func (s *simulation) startConsumer(r *running, queue string, register func(*oneeffect.Worker)) {
	w := oneeffect.NewWorker(s.consumerConfig(r.id, queue))
	register(w)
	s.runConsumer(r, w, nil)
}

func (s *simulation) consumerConfig(id, queue string) oneeffect.Config {
	var at process.Settings
	deps := s.connect(&at, id)
	return oneeffect.Config{
		ID: id, Queue: queue, Format: oneeffect.FormatJSON, Key: ".messageId", Concurrency: 2, Logger: deps.Log,
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	}
}

// runConsumer runs w as the process r. A nil clock is correct.
func (s *simulation) runConsumer(r *running, w *oneeffect.Worker, clock claim.Clock) {
	r.stop = s.run(publicWorker{w, &http.Transport{}, []func(*workersvc.Config){func(c *workersvc.Config) { c.PausePoll, c.Clock = 0, clock }}}, nil)
}
