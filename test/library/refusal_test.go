package library_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// topUps has a source whose messages go to the handler "credit", or to a projection.
type topUps struct {
	*fixture.Fixture
	t        *testing.T
	source   string
	projects bool
	workers  int
	down     atomic.Bool              // the handler fails
	effects  atomic.Int32             // of the handler
	balances *oneeffect.States[int32] // the projection's effects
	note     atomic.Value             // of the last effect
}

type topUp struct {
	Account string `json:"account"`
	Note    string `json:"note"`
}

func inTopUps(t *testing.T, source string, projects bool, test func(*topUps)) {
	var o fixture.Options
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "queue"}, {Name: "session", RequiresSession: true}}
	o.ServiceBus.Namespace.Topics = []broker.TopicConfig{{Name: "topic", Subscriptions: []broker.SubscriptionConfig{{Name: "s"}}}}
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		test(&topUps{Fixture: f, t: t, source: source, projects: projects})
	})
}

func (u *topUps) start(configure func(*oneeffect.Config)) (stop func()) {
	u.workers++
	var at process.Settings
	id := fmt.Sprint("worker-", u.workers)
	deps := services.Connect(u.Fixture, &at, id)
	cfg := oneeffect.Config{
		ID: id, Queue: u.source, Format: oneeffect.FormatJSON, Key: `"\(.body.account)-\(.body.id)"`, Type: "credit", Logger: u.Log.Logger(slog.LevelWarn),
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	}
	if u.source == "topic" {
		cfg.Queue, cfg.Topic, cfg.Subscription = "", "topic", "s"
	}
	configure(&cfg)
	u.Deploying(cmp.Or(cfg.Queue, "topic/subscriptions/s"), "json", cfg.Key, cfg.TypeFrom)
	w := oneeffect.NewWorker(cfg)
	if u.projects {
		balances := oneeffect.Projection[topUp]{
			Type: "credit", Container: "balances", PartitionKeyPath: "/account", CreateContainer: true, PartitionKey: func(p topUp) string { return p.Account },
		}
		u.balances = oneeffect.Project(w, balances, func(n int32, p topUp) (int32, error) {
			u.note.Store(p.Note)
			return n + 1, nil
		})
	} else {
		oneeffect.Handle(w, "credit", oneeffect.Idempotent(24*time.Hour), func(_ context.Context, t oneeffect.Task[topUp]) (int, error) {
			if u.down.Load() {
				return 0, errors.New("no response")
			}
			u.note.Store(t.Payload.Note)
			return int(u.effects.Add(1)), nil
		})
	}
	stop = u.Go(w.Run)
	time.Sleep(5 * time.Second)
	return stop
}

func (u *topUps) send(id, subject, body string) {
	sender, err := u.ServiceBusSDK("shop").NewSender(u.source, nil)
	u.Must(err)
	u.Must(sender.SendMessage(u.Context(), &azservicebus.Message{MessageID: &id, SessionID: new("A"), Subject: &subject, Body: []byte(body)}, nil))
	time.Sleep(2 * time.Second)
}

// expect checks the number of effects, and the MessageIds of the dead letters.
func (u *topUps) expect(effects int32, dead ...string) {
	u.t.Helper()
	time.Sleep(5 * time.Minute)
	bus, o := u.ServiceBusSDK("operator"), &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter}
	receiver, err := bus.NewReceiverForQueue(u.source, o)
	if u.source == "topic" {
		receiver, err = bus.NewReceiverForSubscription("topic", "s", o)
	}
	u.Must(err)
	letters, err := receiver.PeekMessages(u.Context(), 10, nil)
	u.Must(err)
	var got []string
	for _, m := range letters {
		got = append(got, m.MessageID)
	}
	applied := u.effects.Load()
	if u.projects {
		applied, _, err = u.balances.Get(u.Context(), "A")
		u.Must(err)
	}
	if applied != effects || fmt.Sprint(got) != fmt.Sprint(dead) {
		u.t.Errorf("got %d effects and the dead letters %q, want %d and %q", applied, got, effects, dead)
	}
}

