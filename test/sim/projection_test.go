package sim

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/projector"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/projectorsvc"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// libraryWorker creates a worker for the queue "orders" through the public Go API.
func (w *world) libraryWorker(id string, cfg oneeffect.Config) *oneeffect.Worker {
	var s process.Settings
	deps := w.connect(&s, id)
	cfg.ID, cfg.Queue, cfg.Logger = id, "orders", deps.Log
	cfg.ServiceBusConnectionString, cfg.ServiceBusDialer = s.ConnectionString, deps.Dial
	cfg.CosmosEndpoint, cfg.CosmosKey, cfg.CosmosTransport = s.Endpoint, s.CosmosKey, deps.CosmosTransport
	return oneeffect.NewWorker(cfg)
}

type posting struct {
	For, Account   string
	Cents, Version int64
}

type balance struct {
	Cents int64
	Note  string
}

var postings = oneeffect.Projection[posting]{
	Container: "balances", PartitionKeyPath: "/account", CreateContainer: true,
	PartitionKey: func(p posting) string { return p.Account }, EventKey: func(p posting) string { return p.For },
}

func applyPosting(b balance, p posting) (balance, error) {
	switch b.Cents += p.Cents; {
	case b.Cents < 0:
		return b, errors.New("insufficient funds")
	case p.For == "panic":
		panic("out of order")
	case p.For == "large":
		b.Note = strings.Repeat("x", decoder.MaxState)
	}
	return b, nil
}

func (w *world) project(id string, p oneeffect.Projection[posting]) *oneeffect.States[balance] {
	service := w.libraryWorker(id, oneeffect.Config{ClaimsContainer: "unused"})
	states := oneeffect.Project(service, p, applyPosting)
	w.run(service, nil)
	return states
}

func (p posting) message() *azservicebus.Message {
	return &azservicebus.Message{MessageID: new(claim.Nonce()), Body: fmt.Appendf(nil, `{"for":%q,"account":%q,"cents":%d,"version":%d}`, p.For, p.Account, p.Cents, p.Version)}
}

// book sends the events to the queue "orders" one at a time, and waits until each is settled.
func (w *world) book(all ...posting) {
	for _, p := range all {
		w.produce(ordersQueue, p.message())
		w.drain(ordersQueue)
	}
}

func wantBalance(t *testing.T, states *oneeffect.States[balance], cents int64) {
	t.Helper()
	if got, found, err := states.Get(t.Context(), "a"); err != nil || !found || got != (balance{Cents: cents}) {
		t.Errorf("got %d cents, found %t, %v; want %d", got.Cents, found, err, cents)
	}
}

func TestProject_EveryFormatCostsOneReadAndOneBatch(t *testing.T) {
	for format, key := range foreignFormats {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			service, p := w.libraryWorker("worker-1", oneeffect.Config{Format: format, Key: key}), postings
			p.EventKey, p.PartitionKey = nil, func(posting) string { return "a" }
			var states *oneeffect.States[balance]
			for messageType, cents := range map[string]int64{"Credit": 10, "Debit": -1} {
				p.Type = messageType
				states = oneeffect.Project(service, p, func(b balance, _ posting) (balance, error) { return balance{Cents: b.Cents + cents}, nil })
			}
			w.run(service, nil)
			w.produce(ordersQueue, foreign(format, "Credit", "1"), foreign(format, "Debit", "1"), foreign(format, "Credit", "1"))
			w.drain(ordersQueue)
			// The worker records each new message type in Cosmos DB once. Wait for that write, so that it is not
			// counted.
			time.Sleep(5 * time.Second)
			from := w.hub.Last()
			w.produce(ordersQueue, foreign(format, "Credit", "2"))
			w.drain(ordersQueue)
			var spent []string
			for _, e := range w.hub.Events(from) {
				if e.Service == "cosmos" && e.Kind == "request" {
					spent = append(spent, e.Operation)
				}
			}
			if !slices.Equal(spent, []string{"read", "batch"}) {
				t.Errorf("%s costs %q", format, spent)
			}
			wantBalance(t, states, 19)
		})
	}
}

func TestProject_FailureWritesNothing(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		states := w.project("worker-1", postings)
		w.book([]posting{{"1", "a", 5, 0}, {"2", "a", -6, 0}, {"panic", "a", 1, 0}, {"large", "a", 1, 0}, {"1", "a", 6, 0}, {"", "a", 1, 0}, {"3", "", 1, 0}}...)
		wantBalance(t, states, 5)
		letters := w.wantDead("orders", deadletter.Safe, deadletter.Safe, deadletter.Safe, deadletter.PayloadConflict, deadletter.Inert, deadletter.Inert)
		for i, want := range []string{"ProjectionFailed insufficient funds", "ProjectionFailed panic: out of order", "StateTooLarge the new state has", "ReceiptConflict", "EventKey is empty", "partition key is empty"} {
			if got := letters[i].Reason + " " + letters[i].Description; !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		w.book(posting{"4", "a", 2, 0})
		// The rejected event left no receipt, so its replay is applied.
		w.resubmit(ordersQueue, letters[0], deadletter.ReplayOptions{})
		w.drain(ordersQueue)
		wantBalance(t, states, 1)
	})
}

func TestProject_VersionRuleAndExactNumbers(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		p := postings
		p.Version = func(p posting) int64 { return p.Version }
		states := w.project("worker-1", p)
		w.book([]posting{{"2", "a", 1<<62 + 1, 2}, {"1", "a", 100, 1}, {"3", "a", 2, 3}, {"none", "a", 100, 0}}...)
		wantBalance(t, states, 1<<62+3)
		w.wantDead("orders", deadletter.Inert)
	})
}

