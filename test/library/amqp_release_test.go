package library_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// inPlaceWorld is a test system whose workers read a subscription without a retry queue. They therefore keep a message
// locked while it waits for a retry.
type inPlaceWorld struct {
	*fixture.Fixture
	register func(w *oneeffect.Worker, call func(context.Context, intTask) (int, error), health oneeffect.Option)
	workers  int
	options  []oneeffect.Option // the options of the handler for type "other"
	second   bool               // workers also have the type "other", which always works
	takes    time.Duration      // how long each downstream request takes
	down     atomic.Bool        // every request gets 503

	mu       sync.Mutex
	effects  map[int]int
	rejected map[int]bool
}

var inPlaceHandlers = map[string]func(*oneeffect.Worker, func(context.Context, intTask) (int, error), oneeffect.Option){
	"idempotent": func(w *oneeffect.Worker, call func(context.Context, intTask) (int, error), _ oneeffect.Option) {
		oneeffect.Handle(w, "t", idempotent, call)
	},
	"non-idempotent": func(w *oneeffect.Worker, call func(context.Context, intTask) (int, error), _ oneeffect.Option) {
		oneeffect.Handle(w, "t", oneeffect.AtMostOnce(), call)
	},
	"health check": func(w *oneeffect.Worker, call func(context.Context, intTask) (int, error), health oneeffect.Option) {
		oneeffect.Handle(w, "t", oneeffect.AtMostOnce(), call, health)
	},
	"workflow": func(w *oneeffect.Worker, call func(context.Context, intTask) (int, error), _ oneeffect.Option) {
		oneeffect.HandleWorkflow(w, "t", func(wf *oneeffect.Workflow[int]) (int, error) {
			return oneeffect.RunStep(wf, "a", oneeffect.AtMostOnce(), call)
		})
	},
}

func inPlace(t *testing.T, handler string, sessions bool, test func(*inPlaceWorld)) {
	var o fixture.Options
	o.ServiceBus.Namespace.Topics = []broker.TopicConfig{{Name: "in", Subscriptions: []broker.SubscriptionConfig{{Name: "s", RequiresSession: sessions}}}}
	fixture.SetLock(&o.ServiceBus, time.Minute)
	fixture.Run(t, o, func(_ *testing.T, f *fixture.Fixture) {
		test(&inPlaceWorld{Fixture: f, takes: 10 * time.Millisecond, register: inPlaceHandlers[handler], effects: map[int]int{}, rejected: map[int]bool{}})
	})
}

// start starts a worker whose downstream requests all get the given HTTP status.
func (w *inPlaceWorld) start(status int) (stop func()) {
	w.workers++
	var at process.Settings
	deps := services.Connect(w.Fixture, &at, fmt.Sprint("worker-", w.workers))
	worker := oneeffect.NewWorker(oneeffect.Config{
		ID: at.ID, Topic: "in", Subscription: "s", Format: oneeffect.FormatJSON, Key: ".messageId", Logger: w.Log.Logger(slog.LevelError),
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	})
	request := func(context.Context) error {
		time.Sleep(w.takes)
		if w.down.Load() {
			return oneeffect.FromStatus(http.StatusServiceUnavailable, nil, errors.New("down"))
		}
		if status == http.StatusOK {
			return nil
		}
		return oneeffect.FromStatus(status, nil, errors.New(http.StatusText(status)))
	}
	w.register(worker, func(ctx context.Context, t intTask) (int, error) {
		err := request(ctx)
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.rejected[t.Payload] = err != nil; err == nil {
			w.effects[t.Payload]++
		}
		return 0, err
	}, oneeffect.WithHealthCheck(request))
	if w.second {
		oneeffect.Handle(worker, "other", idempotent, func(context.Context, intTask) (int, error) { return 0, nil }, w.options...)
	}
	return w.Go(worker.Run)
}

func (w *inPlaceWorld) pause(taskType string, paused bool) {
	w.Must(w.OpenCosmos("operator").Types().SetPause(w.Context(), typestate.Pause{Type: taskType, Paused: paused}))
}

