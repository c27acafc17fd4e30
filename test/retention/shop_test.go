package retention

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

const (
	day    = 24 * time.Hour
	year   = 366 * day
	keep   = 30 * day
	moment = time.Minute // after which a worker has run its tasks, and has swept

	person = "ada-lovelace" // in every key, payload, label, result and error text
)

// What an order does. Its key is its course and the person.
const (
	completes = "completes"
	waits     = "waits"     // for the signal "go", after the charge
	halfDone  = "half-done" // its shipment is rejected
	undone    = "undone"    // likewise, and its charge is refunded
	declined  = "declined"  // its charge is rejected, so it has no effect
	splits    = "splits"    // into two children that complete, and then its shipment follows
)

type order struct {
	Key, Course string
	Large       bool   // the result of its first step needs an item of its own
	Account     string // its exclusive key
}

func orderOf(course string) order { return order{Key: course + "-" + person, Course: course} }

func (o order) ref() oneeffect.Ref { return oneeffect.Ref{Key: o.Key, MessageType: "order"} }

func (o order) claimID() string { return decoder.ClaimID("orders", "order", o.Key) }

// shop has a downstream without idempotency keys, so that every repeated call is an effect.
type shop struct {
	*fixture.Fixture
	*oneeffect.Worker
	t      *testing.T
	config oneeffect.Config
	stop   func()
	yearly bool // the worker has the schedule "report"

	mu      sync.Mutex
	open    bool           // nothing is rejected
	effects map[string]int // by step and key
}

func withShop(t *testing.T, config oneeffect.Config, test func(*shop)) {
	var o fixture.Options
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "orders"}, {Name: "others"}}
	config.Queue, config.Format, config.Key = "orders", oneeffect.FormatJSON, ".body.Key"
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		s := &shop{Fixture: f, t: t, config: config, effects: map[string]int{}}
		s.start()
		test(s)
	})
}

func (s *shop) start() {
	var at process.Settings
	deps, cfg := services.Connect(s.Fixture, &at, "worker"), s.config
	cfg.ID, cfg.ServiceBusConnectionString, cfg.CosmosEndpoint, cfg.CosmosKey = at.ID, at.ConnectionString, at.Endpoint, at.CosmosKey
	cfg.ServiceBusDialer, cfg.CosmosTransport, cfg.Logger = deps.Dial, deps.CosmosTransport, deps.Log
	s.Worker = oneeffect.NewWorker(cfg)
	labels := oneeffect.WithLabels(func(order) map[string]string { return map[string]string{"name": person} })
	oneeffect.HandleWorkflow(s.Worker, "order", s.workflow, labels)
	oneeffect.HandleWorkflow(s.Worker, "account", s.workflow, oneeffect.WithExclusive(func(o order) string { return o.Account }))
	if s.yearly {
		oneeffect.Handle(s.Worker, "report", oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (bool, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.effects["report "+t.Payload.Due.Format("2006")]++
			return true, nil
		}, oneeffect.WithSchedule("0 0 1 1 *", "UTC", oneeffect.MissedLatest))
	}
	s.stop = s.Go(s.Run)
	time.Sleep(time.Second)
}

// pass lets d pass without a worker. It then starts one, which has not swept yet.
func (s *shop) pass(d time.Duration) {
	s.stop()
	time.Sleep(d)
	s.start()
}

// sweepAfter is pass, and lets the worker sweep.
func (s *shop) sweepAfter(d time.Duration) {
	s.pass(d)
	time.Sleep(moment)
}

func (s *shop) apply(wf *oneeffect.Workflow[order], step string, rejected bool) error {
	_, err := oneeffect.RunStep(wf, step, oneeffect.AtMostOnce(), s.call(step, rejected))
	return err
}

func (s *shop) call(step string, rejected bool) func(context.Context, oneeffect.Task[order]) (string, error) {
	return func(_ context.Context, t oneeffect.Task[order]) (string, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if rejected && !s.open {
			return "", oneeffect.Permanent(errors.New("not for " + person))
		}
		s.effects[step+" "+t.Payload.Key]++
		return person, nil
	}
}

func (s *shop) workflow(wf *oneeffect.Workflow[order]) (_ string, err error) {
	o := wf.Payload
	if o.Large {
		_, err = oneeffect.RunStep(wf, "read", oneeffect.ReadOnly(), func(context.Context, oneeffect.Task[order]) (string, error) {
			return strings.Repeat(person, 20_000), nil
		})
	}
	if err == nil {
		err = s.apply(wf, "charge", o.Course == declined)
	}
	if err != nil {
		return "", err
	}
	switch o.Course {
	case undone:
		wf.Compensate("refund", oneeffect.AtMostOnce(), func(ctx context.Context, t oneeffect.Task[order]) error {
			_, err := s.call("refund", false)(ctx, t)
			return err
		})
	case waits:
		_, err = oneeffect.WaitForSignal[string](wf, "go", 60*day)
	case splits:
		child := func(name string) oneeffect.Child {
			return oneeffect.Child{Name: name + person, Type: "order", Payload: order{Key: name + o.Key, Course: completes, Large: o.Large}}
		}
		for _, r := range oneeffect.RunChildren[string](wf, "parts", []oneeffect.Child{child("a"), child("b")}) {
			err = errors.Join(err, r.Err)
		}
	}
	if err != nil {
		return "", err
	}
	return person, s.apply(wf, "ship", o.Course == halfDone || o.Course == undone || o.Course == splits && o.Large)
}