func TestProject_CrashAroundTheBatch(t *testing.T) {
	for _, when := range []string{"before", "after"} {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			w.project("worker-1", postings)
			w.Arm(control.Rule{Name: "crash", Match: control.Match{Service: "cosmos", Operation: "batch", Client: "worker-1"}, When: when, Do: "hold", Nth: 1})
			w.produce(ordersQueue, posting{"1", "a", 5, 0}.message())
			w.until("the batch", reached("crash"))
			w.hub.Isolate("worker-1")
			states := w.project("worker-2", postings)
			w.drain(ordersQueue)
			w.hub.Rejoin("worker-1")
			time.Sleep(2 * time.Minute)
			wantBalance(t, states, 5)
		})
	}
}

func TestProject_ChecksItsContainer(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		p, service := postings, w.libraryWorker("worker-1", oneeffect.Config{ClaimsContainer: "unused"})
		p.CreateContainer = false
		oneeffect.Project(service, p, applyPosting)
		w.run(service, nil)
		time.Sleep(time.Second)
		if err := service.Ready(t.Context()); err == nil || !strings.Contains(err.Error(), `"balances"`) {
			t.Errorf("without the container: %v", err)
		}
		w.project("worker-2", postings)
		time.Sleep(15 * time.Second)
		if err := service.Ready(t.Context()); err != nil {
			t.Errorf("with the container: %v", err)
		}
		p.PartitionKeyPath, service = "/customer", w.libraryWorker("worker-3", oneeffect.Config{})
		oneeffect.Project(service, p, applyPosting)
		if err := service.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "has partition key /account") {
			t.Errorf("with another partition key: %v", err)
		}
	})
}

func TestStandalone_KeyFuncAndRawBytes(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		service := w.libraryWorker("worker-1", oneeffect.Config{
			Format: oneeffect.FormatRaw, Type: "store", KeyFunc: func(m oneeffect.Message) (string, error) { return hex.EncodeToString(m.Body[:1]), nil },
		})
		bodies := make(chan string, 2)
		oneeffect.Handle(service, "store", oneeffect.AtMostOnce(), func(_ context.Context, task oneeffect.Task[[]byte]) (string, error) {
			bodies <- string(task.Payload)
			return "", nil
		})
		w.run(service, nil)
		const body = "\xff\xfe\x00\x01"
		w.produce(ordersQueue, &azservicebus.Message{MessageID: new("1"), Body: []byte(body)}, &azservicebus.Message{MessageID: new("2"), Body: []byte(body)})
		w.drain(ordersQueue)
		if n := len(bodies); n != 1 || <-bodies != body {
			t.Errorf("want one call with the exact bytes, got %d calls", n)
		}
	})
}

// A reservation that arrives before its item's first stock count waits without occupying a slot (projector/P3). So the
// stock count is not stuck behind the reservations.
func TestProjector_WaitingEventsBlockNoOthers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.projector("projector-1")
		for version := range int64(20) {
			w.publish(fmt.Sprint("early-", version), reserve(10+version, 1))
		}
		sent := time.Now()
		w.publish("opening", opening)
		w.settledAs("opening", "completed")
		if waited := time.Since(sent); waited > time.Second {
			t.Errorf("the count waited %v behind the reservations that need it", waited)
		}
		w.settledAs("early-0", "completed")
	})
}

func TestProjector_Readiness(t *testing.T) {
	for flag, want := range map[string]int{"broker down": http.StatusOK, "-subscription": http.StatusServiceUnavailable, "-inventory-container": http.StatusServiceUnavailable} {
		inWorld(t, func(t *testing.T, w *world) {
			args, env, deps := w.commandLine("projector-1")
			if want == http.StatusOK {
				deps.Dial = func(context.Context) (net.Conn, error) { return nil, errors.New("the broker is down") }
			} else {
				args = append(args, flag, "misspelt")
			}
			const secret, body = "0123456789abcdef", `{"requestId":"r1","resource":"a","version":1,"state":{}}`
			cfg, err := projectorsvc.Parse(args, append(env, "WEBHOOK_SECRET_SHOP="+secret), io.Discard)
			if err != nil {
				t.Fatal(err)
			}
			service, err := projectorsvc.New(cfg, deps)
			if err != nil {
				t.Fatal(err)
			}
			w.run(service, nil)
			time.Sleep(time.Minute)
			probe, webhook := httptest.NewRecorder(), httptest.NewRecorder()
			service.Handler().ServeHTTP(probe, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/readyz", nil))
			if probe.Code != want || want != http.StatusOK && !strings.Contains(probe.Body.String(), "misspelt") {
				t.Errorf("%s: readiness is %d %s", flag, probe.Code, probe.Body)
			}
			probe = httptest.NewRecorder()
			service.Handler().ServeHTTP(probe, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/healthz", nil))
			if probe.Code != http.StatusServiceUnavailable || want == http.StatusOK && !strings.Contains(probe.Body.String(), "Service Bus") {
				t.Errorf("%s: health is %d %s", flag, probe.Code, probe.Body)
			}
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/webhooks/shop", strings.NewReader(body))
			r.Header.Set(projector.HeaderTimestamp, fmt.Sprint(time.Now().Unix()))
			r.Header.Set(projector.HeaderSignature, projector.Sign([]byte(secret), time.Now(), []byte(body)))
			if service.Handler().ServeHTTP(webhook, r); webhook.Code != http.StatusOK {
				t.Errorf("%s: the webhook got %d %s", flag, webhook.Code, webhook.Body)
			}
		})
	}
}