// doubtfulIDs are messages that a worker refuses, each with the setting that accepts it.
var doubtfulIDs = map[string]struct {
	subject, body string
	accept        func(*oneeffect.Config)
}{
	"null part":  {"Paid", `{"account":"A","id":null}`, func(c *oneeffect.Config) { c.AllowNullKeyParts = true }},
	"id in type": {"Paid/0f8fad5b-d9cb-469f-a165-70867728950e", `{"account":"A","id":1}`, func(c *oneeffect.Config) { c.TypeFrom = ".subject" }},
}

// A message with a doubtful id is a dead letter, unless it has begun its own task (worker/W17).
func TestRefusal_SparesOnlyTheMessageOfAClaim(t *testing.T) {
	for name, c := range doubtfulIDs {
		for _, source := range []string{"queue", "session", "topic"} {
			t.Run(name+"/"+source, func(t *testing.T) {
				inTopUps(t, source, false, func(u *topUps) {
					stop := u.start(asDeployed)
					u.send("first", c.subject, c.body)
					u.expect(0, "first")
					stop()

					u.down.Store(true)
					stop = u.start(c.accept)
					u.send("begun", c.subject, c.body)
					stop()
					u.down.Store(false)
					u.start(asDeployed)
					u.send("other", c.subject, c.body)
					u.expect(1, "first", "other")
					u.send("begun", c.subject, c.body)
					u.expect(1, "first", "other")
				})
			})
		}
	}
}

// A projection's event with a doubtful id is a dead letter, unless that message has written its receipt (worker/W17).
func TestRefusal_SparesOnlyTheMessageOfAReceipt(t *testing.T) {
	for name, c := range doubtfulIDs {
		t.Run(name, func(t *testing.T) {
			inTopUps(t, "queue", true, func(u *topUps) {
				stop := u.start(asDeployed)
				u.send("first", c.subject, c.body)
				stop()
				stop = u.start(c.accept)
				u.send("applied", c.subject, c.body)
				stop()
				u.start(asDeployed)
				u.send("applied", c.subject, c.body)
				u.send("other", c.subject, c.body)
				u.expect(1, "first", "other")
			})
		})
	}
}

func TestRefusal_FindsTheClaimFromBeforeTypeFrom(t *testing.T) {
	c := doubtfulIDs["null part"]
	inTopUps(t, "queue", false, func(u *topUps) {
		stop := u.start(c.accept)
		u.send("done", c.subject, c.body)
		stop()
		u.start(func(c *oneeffect.Config) { c.TypeFrom = "none" })
		u.send("done", c.subject, c.body)
		u.send("other", c.subject, c.body)
		u.expect(1, "other")
	})
}

// An outage of Cosmos DB must not turn a refused message into a scheduled retry, which would run (worker/W17).
func TestRefusal_OutlastsAnOutage(t *testing.T) {
	c := doubtfulIDs["null part"]
	inTopUps(t, "queue", false, func(u *topUps) {
		u.start(asDeployed)
		rule := u.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Do: "answer", Status: 503})
		u.send("first", c.subject, c.body)
		time.Sleep(time.Minute)
		u.Disarm(rule)
		u.expect(0, "first")
	})
}

func TestHalfAnEmoji_IsADeadLetterOnlyInAKey(t *testing.T) {
	for _, projects := range []bool{false, true} {
		for _, encode := range []func(string) string{func(s string) string { return s }, strconv.Quote} {
			inTopUps(t, "queue", projects, func(u *topUps) {
				u.start(func(c *oneeffect.Config) { c.Key = ".messageId" })
				u.send("note", "Paid", encode(`{"account":"A","note":"Thanks \ud83d"}`))
				if u.expect(1); u.note.Load() != "Thanks \uFFFD" {
					u.t.Errorf("got the note %q", u.note.Load())
				}
				if projects {
					u.send("partition", "Paid", encode(`{"account":"A\ud83d"}`))
					u.expect(1, "partition")
				}
			})
		}
	}
	inTopUps(t, "queue", false, func(u *topUps) {
		u.start(asDeployed)
		u.send("key", "Paid", `{"account":"A","id":"\ud83d"}`)
		u.expect(0, "key")
	})
}
