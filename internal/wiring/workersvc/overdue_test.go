package workersvc_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// shop is a fixture whose workers run a task of two steps: it charges an order, and waits a minute to ship it.
type shop struct {
	*fixture.Fixture
	t       *testing.T
	source  decoder.Source
	readers []*sdkmetric.ManualReader
	stops   []func()

	open             atomic.Bool      // true if the shipping step succeeds
	answer           handler.Outcome  // the outcome of shipping while open is false
	chargeFailure    *handler.Outcome // if set, the outcome of charging while open is false
	charged, shipped atomic.Int32
	ignorePauses     bool
}

var (
	plainQueue  = decoder.Source{Queue: "orders"}
	shopSources = map[string]decoder.Source{
		"queue": plainQueue, "sessions": {Queue: "ordered"}, "duplicate detection": {Queue: "once"},
		"retry queue": {Topic: "shop", Subscription: "shipping", RetryQueue: "retry"},
	}
)

func shopOptions() (o fixture.Options) {
	o.ServiceBus.Namespace = broker.Config{
		Queues: []broker.QueueConfig{
			{Name: "orders"}, {Name: "retry"}, {Name: "ordered", RequiresSession: true}, {Name: "split", Partitioned: true},
			{Name: "once", DetectDuplicates: true, DuplicateWindow: 24 * time.Hour},
		},
		Topics: []broker.TopicConfig{{Name: "shop", Subscriptions: []broker.SubscriptionConfig{{Name: "shipping"}}}},
	}
	return o
}

// withShop runs test once order 7 is charged and its worker has stopped.
func withShop(t *testing.T, source decoder.Source, test func(*shop)) {
	withShipping(t, source, handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free, After: time.Minute}, test)
}

// withRejectedOrder runs test once order 7 is charged and dead-lettered.
func withRejectedOrder(t *testing.T, source decoder.Source, test func(*shop)) {
	withShipping(t, source, handler.Outcome{Kind: handler.NotApplied, Retry: handler.Final}, test)
}

func withShipping(t *testing.T, source decoder.Source, answer handler.Outcome, test func(*shop)) {
	fixture.Run(t, shopOptions(), func(t *testing.T, f *fixture.Fixture) {
		s := &shop{Fixture: f, t: t, source: source, answer: answer}
		s.start()
		s.send("first", `{"id":7}`)
		time.Sleep(10 * time.Second)
		s.stop()
		s.open.Store(true)
		test(s)
	})
}

func (s *shop) start() {
	reader := sdkmetric.NewManualReader()
	_, stop := services.StartWorker(s.Fixture, fmt.Sprint("worker-", len(s.stops)), func(c *workersvc.Config, deps *process.Deps) {
		deps.Telemetry.Metrics = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
		c.Queue, c.Topic, c.Subscription, c.RetryQueue = s.source.Queue, s.source.Topic, s.source.Subscription, s.source.RetryQueue
		c.Format, c.Key, c.Type = "json", ".body.id", "ship"
		if s.ignorePauses {
			c.PausePoll = 0
		}
		c.Handlers = []*handler.Handler{{Type: "ship", Steps: []handler.Step{
			{Name: "charge", Timeout: time.Second, Call: func(context.Context, handler.Call) handler.Outcome {
				if s.chargeFailure != nil && !s.open.Load() {
					return *s.chargeFailure
				}
				s.charged.Add(1)
				return handler.Outcome{Kind: handler.Applied}
			}},
			{Name: "ship", Timeout: time.Second, Idempotent: true, KeyWindow: 24 * time.Hour, Call: func(context.Context, handler.Call) handler.Outcome {
				if !s.open.Load() {
					return s.answer
				}
				s.shipped.Add(1)
				return handler.Outcome{Kind: handler.Applied}
			}},
		}}}
	})
	s.readers, s.stops = append(s.readers, reader), append(s.stops, stop)
}

func (s *shop) stop() {
	for _, stop := range s.stops {
		stop()
	}
}

func (s *shop) send(id, body string) {
	client := s.ServiceBusSDK("producer")
	sender, err := client.NewSender(s.source.Queue+s.source.Topic, nil)
	s.Must(err)
	s.Must(sender.SendMessage(s.Context(), &azservicebus.Message{MessageID: &id, SessionID: new("s"), Body: []byte(body)}, nil))
	s.Must(client.Close(s.Context()))
}

