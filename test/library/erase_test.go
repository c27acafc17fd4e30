package library_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/emulator/control"
	"oneeffect/emulator/inprocess"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// The guests' names are their tasks' keys. The tests erase ada's task.
const ada, grace = "lovelace", "hopper"

// The sources of a hotel.
const (
	hotelTasks        = "tasks"
	hotelQueue        = "bookings"
	hotelSubscription = "events/subscriptions/hotel"
)

type stay struct {
	Guest, Notes string
	Continued    bool
}

// hotel runs a workflow that puts its guest's name everywhere it can.
type hotel struct {
	*fixture.Fixture
	t      *testing.T
	source string
	cfg    oneeffect.Config
	worker *oneeffect.Worker
	stop   func()
	api    *client.Client
	bus    *azservicebus.Client
	ids    map[string]string // execution ids by guest
	calls  atomic.Int32
}

func withHotel(t *testing.T, source string, test func(*hotel)) {
	o := fixture.Options{ServiceBus: fixture.Deployed(t)}
	n := &o.ServiceBus.Namespace
	n.Queues = append(n.Queues, broker.QueueConfig{Name: hotelQueue}, broker.QueueConfig{Name: "sessions", RequiresSession: true})
	n.Topics = append(n.Topics, broker.TopicConfig{Name: "events", Subscriptions: []broker.SubscriptionConfig{{Name: "hotel"}}})
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		var at process.Settings
		deps := services.Connect(f, &at, "hotel")
		h := &hotel{Fixture: f, t: t, source: source, bus: f.ServiceBusSDK("test"), ids: map[string]string{}, cfg: oneeffect.Config{
			ID: "hotel", Logger: deps.Log, ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
			ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
		}}
		switch c := &h.cfg; source {
		case hotelTasks:
			service, _ := services.StartOrchestrator(f, "orchestrator", func(*orchestratorsvc.Config, *process.Deps) {})
			transport := inprocess.Transport(service.Handler())
			f.OnClose(func() { transport.Close() })
			var err error
			h.api, err = client.New("http://127.0.0.1", client.Options{Transport: transport, Retry: func(int, error) (time.Duration, bool) { return 0, false }})
			f.Must(err)
		case hotelQueue:
			c.Queue, c.Format, c.Consumer, c.Key = source, oneeffect.FormatJSON, "hotel", ".messageId"
		default:
			c.Topic, c.Subscription, c.RetryQueue, c.Format, c.Consumer = "events", "hotel", hotelQueue, oneeffect.FormatJSON, "hotel"
			c.KeyFunc = func(m oneeffect.Message) (string, error) { return m.MessageID, nil }
		}
		h.start()
		test(h)
	})
}

func (h *hotel) start() {
	h.Deploying(h.cfg.Consumer, string(h.cfg.Format), h.cfg.Key, h.cfg.TypeFrom)
	h.worker = oneeffect.NewWorker(h.cfg)
	oneeffect.HandleWorkflow(h.worker, "stay", h.book)
	h.stop = h.Go(h.worker.Run)
	time.Sleep(time.Second)
}

func (h *hotel) book(wf *oneeffect.Workflow[stay]) (string, error) {
	guest := wf.Payload.Guest
	if !wf.Payload.Continued {
		return "", wf.Continue(stay{Guest: guest, Continued: true})
	}
	_, err := oneeffect.RunStep(wf, "greet-"+guest, oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[stay]) ([]string, error) {
		h.calls.Add(1)
		return []string{strings.Repeat(guest, 3000)}, nil // large enough for an item of its own
	})
	if answer, _ := oneeffect.WaitForSignal[string](wf, "answer", 100*24*time.Hour); strings.HasPrefix(answer, "fails") {
		return "", errors.New("no room for " + guest)
	}
	return "the room of " + guest, err
}

func stayOf(guest string) json.RawMessage {
	return fmt.Appendf(nil, `{"Guest":%q,"Notes":%q,"price":10.50}`, guest, strings.Repeat("n ", 5000))
}

