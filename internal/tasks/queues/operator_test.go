package queues_test

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/receipt"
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

// carrier is a fake downstream. It rejects every call, except that a payload with "lost" has an unknown outcome.
type carrier struct {
	mu    sync.Mutex
	calls map[string]int // by payload
}

func (c *carrier) handler() *handler.Handler {
	step := handler.Step{Idempotent: true, KeyWindow: 30 * 24 * time.Hour, Route: handler.Route{Form: handler.Bare}, Call: c.call}
	return &handler.Handler{Type: "ship", Steps: []handler.Step{step}, Retry: handler.RetryPolicy{Attempts: 1}}
}

func (c *carrier) call(_ context.Context, call handler.Call) handler.Outcome {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls[string(call.Payload)]++; bytes.Contains(call.Payload, []byte("lost")) {
		return handler.Outcome{Kind: handler.Unknown, Report: handler.Report{Description: "no response"}}
	}
	return handler.Outcome{Kind: handler.NotApplied, Report: handler.Report{Description: "no such address"}}
}

func (c *carrier) counts() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.calls)
}

// shop is the test fixture: a worker on an existing queue, and an Operator for that queue.
type shop struct {
	*fixture.Fixture
	t       *testing.T
	op      *queues.Source
	db      *cosmos.Database
	carrier *carrier
	sdk     *azservicebus.Client
	options fixture.Options

	startWorker, stopWorker func()
}

// inShop runs a test on the queue "orders", or on a subscription that forwards its dead letters.
func inShop(t *testing.T, forwarding bool, test func(*testing.T, *shop)) {
	var o fixture.Options
	o.ServiceBus.Namespace = broker.Config{
		Queues: []broker.QueueConfig{{Name: "orders", DeadLetterExpired: true}, {Name: "errors", MaxDelivery: 5}, {Name: "other", ForwardDeadLettersTo: "errors"}},
		Topics: []broker.TopicConfig{{Name: "shop", Subscriptions: []broker.SubscriptionConfig{{Name: "shipping", DeadLetterExpired: true, ForwardDeadLettersTo: "errors"}}}},
	}
	source := decoder.Source{Queue: "orders"}
	if forwarding {
		source = decoder.Source{Topic: "shop", Subscription: "shipping", RetryQueue: "orders"}
	}
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		s := &shop{Fixture: f, t: t, carrier: &carrier{calls: map[string]int{}}, sdk: f.ServiceBusSDK("producer"), options: o}
		configure := func(c *workersvc.Config, _ *process.Deps) {
			c.Topic, c.Subscription, c.RetryQueue = source.Topic, source.Subscription, source.RetryQueue
			c.Format, c.Key, c.HandlersFile = "json", ".body.id", ""
			c.Queue, c.EventsTopic = source.Queue, ""
			c.Handlers = []*handler.Handler{s.carrier.handler()}
			c.Projections = []decoder.Projection{{
				Type: "count", Container: "stock", PartitionKeyPath: "/sku", CreateContainer: true,
				Event: func(jsontext.Value) (receipt.Event, error) {
					return receipt.Event{Entity: "sku", Effect: func(jsontext.Value) (jsontext.Value, error) { return nil, errors.New("negative") }}, nil
				},
			}}
		}
		s.startWorker = func() { _, s.stopWorker = services.StartWorker(f, "worker", configure) }
		s.startWorker()
		bus, err := servicebus.Dial(servicebus.Options{ConnectionString: fixture.ConnectionString, ApplicationID: "operator", NewConn: f.Dial, Management: f.Management()})
		f.Must(err)
		f.CloseClient(bus)
		s.db = f.OpenCosmos("operator")
		s.op = &queues.Source{From: source, Actor: "ada", Bus: bus, Claims: s.db.Claims(), Records: s.db.Finder(), Timeout: 5 * time.Second}
		time.Sleep(time.Second) // let the worker start
		test(t, s)
	})
}

func order(id string) *azservicebus.Message {
	return &azservicebus.Message{Subject: new("ship"), Body: fmt.Appendf(nil, `{"id":%q}`, id)}
}