// receive settles the next message as another tool would.
func (s *shop) receive(settle func(*azservicebus.Receiver, *azservicebus.ReceivedMessage) error) {
	r, err := s.ServiceBusSDK("explorer").NewReceiverForQueue(s.source.Queue, nil)
	s.Must(err)
	messages, err := r.ReceiveMessages(s.Context(), 1, nil)
	s.Must(err)
	s.Must(settle(r, messages[0]))
	s.Must(r.Close(s.Context()))
}

func (s *shop) operator() *queues.Source {
	c := services.Open(s.Fixture, "taskctl")
	return &queues.Source{From: s.source, Actor: "ada", Bus: c.ServiceBus, Claims: c.Cosmos.Claims(), Records: c.Cosmos.Finder(), Timeout: time.Minute}
}

// expect waits for d. It then checks the workers' gauge of overdue tasks, the overdue keys that an operator sees,
// and the numbers of charges and shipments.
func (s *shop) expect(d time.Duration, want string) {
	s.t.Helper()
	time.Sleep(d)
	var values []int64
	for _, reader := range s.readers {
		var all metricdata.ResourceMetrics
		s.Must(reader.Collect(s.Context(), &all))
		for _, scope := range all.ScopeMetrics {
			for _, m := range scope.Metrics {
				if gauge, ok := m.Data.(metricdata.Gauge[int64]); ok && m.Name == "oneeffect.worker.overdue" {
					values = append(values, gauge.DataPoints[0].Value)
				}
			}
		}
	}
	overdue, err := s.operator().Overdue(s.Context())
	s.Must(err)
	var keys []string
	for _, o := range overdue {
		keys = append(keys, o.Claim.Origin.Key)
	}
	if got := fmt.Sprintf("gauge %v keys %v charged %d shipped %d", values, keys, s.charged.Load(), s.shipped.Load()); got != want {
		s.t.Fatalf("got %s, want %s", got, want)
	}
}

const (
	waitingOrder  = "gauge [0] keys [] charged 1 shipped 0"
	overdueOrder  = "gauge [1] keys [7] charged 1 shipped 0"
	finishedOrder = "gauge [0] keys [] charged 1 shipped 1"

	untilCounted = 5*time.Minute + 10*time.Second
)

// A failover loses the task's retry message: the new namespace is empty, and its sequence numbers start again. The task
// must become overdue, and finish when the producer resends its message.
func TestOverdue_AfterAFailoverUntilTheResend(t *testing.T) {
	for name, source := range shopSources {
		t.Run(name, func(t *testing.T) {
			withShop(t, source, func(s *shop) {
				s.RestartServiceBus(shopOptions().ServiceBus)
				time.Sleep(10 * time.Minute)
				s.start()
				s.expect(untilCounted, waitingOrder)
				s.expect(untilCounted, overdueOrder)
				if remedy := "taskctl dead-letters list " + source.Flags() + " shows"; !strings.Contains(s.Log.String(), remedy) {
					s.t.Errorf("the log lacks %q", remedy)
				}
				s.send("first", `{"id":7}`)
				s.expect(untilCounted, finishedOrder)
			})
		})
	}
}

// purge deletes the scheduled retry, and waits until its task is overdue.
func (s *shop) purge() {
	s.receive(func(r *azservicebus.Receiver, m *azservicebus.ReceivedMessage) error {
		return r.CompleteMessage(s.Context(), m, nil)
	})
	time.Sleep(time.Hour)
}

func TestOverdue_ResendThatCannotContinueTheTask(t *testing.T) {
	withShop(t, shopSources["duplicate detection"], func(s *shop) {
		s.purge()
		s.start()
		s.send("first", `{"id":7}`)               // duplicate detection drops this message
		s.send("edited", `{"id":7,"other":true}`) // the worker dead-letters it
		s.expect(untilCounted, overdueOrder)
		_, err := s.operator().Discard(s.Context(), tasks.Action{})
		s.Must(err)
		s.expect(0, overdueOrder)
		s.send("second", `{"id":7}`)
		s.expect(untilCounted, finishedOrder)
	})
}

