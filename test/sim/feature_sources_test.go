package sim

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"net"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/azure/servicebus/amqpfilter"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/test/fixture"
)

// The features that vary where and how tasks arrive in standalone mode. Without them, tasks are plain JSON messages
// in the queue "tasks".
const (
	sessions      = "sessions"
	subscriptions = "subscription" // workers read a subscription, and use "tasks" as its retry queue
	// The subscription has no retry queue during the faults. It gets one afterwards, because replays are sent to it.
	noRetryQueue   = "no-retry-queue"
	envelopes      = "envelopes"
	adoptsTypeFrom = "type-from"
)

var envelopeFormats = []string{decoder.FormatCloudEvents, decoder.FormatEventGrid, decoder.FormatMassTransit, decoder.FormatNServiceBus}

type sourcePlan struct{ Format string }

// typeFrom records whether newly started workers get the flag -type-from.
type typeFrom struct {
	adopted atomic.Bool
	since   atomic.Pointer[time.Time]
}

func init() {
	onQueue := []string{existingQueue}
	register(feature{
		// longSleep is excluded: with sessions a sleep keeps its message locked, and is therefore limited to an hour.
		name: sessions, chance: 0.25, steady: true, requires: onQueue, excludes: []string{longSleep}, ambient: true,
		entities: func(p *plan, c *brokeremulator.Config) { c.Namespace.Queues[0].RequiresSession = !p.has(subscriptions) },
	})
	register(feature{
		name: subscriptions, chance: 0.35, steady: true, requires: onQueue, ambient: true,
		entities: func(p *plan, c *brokeremulator.Config) {
			c.Namespace.Topics = append(c.Namespace.Topics, engine.TopicConfig{Name: shipping.Topic, Subscriptions: []engine.SubscriptionConfig{
				{Name: shipping.Subscription, RequiresSession: p.has(sessions), DeadLetterExpired: true},
			}})
		},
	})
	register(feature{name: noRetryQueue, chance: 0.4, steady: true, requires: []string{subscriptions}, ambient: true})
	register(feature{
		name: envelopes, chance: 0.6, steady: true, requires: onQueue, ambient: true, counts: envelopeFormats,
		generate: func(c *choice) { planning[sourcePlan](c).Format = oneOf(c, envelopeFormats...) },
		start:    func(s *simulation) { s.count(s.plan.format()) },
	})
	// This feature restarts the workers with -type-from, which changes the claim id of every message.
	register(feature{
		name: adoptsTypeFrom, chance: 0.25, requires: onQueue, causes: azureFails, ambient: true, stage: stageSteps, counts: []string{adoptsTypeFrom},
		generate: func(c *choice) { c.add(step{At: c.time(time.Minute, 10*time.Minute), Kind: adoptsTypeFrom}) },
		actions:  map[string]func(*simulation, step){adoptsTypeFrom: inBackground((*simulation).adoptTypeFrom)},
	})
}

// typeOfTwins cuts the Subject at "!", so that all twinSubjects, such as "twin!" and "twin!!", give the same type.
const typeOfTwins = `(.subject | split("!")[0]) + "/"`

// adoptTypeFrom leaves the tasks open, as a team could with release 0.8.0. It does nothing if a fault prevents the acceptance.
func (s *simulation) adoptTypeFrom(st step) {
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	if fixture.AllowFlags(ctx, s.db, message.Tasks, registry.Reading{Format: s.plan.format(), Key: foreignFormats[s.plan.format()], TypeFrom: typeOfTwins}) == nil {
		s.adoptTypeFromIn(s.workerSlots(), stateOf[typeFrom](s), st)
	}
}

// adoptTypeFromIn restarts the named workers with -type-from. It kills them all first, because workers with and
// without that flag must not run together.
func (s *simulation) adoptTypeFromIn(slots []string, flag *typeFrom, st step) {
	for _, slot := range slots {
		s.mu.Lock()
		r := s.slots[slot]
		// endProcess skips a worker that is already stopping, although that worker may still be finishing its tasks. So
		// cut the worker's connections first.
		s.hub.Isolate(r.id)
		s.mu.Unlock()
		s.endProcess(r, r.generation, kills, second)
	}
	flag.since.Store(new(time.Now()))
	flag.adopted.Store(true)
	s.count(st.Kind)
}

func (s *simulation) consumeSource(w *workerSetup) {
	c := &w.config
	c.Queue, c.Consumer, c.Format, c.Key = message.Tasks, message.Tasks, s.plan.format(), foreignFormats[s.plan.format()]
	if s.plan.has(subscriptions) {
		c.Queue, c.Topic, c.Subscription = "", shipping.Topic, shipping.Subscription
		if s.takesReplays() {
			c.RetryQueue = message.Tasks
		}
	}
	if stateOf[typeFrom](s).adopted.Load() {
		c.TypeFrom = typeOfTwins
	}
}