// send sends the messages, and waits until the worker is idle again.
func (s *shop) send(to string, messages ...*azservicebus.Message) {
	sender, err := s.sdk.NewSender(to, nil)
	s.Must(err)
	for _, m := range messages {
		s.Must(sender.SendMessage(s.Context(), m, nil))
	}
	time.Sleep(time.Minute)
}

// list returns "key type reason" of each dead letter.
func (s *shop) list() (rows []string) {
	s.Must(s.op.Each(s.Context(), tasks.Selection{}, func(m deadletter.Message) error {
		rows = append(rows, strings.TrimSpace(m.Key()+" "+m.Type()+" "+m.Reason))
		return nil
	}))
	return rows
}

func (s *shop) wantProgress(want deadletter.Progress) func(deadletter.Progress, error) {
	return func(got deadletter.Progress, err error) {
		s.t.Helper()
		if got != want || err != nil {
			s.t.Fatalf("got %+v, %v; want %+v", got, err, want)
		}
	}
}

var fixed = deadletter.ReplayOptions{Reason: "fixed"}

func TestOperator_ReplaysEveryDeadLetterOnce(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		const orders, unreadable = 1050, 120
		messages := slices.Repeat([]*azservicebus.Message{{Body: []byte("garbage")}}, unreadable)
		for i := range orders {
			messages = append(messages, order(strconv.Itoa(i)))
		}
		s.send("orders", append(messages, order("0"))...) // a duplicate, many pages behind its original
		const total = orders + unreadable + 1

		paged := 0
		for cursor, first := "", true; first || cursor != ""; first = false {
			page, next, err := s.op.DeadLetters(t.Context(), deadletter.Filter{Type: "ship"}, cursor, 250)
			s.Must(err)
			paged, cursor = paged+len(page), next
		}
		groups, err := s.op.Groups(t.Context(), deadletter.Filter{})
		if err != nil || paged != orders+1 || groups.Total != total || len(groups.Groups) != 2 || groups.Groups[0].Count != orders+1 {
			t.Errorf("%d on the pages; groups %+v, %v", paged, groups, err)
		}

		reports := 0
		s.wantProgress(deadletter.Progress{Total: total, Done: orders + 1, Skipped: unreadable})(s.op.Replay(t.Context(), tasks.Action{
			Report: func(r tasks.Result, p deadletter.Progress) {
				if reports++; p.Total != total || p.Handled() != reports || r.Excluded != (r.Reason == message.InvalidMessage) {
					t.Fatalf("report %d: %+v, excluded: %v", reports, p, r.Excluded)
				}
				time.Sleep(time.Millisecond) // let the replayed task fail again before the bulk replay ends
			},
		}, fixed))
		time.Sleep(time.Minute)
		for payload, n := range s.carrier.counts() {
			if n != 2 {
				t.Errorf("%s was called %d times, want 2", payload, n)
			}
		}
		// The replay must have left no message locked, and exactly one new dead letter for each old one.
		s.wantProgress(deadletter.Progress{Total: total, Done: total})(s.op.Discard(t.Context(), tasks.Action{}))
		if left := s.list(); len(left) > 0 || len(s.carrier.counts()) != orders {
			t.Errorf("%d dead letters are left, and %d orders were called", len(left), len(s.carrier.counts()))
		}
	})
}

func TestOperator_InterruptRemovesWhatWasReplayed(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		s.send("orders", order("a"), order("b"), order("c"))
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		p, err := s.op.Replay(ctx, tasks.Action{Report: func(tasks.Result, deadletter.Progress) { interrupt() }}, fixed)
		if p.Done != 1 || !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "1 of 3") {
			t.Errorf("%+v, %v", p, err)
		}
		if _, err := s.op.Get(t.Context(), "1"); !errors.Is(err, tasks.ErrNoLetter) || tasks.KindOf(err) != tasks.NotFound {
			t.Errorf("the replayed dead letter: %v, want not found", err)
		}
	})
}