func (w *inPlaceWorld) produce(n int) { w.produceType("t", 0, n) }

func (w *inPlaceWorld) produceType(taskType string, first, n int) {
	sender, err := w.ServiceBusSDK("test").NewSender("in", nil)
	w.Must(err)
	for i := range n {
		id := fmt.Sprint(first + i)
		w.Must(sender.SendMessage(w.Context(), &azservicebus.Message{MessageID: &id, SessionID: &id, Subject: &taskType, Body: []byte(id)}, nil))
	}
	w.Must(sender.Close(w.Context()))
}

// settled counts the settlements with a disposition, and returns the highest delivery count.
func (w *inPlaceWorld) settled(disposition string) (n, deliveries int) {
	for _, e := range w.Hub.Events(0) {
		if deliveries = max(deliveries, e.Delivery); e.Kind == "settled" && e.Disposition == disposition {
			n++
		}
	}
	return n, deliveries
}

func (w *inPlaceWorld) finished() int {
	dead, _ := w.settled("dead-lettered")
	completed, _ := w.settled("completed")
	return dead + completed
}

// A worker whose calls get 401 releases its waiting messages, and the other workers run those tasks. No delivery count
// rises (worker/W3).
func TestInPlace_BrokenWorkerLeavesItsTasksToTheOthers(t *testing.T) {
	const tasks = 30
	for handler := range inPlaceHandlers {
		for _, sessions := range []bool{false, true} {
			for _, late := range []time.Duration{0, 15 * time.Second} {
				t.Run(fmt.Sprintf("%s/sessions=%v/late=%v", handler, sessions, late), func(t *testing.T) {
					t.Parallel()
					inPlace(t, handler, sessions, func(w *inPlaceWorld) {
						w.start(http.StatusUnauthorized)
						if time.Sleep(time.Second); late > 0 {
							w.produce(tasks)
							time.Sleep(late)
						}
						w.start(http.StatusOK)
						w.start(http.StatusOK)
						if time.Sleep(time.Second); late == 0 {
							w.produce(tasks)
						}
						limit := 2 * time.Minute
						if handler == "workflow" { // a workflow's claim records a backoff, which the next worker must wait for too
							limit += 5 * time.Minute
						}
						for end := time.Now().Add(limit); w.finished() < tasks && time.Now().Before(end); {
							time.Sleep(10 * time.Second)
						}
						dead, deliveries := w.settled("dead-lettered")
						w.mu.Lock()
						defer w.mu.Unlock()
						for n := range tasks {
							if failed := w.rejected[n] && handler != "idempotent"; w.effects[n] != 1 && !failed {
								t.Errorf("task %d has had %d effects", n, w.effects[n])
							}
						}
						if dead+len(w.effects) != tasks || deliveries > 1 {
							t.Errorf("%d dead letters, %d effects and up to %d deliveries", dead, len(w.effects), deliveries)
						}
					})
				})
			}
		}
	}
}

// A worker whose calls get 401 still leaves its tasks to the other workers after it has restarted several times
// (worker/W3).
func TestInPlace_RestartedBrokenWorkerLeavesItsTasksToTheOthers(t *testing.T) {
	for _, handler := range []string{"idempotent", "health check"} {
		for _, restarts := range []int{2, 4} {
			inPlace(t, handler, false, func(w *inPlaceWorld) {
				w.second = true
				w.produce(20)
				for range restarts {
					stop := w.start(http.StatusUnauthorized)
					time.Sleep(15 * time.Second)
					stop()
				}
				w.start(http.StatusUnauthorized)
				time.Sleep(15 * time.Second)
				w.start(http.StatusOK)
				w.start(http.StatusOK)
				time.Sleep(8 * time.Minute)
				if completed, _ := w.settled("completed"); completed != 20 {
					t.Errorf("%s, %d restarts: %d of 20 tasks have completed", handler, restarts, completed)
				}
			})
		}
	}
}