// takesReplays reports whether the workers read the queue "tasks", to which replays are sent.
func (s *simulation) takesReplays() bool { return !s.plan.has(noRetryQueue) || s.recovered.Load() }

func (p *plan) format() string { return cmp.Or(planned[sourcePlan](p).Format, decoder.FormatJSON) }

// sourceName returns the queue or topic to which a producer sends tasks.
func (p *plan) sourceName() string {
	if p.has(subscriptions) {
		return shipping.Topic
	}
	return message.Tasks
}

// taskEntities returns the entities from which workers receive.
func (p *plan) taskEntities() []string {
	if p.has(subscriptions) {
		return []string{shipping.Entity(), message.Tasks}
	}
	return []string{message.Tasks}
}

func (p *plan) carriesTasks(entity string) bool {
	return entity == message.Tasks || entity == shipping.Entity()
}

// thief returns a receiver that competes with the workers for their messages.
func (p *plan) thief() servicebus.Receiver {
	r := servicebus.Receiver{Queue: message.Tasks, Sessions: p.has(sessions), AnyBody: p.has(existingQueue)}
	if p.has(subscriptions) {
		r.Queue, r.Topic, r.Subscription = "", shipping.Topic, shipping.Subscription
	}
	return r
}

// message returns a task as the producer of an existing queue sends it, with a new MessageId.
func (p *plan) message(id, payload string) *azservicebus.Message {
	m := foreign(p.format(), p.Tasks[id], id)
	m.Body = bytes.Replace(m.Body, fmt.Appendf(nil, `{"for":%q}`, id), []byte(payload), 1)
	m.CorrelationID, m.SessionID = &id, new(fmt.Sprint(crc32.ChecksumIEEE([]byte(id))%3))
	if ttl := planned[expiryPlan](p).TimeToLive[id]; ttl > 0 {
		m.TimeToLive = &ttl
	}
	return m
}

// sdkClient returns a Service Bus client such as a user would create, but wrapped in amqpfilter. Without the filter,
// the SDK busy-loops after some AMQP errors (see "closures" in feature_azure_test.go), and virtual time cannot advance.
func (s *simulation) sdkClient(id string) *azservicebus.Client {
	client, err := azservicebus.NewClientFromConnectionString(fixture.ConnectionString, &azservicebus.ClientOptions{
		ApplicationID: id,
		NewWebSocketConn: func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
			conn, err := s.Dial(ctx)
			if err != nil {
				return nil, err
			}
			return amqpfilter.Wrap(conn, nil), nil
		},
	})
	s.Must(err)
	return client
}

// produce sends a message with the SDK, as another system does.
func (s *simulation) produce(ctx context.Context, entity string, m *azservicebus.Message) error {
	client := s.sdkClient("test")
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), consoleTimeout)
		defer cancel()
		_ = client.Close(ctx) // a fault may have closed the connection
	}()
	sender, err := client.NewSender(entity, nil)
	if err != nil {
		return err
	}
	return sender.SendMessage(ctx, m, nil)
}

// tryProduce sends a message with a timeout, and reports whether the send succeeded.
func (s *simulation) tryProduce(entity string, m *azservicebus.Message) bool {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	return s.produce(ctx, entity, m) == nil
}

// queueOperator returns the Operator that taskctl would use for a source.
func (s *simulation) queueOperator(source decoder.Source) *queues.Source {
	return &queues.Source{From: source, Actor: "operator", Bus: s.bus, Claims: s.db.Claims(), Records: s.db.Finder(), Timeout: storeTimeout}
}

// taskOperator returns the queues.Source for the queue or subscription from which the workers receive tasks.
func (s *simulation) taskOperator() *queues.Source {
	op := s.queueOperator(decoder.Source{Queue: message.Tasks})
	if op.Consumer = message.Tasks; s.plan.has(subscriptions) {
		op.From = decoder.Source{Topic: shipping.Topic, Subscription: shipping.Subscription, RetryQueue: message.Tasks}
	}
	return op
}

// firstLetters returns the first page of a source's dead letters.
func firstLetters(ctx context.Context, op *queues.Source, f deadletter.Filter, limit int) (letters []deadletter.Message, _ error) {
	page, _, err := op.DeadLetters(ctx, f, "", limit)
	for _, l := range page {
		letters = append(letters, *l.Message)
	}
	return letters, err
}