func TestOperator_RejectsTheIDOfAnotherMessage(t *testing.T) {
	var noted string
	inShop(t, false, func(t *testing.T, s *shop) {
		s.send("orders", order("a"))
		m, err := s.op.Get(t.Context(), "1")
		s.Must(err)
		noted = m.ID
		s.wantProgress(deadletter.Progress{Total: 1, Done: 1})(s.op.Discard(t.Context(), tasks.Action{Selection: tasks.Selection{IDs: []string{noted}}}))
	})
	inShop(t, false, func(t *testing.T, s *shop) { // the same queue, recreated
		s.send("orders", order("b"), order("c"))
		_, err := s.op.Get(t.Context(), noted)
		errs := []error{err}
		for _, selection := range []tasks.Selection{{IDs: []string{"2", noted}}, {Only: map[string]bool{"2": true, noted: true}}} {
			_, replayErr := s.op.Replay(t.Context(), tasks.Action{Selection: selection}, fixed)
			_, discardErr := s.op.Discard(t.Context(), tasks.Action{Selection: selection})
			errs = append(errs, replayErr, discardErr)
		}
		for i, err := range errs {
			if _, reused := errors.AsType[deadletter.ReusedError](err); !reused {
				t.Errorf("action %d with %s: %v", i, noted, err)
			}
		}
		if left := s.list(); len(left) != 2 {
			t.Errorf("left %q, want both", left)
		}
	})
}

func TestOperator_RemovesNothingFromARecreatedQueue(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		s.send("orders", order("a"))
		s.wantProgress(deadletter.Progress{Total: 1, Done: 1})(s.op.Replay(t.Context(), tasks.Action{Report: func(tasks.Result, deadletter.Progress) {
			s.RestartServiceBus(s.options.ServiceBus) // restart after the replay is sent, before its dead letter is removed
			s.send("orders", order("b"))
		}}, fixed))
		if m, err := s.op.Get(t.Context(), "1"); err != nil || m.Key() != "b" {
			t.Errorf("dead letter 1 has the key %q, %v; want b", m.Key(), err)
		}
	})
}

func TestOperator_ReportsWhatWasNotRemoved(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		s.send("orders", order("a"), order("b"))
		second, err := s.op.Get(t.Context(), "2")
		s.Must(err)
		s.Arm(control.Rule{Match: control.Match{Operation: "complete"}, Do: "answer", Condition: "com.microsoft:message-lock-lost"})
		p, err := s.op.Discard(t.Context(), tasks.Action{Selection: tasks.Selection{IDs: []string{"2"}}})
		removal, _ := errors.AsType[queues.RemovalError](err)
		if p.Failed != 1 || !slices.Equal(removal.IDs, []string{second.ID}) || strings.Contains(err.Error(), "not applied") {
			t.Errorf("%+v, %v", p, err)
		}
	})
}

func TestOperator_DryRunPredictsATooLargeReplay(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		large, fits := order("large"), order("fits")
		large.Body = fmt.Appendf(nil, `{"id":"large","p":%q}`, strings.Repeat("x", 261_950))
		fits.Body = fmt.Appendf(nil, `{"id":"fits","p":%q}`, strings.Repeat("x", 261_000))
		s.send("orders", large, fits)
		for _, dryRun := range []bool{true, false} {
			p, err := s.op.Replay(t.Context(), tasks.Action{DryRun: dryRun, Report: func(r tasks.Result, _ deadletter.Progress) {
				if errors.Is(r.Err, delivery.ErrTooLarge) != (r.Key == "large") || r.Excluded {
					t.Errorf("dry run %v: %s: %v", dryRun, r.Key, r.Err)
				}
			}}, fixed)
			if err != nil || p.Done != 1 || p.Handled() != 2 {
				t.Errorf("dry run %v: %+v, %v", dryRun, p, err)
			}
		}
	})
}