func TestOverdue_OneWorkerOfASourceSearches(t *testing.T) {
	withShop(t, plainQueue, func(s *shop) {
		s.purge()
		for range 3 {
			s.start()
		}
		time.Sleep(time.Minute) // a starting worker also queries for the claims to which -keep applies
		from := s.Hub.Last()
		time.Sleep(2*untilCounted - time.Minute)
		queries := 0
		for _, e := range s.Hub.Events(from) {
			if e.Kind == "request" && e.Operation == "query" {
				queries++
			}
		}
		if queries != 2*5 {
			t.Errorf("%d queries in two intervals, want five in each", queries)
		}
		s.expect(0, overdueOrder)
	})
}

func TestOverdue_NotWhileDeadLetteredOrAfterADiscard(t *testing.T) {
	withShop(t, plainQueue, func(s *shop) {
		s.receive(func(r *azservicebus.Receiver, m *azservicebus.ReceivedMessage) error {
			return r.DeadLetterMessage(s.Context(), m, nil)
		})
		time.Sleep(time.Hour)
		s.start()
		s.expect(untilCounted, waitingOrder)
		s.stop()
		if done, err := s.operator().Discard(s.Context(), tasks.Action{}); err != nil || done.Done != 1 {
			t.Fatalf("discard: %+v, %v", done, err)
		}
		time.Sleep(time.Hour)
		s.start()
		s.expect(untilCounted, waitingOrder)
		s.send("second", `{"id":7}`)
		s.expect(time.Minute, finishedOrder)
	})
}

func TestOverdue_NotWhileQueuedOrPaused(t *testing.T) {
	for _, name := range []string{"queue", "retry queue"} {
		withShop(t, shopSources[name], func(s *shop) {
			s.expect(time.Hour, "gauge [] keys [] charged 1 shipped 0")
		})
	}
	withShop(t, plainQueue, func(s *shop) {
		s.purge()
		s.Must(s.OpenCosmos("taskctl").Types().SetPause(s.Context(), typestate.Pause{Type: "ship", Paused: true}))
		s.start()
		s.expect(untilCounted, waitingOrder)
	})
}

// A peek of a partitioned queue may return a new message although the task's own, older one waits in another partition.
func TestOverdue_NotForABacklogInAPartitionedQueue(t *testing.T) {
	withShop(t, decoder.Source{Queue: "split"}, func(s *shop) {
		time.Sleep(time.Hour)
		for id := range broker.Partitions {
			s.send(fmt.Sprint(id), "{}")
		}
		s.expect(0, "gauge [] keys [] charged 1 shipped 0")
		s.expect(claim.MaxBacklog, "gauge [] keys [7] charged 1 shipped 0")
	})
}

// A task that an open circuit breaker holds back writes nothing to its claim, but must not count as overdue.
func TestOverdue_NotBehindABreakerWithoutPausePoll(t *testing.T) {
	fixture.Run(t, shopOptions(), func(t *testing.T, f *fixture.Fixture) {
		s := &shop{Fixture: f, t: t, source: plainQueue, ignorePauses: true}
		s.answer = handler.Outcome{Kind: handler.NotApplied, Retry: handler.Counted, Report: handler.Report{Class: message.FailureUnavailable}}
		types := s.OpenCosmos("taskctl").Types()
		s.Must(types.SetPause(s.Context(), typestate.Pause{Type: "ship", Paused: true}))
		for id := range 7 {
			s.send(fmt.Sprint(id), fmt.Sprintf(`{"id":%d}`, id))
		}
		s.start()
		time.Sleep(time.Minute)
		if s.charged.Load() == 0 {
			t.Error("the worker has read the pause")
		}
		s.Must(types.SetPause(s.Context(), typestate.Pause{Type: "ship"}))
		for range 4 {
			time.Sleep(untilCounted)
			s.expect(0, fmt.Sprintf("gauge [0] keys [] charged %d shipped 0", s.charged.Load()))
		}
	})
}

// What shop.expect should find for a failed order, and for an order whose message was lost. The gauge of overdue
// tasks is empty, because no worker is running.
const (
	failedOrder = "gauge [] keys [] charged 1 shipped 0"
	lostOrder   = "gauge [] keys [7] charged 1 shipped 0"
)