func (h *hotel) submit(key string, payload json.RawMessage) {
	if h.api != nil {
		e, err := h.api.Submit(h.Context(), client.Submission{Type: "stay", Payload: payload, IdempotencyKey: key})
		h.Must(err)
		h.ids[key] = e.ExecutionID
	} else {
		h.send(&azservicebus.Message{MessageID: &key, Subject: new("stay"), Body: payload})
	}
	time.Sleep(5 * time.Second)
}

func (h *hotel) send(m *azservicebus.Message) {
	entity, _, _ := strings.Cut(h.source, "/")
	sender, err := h.bus.NewSender(entity, nil)
	h.Must(err)
	h.Must(sender.SendMessage(h.Context(), m, nil))
}

// end ends a waiting task: it "completes", "fails" or "is cancelled".
func (h *hotel) end(guest, how string) {
	var err error
	switch value := how + " " + guest; {
	case how == "is cancelled" && h.api != nil:
		_, err = h.api.Cancel(h.Context(), h.ids[guest], value)
	case how == "is cancelled":
		err = h.worker.Cancel(h.Context(), oneeffect.Ref{Key: guest, MessageType: "stay"})
	case h.api != nil:
		_, err = h.api.Signal(h.Context(), h.ids[guest], client.Signal{Name: "answer", Value: value})
	default:
		err = h.worker.Signal(h.Context(), oneeffect.Signal{Key: guest, MessageType: "stay", Name: "answer", Value: value})
	}
	h.Must(err)
	time.Sleep(time.Second)
}

// giveUp checks that a task which has failed half done cannot be erased, and cancels it. It leaves any other task.
func (h *hotel) giveUp(guest string) {
	h.t.Helper()
	cancel := func() error { return h.worker.Cancel(h.Context(), oneeffect.Ref{Key: guest, MessageType: "stay"}) }
	if h.api != nil {
		e, err := h.api.Get(h.Context(), h.ids[guest])
		if h.Must(err); e.Status != client.Failed {
			return
		}
		cancel = func() error {
			_, err := h.api.Cancel(h.Context(), e.ExecutionID, "given up", client.CancelOptions{IfMatch: e.Response.ETag})
			return err
		}
	} else if h.claim(guest).Status != claim.StatusFailed {
		return
	}
	before := len(h.search(guest))
	err := h.erase(guest)
	if rejected := errors.Is(err, oneeffect.ErrEraseRejected) || errors.Is(err, client.ErrNotPossible); !rejected || !strings.Contains(err.Error(), "cancel") || len(h.search(guest)) != before {
		h.t.Fatalf("the erase of a half-done task returns %v, and leaves %q of %d places", err, h.search(guest), before)
	}
	h.Must(cancel())
}

func (h *hotel) erase(guest string) error {
	if h.api == nil {
		return h.worker.Erase(h.Context(), oneeffect.Ref{Key: guest, MessageType: "stay"})
	}
	_, err := h.api.Erase(h.Context(), h.ids[guest], "request 311")
	return err
}

func (h *hotel) claim(guest string) *claim.Claim {
	id := h.ids[guest]
	if h.api == nil {
		id = decoder.ClaimID("hotel", "stay", guest)
	}
	stored, err := h.OpenCosmos("reader").Claims().Record(id).Read(h.Context())
	h.Must(err)
	return &stored.Claim
}

func (h *hotel) search(text string) []string {
	return h.Search(text, hotelTasks, hotelQueue, hotelSubscription, "task-events/subscriptions/orchestrator")
}

func (h *hotel) expectGone(text string) {
	h.t.Helper()
	for _, found := range h.search(text) {
		h.t.Errorf("%q remains in %s", text, found)
	}
}