// Tasks have waited for minutes on a worker whose calls get 401. Once a healthy worker starts, they all finish within
// 45 seconds (worker/W3).
func TestInPlace_NewWorkerGetsTheBacklogOfABrokenOne(t *testing.T) {
	const tasks = 40
	// Workflows are left out, because their claims record a backoff that the new worker must wait for.
	for _, handler := range sample("idempotent", "non-idempotent", "health check") {
		for _, sessions := range []bool{false, true} {
			for _, returns := range sample(true, false) {
				t.Run(fmt.Sprintf("%s/sessions=%v/returns=%v", handler, sessions, returns), func(t *testing.T) {
					t.Parallel()
					inPlace(t, handler, sessions, func(w *inPlaceWorld) {
						w.second = true // a second, working type keeps the broken worker receiving
						w.start(http.StatusUnauthorized)
						w.produce(tasks / 2)
						if time.Sleep(10 * time.Second); returns {
							stop := w.start(http.StatusOK)
							time.Sleep(time.Minute)
							stop()
						}
						w.produceType("t", tasks/2, tasks/2)
						time.Sleep(12 * time.Minute) // by now, the tasks' backoff has reached its maximum
						w.start(http.StatusOK)
						if time.Sleep(45 * time.Second); w.finished() != tasks {
							t.Errorf("%d of %d tasks have finished", w.finished(), tasks)
						}
					})
				})
			}
		}
	}
}

// Waiting out a 20-minute downstream outage raises no delivery count, and dead-letters no message (worker/W3).
func TestInPlace_OutageSpendsNoDelivery(t *testing.T) {
	for _, workers := range sample(1, 3) {
		inPlace(t, "idempotent", false, func(w *inPlaceWorld) {
			for range workers {
				w.start(http.StatusServiceUnavailable)
			}
			time.Sleep(time.Second)
			w.produce(10)
			time.Sleep(20 * time.Minute)
			if dead, deliveries := w.settled("dead-lettered"); dead > 0 || deliveries > 1 {
				t.Errorf("%d workers: %d dead letters and up to %d deliveries, want none and one", workers, dead, deliveries)
			}
		})
	}
}

// replaceWorkers starts a worker every 8 seconds, and stops each after 24.
func (w *inPlaceWorld) replaceWorkers(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(8 * time.Second) {
		time.AfterFunc(24*time.Second, w.start(http.StatusOK))
	}
}

// Replacing workers during a downstream outage raises no delivery count, and all tasks complete afterwards (worker/W3).
func TestInPlace_WorkersThatComeAndGoLeaveDeliveries(t *testing.T) {
	const tasks = 20
	for name, c := range map[string]struct{ second, sessions bool }{"one type": {false, false}, "two types": {true, false}, "sessions": {true, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inPlace(t, "idempotent", c.sessions, func(w *inPlaceWorld) {
				w.second = c.second
				w.down.Store(true)
				w.produce(tasks)
				w.replaceWorkers(6 * time.Minute)
				if _, deliveries := w.settled(""); deliveries != 1 {
					t.Errorf("up to %d deliveries, want one", deliveries)
				}
				w.down.Store(false)
				w.start(http.StatusOK)
				time.Sleep(7 * time.Minute)
				if completed, _ := w.settled("completed"); completed != tasks {
					t.Errorf("%d of %d tasks have completed", completed, tasks)
				}
			})
		})
	}
}

// Replacing workers while a pause or a rate limit holds tasks back raises no delivery count, and all tasks complete
// afterwards (worker/W3).
func TestInPlace_PauseAndRateLimitLeaveDeliveries(t *testing.T) {
	for name, holdBack := range map[string]func(*inPlaceWorld){
		"pause": func(w *inPlaceWorld) { w.pause("other", true) },
		"rate":  func(w *inPlaceWorld) { w.options = append(w.options, oneeffect.WithFleetRate(1, 30*time.Second)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inPlace(t, "idempotent", false, func(w *inPlaceWorld) {
				const tasks = 20
				w.second = true
				holdBack(w)
				w.produceType("other", 0, tasks)
				w.replaceWorkers(6 * time.Minute)
				w.pause("other", false)
				w.start(http.StatusOK)
				time.Sleep(15 * time.Minute)
				if completed, deliveries := w.settled("completed"); completed != tasks || deliveries != 1 {
					t.Errorf("%d of %d tasks have completed, with up to %d deliveries", completed, tasks, deliveries)
				}
			})
		})
	}
}

