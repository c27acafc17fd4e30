package outbox_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/outbox"
	"oneeffect/test/fixture"
)

const customer = "c-17"

func withQueues(names ...string) fixture.Options {
	o := fixture.Options{NoDatabase: true}
	for _, name := range names {
		o.ServiceBus.Namespace.Queues = append(o.ServiceBus.Namespace.Queues, broker.QueueConfig{Name: name, RequiresSession: name == "sessions"})
	}
	return o
}

func keyPaths(paths ...string) azcosmos.PartitionKeyDefinition {
	return azcosmos.PartitionKeyDefinition{Paths: paths, Version: 2}
}

// createContainer creates shop/customers, by default with the partition key /customerId.
func createContainer(f *fixture.Fixture, p azcosmos.ContainerProperties) {
	if p.ID = "customers"; p.PartitionKeyDefinition.Paths == nil {
		p.PartitionKeyDefinition = keyPaths("/customerId")
	}
	client := f.CosmosSDK("setup")
	_, err := client.CreateDatabase(f.Context(), azcosmos.DatabaseProperties{ID: "shop"}, nil)
	f.Must(err)
	database, err := client.NewDatabase("shop")
	f.Must(err)
	_, err = database.CreateContainer(f.Context(), p, nil)
	f.Must(err)
}

func openContainer(f *fixture.Fixture, client *azcosmos.Client) *azcosmos.ContainerClient {
	container, err := client.NewContainer("shop", "customers")
	f.Must(err)
	return container
}

// world is a container, the queues orders, invoices and sessions, and an outbox whose client is "shop".
type world struct {
	*fixture.Fixture
	t     *testing.T
	ctx   context.Context
	items *azcosmos.ContainerClient
	box   *outbox.Outbox
}

func run(t *testing.T, test func(*world)) { runOn(t, azcosmos.ContainerProperties{}, test) }

func runOn(t *testing.T, p azcosmos.ContainerProperties, test func(*world)) {
	t.Helper()
	fixture.Run(t, withQueues("orders", "invoices", "sessions"), func(t *testing.T, f *fixture.Fixture) { test(newWorld(t, f, p)) })
}

func newWorld(t *testing.T, f *fixture.Fixture, p azcosmos.ContainerProperties) *world {
	createContainer(f, p)
	w := &world{Fixture: f, t: t, ctx: t.Context(), items: openContainer(f, f.CosmosSDK("test"))}
	w.box = w.open("shop", outbox.Options{})
	t.Cleanup(synctest.Wait) // wait for the Cosmos DB SDK, which refreshes the account in the background
	return w
}

func (w *world) open(client string, o outbox.Options) *outbox.Outbox {
	o.Logger = cmp.Or(o.Logger, w.Log.Logger(slog.LevelInfo))
	box := outbox.New(openContainer(w.Fixture, w.CosmosSDK(client)), w.ServiceBusSDK(client), o)
	w.OnClose(box.Close)
	return box
}

func item(id string) []byte { return fmt.Appendf(nil, `{"id":%q,"customerId":%q,"n":0}`, id, customer) }

// order returns a batch that creates an item and sends one message to orders.
func (w *world) order(id string) *outbox.Batch {
	b := w.box.NewBatch(customer)
	b.CreateItem(item(id), nil)
	b.Send("orders", &azservicebus.Message{Body: []byte(id)})
	return b
}

// leave commits n messages, each in a partition of its own, from a process that cannot reach Service Bus.
func (w *world) leave(entity string, n int) {
	w.t.Helper()
	rule := w.Arm(control.Rule{Match: control.Match{Service: "servicebus", Client: "crashed", Operation: "attach", Entity: entity}, Do: "answer", Condition: "com.microsoft:entity-disabled"})
	box := w.open("crashed", outbox.Options{Logger: slog.New(slog.DiscardHandler)})
	for i := range n {
		b := box.NewBatch(fmt.Sprint("c", i))
		b.Send(entity, &azservicebus.Message{})
		w.Must(b.Commit(w.ctx))
	}
	box.Close()
	w.Disarm(rule)
}

// fault makes the emulators inject a fault into one kind of operation of the client "shop".
func (w *world) fault(service, operation string, r control.Rule) string {
	r.Match.Service, r.Match.Operation, r.Match.Client = service, operation, "shop"
	return w.Arm(r)
}

func (w *world) query(filter string) (documents [][]byte) {
	w.t.Helper()
	for pager := w.items.NewQueryItemsPager("SELECT * FROM c WHERE "+filter, azcosmos.NewPartitionKey(), nil); pager.More(); {
		page, err := pager.NextPage(w.ctx)
		w.Must(err)
		documents = append(documents, page.Items...)
	}
	return documents
}

func (w *world) entries() [][]byte { return w.query("IS_DEFINED(c.oneeffectOutbox)") }

// peek returns the messages of a queue.
func (w *world) peek(queue string) (all []*azservicebus.ReceivedMessage) {
	w.t.Helper()
	receiver, err := w.ServiceBusSDK("test").NewReceiverForQueue(queue, nil)
	w.Must(err)
	for {
		page, err := receiver.PeekMessages(w.ctx, 250, nil)
		w.Must(err)
		if len(page) == 0 {
			return all
		}
		all = append(all, page...)
	}
}

// sent counts the messages of a queue, and their distinct ids.
func (w *world) sent(queue string) (messages, ids int) {
	distinct, all := map[string]bool{}, w.peek(queue)
	for _, m := range all {
		distinct[m.MessageID] = true
	}
	return len(all), len(distinct)
}

func (w *world) expect(queue string, messages, entries int) {
	w.t.Helper()
	got, ids := w.sent(queue)
	if stored := len(w.entries()); got != messages || ids != messages || stored != entries {
		w.t.Errorf("%s has %d messages with %d ids, and %d entries are stored; want %d messages and %d entries", queue, got, ids, stored, messages, entries)
	}
}

// requests runs the given function, and counts the Cosmos DB requests of the client "shop" by operation.
func (w *world) requests(do func()) map[string]int {
	counts, from := map[string]int{}, w.Hub.Last()
	do()
	for _, e := range w.Hub.Events(from) {
		if e.Service == "cosmos" && e.Client == "shop" && e.Rule == "" && e.Operation != "account" {
			counts[e.Operation]++
		}
	}
	return counts
}

func timed(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}
