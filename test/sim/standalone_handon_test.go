package sim

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/wiring/workersvc"
)

var handOnSources = map[string]decoder.Source{"queue": ordersQueue, "sessions": sessionQueue, "retry queue": shipping, "in place": billing}

// earlierWorker starts a worker that has a handler for customer.create, but none for letter.print.
func (w *world) earlierWorker(id string, s decoder.Source) (stop func()) {
	w.t.Helper()
	args, env, deps := w.commandLine(id)
	cfg, err := workersvc.Parse(append(args, "-probes=", "-format=json", "-key=.body.for", "-queue", s.Queue, "-topic", s.Topic, "-subscription", s.Subscription, "-retry-queue", s.RetryQueue), env, io.Discard)
	w.Must(err)
	first, _, _ := strings.Cut(handlers, "- type: letter.print")
	cfg.HandlersYAML = []byte(first)
	return w.run(workersvc.New(cfg, deps))
}

func deliveredTo(worker string) func(control.Event) bool {
	return func(e control.Event) bool { return e.Kind == "delivered" && e.Client == worker }
}

func TestHandOn_ReachesTheWorkerThatHasTheHandler(t *testing.T) {
	for name, s := range handOnSources {
		t.Run(name, func(t *testing.T) {
			inStandaloneWorld(t, func(t *testing.T, w *world) {
				w.earlierWorker("worker-1", s)
				time.Sleep(time.Second)
				w.standaloneWorker("worker-2", s)
				time.Sleep(time.Second)
				began := time.Now()
				for n := range 20 { // the Subject "letter/print" must be mapped to the handler "letter.print"
					w.produce(s, foreign(decoder.FormatJSON, "letter/print", fmt.Sprint(n)), plainOrder(fmt.Sprint(n)))
				}
				w.produce(s, foreign(decoder.FormatJSON, "unwanted", "1"))
				w.drain(s)
				w.wantLedger("/letters", 20, 20)
				w.wantLedger("/customers", 20, 20)
				if l := w.wantDead(s.Entity(), deadletter.Inert)[0]; l.Type() != "unwanted" || !strings.Contains(l.Description, "add a handler named unwanted") {
					t.Errorf("dead letter: %+v", l)
				}
				if took, n := time.Since(began), w.count(deliveredTo("worker-1")); took > 10*time.Second || n == 0 {
					t.Errorf("took %v, with %d deliveries to the worker that lacks the handler", took, n)
				}
				w.wantCount(0, "a spent delivery", func(e control.Event) bool { return e.Kind == "delivered" && e.Delivery != 1 })
			})
		})
	}
}

// The worker that has the handler does not read the other's retry queue, so a task that went there would never run.
func TestHandOn_NeedsAWorkerThatReadsTheRetryQueue(t *testing.T) {
	for name, test := range map[string]struct {
		source   decoder.Source
		stranded bool
	}{"retry queue": {shipping, true}, "sessions": {sessionsOfTopic, false}} {
		t.Run(name, func(t *testing.T) {
			inStandaloneWorld(t, func(t *testing.T, w *world) {
				s := test.source
				stop := w.earlierWorker("worker-1", s)
				time.Sleep(time.Second)
				w.standaloneWorker("worker-2", s, "-retry-queue=")
				time.Sleep(time.Second)
				for n := range 10 {
					w.produce(s, foreign(decoder.FormatJSON, "letter.print", fmt.Sprint(n)))
				}
				w.drain(s)
				stop()
				dead := w.count(func(e control.Event) bool { return e.Kind == "dead-lettered" })
				if w.wantLedger("/letters", 10-dead, 10-dead); (dead > 0) != test.stranded {
					t.Errorf("%d dead letters", dead)
				}
				for _, l := range w.wantDead(s.Entity(), slices.Repeat([]deadletter.Verdict{deadletter.Inert}, dead)...) {
					if l.Reason != message.UnknownTaskType || !strings.Contains(l.Description, "-retry-queue") {
						t.Errorf("dead letter: %s: %s", l.Reason, l.Description)
					}
				}
			})
		})
	}
}

func TestHandOn_SeesAWorkerThatHasJustStarted(t *testing.T) {
	inStandaloneWorld(t, func(_ *testing.T, w *world) {
		w.earlierWorker("worker-1", ordersQueue)
		// A message without a handler makes worker-1 read the workers' registrations, before worker-2 exists.
		w.produce(ordersQueue, foreign(decoder.FormatJSON, "unwanted", "1"))
		time.Sleep(500 * time.Millisecond)
		w.standaloneWorker("worker-2", ordersQueue)
		time.Sleep(500 * time.Millisecond)
		for n := range 20 {
			w.produce(ordersQueue, foreign(decoder.FormatJSON, "letter.print", fmt.Sprint(n)))
		}
		w.drain(ordersQueue)
		w.wantLedger("/letters", 20, 20)
	})
}

func TestHandOn_WaitsForAWorkerThatRestarts(t *testing.T) {
	for name, s := range handOnSources {
		for _, all := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/all=", all), func(t *testing.T) {
				inStandaloneWorld(t, func(_ *testing.T, w *world) {
					stopOther := w.earlierWorker("worker-1", s)
					_, stop := w.standaloneWorker("worker-2", s)
					time.Sleep(10 * time.Second)
					if stop(); all {
						stopOther()
						time.Sleep(time.Hour)
						stopOther = w.earlierWorker("worker-3", s)
						time.Sleep(3 * time.Second)
						stopOther()
						w.earlierWorker("worker-4", s)
					}
					for n := range 5 {
						w.produce(s, foreign(decoder.FormatJSON, "letter.print", fmt.Sprint(n)))
					}
					time.Sleep(time.Minute)
					w.standaloneWorker("worker-5", s)
					w.drain(s)
					w.wantLedger("/letters", 5, 5)
				})
			})
		}
	}
}