// copies returns the timers and dead letters of a guest, as another tool would resubmit them.
func (h *hotel) copies(guest string) (all []*azservicebus.Message) {
	for _, queue := range []string{hotelTasks, hotelQueue} {
		for _, sub := range []azservicebus.SubQueue{0, azservicebus.SubQueueDeadLetter} {
			receiver, err := h.bus.NewReceiverForQueue(queue, &azservicebus.ReceiverOptions{SubQueue: sub})
			h.Must(err)
			page, err := receiver.PeekMessages(h.Context(), 100, nil)
			h.Must(err)
			for _, m := range page {
				if strings.Contains(string(m.Body), guest) {
					all = append(all, &azservicebus.Message{MessageID: new("again " + m.MessageID), Subject: m.Subject, Body: m.Body, ApplicationProperties: m.ApplicationProperties})
				}
			}
		}
	}
	return all
}

// After an erase, no item or message has the task's data, and no duplicate calls or restores it (claim/C35).
func TestErase_LeavesNothingOfTheTask(t *testing.T) {
	for _, source := range []string{hotelTasks, hotelQueue, hotelSubscription} {
		for _, how := range []string{"completes", "fails", "is cancelled"} {
			t.Run(source+" "+how, func(t *testing.T) {
				withHotel(t, source, func(h *hotel) {
					h.submit(ada, stayOf(ada))
					h.submit(grace, stayOf(grace))
					if err := h.erase(ada); !errors.Is(err, oneeffect.ErrTaskUnfinished) && !errors.Is(err, client.ErrNotPossible) {
						h.t.Errorf("the erase of a waiting task: %v", err)
					}
					h.end(ada, how)
					before, copies, others := h.claim(ada), h.copies(ada), len(h.search(grace))
					if len(copies) == 0 || others < 3 {
						h.t.Fatalf("the search finds only %d messages and %d places", len(copies), others)
					}
					h.giveUp(ada)
					logged := h.Log.String()
					h.Must(h.erase(ada))
					h.expectGone(ada)
					if source != hotelTasks && how != "completes" { // Worker.Erase warns once of a cancelled task with an effect
						warning := strings.TrimPrefix(h.Log.String(), logged)
						if strings.Count(warning, "\n") != 1 || !strings.Contains(warning, before.Effect()) || strings.Contains(warning, ada) {
							h.t.Errorf("want one warning with the effect %s and without the key, got %q", before.Effect(), warning)
						}
						logged += warning
					}

					h.submit(ada, stayOf(ada))
					for _, m := range copies {
						h.send(m)
					}
					time.Sleep(6 * time.Minute) // the reconciler runs
					h.expectGone(ada)
					if c := h.claim(ada); !c.Stopped() || c.Effect() != before.Effect() || c.TTL < before.TTL || c.Erasure.By == "" {
						h.t.Errorf("the claim was %+v, and is %+v", before, c)
					}
					if calls, left := h.calls.Load(), len(h.search(grace)); calls != 2 || left != others || h.Log.String() != logged {
						h.t.Errorf("%d calls; the other task is in %d of %d places; new warnings: %s", calls, left, others, h.Log.String()[len(logged):])
					}
				})
			})
		}
	}
}

func TestErase_RepeatFinishesAfterAnyFailedRequest(t *testing.T) {
	for source, eraser := range map[string]string{hotelTasks: "orchestrator", hotelQueue: "hotel"} {
		withHotel(t, source, func(h *hotel) {
			for n, failed := 0, true; failed; n++ {
				guest := fmt.Sprint(ada, n)
				h.submit(guest, stayOf(guest))
				h.end(guest, "fails")
				h.giveUp(guest)
				rule := h.Arm(control.Rule{Match: control.Match{Service: "cosmos", Client: eraser}, Nth: n + 1, Do: "answer", Status: 403})
				failed = h.erase(guest) != nil
				h.Disarm(rule)
				h.Must(h.erase(guest))
				if !failed && n < 5 {
					h.t.Errorf("only %d requests were interrupted", n)
				}
			}
			h.expectGone(ada)
		})
	}
}

