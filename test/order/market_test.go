package order

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

var idempotent = oneeffect.Idempotent(24 * time.Hour)

// listing is the nth change of a seller.
type listing struct {
	Seller string
	N      int
}

func (l listing) id() string { return fmt.Sprint(l.Seller, "-", l.N) }

// market runs the ordered handler "list" and the plain handler "other" on a Standard namespace, with a latency of 5 ms to
// Cosmos DB. Its source is the queue "in", or a subscription with a retry queue.
type market struct {
	*fixture.Fixture
	t            *testing.T
	bus          *azservicebus.Client
	subscription bool
	configure    func(*oneeffect.Config)
	options      []oneeffect.Option // of "list"
	stops        map[string]func()  // by worker
	started      int

	mu       sync.Mutex
	fault    func(listing) error
	applied  map[string][]int // by seller
	enqueued map[listing][]time.Time
}

func inMarket(t *testing.T, subscription bool, test func(*market)) {
	t.Helper()
	t.Parallel()
	o := fixture.Options{Standard: true}
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "in", DeadLetterExpired: true}, {Name: "retry"}, {Name: "split", Partitioned: true}}
	o.ServiceBus.Namespace.Topics = []broker.TopicConfig{{Name: "shop", Subscriptions: []broker.SubscriptionConfig{{Name: "sub"}}}}
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		f.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Do: "delay", Delay: control.Duration(5 * time.Millisecond)})
		test(&market{
			Fixture: f, t: t, bus: f.ServiceBusSDK("producer"), subscription: subscription, configure: func(*oneeffect.Config) {},
			stops: map[string]func(){}, applied: map[string][]int{}, enqueued: map[listing][]time.Time{},
		})
	})
}

// inEachMarket runs a test on a queue and on a subscription.
func inEachMarket(t *testing.T, test func(*market)) {
	t.Helper()
	t.Run("queue", func(t *testing.T) { inMarket(t, false, test) })
	t.Run("subscription", func(t *testing.T) { inMarket(t, true, test) })
}

func (m *market) newWorker() (w *oneeffect.Worker, id string) {
	m.started++
	id = fmt.Sprint("worker-", m.started)
	var at process.Settings
	deps := services.Connect(m.Fixture, &at, id)
	c := oneeffect.Config{
		ID: id, Queue: "in", Format: oneeffect.FormatJSON, Key: ".messageId", Logger: m.Log.Logger(slog.LevelWarn),
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	}
	if m.subscription {
		c.Queue, c.Topic, c.Subscription, c.RetryQueue = "", "shop", "sub", "retry"
	}
	m.configure(&c)
	w = oneeffect.NewWorker(c)
	oneeffect.Handle(w, "list", idempotent, func(_ context.Context, t oneeffect.Task[listing]) (bool, error) {
		if m.Hub.Isolated(id) {
			return false, errors.New("no response")
		}
		time.Sleep(20 * time.Millisecond)
		return true, m.apply(t)
	}, append(slices.Clone(m.options), oneeffect.WithOrdered(func(l listing) string {
		if l.Seller == "panic" {
			panic("no seller")
		}
		return l.Seller
	}))...)
	oneeffect.Handle(w, "other", idempotent, func(context.Context, oneeffect.Task[listing]) (bool, error) { return true, nil })
	return w, id
}

// start adds n workers, and returns the last.
func (m *market) start(n int) (w *oneeffect.Worker) {
	for range n {
		var id string
		w, id = m.newWorker()
		m.stops[id] = m.Go(w.Run)
	}
	time.Sleep(time.Second)
	return w
}

func (m *market) stopAll() {
	for _, stop := range m.stops {
		stop()
	}
}

// apply is a downstream that ignores a repeat of a seller's last change.
func (m *market) apply(t oneeffect.Task[listing]) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := t.Payload
	message, _ := t.Message()
	m.enqueued[l] = append(m.enqueued[l], message.EnqueuedAt)
	if m.fault != nil {
		if err := m.fault(l); err != nil {
			return err
		}
	}
	if got := m.applied[l.Seller]; len(got) == 0 || got[len(got)-1] != l.N {
		m.applied[l.Seller] = append(got, l.N)
	}
	return nil
}