func TestHandOn_DeadLettersATypeThatWasRemoved(t *testing.T) {
	for name, overlap := range map[string]time.Duration{"replaced": 0, "rolled out": 10 * time.Second} {
		t.Run(name, func(t *testing.T) {
			inStandaloneWorld(t, func(_ *testing.T, w *world) {
				_, stop := w.standaloneWorker("worker-1", ordersQueue)
				if time.Sleep(10 * time.Second); overlap == 0 {
					stop()
				}
				w.earlierWorker("worker-2", ordersQueue)
				if time.Sleep(overlap); overlap > 0 {
					stop()
					time.Sleep(registry.Grace + time.Second)
				}
				w.produce(ordersQueue, foreign(decoder.FormatJSON, "letter.print", "7"))
				time.Sleep(time.Second)
				w.wantDead(ordersQueue.Entity(), deadletter.Inert)
			})
		})
	}
}

func TestHandOn_RestartsDoNotExtendTheWaitForARemovedType(t *testing.T) {
	for _, overlap := range []bool{false, true} {
		inStandaloneWorld(t, func(_ *testing.T, w *world) {
			stop := w.earlierWorker("worker-1", sessionQueue)
			_, stopRemoved := w.standaloneWorker("worker-2", sessionQueue)
			time.Sleep(10 * time.Second)
			stopRemoved()
			w.produce(sessionQueue, foreign(decoder.FormatJSON, "letter.print", "7"))
			for n := range 5 {
				if time.Sleep(40 * time.Second); !overlap {
					stop()
				}
				next := w.earlierWorker(fmt.Sprint("worker-", 3+n), sessionQueue)
				time.Sleep(time.Second)
				stop()
				stop = next
			}
			w.wantDead(sessionQueue.Entity(), deadletter.Inert)
		})
	}
}

func TestHandOn_EndsInADeadLetterWhenTheOtherWorkerIsLost(t *testing.T) {
	for name, s := range handOnSources {
		t.Run(name, func(t *testing.T) {
			inStandaloneWorld(t, func(t *testing.T, w *world) {
				_, stop := w.standaloneWorker("worker-2", s)
				time.Sleep(time.Second)
				w.hub.Isolate("worker-2")
				stop()
				w.earlierWorker("worker-1", s)
				w.produce(s, foreign(decoder.FormatJSON, "letter.print", "7"))
				time.Sleep(time.Minute)
				w.wantCount(0, "a dead letter while the other worker counts as live", func(e control.Event) bool { return e.Kind == "dead-lettered" })
				own := plainOrder("8")
				own.SessionID = new("s2")
				w.produce(s, own)
				time.Sleep(5 * time.Second)
				w.wantLedger("/customers", 1, 1)
				w.drain(s)
				entity := s.Entity()
				if s.RetryQueue != "" {
					entity = s.RetryQueue
				}
				if l := w.wantDead(entity, deadletter.Inert)[0]; l.Reason != message.UnknownTaskType || l.Key() != "7" {
					t.Errorf("dead letter: %+v", l)
				}
				n := w.count(deliveredTo("worker-1"))
				if t.Log(n, "deliveries"); n > 5*int(registry.LiveFor.Seconds()) {
					t.Errorf("%d deliveries", n)
				}
			})
		})
	}
}

func TestHandOn_WaitsWhileTheRegistrationsCannotBeRead(t *testing.T) {
	inStandaloneWorld(t, func(_ *testing.T, w *world) {
		w.earlierWorker("worker-1", ordersQueue)
		time.Sleep(time.Second)
		w.Arm(control.Rule{Name: "outage", Match: control.Match{Service: "cosmos", Client: "worker-1"}, Do: "answer", Status: http.StatusServiceUnavailable})
		w.produce(ordersQueue, foreign(decoder.FormatJSON, "letter.print", "7"))
		time.Sleep(time.Minute)
		w.standaloneWorker("worker-2", ordersQueue)
		w.Must(w.hub.Disarm("outage"))
		w.drain(ordersQueue)
		w.wantLedger("/letters", 1, 1)
	})
}

func TestHandOn_DeadLettersAMessageThatCannotBeReleasedAgain(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		_, stop := w.standaloneWorker("worker-2", billing)
		time.Sleep(time.Second)
		w.hub.Isolate("worker-2")
		stop()
		w.produce(billing, foreign(decoder.FormatJSON, "letter.print", "7"))
		client := w.ServiceBusSDK("thief")
		receiver, err := client.NewReceiverForSubscription(billing.Topic, billing.Subscription, nil)
		w.Must(err)
		for range 7 {
			got, err := receiver.ReceiveMessages(t.Context(), 1, nil)
			w.Must(err)
			w.Must(receiver.AbandonMessage(t.Context(), got[0], nil))
		}
		w.Must(client.Close(t.Context()))
		w.earlierWorker("worker-1", billing)
		time.Sleep(5 * time.Second)
		if l := w.wantDead(billing.Entity(), deadletter.Inert)[0]; !strings.Contains(l.Description, `a live or restarting worker has the handler "letter.print"`) {
			t.Errorf("dead letter: %+v", l)
		}
	})
}