func TestErase_ReportsMessagesThatRemain(t *testing.T) {
	for _, source := range []string{hotelTasks, hotelQueue} {
		withHotel(t, source, func(h *hotel) {
			h.submit(ada, stayOf(ada))
			h.end(ada, "fails")
			h.giveUp(ada)
			rule := h.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "cancel-scheduled"}, Do: "answer", Condition: "amqp:unauthorized-access"})
			if err := h.erase(ada); err == nil || len(h.search(ada)) != 1 {
				h.t.Fatalf("with a timer that stays: %v, and %q", err, h.search(ada))
			}
			h.Disarm(rule)
			h.stop()
			h.send(h.copies(ada)[0])
			if err := h.erase(ada); err == nil || errors.Is(err, oneeffect.ErrEraseRejected) || !strings.Contains(err.Error(), "active") {
				h.t.Errorf("with an active message: %v", err)
			}
			h.start()
			h.Must(h.erase(ada))
			h.expectGone(ada)
		})
	}
}

func TestErase_SparesAnotherTaskWithTheSamePayload(t *testing.T) {
	for source, warnings := range map[string]int{hotelQueue: 0, hotelSubscription: 1} {
		withHotel(t, source, func(h *hotel) {
			h.submit(ada, stayOf("someone"))
			h.submit(grace, stayOf("someone"))
			h.end(ada, "completes")
			h.cfg.KeyFunc = nil // like taskctl, this process cannot run the workers' KeyFunc
			h.worker = oneeffect.NewWorker(h.cfg)
			h.Must(h.erase(ada))
			h.expectGone(ada)
			if timers, warned := len(h.copies("someone")), h.Log.Count("erased task may remain"); timers != 1 || warned != warnings {
				h.t.Errorf("%d timers and %d warnings, want 1 and %d", timers, warned, warnings)
			}
			if err := h.erase("unknown"); !errors.Is(err, oneeffect.ErrTaskNotFound) || !errors.Is(err, oneeffect.ErrEraseRejected) {
				h.t.Errorf("an unknown key: %v", err)
			}
		})
	}
}

func TestErase_WarnsThatItCannotPeekAtSessions(t *testing.T) {
	withHotel(t, hotelQueue, func(h *hotel) {
		h.cfg.Queue = "sessions"
		h.worker = oneeffect.NewWorker(h.cfg)
		h.end(ada, "is cancelled")
		h.Must(h.erase(ada))
		if h.expectGone(ada); h.Log.Count("erased task may remain", "requires sessions") != 1 {
			h.t.Error("no warning")
		}
	})
}

func TestErase_CoversAFanOutOrOneOfItsTasks(t *testing.T) {
	for _, how := range []string{"completes", "fails", "is cancelled"} {
		withHotel(t, hotelTasks, func(h *hotel) {
			s := client.Submission{ExecutionID: "group", IdempotencyKey: grace}
			guests := append(strings.Fields(strings.Repeat(grace+" ", 11)), ada) // the last results have their own document
			for _, guest := range guests {
				s.Tasks = append(s.Tasks, client.Task{Type: "stay", Payload: stayOf(guest)})
			}
			_, err := h.api.Submit(h.Context(), s)
			h.Must(err)
			time.Sleep(5 * time.Second)
			for i, guest := range guests {
				if h.ids[guest] = fmt.Sprint("group:", i); guest == grace {
					h.end(guest, "completes")
				}
			}
			if err := h.erase(grace); !errors.Is(err, client.ErrNotPossible) {
				h.t.Errorf("the erase of a running parent's child: %v", err)
			}
			h.end(ada, how)
			h.giveUp(ada)
			before, err := h.api.Get(h.Context(), "group")
			h.Must(errors.Join(err, h.erase(ada), h.erase(ada)))
			h.expectGone(ada)
			parent, err := h.api.Get(h.Context(), "group")
			if n := strings.Count(string(parent.Response.Body), `"price":10.50`); err != nil || n != 11 || parent.Status != before.Status {
				h.t.Errorf("the parent is %s with %d payloads: %v", parent.Status, n, err)
			}

			h.ids[grace] = "group"
			h.giveUp(grace)
			h.Must(errors.Join(h.erase(grace), h.erase(grace), h.erase(ada)))
			_, err = h.api.Submit(h.Context(), s)
			h.Must(err)
			time.Sleep(6 * time.Minute)
			h.expectGone(grace)
			parent, err = h.api.Get(h.Context(), "group")
			page, listErr := h.api.ListPage(h.Context(), client.ListOptions{Key: grace})
			if h.Must(errors.Join(err, listErr)); parent.Effect != before.Effect || h.calls.Load() != 12 || len(page.Executions) != 13 {
				h.t.Errorf("the effect %s became %s, with %d calls; the key finds %d executions", before.Effect, parent.Effect, h.calls.Load(), len(page.Executions))
			}
		})
	}
}