func (s *shop) replay() {
	s.t.Helper()
	if done, err := s.operator().Replay(s.Context(), tasks.Action{}, deadletter.ReplayOptions{}); err != nil || done.Done != 1 {
		s.t.Fatalf("replay: %+v, %v", done, err)
	}
}

func (s *shop) discard(ids ...string) {
	s.t.Helper()
	if done, err := s.operator().Discard(s.Context(), tasks.Action{Selection: tasks.Selection{IDs: ids}}); err != nil || done.Done != 1 {
		s.t.Fatalf("discard: %+v, %v", done, err)
	}
}

// work runs a worker until it has handled what is queued.
func (s *shop) work() {
	s.start()
	time.Sleep(10 * time.Second)
	s.stop()
}

func (s *shop) failOver() { s.RestartServiceBus(shopOptions().ServiceBus) }

func TestOverdue_LostDeadLetterIsListedWithoutAnAlert(t *testing.T) {
	for name, source := range shopSources {
		t.Run(name, func(t *testing.T) {
			withRejectedOrder(t, source, func(s *shop) {
				s.expect(time.Hour, failedOrder)
				s.failOver()
				s.start()
				s.expect(untilCounted, "gauge [0] keys [7] charged 1 shipped 0")
				s.send("first", `{"id":7}`)
				s.expect(10*time.Second, waitingOrder)
				s.replay()
				s.expect(10*time.Second, finishedOrder)
			})
		})
	}
}

// A failed task is replayed, and fails again in run 2. It is replayed once more, but a failover loses that message.
// The producer then resends the original message. Although that message is for run 1, it must leave a dead letter that
// an operator can discard or replay.
func TestOverdue_LostReplayOfALaterRun(t *testing.T) {
	withRejectedOrder(t, plainQueue, func(s *shop) {
		s.open.Store(false)
		s.replay()
		s.work()
		s.open.Store(true)
		s.replay()
		s.failOver()
		s.expect(time.Hour, lostOrder)
		s.send("first", `{"id":7}`)
		s.work()
		s.expect(0, failedOrder)
		queued := s.newestDeadLetter().Claim
		s.discard() // a discard cannot know that the replay is lost
		s.expect(0, lostOrder)
		s.Must(s.operator().RecordDiscard(s.Context(), queued))
		s.expect(time.Hour, failedOrder)
		s.send("first", `{"id":7}`)
		s.work()
		s.replayNewest(deadletter.ReplayOptions{})
		s.work()
		s.expect(0, "gauge [] keys [] charged 1 shipped 1")
	})
}

func TestOverdue_QueuedReplayOutlastsTheDiscardOfADuplicate(t *testing.T) {
	for _, stopped := range []time.Duration{0, time.Hour, 48 * time.Hour} {
		withRejectedOrder(t, plainQueue, func(s *shop) {
			s.send("second", `{"id":7}`)
			s.work()
			_, err := s.operator().Replay(s.Context(), tasks.Action{Selection: tasks.Selection{Limit: 1}}, deadletter.ReplayOptions{})
			s.Must(err)
			time.Sleep(stopped)
			s.discard()
			if after, err := s.orderClaim(); err != nil || after.Claim.QueuedRun() == nil {
				t.Errorf("after %v without a worker: got %+v, %v", stopped, after.Claim.Waiting, err)
			}
			s.work()
			s.expect(0, "gauge [] keys [] charged 1 shipped 1")
		})
	}
}

func TestOverdue_DiscardOfAFailedTaskEndsWithItsRun(t *testing.T) {
	withRejectedOrder(t, plainQueue, func(s *shop) {
		before, err := s.orderClaim()
		s.Must(err)
		s.discard()
		s.expect(time.Hour, failedOrder)
		after, err := s.orderClaim()
		s.Must(err)
		if c := after.Claim; c.Status != claim.StatusFailed || c.TTL != before.Claim.TTL || c.Version != before.Claim.Version {
			t.Errorf("the discard changed %+v to %+v", before.Claim, c)
		}
		s.open.Store(false)
		s.send("first", `{"id":7}`)
		s.work()
		s.replayNewest(deadletter.ReplayOptions{})
		s.work()
		s.failOver()
		s.expect(time.Hour, lostOrder)
	})
}

