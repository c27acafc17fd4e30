package order

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/exclusive"
	"oneeffect/test/support/prose"
)

var errDown = errors.New("no response")

func (m *market) item(seller string) exclusive.Item {
	item, err := m.OpenCosmos("reader").ExclusiveKeys().Read(m.Context(), exclusive.Hash(seller), true)
	m.Must(err)
	return item
}

// Workers that compete for a key's messages run them in order, whatever a peek returns at a time (exclusive/O1, O2, O3, O5, O8).
func TestOrdered_KeepsTheOrderOfBursts(t *testing.T) {
	for _, off := range []string{"", "peek-full", "peek-current"} {
		t.Run(off, func(t *testing.T) {
			inEachMarket(t, func(m *market) {
				if off != "" {
					m.Must(m.Hub.Switch("servicebus."+off, true))
				}
				m.start(3)
				m.burst(8, 0, 4)
				m.want(15*time.Second, 8, upTo(4)...)
				if m.wantDeadLetters(0); m.item("s0").ETag != "" {
					m.t.Error("an item is left")
				}
			})
		})
	}
}

// An original that is postponed keeps its place (exclusive/O1, O4).
func TestOrdered_KeepsTheOrderOfPostponedTasks(t *testing.T) {
	for name, hold := range map[string]func(*market) (end func()){
		"pause": func(m *market) func() {
			m.pauseList(true)
			return func() { m.pauseList(false) }
		},
		"outage of the downstream": func(m *market) func() {
			m.fail(func(listing) error { return errDown })
			return func() { m.fail(nil) }
		},
		"outage of Cosmos DB": func(m *market) func() {
			rule := m.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Do: "answer", Status: 503})
			return func() { m.Disarm(rule) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			inEachMarket(t, func(m *market) {
				m.start(2)
				m.burst(5, 0, 0)
				m.want(time.Second, 5, 0)
				end := hold(m)
				for n := 1; n <= 3; n++ {
					m.burst(5, n, n)
					time.Sleep(15 * time.Second)
				}
				end()
				m.burst(5, 4, 4)
				m.want(10*time.Minute, 5, upTo(4)...)
				m.wantDeadLetters(0)
			})
		})
	}
}

// The messages that a killed worker had locked return after later ones were received (exclusive/O2, O6).
func TestOrdered_WaitsForTheMessagesOfAKilledWorker(t *testing.T) {
	inEachMarket(t, func(m *market) {
		m.start(2)
		m.burst(6, 0, 0)
		m.want(time.Second, 6, 0)
		m.Arm(control.Rule{Match: control.Match{Service: "cosmos", Client: "worker-1"}, Do: "silence"})
		m.burst(6, 1, 3)
		time.Sleep(time.Second)
		m.Hub.Isolate("worker-1")
		m.start(1)
		m.burst(6, 4, 5)
		m.want(5*time.Minute, 6, upTo(5)...)
		m.wantDeadLetters(0)
	})
}

// A line that needs pages keeps its order, also through a deployment, and leaves nothing behind (exclusive/O5, O7).
func TestOrdered_RunsALongLine(t *testing.T) {
	inMarket(t, false, func(m *market) {
		m.start(2)
		m.burst(1, 0, 149)
		time.Sleep(2 * time.Second)
		m.stopAll()
		m.start(2)
		m.want(time.Minute, 1, upTo(149)...)
		pages := func(operation string) int {
			return m.count(0, func(e control.Event) bool { return strings.HasPrefix(e.Key, "~line:") && e.Operation == operation })
		}
		if pages("upsert") == 0 || pages("delete") == 0 || m.item("s0").ETag != "" {
			m.t.Errorf("%d pages were written and %d deleted, and the item is %+v", pages("upsert"), pages("delete"), m.item("s0"))
		}
	})
}

// A rejected, cancelled or expired change blocks nothing, and a resend gets the place of its original (exclusive/O6, O7, O10).
func TestOrdered_SkipsTasksThatHaveEnded(t *testing.T) {
	inMarket(t, false, func(m *market) {
		w := m.start(2)
		reject := func(l listing) error {
			return map[int]error{4: oneeffect.Permanent(errors.New("refused"))}[l.N]
		}
		m.fail(func(listing) error { return oneeffect.RetryAfter(20*time.Second, nil) })
		var messages []*azservicebus.Message
		for _, n := range []int{0, 1, 2, 3, 4, 5, 5, 3} {
			messages = append(messages, m.message(listing{"s0", n}))
		}
		messages[1].TimeToLive = new(5 * time.Second)
		m.send(messages...)
		time.Sleep(10 * time.Second)
		m.Must(w.Cancel(m.Context(), oneeffect.Ref{Key: "s0-2", MessageType: "list"}))
		m.fail(reject)
		m.want(5*time.Minute, 1, 0, 3, 5)
	})
}