// Restarting a worker while its tasks wait for a retry raises no delivery count (worker/W3).
func TestInPlace_RetriesLeaveDeliveries(t *testing.T) {
	inPlace(t, "idempotent", false, func(w *inPlaceWorld) {
		w.produce(10)
		for range 14 { // a 500 opens no circuit breaker, so the tasks keep retrying
			stop := w.start(http.StatusInternalServerError)
			time.Sleep(8 * time.Second)
			stop()
		}
		if _, deliveries := w.settled(""); deliveries != 1 {
			t.Errorf("up to %d deliveries, want one", deliveries)
		}
	})
}

func TestInPlace_RestartsDoNotDelayOtherTypes(t *testing.T) {
	inPlace(t, "idempotent", false, func(w *inPlaceWorld) {
		w.second = true
		w.pause("t", true)
		w.produce(1)
		for n := range 15 {
			stop := w.start(http.StatusOK)
			w.produceType("other", 100+n, 1)
			if time.Sleep(2 * time.Second); w.finished() != n+1 {
				t.Fatalf("worker %d has not run the task of the other type", n+1)
			}
			stop()
		}
		w.pause("t", false)
		w.start(http.StatusOK)
		time.Sleep(2 * time.Second)
		if completed, deliveries := w.settled("completed"); completed != 16 || deliveries != 1 {
			t.Errorf("%d of 16 tasks have completed, with up to %d deliveries", completed, deliveries)
		}
	})
}

func TestInPlace_FleetRateHoldsDuringRestarts(t *testing.T) {
	inPlace(t, "idempotent", false, func(w *inPlaceWorld) {
		w.second, w.options = true, []oneeffect.Option{oneeffect.WithFleetRate(1, 5*time.Second)}
		w.produceType("other", 0, 100)
		w.replaceWorkers(5 * time.Minute)
		if completed, _ := w.settled("completed"); completed < 48 || completed > 61 {
			t.Errorf("%d calls in 60 periods", completed)
		}
	})
}

// The messages of a paused type keep their delivery count when the worker replaces its idle link or stops. A worker
// without a retry queue returns those messages to Service Bus with the AMQP outcome "released". That raises the
// delivery count only if the release fails (servicebus/S15).
func TestInPlace_RareRestartsSpendNoDelivery(t *testing.T) {
	inPlace(t, "idempotent", false, func(w *inPlaceWorld) {
		w.second = true
		w.pause("t", true)
		w.produce(3)
		for range 4 {
			stop := w.start(http.StatusOK)
			time.Sleep(20 * time.Minute) // long enough for the worker to replace its idle link twice
			stop()
		}
		if _, deliveries := w.settled(""); deliveries != 1 {
			t.Errorf("up to %d deliveries, want one", deliveries)
		}
	})
}

func TestInPlace_FlappingDownstreamLeavesNoLongDeferral(t *testing.T) {
	// After an outage, the worker raises its concurrency gradually, and tasks wait in an in-process queue meanwhile.
	// Use more tasks than that queue holds.
	const tasks = 200
	inPlace(t, "idempotent", false, func(w *inPlaceWorld) {
		w.takes = 500 * time.Millisecond
		w.down.Store(true)
		w.produce(tasks)
		w.start(http.StatusOK)
		for range 4 {
			w.down.Store(true)
			time.Sleep(8 * time.Second)
			w.down.Store(false)
			time.Sleep(3 * time.Second)
		}
		if time.Sleep(90 * time.Second); w.finished() != tasks {
			t.Errorf("%d of %d tasks have finished", w.finished(), tasks)
		}
	})
}
