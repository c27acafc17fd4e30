package aging

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/consolesvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/measure"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

const agedApprovals = 20

// agedQueue is an existing queue whose few approvals are older than its sleeping workflows and failed tasks.
type agedQueue struct {
	*fixture.Fixture
	t        *testing.T
	table    *measure.Table
	sleepers int
	worker   *oneeffect.Worker
	console  *consolesvc.Queues
}

func withAgedQueue(t *testing.T, table *measure.Table, sleepers, failed int, work func(*agedQueue)) {
	o := fixture.Options{Standard: true}
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "orders"}}
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		q := &agedQueue{Fixture: f, t: t, table: table, sleepers: sleepers, worker: newAgedWorker(f)}
		q.console = &consolesvc.Queues{Connections: services.Open(f, "console"), Registered: true, StoreLimit: time.Minute, Log: services.Connect(f, new(process.Settings), "console").Log}
		q.startWorker()
		q.send("approve", agedApprovals)
		time.Sleep(20 * time.Minute)
		q.send("sleep", sleepers)
		q.send("fail", failed)
		time.Sleep(20 * time.Minute) // a failed task without a dead letter would now be overdue
		work(q)
	})
}

func newAgedWorker(f *fixture.Fixture) *oneeffect.Worker {
	var at process.Settings
	deps := services.Connect(f, &at, "worker")
	return oneeffect.NewWorker(oneeffect.Config{
		ID: "worker", Queue: "orders", Format: oneeffect.FormatJSON, Key: ".messageId", TypeFrom: ".body.type", Logger: deps.Log,
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	})
}

func (q *agedQueue) startWorker() {
	type job struct{ Type string }
	oneeffect.HandleWorkflow(q.worker, "approve", func(wf *oneeffect.Workflow[job]) (bool, error) {
		return oneeffect.WaitForSignal[bool](wf, "answer", 72*time.Hour)
	})
	sleep := func(wf *oneeffect.Workflow[job]) (bool, error) {
		wf.Sleep("term", 720*time.Hour)
		return true, nil
	}
	oneeffect.HandleWorkflow(q.worker, "sleep", sleep)
	oneeffect.HandleWorkflow(q.worker, "subscribe", sleep, oneeffect.WithLabels(func(job) map[string]string { return map[string]string{"account": "42"} }))
	oneeffect.HandleWorkflow(q.worker, "fail", func(*oneeffect.Workflow[job]) (bool, error) { return false, errors.New("out of stock") })
	q.Go(q.worker.Run)
}

// send starts n tasks of a type, too slowly to be throttled.
func (q *agedQueue) send(taskType string, n int) {
	sender, err := q.ServiceBusSDK("producer").NewSender("orders", nil)
	q.Must(err)
	for i := range n {
		q.Must(sender.SendMessage(q.Context(), &azservicebus.Message{MessageID: new(fmt.Sprint(taskType, i)), Body: fmt.Appendf(nil, `{"type":%q}`, taskType)}, nil))
		time.Sleep(10 * time.Millisecond)
	}
}

func (q *agedQueue) source() *queues.Source {
	sources, err := q.console.Sources(q.Context())
	q.Must(err)
	return sources[0]
}

// searchCost is what an operator's work has used, together with the idle worker.
type searchCost struct {
	units   float64
	loaded  int // the claims that queries have examined
	credits int
	took    time.Duration
}

func (q *agedQueue) meter(work func()) (c searchCost) {
	before, credits, start := q.Hub.Last(), q.ServiceBus.CreditsSpent(), time.Now()
	work()
	for _, e := range q.Hub.Events(before) {
		c.units, c.loaded = c.units+e.Charge, c.loaded+e.Examined
	}
	c.credits, c.took = q.ServiceBus.CreditsSpent()-credits, time.Since(start)
	return c
}

func (q *agedQueue) add(work, unit string, value float64) {
	q.table.Row(fmt.Sprintf("%s, %d sleepers: %s", work, q.sleepers, unit), unit, measure.Goal{}, "").Add(value)
}

func (q *agedQueue) addUnits(work string, c searchCost) {
	q.add(work, "request units", c.units)
	q.add(work, "claims loaded", float64(c.loaded))
}

func (q *agedQueue) addTime(work string, c searchCost) {
	q.add(work, "seconds", c.took.Seconds())
	q.add(work, "credits", float64(c.credits))
}
