package library_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
	"oneeffect/test/support/prose"
)

type parentFlow = oneeffect.Workflow[json.RawMessage]

// brood has the handlers of a parent "t" and of its children, and records their calls.
type brood struct {
	parent func(*parentFlow) (string, error)

	mu    sync.Mutex
	calls []string
}

// childList returns a child for each TYPE:PAYLOAD in specs.
func childList(specs string) (children []oneeffect.Child) {
	for i, spec := range strings.Fields(specs) {
		name, payload, _ := strings.Cut(spec, ":")
		children = append(children, oneeffect.Child{Name: fmt.Sprint("c", i), Type: name, Payload: payload})
	}
	return children
}

// gathers returns a workflow whose result has each child's value, or its effect in parentheses.
func gathers(children []oneeffect.Child) func(*parentFlow) (string, error) {
	return func(wf *parentFlow) (string, error) {
		var ends []string
		for _, r := range oneeffect.RunChildren[json.RawMessage](wf, "all", children) {
			if rejected, ok := errors.AsType[*oneeffect.StepError](r.Err); ok {
				r.Value = []byte("(" + rejected.Effect + ")")
			}
			ends = append(ends, fmt.Sprintf("%.20s", strings.Trim(string(r.Value), `"`)))
		}
		return fmt.Sprint(ends), nil
	}
}

// act records a call. It returns the order, unless that is "refuse" or "lose", and takes as long as a duration in it.
func (b *brood) act(order string) (string, error) {
	b.mu.Lock()
	b.calls = append(b.calls, order)
	b.mu.Unlock()
	if d, err := time.ParseDuration(order); err == nil {
		time.Sleep(d)
	}
	return order, map[string]error{"refuse": oneeffect.Permanent(errors.New("refused")), "lose": errors.New("no response")}[order]
}

func (b *brood) called() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Join(slices.Sorted(slices.Values(b.calls)), " ")
}

func (b *brood) handle(w *oneeffect.Worker) {
	type task = oneeffect.Task[string]
	once := oneeffect.AtMostOnce()
	first := func(context.Context, task) (string, error) { return b.act("first") }
	act := func(_ context.Context, t task) (string, error) { return b.act(t.Payload) }
	oneeffect.HandleWorkflow(w, "t", b.parent)
	oneeffect.Handle(w, "go", once, act)
	list := oneeffect.HandleSteps[string](w, "list")
	oneeffect.AddStep(list, "first", once, first)
	oneeffect.AddStep(list, "second", once, act)
	oneeffect.HandleWorkflow(w, "flow", func(wf *oneeffect.Workflow[string]) (string, error) {
		_, _ = oneeffect.RunStep(wf, "first", once, first)
		wf.Compensate("undo", once, func(context.Context, task) error {
			_, err := b.act("undo")
			return err
		})
		return oneeffect.RunStep(wf, "second", once, act)
	})
	oneeffect.HandleWorkflow(w, "sleep", func(wf *oneeffect.Workflow[string]) (string, error) {
		d, err := time.ParseDuration(wf.Payload)
		wf.Sleep("nap", d)
		return wf.Payload, err
	})
}

// household runs a brood on the queue "in" of a Standard namespace. The parent's key is "7".
type household struct {
	relayWorld
	brood
	claims *azcosmos.ContainerClient
	spans  *tracetest.SpanRecorder
}

var parentID = decoder.ClaimID("in", "t", "7")

func inHousehold(t *testing.T, test func(*household)) {
	t.Helper()
	o := fixture.Options{Standard: true}
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "in"}}
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		claims, err := f.CosmosSDK("test").NewContainer("oneeffect", "claims")
		f.Must(err)
		test(&household{relayWorld: relayWorld{Fixture: f, t: t, bus: f.ServiceBusSDK("test")}, claims: claims, spans: tracetest.NewSpanRecorder()})
	})
}