func TestOverdue_DiscardOfAnEarlierRunHidesNoLoss(t *testing.T) {
	withRejectedOrder(t, plainQueue, func(s *shop) {
		s.open.Store(false)
		s.send("duplicate", `{"id":7}`)
		s.work()
		letters, _, err := s.operator().DeadLetters(s.Context(), deadletter.Filter{}, "", 10)
		s.Must(err)
		_, err = s.operator().Replay(s.Context(), tasks.Action{Selection: tasks.Selection{IDs: []string{letters[0].ID}}}, deadletter.ReplayOptions{})
		s.Must(err)
		s.work()
		s.discard(letters[1].ID)
		s.failOver()
		s.expect(time.Hour, lostOrder)
	})
}

func TestOverdue_DeadLetterIsLostOnlyAfterACompleteRead(t *testing.T) {
	withRejectedOrder(t, plainQueue, func(s *shop) {
		s.failOver()
		s.start()
		sender, err := s.ServiceBusSDK("producer").NewSender("orders", nil)
		s.Must(err)
		batch, err := sender.NewMessageBatch(s.Context(), nil)
		s.Must(err)
		// A worker reads only a limited number of dead letters when it searches for overdue claims. Create more than
		// that.
		for range 600 {
			s.Must(batch.AddMessage(&azservicebus.Message{Body: []byte("no JSON")}, nil))
		}
		s.Must(sender.SendMessageBatch(s.Context(), batch, nil))
		time.Sleep(10 * time.Second)
		s.stop()
		s.expect(time.Hour, lostOrder)
		s.send("first", `{"id":7}`)
		s.work()
		s.expect(0, failedOrder)

		s.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "peek", Client: "taskctl"}, Do: "answer", Condition: "amqp:unauthorized-access"})
		if overdue, err := s.operator().Overdue(s.Context()); len(overdue) > 0 || err == nil {
			t.Errorf("without the dead letters: %d overdue claims, error %v", len(overdue), err)
		}
	})
}

// partitioned fakes a partitioned queue, which the emulator does not support. It has one dead letter, in partition 1.
type partitioned struct {
	queues.Bus
	delivery.DeadLetterQueue
}

func (p partitioned) FindDeadLetters(context.Context, string, string) (delivery.DeadLetterQueue, error) {
	return p, nil
}

func (partitioned) Browse(context.Context, int64, int) ([]delivery.Dead, error) {
	return []delivery.Dead{{Sequence: 1<<48 + 1}}, nil
}

func TestOverdue_NoDeadLetterIsLostInAPartitionedQueue(t *testing.T) {
	withRejectedOrder(t, plainQueue, func(s *shop) {
		time.Sleep(time.Hour)
		op := s.operator()
		op.Bus = partitioned{Bus: op.Bus}
		if overdue, err := op.Overdue(s.Context()); len(overdue) > 0 || !strings.Contains(fmt.Sprint(err), "partitioned") {
			t.Errorf("%d overdue claims, error %v", len(overdue), err)
		}
	})
}

func TestOverdue_DiscardOfAReplacedPayloadHidesNoLoss(t *testing.T) {
	withRejectedOrder(t, plainQueue, func(s *shop) {
		// A repair has started run 2, whose worker and message are gone. The dead letter of run 1 remains.
		record := s.OpenCosmos("worker").Claims().Record(decoder.ClaimID("orders", "", "7"))
		stored, err := record.Read(s.Context())
		s.Must(err)
		c := stored.Claim
		c.Repairs = []claim.Repair{{Run: 2, Fingerprint: c.Fingerprint, Digits: c.Digits}}
		c.Status, c.Failure, c.Run, c.Fingerprint = claim.StatusInProgress, nil, 2, "sha256:repaired"
		_, err = record.Replace(s.Context(), c, stored.ETag)
		s.Must(err)
		time.Sleep(time.Hour)

		letters, _, err := s.operator().DeadLetters(s.Context(), deadletter.Filter{}, "", 10)
		s.Must(err)
		s.discard(letters[0].ID)
		if overdue, err := s.operator().Overdue(s.Context()); err != nil || len(overdue) != 1 {
			t.Errorf("got %d overdue tasks, %v; want 1", len(overdue), err)
		}
	})
}