func TestErase_ReachesFormerClaims(t *testing.T) {
	for _, typeFrom := range []string{"none", `"t"`} {
		withRenewals(t, func(r *renewals) {
			r.startTwins(0, 0)
			w := r.deploy("t", typeFrom)
			r.Must(errors.Join(w.Cancel(r.Context(), order7), w.Erase(r.Context(), order7), w.Erase(r.Context(), order7)))
			for _, found := range append(r.Search(`"month"`, "in"), r.Search(`"7"`, "in")...) {
				r.t.Errorf("-type-from %s: %s", typeFrom, found)
			}
		})
	}
}

// A dead letter records the type that had no handler, and after a redelivery also that type's claim id. It belongs to
// the task of the type that it has now.
func TestErase_RemovesADeadLetterFromBeforeTypeFrom(t *testing.T) {
	withHotel(t, hotelQueue, func(h *hotel) {
		book := func(guest string) {
			h.send(&azservicebus.Message{MessageID: &guest, Subject: new("visit"), Body: stayOf(guest)})
			time.Sleep(5 * time.Second)
		}
		book(ada)
		book(grace)
		h.stop()
		book(ada)
		receiver, err := h.bus.NewReceiverForQueue(hotelQueue, nil)
		h.Must(err)
		locked, err := receiver.ReceiveMessages(h.Context(), 1, nil)
		h.Must(err)
		h.Must(receiver.AbandonMessage(h.Context(), locked[0], nil))
		h.start()
		h.stop()
		h.cfg.TypeFrom = `"stay"`
		h.start()
		book(ada)
		h.end(ada, "completes")
		if len(h.copies(ada)) < 2 {
			h.t.Fatal("the first two messages are not dead letters")
		}
		h.Must(h.erase(ada))
		if gone, spared := h.copies(ada), h.copies(grace); len(gone) != 0 || len(spared) != 1 {
			h.t.Errorf("%d messages of the erased task remain and %d of the other, want 0 and 1", len(gone), len(spared))
		}
	})
}

// The same dead letter stays while the task of its recorded type can still run.
func TestErase_SparesADeadLetterOfAnUnfinishedTask(t *testing.T) {
	withHotel(t, hotelQueue, func(h *hotel) {
		book := func() {
			h.send(&azservicebus.Message{MessageID: new(ada), Body: stayOf(ada)})
			time.Sleep(5 * time.Second)
		}
		deadLetters := func() int {
			receiver, err := h.bus.NewReceiverForQueue(hotelQueue, &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter})
			h.Must(err)
			page, err := receiver.PeekMessages(h.Context(), 100, nil)
			h.Must(err)
			return len(page)
		}
		h.stop()
		h.cfg.TypeFrom = `"visit"`
		h.start()
		book()
		h.stop()
		visits := oneeffect.NewWorker(h.cfg)
		oneeffect.HandleWorkflow(visits, "visit", h.book)
		stop := h.Go(visits.Run)
		book()
		stop()
		h.cfg.TypeFrom = `"stay"`
		h.start()
		book()
		h.end(ada, "completes")
		before := deadLetters()
		h.Must(h.erase(ada))
		if after := deadLetters(); h.calls.Load() != 2 || before != 1 || after != 1 {
			h.t.Errorf("%d tasks ran, with %d dead letters before the erase and %d after it, want 2, 1 and 1", h.calls.Load(), before, after)
		}
	})
}