func (m *market) fail(fault func(listing) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = fault
}

func (m *market) pauseList(paused bool) {
	m.Must(m.OpenCosmos("operator").Types().SetPause(m.Context(), typestate.Pause{Type: "list", Paused: paused}))
	time.Sleep(time.Minute)
}

func (m *market) message(l listing) *azservicebus.Message {
	body, err := json.Marshal(l)
	m.Must(err)
	return &azservicebus.Message{MessageID: new(l.id()), Subject: new("list"), Body: body}
}

func (m *market) send(messages ...*azservicebus.Message) {
	m.t.Helper()
	sender, err := m.bus.NewSender(map[bool]string{false: "in", true: "shop"}[m.subscription], nil)
	m.Must(err)
	for part := range slices.Chunk(messages, 100) {
		batch, err := sender.NewMessageBatch(m.Context(), nil)
		m.Must(err)
		for _, message := range part {
			m.Must(batch.AddMessage(message, nil))
		}
		m.Must(sender.SendMessageBatch(m.Context(), batch, nil))
	}
	m.Must(sender.Close(m.Context()))
}

// burst sends the changes from first to last for each of the given number of sellers, back to back.
func (m *market) burst(sellers, first, last int) {
	var messages []*azservicebus.Message
	for seller := range sellers {
		for n := first; n <= last; n++ {
			messages = append(messages, m.message(listing{fmt.Sprint("s", seller), n}))
		}
	}
	m.send(messages...)
}

func upTo(last int) (numbers []int) {
	for n := range last + 1 {
		numbers = append(numbers, n)
	}
	return numbers
}

// want waits up to limit until exactly that many sellers have had exactly these changes, in this order.
func (m *market) want(limit time.Duration, sellers int, changes ...int) {
	m.t.Helper()
	wrong := func() map[string][]int {
		m.mu.Lock()
		defer m.mu.Unlock()
		wrong := maps.Clone(m.applied)
		for seller := range sellers {
			name := fmt.Sprint("s", seller)
			if wrong[name] = m.applied[name]; slices.Equal(wrong[name], changes) {
				delete(wrong, name)
			}
		}
		return wrong
	}
	for end := time.Now().Add(limit); len(wrong()) > 0 && time.Now().Before(end); {
		time.Sleep(time.Second)
	}
	if time.Sleep(time.Second); len(wrong()) > 0 {
		m.t.Fatalf("after %v, got %.600s, want %.200s for each of %d sellers", limit, fmt.Sprint(wrong()), fmt.Sprint(changes), sellers)
	}
}

// count returns the number of matching events after the given one.
func (m *market) count(after uint64, matches func(control.Event) bool) int {
	return len(slices.DeleteFunc(m.Hub.Events(after), func(e control.Event) bool { return !matches(e) }))
}

func (m *market) wantDeadLetters(want int) {
	m.t.Helper()
	if got := m.count(0, func(e control.Event) bool { return e.Kind == "dead-lettered" }); got != want {
		m.t.Errorf("got %d dead letters, want %d", got, want)
	}
}

// resubmit moves the oldest dead letter of the queue back, as another tool would, and returns it.
func (m *market) resubmit() *azservicebus.ReceivedMessage {
	receiver, err := m.bus.NewReceiverForQueue("in", &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter})
	m.Must(err)
	letters, err := receiver.ReceiveMessages(m.Context(), 1, nil)
	m.Must(err)
	m.Must(errors.Join(receiver.CompleteMessage(m.Context(), letters[0], nil), receiver.Close(m.Context())))
	again := letters[0].Message()
	again.TimeToLive = nil
	m.send(again)
	time.Sleep(5 * time.Second)
	return letters[0]
}