// A cancelled waiter that was sent twice does not leave its key idle (exclusive/O6, O7).
func TestOrdered_PassesACancelledResendAtOnce(t *testing.T) {
	inMarket(t, false, func(m *market) {
		const sellers = 10
		w := m.start(3)
		m.fail(func(listing) error { return oneeffect.RetryAfter(5*time.Second, nil) })
		m.burst(sellers, 0, 5)
		m.burst(sellers, 0, 5)
		time.Sleep(2 * time.Second)
		for seller := range sellers {
			m.Must(w.Cancel(m.Context(), oneeffect.Ref{Key: fmt.Sprint("s", seller, "-2"), MessageType: "list"}))
		}
		m.fail(nil)
		m.want(40*time.Second, sellers, 0, 1, 3, 4, 5)
	})
}

// A message that leaves the source without a claim holds up nothing (exclusive/O2, O3, O5, O6).
func TestOrdered_SkipsAMessageThatAnotherConsumerHasTaken(t *testing.T) {
	inMarket(t, false, func(m *market) {
		m.burst(1, 0, 2)
		other, err := m.bus.NewReceiverForQueue("in", nil)
		m.Must(err)
		first, err := other.ReceiveMessages(m.Context(), 1, nil)
		m.Must(err)
		m.start(1)
		m.want(5*time.Second, 0)
		m.Must(other.DeadLetterMessage(m.Context(), first[0], nil))
		m.want(10*time.Second, 1, 1, 2)
	})
}

// A resend that arrives while its original is locked elsewhere runs in that one's place (exclusive/O7).
func TestOrdered_GivesAResendThePlaceOfItsOriginal(t *testing.T) {
	inMarket(t, false, func(m *market) {
		m.burst(1, 0, 2)
		other, err := m.bus.NewReceiverForQueue("in", nil)
		m.Must(err)
		_, err = other.ReceiveMessages(m.Context(), 1, nil)
		m.Must(err)
		m.start(1)
		m.want(3*time.Second, 0)
		m.burst(1, 0, 0)
		m.want(10*time.Second, 1, 0, 1, 2)
	})
}

// A key function that panics fails only its own message, on whichever worker peeks at it.
func TestOrdered_SurvivesAPanicOnAnotherWorkersMessage(t *testing.T) {
	inMarket(t, false, func(m *market) {
		m.configure = func(c *oneeffect.Config) {
			c.Key, c.KeyFunc = "", func(message oneeffect.Message) (string, error) {
				if message.MessageID == "bad-0" {
					panic("no key")
				}
				return message.MessageID, nil
			}
		}
		m.start(3)
		m.send(m.message(listing{"panic", 0}), m.message(listing{"bad", 0}))
		m.burst(4, 0, 3)
		m.want(5*time.Second, 4, upTo(3)...)
		m.wantDeadLetters(2)
	})
}

// Starts are ordered, also on a subscription's retry queue.
func TestOrdered_KeepsTheOrderOfStarts(t *testing.T) {
	inEachMarket(t, func(m *market) {
		w := m.start(3)
		m.pauseList(true)
		for n := range 8 {
			l := listing{"s0", n}
			_, err := w.Start(m.Context(), oneeffect.Start{Type: "list", Key: l.id(), Payload: l})
			m.Must(err)
		}
		time.Sleep(5 * time.Second)
		m.pauseList(false)
		m.want(10*time.Minute, 1, upTo(7)...)
	})
}

// A task that has its key to itself makes the requests of an exclusive one, although other workers have run that key before.
func TestOrdered_UncontendedTaskMakesFourRequests(t *testing.T) {
	inMarket(t, false, func(m *market) {
		m.start(3)
		started := m.Hub.Last()
		for n := range 4 {
			m.burst(5, n, n)
			time.Sleep(time.Second)
		}
		m.want(time.Second, 5, upTo(3)...)
		requests := m.count(started, func(e control.Event) bool {
			return e.Service == "cosmos" && e.Kind == "request" && e.Key != "" && (e.Key[0] != '~' || strings.HasPrefix(e.Key, "~exclusive:")) && strings.HasPrefix(e.Client, "worker")
		})
		if requests != 4*20 {
			m.t.Errorf("20 tasks made %d requests", requests)
		}
	})
}

// A starting worker begins at the floor (exclusive/O12).
func TestOrdered_StartingWorkerSkipsScheduledMessages(t *testing.T) {
	inMarket(t, false, func(m *market) {
		const scheduled = 300
		m.start(1)
		var later []*azservicebus.Message
		for n := range scheduled {
			message := m.message(listing{"later", n})
			message.ScheduledEnqueueTime = new(time.Now().Add(time.Hour))
			later = append(later, message)
		}
		m.send(later...)
		m.burst(1, 0, 0)
		m.want(5*time.Second, 1, 0)
		time.Sleep(5 * time.Second)
		m.stopAll()
		before := m.ServiceBus.CreditsSpent()
		m.start(3)
		m.burst(1, 1, 5)
		m.want(time.Second, 1, upTo(5)...)
		if spent := m.ServiceBus.CreditsSpent() - before; spent > scheduled/3 {
			m.t.Errorf("three workers spent %d credits on five tasks", spent)
		}
	})
}