func TestOperator_RequiresExplicitSelection(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		late := order("late")
		late.TimeToLive = new(time.Second)
		s.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "create"}, Do: "delay", Delay: control.Duration(2 * time.Second)})
		s.send("orders", late, order("lost"))
		dryRun := func(f deadletter.Filter) tasks.Action {
			return tasks.Action{DryRun: true, Selection: tasks.Selection{Filter: f}}
		}
		for _, f := range []deadletter.Filter{{}, {Verdict: deadletter.Safe}} {
			a := dryRun(f)
			var excluded []string
			a.Report = func(r tasks.Result, _ deadletter.Progress) {
				if r.Excluded && r.Verdict == deadletter.Safe {
					excluded = append(excluded, r.Key)
				}
			}
			s.wantProgress(deadletter.Progress{Total: 2, Done: 1, Skipped: 1})(s.op.Replay(t.Context(), a, fixed))
			s.wantProgress(deadletter.Progress{Total: 2, Done: 1, Skipped: 1})(s.op.Discard(t.Context(), a))
			if !slices.Equal(excluded, []string{"late", "lost"}) {
				t.Errorf("%+v: the replay and the discard excluded %q", f, excluded)
			}
		}
		one := deadletter.Progress{Total: 1, Done: 1}
		s.wantProgress(one)(s.op.Replay(t.Context(), dryRun(deadletter.Filter{Reason: message.MessageExpired}), fixed))
		lost, err := s.op.Get(t.Context(), "2")
		s.Must(err)
		s.wantProgress(one)(s.op.Discard(t.Context(), dryRun(deadletter.Filter{Reason: lost.Reason})))

		byID := tasks.Action{Selection: tasks.Selection{IDs: []string{"2"}}, IfVersion: "earlier"}
		if _, err := s.op.Discard(t.Context(), byID); tasks.KindOf(err) != tasks.Changed {
			t.Errorf("with another version: %v", err)
		}
		byID.IfVersion = lost.Version()
		s.wantProgress(one)(s.op.Discard(t.Context(), byID))
	})
}

func TestOperator_ShowsKeyAndTypeWithoutAClaim(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		event, typo := order("7"), order("8")
		event.Subject, typo.Subject = new("count"), new(`sh"ip`)
		s.send("orders", event, typo)
		if got, want := s.list(), []string{"7 count ProjectionFailed", `8 sh"ip UnknownTaskType`}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestOperator_SharesAnErrorQueue(t *testing.T) {
	inShop(t, true, func(t *testing.T, s *shop) {
		s.send("other", order("foreign"))
		other, err := s.sdk.NewReceiverForQueue("other", nil)
		s.Must(err)
		received, err := other.ReceiveMessages(t.Context(), 1, nil)
		s.Must(err)
		s.Must(other.DeadLetterMessage(t.Context(), received[0], nil))
		s.send("shop", order("a"), order("b"), order("c"), order("d"))
		if got := s.list(); len(got) != 4 || slices.ContainsFunc(got, func(row string) bool { return strings.Contains(row, "foreign") }) {
			t.Fatalf("listed %q", got)
		}

		byID := func(id string) tasks.Action {
			return tasks.Action{Selection: tasks.Selection{IDs: []string{id}}}
		}
		one := deadletter.Progress{Total: 1, Done: 1}
		s.wantProgress(one)(s.op.Replay(t.Context(), tasks.Action{Selection: tasks.Selection{Limit: 1}}, fixed))
		time.Sleep(time.Second)
		s.wantProgress(one)(s.op.Discard(t.Context(), byID("3")))
		s.wantProgress(one)(s.op.Discard(t.Context(), byID("4")))
		// The message "foreign" is first in the error queue, so each removal above had to receive it, and raised its
		// delivery count. This removal must fail rather than bring that message to its MaxDeliveryCount.
		if p, err := s.op.Discard(t.Context(), byID("5")); p.Failed != 1 || !strings.Contains(fmt.Sprint(err), "MaxDeliveryCount of 5") {
			t.Errorf("%+v, %v", p, err)
		}
		if got := s.list(); len(got) != 2 {
			t.Errorf("listed %q, want the last one and the retry queue's", got)
		}
		shared, err := s.sdk.NewReceiverForQueue("errors", nil)
		s.Must(err)
		received, err = shared.ReceiveMessages(t.Context(), 1, nil)
		if err != nil || !bytes.Contains(received[0].Body, []byte("foreign")) {
			t.Errorf("the head of the error queue: %v, %v", received, err)
		}
	})
}
