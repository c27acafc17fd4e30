package sim

import (
	"cmp"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// The sources of standalone workers.
var (
	ordersQueue     = decoder.Source{Queue: "orders"}
	sessionQueue    = decoder.Source{Queue: "ordered"}
	shipping        = decoder.Source{Topic: "shop", Subscription: "shipping", RetryQueue: "shipping-retry"}
	billing         = decoder.Source{Topic: "shop", Subscription: "billing"}
	sessionsOfTopic = decoder.Source{Topic: "ledger", Subscription: "ordered", RetryQueue: "shipping-retry"}
)

// newStandaloneWorld starts the emulators with the queues and topics of the sources above, and one-minute locks.
func newStandaloneWorld(t *testing.T) *world {
	return newWorldAt(t, fastPace, fixture.Options{}, func(c *brokeremulator.Config) {
		c.Namespace.Queues = append(c.Namespace.Queues, []engine.QueueConfig{
			{Name: "orders", DetectDuplicates: true, DeadLetterExpired: true}, {Name: "ordered", RequiresSession: true, DeadLetterExpired: true}, {Name: "shipping-retry"},
		}...)
		c.Namespace.Topics = append(c.Namespace.Topics, []engine.TopicConfig{
			{Name: "shop", Subscriptions: []engine.SubscriptionConfig{{Name: "shipping", DeadLetterExpired: true}, {Name: "billing", DeadLetterExpired: true}}},
			{Name: "ledger", Subscriptions: []engine.SubscriptionConfig{{Name: "ordered", RequiresSession: true}}},
		}...)
	})
}

func inStandaloneWorld(t *testing.T, test func(t *testing.T, w *world)) {
	fixture.InVirtualTime(t, func(t *testing.T) {
		w := newStandaloneWorld(t)
		test(t, w)
	})
}

// commandLine returns the flags, environment and dependencies that connect a service to the test's emulators.
func (w *world) commandLine(id string) ([]string, process.Environment, process.Deps) {
	var s process.Settings
	deps := w.connect(&s, id)
	return []string{"-id", id, "-cosmos-endpoint", s.Endpoint},
		process.Environment{"SERVICEBUS_CONNECTION_STRING=" + s.ConnectionString, "COSMOS_KEY=" + s.CosmosKey}, deps
}

// standaloneWorker starts a worker for JSON messages whose key is the field "for".
func (w *world) standaloneWorker(id string, s decoder.Source, flags ...string) (_ *workersvc.Service, stop func()) {
	w.t.Helper()
	args, env, deps := w.commandLine(id)
	args = append(args, "-probes=", "-pause-poll=1m", "-format=json", "-key=.body.for", "-queue", s.Queue, "-topic", s.Topic, "-subscription", s.Subscription, "-retry-queue", s.RetryQueue)
	cfg, err := workersvc.Parse(append(args, flags...), env, io.Discard)
	if err != nil {
		w.t.Fatal(err)
	}
	cfg.HandlersYAML = []byte(handlers)
	w.Deploying(s.Consumer(), cfg.Format, cfg.Key, cfg.TypeFrom)
	service, err := workersvc.New(cfg, deps)
	return service, w.run(service, err)
}

// produce sends messages with the SDK, as another system does.
func (w *world) produce(s decoder.Source, messages ...*azservicebus.Message) {
	w.t.Helper()
	client := w.ServiceBusSDK("producer")
	sender, err := client.NewSender(s.Queue+s.Topic, nil)
	for i := 0; err == nil && i < len(messages); i++ {
		err = sender.SendMessage(w.t.Context(), messages[i], nil)
	}
	if err := errors.Join(err, client.Close(w.t.Context())); err != nil {
		w.t.Fatal(err)
	}
}

// foreign returns a message as another system would send it in the given format, with a new MessageId.
func foreign(format, messageType, key string) *azservicebus.Message {
	m := &azservicebus.Message{MessageID: new(claim.Nonce()), Subject: &messageType, SessionID: new("s1"), ContentType: new("application/json")}
	template := map[string]string{
		decoder.FormatCloudEvents: `{"specversion":"1.0","source":"/shop","id":"KEY","type":"TYPE","time":"NOW","data":{"for":"KEY"}}`,
		decoder.FormatEventGrid:   `{"topic":"/shop","id":"KEY","eventType":"TYPE","eventTime":"NOW","data":{"for":"KEY"}}`,
		decoder.FormatMassTransit: `{"messageId":"KEY","messageType":["urn:message:TYPE"],"sentTime":"NOW","message":{"for":"KEY"}}`,
	}[format]
	m.Body = []byte(strings.NewReplacer("KEY", key, "TYPE", messageType, "NOW", time.Now().Format(time.RFC3339)).Replace(cmp.Or(template, `{"for":"KEY"}`)))
	if format == decoder.FormatNServiceBus {
		m.ApplicationProperties = map[string]any{"NServiceBus.MessageId": key, "NServiceBus.EnclosedMessageTypes": messageType + ", Shop"}
	}
	return m
}

// foreignFormats maps each message format to the -key flag that a worker needs for this file's test messages.
var foreignFormats = map[string]string{
	decoder.FormatJSON: ".body.for", decoder.FormatCloudEvents: "", decoder.FormatEventGrid: "", decoder.FormatMassTransit: "", decoder.FormatNServiceBus: "",
}

// drain waits until every message of a source is completed or dead-lettered.
func (w *world) drain(s decoder.Source) {
	w.t.Helper()
	left, seen := 0, uint64(0)
	for deadline := time.Now().Add(3 * time.Hour); time.Now().Before(deadline); {
		time.Sleep(time.Second)
		synctest.Wait()
		for _, e := range w.hub.Events(seen) {
			switch seen = e.Seq; {
			case e.Service != "servicebus" || e.Entity != s.Entity() && e.Entity != s.RetryQueue:
			case e.Kind == "enqueued", e.Kind == "scheduled":
				left++
			case e.Kind == "settled" && e.Disposition == "completed", e.Kind == "dead-lettered", e.Kind == "duplicate-dropped" && e.Client == "":
				left--
			}
		}
		if left == 0 {
			return
		}
	}
	w.t.Fatalf("%d messages of %s are not settled", left, s.Entity())
}

// inspectDead returns an entity's dead letters with their verdicts.
func (w *world) inspectDead(entity string) (letters []deadletter.Message) {
	w.t.Helper()
	dead, err := w.bus.DeadLetters(entity).Browse(w.t.Context(), 0, 1000)
	if err != nil {
		w.t.Fatal(err)
	}
	inspector := &queues.Inspector{Claims: w.db.Claims()}
	w.Must(inspector.SearchReceipts(w.t.Context(), w.db.Finder(), dead))
	for _, d := range dead {
		l, err := inspector.Inspect(w.t.Context(), d, w.hub.Now())
		if err != nil {
			w.t.Fatal(err)
		}
		letters = append(letters, l)
	}
	return letters
}

func (w *world) resubmit(s decoder.Source, l deadletter.Message, o deadletter.ReplayOptions) {
	w.t.Helper()
	if !w.resubmitIfCurrent(s, l, o) {
		w.t.Fatalf("the claim of dead letter %d has changed", l.Sequence)
	}
}

// resubmitIfCurrent replays a dead letter. Like taskctl, it sends no repair if a worker has acquired the claim
// since the dead letter was inspected.
func (w *world) resubmitIfCurrent(s decoder.Source, l deadletter.Message, o deadletter.ReplayOptions) (sent bool) {
	w.t.Helper()
	m, err := l.Replay(o)
	if err == nil && l.Repairs(o) {
		err = l.For(o).FailAbandoned(w.t.Context(), w.db.Claims(), time.Minute, "operator")
	}
	if _, changed := errors.AsType[claim.ResolveError](err); changed {
		return false
	}
	if err != nil {
		w.t.Fatal(err)
	}
	sender, err := w.bus.Sender(cmp.Or(s.Queue, s.RetryQueue))
	if err == nil {
		err = sender.Resubmit(w.t.Context(), m)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	return true
}