// deploy replaces the running worker.
func (h *household) deploy(parent func(*parentFlow) (string, error)) {
	h.parent = parent
	h.deployHandlers(h.handle)
}

// deployHandlers replaces the running worker by one with the given handlers.
func (h *household) deployHandlers(register func(*oneeffect.Worker)) {
	if h.stop != nil {
		h.stop()
	}
	h.workers++
	var at process.Settings
	deps := services.Connect(h.Fixture, &at, h.id())
	w := oneeffect.NewWorker(oneeffect.Config{
		ID: h.id(), Queue: "in", Format: oneeffect.FormatJSON, Key: ".messageId", Logger: h.Log.Logger(slog.LevelWarn),
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport, TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(h.spans)),
	})
	register(w)
	h.stop = h.Go(w.Run)
	time.Sleep(time.Second)
}

func (h *household) start(specs string) {
	h.deploy(gathers(childList(specs)))
	h.produce("7", "1")
}

func (h *household) read(id string) (c claim.Claim) {
	h.t.Helper()
	stored, err := h.OpenCosmos("reader").Claims().Record(id).Read(h.Context())
	h.Must(err)
	return stored.Claim
}

// expect lets time pass. It then checks the calls, the parent's result or reason for waiting, and the facts in the
// dead letters.
func (h *household) expect(after time.Duration, calls, state, dead string) {
	h.t.Helper()
	time.Sleep(after + time.Millisecond/3) // not at the instant of a poll
	synctest.Wait()
	c := h.read(parentID)
	got := cmp.Or(cmp.Or(c.Result, &claim.Result{}).Ref, cmp.Or(c.WaitingFor(), &claim.Waiting{}).Reason, string(c.Status))
	if letters := h.deadLetters(); h.called() != calls || got != state || (letters == "") != (dead == "") || dead != "" && !prose.Names(letters, dead) {
		h.t.Fatalf("calls %.200q, parent %.200q, dead letters %q; want %.200q, %.200q, %q", h.called(), got, letters, calls, state, dead)
	}
}

func (h *household) pause(paused bool) {
	h.Must(h.OpenCosmos("operator").Types().SetPause(h.Context(), typestate.Pause{Type: "go", Paused: paused}))
}

func (h *household) takeDeadLetter() *azservicebus.Message {
	receiver, err := h.bus.NewReceiverForQueue("in", &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter})
	h.Must(err)
	letters, err := receiver.ReceiveMessages(h.Context(), 1, nil)
	h.Must(err)
	h.Must(errors.Join(receiver.CompleteMessage(h.Context(), letters[0], nil), receiver.Close(h.Context())))
	return letters[0].Message()
}

// resubmit moves the oldest dead letter back to the queue with the given body, as another tool would.
func (h *household) resubmit(body string) {
	sender, err := h.bus.NewSender("in", nil)
	h.Must(err)
	m := h.takeDeadLetter()
	m.Body = []byte(body)
	h.Must(sender.SendMessage(h.Context(), m, nil))
}

// loseSleeper deletes the scheduled message of a child of the type "sleep".
func (h *household) loseSleeper() {
	sender, err := h.bus.NewSender("in", nil)
	h.Must(err)
	messages := h.peek("in", 0)
	i := slices.IndexFunc(messages, func(m *azservicebus.ReceivedMessage) bool { return *m.Subject == "sleep" })
	h.Must(sender.CancelScheduledMessages(h.Context(), []int64{*messages[i].SequenceNumber}, nil))
}

// finishedAt waits until a task has completed.
func (h *household) finishedAt(id string) time.Time {
	ctx, cancel := context.WithTimeout(h.Context(), 3*time.Hour)
	defer cancel()
	_, err := h.Hub.WaitEvent(ctx, h.Hub.Last(), func(e control.Event) bool { return e.Key == id && e.BodyStatus == string(claim.StatusCompleted) })
	h.Must(err)
	return time.Now()
}