// send has the worker run the orders, before it can have swept.
func (s *shop) send(orders ...order) {
	bus := s.ServiceBusSDK("shop")
	defer func() { s.Must(bus.Close(s.Context())) }() // or it would renew its token for years
	sender, err := bus.NewSender("orders", nil)
	s.Must(err)
	for _, o := range orders {
		body, err := json.Marshal(o)
		s.Must(err)
		m := &azservicebus.Message{Subject: new("order"), Body: body}
		if o.Account != "" {
			m.Subject = new("account")
		}
		s.Must(sender.SendMessage(s.Context(), m, nil))
	}
	time.Sleep(5 * time.Second)
}

func (s *shop) reopen() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = true
}

func (s *shop) counted() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.effects)
}

func (s *shop) expectEffects(want map[string]int) {
	s.t.Helper()
	if got := s.counted(); !maps.Equal(got, want) {
		s.t.Errorf("the effects are %v, want %v", got, want)
	}
}

func (s *shop) expect(o order, status oneeffect.Status, effect oneeffect.Effect, expired bool) {
	s.t.Helper()
	if got, err := s.Get(s.Context(), o.ref()); err != nil || got.Status != status || got.Effect != effect || got.Expired != expired {
		s.t.Errorf("%s: got %+v and %v, want %s, %q and Expired %v", o.Key, got, err, status, effect, expired)
	}
}

func (s *shop) operate(act func(*queues.Source) error) {
	s.t.Helper()
	conns := services.Open(s.Fixture, "operator")
	fleet, err := conns.Cosmos.Fleet(s.Context())
	s.Must(err)
	s.Must(act(&queues.Source{
		From: decoder.Source{Queue: "orders"}, Actor: "operator", Fleet: fleet, Timeout: time.Minute,
		Bus: conns.ServiceBus, Claims: conns.Cosmos.Claims(), Records: conns.Cosmos.Finder(),
	}))
	s.Must(conns.Close(s.Context(), time.Minute))
}

func on(o order) tasks.Action {
	return tasks.Action{Selection: tasks.Selection{Tasks: []tasks.Ref{{Key: o.Key, Search: true}}}, Reason: "for " + person, Confirmed: func(string) bool { return true }}
}

func (s *shop) discard(o order) {
	s.t.Helper()
	s.operate(func(source *queues.Source) error {
		_, err := tasks.One(on(o), func(a tasks.Action) (deadletter.Progress, error) { return source.Discard(s.Context(), a) })
		return err
	})
}

// replay asserts that the failed step was not applied, which an old task requires.
func (s *shop) replay(o order) {
	s.t.Helper()
	s.operate(func(source *queues.Source) error {
		_, err := tasks.One(on(o), func(a tasks.Action) (deadletter.Progress, error) {
			return source.Replay(s.Context(), a, deadletter.ReplayOptions{Asserted: true})
		})
		return err
	})
	time.Sleep(moment)
}

func (s *shop) letters() (reasons []string) {
	s.operate(func(source *queues.Source) error {
		for l, err := range tasks.AllLetters(s.Context(), source, deadletter.Filter{}, "") {
			s.Must(err)
			reasons = append(reasons, l.Reason)
		}
		return nil
	})
	return reasons
}

type item map[string]jsontext.Value

func (s *shop) container() *azcosmos.ContainerClient {
	container, err := s.CosmosSDK("reader").NewContainer(cosmos.DefaultDatabase, "claims")
	s.Must(err)
	return container
}

// items returns the items of the claims container that match, as they are stored.
func (s *shop) items(where string) (all [][]byte) {
	for pages := s.container().NewQueryItemsPager("SELECT * FROM c WHERE "+where, azcosmos.NewPartitionKey(), nil); pages.More(); {
		page, err := pages.NextPage(s.Context())
		s.Must(err)
		all = append(all, page.Items...)
	}
	return all
}

const (
	claims      = "IS_DEFINED(c.status)"
	markers     = "c.waiting.reason = '~expired'"
	attachments = "STARTSWITH(c.id, '~value:') OR STARTSWITH(c.id, '~message:')"
)

func (s *shop) expectItems(where string, want int) {
	s.t.Helper()
	if got := s.items(where); len(got) != want {
		s.t.Errorf("%d items match %s, want %d: %.900s", len(got), where, want, got)
	}
}

// storeAsRelease stores every claim and value as release 0.8.0 does, which lets them expire.
func (s *shop) storeAsRelease() {
	for _, text := range s.items(claims + " OR STARTSWITH(c.id, '~value:')") {
		var stored item
		var id string
		s.Must(errors.Join(json.Unmarshal(text, &stored), json.Unmarshal(stored["id"], &id)))
		stored["ttl"] = stored["dataTtl"]
		if stored["ttl"] == nil {
			stored["ttl"] = jsontext.Value("2592000")
		}
		if string(stored["status"]) != `"IN_PROGRESS"` {
			delete(stored, "notBefore")
		}
		delete(stored, "keep")
		delete(stored, "dataTtl")
		text, err := json.Marshal(stored)
		s.Must(err)
		_, err = s.container().UpsertItem(s.Context(), azcosmos.NewPartitionKeyString(id), []byte(strings.ReplaceAll(string(text), `"until":"2068`, `"until":"2000`)), nil)
		s.Must(err)
	}
}