// Neither a running worker nor the stored floor takes the low numbers of a recreated queue for old ones (exclusive/O12).
func TestOrdered_StartsAgainOnARecreatedQueue(t *testing.T) {
	inMarket(t, false, func(m *market) {
		m.start(2)
		m.pauseList(true)
		m.burst(6, 0, 9) // their copies make the floor worth storing
		time.Sleep(20 * time.Second)
		m.pauseList(false)
		m.want(10*time.Minute, 6, upTo(9)...)
		var config servicebus.Config
		config.Namespace.Queues = []broker.QueueConfig{{Name: "in"}}
		m.RestartServiceBus(config)
		m.bus = m.ServiceBusSDK("producer")
		time.Sleep(time.Minute)
		m.start(1)
		m.burst(6, 10, 15)
		m.want(time.Minute, 6, upTo(15)...)
	})
}

// Workers that drain a backlog leave half of the credits to others (exclusive/O9).
func TestOrdered_LeavesHalfOfTheCredits(t *testing.T) {
	const tasks, workers = 300, 8
	for name, before := range map[string]int{"running workers": workers, "starting workers": 0} {
		t.Run(name, func(t *testing.T) {
			inMarket(t, false, func(m *market) {
				m.start(before)
				peak := m.watchPeeks()
				m.burst(tasks, 0, 0)
				m.start(workers - before)
				if m.want(time.Minute, tasks, 0); peak() > servicebus.StandardCredits/2 || peak() == 0 {
					m.t.Errorf("the workers spent %d credits on peeks in a second", peak())
				}
			})
		})
	}
}

// watchPeeks returns a function that reports the most credits so far that were spent in one second, except on sends and receives.
func (m *market) watchPeeks() (peak func() int64) {
	var most atomic.Int64
	spent, last := m.ServiceBus.CreditsSpent(), m.Hub.Last()
	m.Go(func(ctx context.Context) error {
		for time.Sleep(time.Second - time.Nanosecond); ctx.Err() == nil; time.Sleep(time.Second) {
			moved := m.count(last, func(e control.Event) bool { return e.Kind == "enqueued" || e.Kind == "delivered" })
			most.Store(max(most.Load(), int64(m.ServiceBus.CreditsSpent()-spent-moved)))
			spent, last = m.ServiceBus.CreditsSpent(), m.Hub.Last()
		}
		return nil
	})
	return most.Load
}

// A dead letter that has lost its place does not run when another tool resubmits it (exclusive/O11).
func TestOrdered_RejectsAResubmitThatCouldOverwrite(t *testing.T) {
	for name, lose := range map[string]func(*market){
		"DownstreamRejected": func(m *market) {
			m.start(1)
			m.fail(func(listing) error { return oneeffect.Permanent(errors.New("refused")) })
			m.burst(1, 0, 0)
		},
		"TTLExpiredException": func(m *market) {
			first := m.message(listing{"s0", 0})
			first.TimeToLive = new(time.Second)
			m.send(first)
			time.Sleep(time.Minute)
			m.start(1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inMarket(t, false, func(m *market) {
				lose(m)
				time.Sleep(time.Second)
				m.fail(nil)
				m.burst(1, 1, 1)
				m.want(time.Second, 1, 1)
				m.resubmit()
				letter := m.resubmit()
				if m.want(time.Second, 1, 1); *letter.DeadLetterReason != name || !prose.Names(*letter.DeadLetterErrorDescription, "--out-of-order") {
					m.t.Errorf("got the dead letter %s: %s", *letter.DeadLetterReason, *letter.DeadLetterErrorDescription)
				}
			})
		})
	}
}

// A worker exits on a partitioned source, even if it cannot read the source's settings.
func TestOrdered_RefusesAPartitionedQueue(t *testing.T) {
	inMarket(t, false, func(m *market) {
		m.configure = func(c *oneeffect.Config) { c.Queue = "split" }
		sender, err := m.bus.NewSender("split", nil)
		m.Must(err)
		for n := range 3 {
			m.Must(sender.SendMessage(m.Context(), m.message(listing{"s0", n}), nil))
		}
		w, _ := m.newWorker()
		ctx, cancel := context.WithTimeout(m.Context(), time.Minute)
		defer cancel()
		if err := w.Run(ctx); !prose.Names(fmt.Sprint(err), "split | partitioned | WithOrdered") {
			m.t.Errorf("got %v", err)
		}
		m.want(time.Second, 0)
	})
}

// Every attempt gets the first message's time, also if a resend makes it.
func TestMessage_EnqueuedAtIsTheSameInEveryAttempt(t *testing.T) {
	inMarket(t, false, func(m *market) {
		m.start(1)
		m.fail(func(listing) error { return oneeffect.RetryAfter(10*time.Second, nil) })
		sent := time.Now()
		m.burst(1, 0, 0)
		for range 6 {
			time.Sleep(7 * time.Second)
			m.burst(1, 0, 0)
		}
		m.fail(nil)
		m.want(time.Minute, 1, 0)
		m.stopAll()
		got := m.enqueued[listing{"s0", 0}]
		if len(got) < 3 || slices.ContainsFunc(got, func(at time.Time) bool { return at.Sub(sent).Abs() > time.Millisecond }) {
			m.t.Errorf("got %v, want %v several times", got, sent)
		}
	})
}
