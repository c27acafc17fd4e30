package library_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

type (
	amqpBody = azservicebus.AMQPAnnotatedMessageBody
	parcel   struct {
		City string `json:"city"`
	}
)

func dataBody(data string) amqpBody { return amqpBody{Data: [][]byte{[]byte(data)}} }

// bodiesOf returns the payload {"city":city} in every supported body encoding.
func bodiesOf(city string) []amqpBody {
	text := `{"city":"` + city + `"}`
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, _ = w.Write([]byte("\ufeff" + text))
	_ = w.Close()
	return []amqpBody{
		{Value: text},
		{Value: map[string]any{"city": city}},
		{Value: strconv.Quote(text)},
		{Value: compressed.Bytes()},
		dataBody("@\x06string\x083http://schemas.microsoft.com/2003/10/Serialization/\x99" + string([]byte{byte(len(text))}) + text),
	}
}

// parcels is a fixture with a worker on an existing queue, and a downstream that fails each task's first request.
type parcels struct {
	*fixture.Fixture
	bus *azservicebus.Client

	mu             sync.Mutex
	tried, shipped []string // bodies of the requests that got a 503, and of those that succeeded
}

func (p *parcels) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	p.mu.Lock()
	defer p.mu.Unlock()
	w := httptest.NewRecorder()
	if request := strings.TrimSpace(string(body)); slices.Contains(p.tried, request) {
		p.shipped = append(p.shipped, request)
	} else {
		p.tried, w.Code = append(p.tried, request), http.StatusServiceUnavailable
	}
	return w.Result(), err
}

// send sends each body in a message whose content type wrongly declares the charset ISO-8859-1. After each message it
// waits a minute, so that the worker has time to retry the task's first request, which the downstream fails.
func (p *parcels) send(bodies ...amqpBody) {
	sender, err := p.bus.NewSender("parcels", nil)
	p.Must(err)
	for _, body := range bodies {
		p.Must(sender.SendAMQPAnnotatedMessage(p.Context(), &azservicebus.AMQPAnnotatedMessage{
			Body: body, ApplicationProperties: map[string]any{"id": "7"},
			Properties: &azservicebus.AMQPAnnotatedMessageProperties{ContentType: new("application/json; charset=iso-8859-1")},
		}, nil))
		time.Sleep(time.Minute)
	}
}

func (p *parcels) want(t *testing.T, deadLetters int, shipped ...string) []*azservicebus.ReceivedMessage {
	t.Helper()
	receiver, err := p.bus.NewReceiverForQueue("parcels", &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter})
	p.Must(err)
	dead, err := receiver.PeekMessages(p.Context(), 100, nil)
	p.Must(err)
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(dead) != deadLetters || !slices.Equal(p.shipped, shipped) {
		t.Fatalf("%d dead letters and the requests %q, want %d and %q", len(dead), p.shipped, deadLetters, shipped)
	}
	return dead
}

// withParcels runs test with a worker. If register is nil, the worker uses a YAML handler.
func withParcels(t *testing.T, key string, register func(*oneeffect.Worker), test func(*testing.T, *parcels)) {
	namespace := broker.Config{Queues: []broker.QueueConfig{{Name: "parcels"}}}
	fixture.Run(t, fixture.Options{ServiceBus: servicebus.Config{Namespace: namespace}}, func(t *testing.T, f *fixture.Fixture) {
		p := &parcels{Fixture: f, bus: f.ServiceBusSDK("producer")}
		var at process.Settings
		deps := services.Connect(f, &at, "worker")
		cfg := oneeffect.Config{
			ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
			ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport, HTTPTransport: p, Logger: deps.Log,
			Queue: "parcels", Format: oneeffect.FormatJSON, Key: key, Type: "ship",
		}
		if register == nil {
			cfg.HandlersYAML = []byte("- type: ship\n  request: { url: https://carrier.example/parcels }\n  idempotency: { honoured: true, window: 24h }\n")
			register = func(*oneeffect.Worker) {}
		}
		w := oneeffect.NewWorker(cfg)
		register(w)
		f.Go(w.Run)
		test(t, p)
	})
}

func ship[P any](w *oneeffect.Worker) {
	oneeffect.Handle(w, "ship", oneeffect.Idempotent(24*time.Hour), func(ctx context.Context, t oneeffect.Task[P]) (any, error) {
		return oneeffect.PostJSON[any](ctx, t, "https://carrier.example/parcels", t.Payload)
	})
}

func TestBodies_EveryFormIsOneMessage(t *testing.T) {
	for name, register := range map[string]func(*oneeffect.Worker){"Go": ship[parcel], "YAML": nil} {
		t.Run(name, func(t *testing.T) {
			withParcels(t, ".body.city", register, func(t *testing.T, p *parcels) {
				var want []string
				for i := range bodiesOf("") {
					city := fmt.Sprint("Zürich ", i)
					p.send(bodiesOf(city)[i]) // this message runs the task, with one retry; the next is a duplicate
					p.send(bodiesOf(city)[(i+1)%len(bodiesOf(""))])
					want = append(want, `{"city":"`+city+`"}`)
				}
				p.want(t, 0, want...)
			})
		})
	}
}

func TestBodies_ListsAndValuesWithoutJSON(t *testing.T) {
	withParcels(t, ".body[0]", nil, func(t *testing.T, p *parcels) {
		p.send(amqpBody{Sequence: [][]any{{int64(1), "é"}, {nil}}}, amqpBody{Value: []any{int32(1), "é", nil}}, amqpBody{Value: []any{math.NaN()}})
		if dead := p.want(t, 1, `[1,"é",null]`); !strings.Contains(*dead[0].DeadLetterErrorDescription, "contains NaN") {
			t.Errorf("description = %s", *dead[0].DeadLetterErrorDescription)
		}
	})
}

func TestBodies_QuotedPayloadThatTheKeyDoesNotRead(t *testing.T) {
	const object = `{"city":"Graz"}`
	for name, test := range map[string]struct {
		register func(*oneeffect.Worker)
		request  string
		warnings int
	}{
		"struct":  {ship[parcel], object, 0},
		"pointer": {ship[*parcel], object, 0},
		"string":  {ship[string], strconv.Quote(object), 1},
		"any":     {ship[any], strconv.Quote(object), 1},
		"YAML":    {nil, strconv.Quote(object), 1},
	} {
		t.Run(name, func(t *testing.T) {
			withParcels(t, ".properties.id", test.register, func(t *testing.T, p *parcels) {
				p.send(dataBody(strconv.Quote(object)))
				p.want(t, 0, test.request)
				if n := p.Log.Count("receives it as a string"); n != test.warnings {
					t.Errorf("%d warnings, want %d", n, test.warnings)
				}
			})
		})
	}
}

func TestBodies_ObjectAndItsStringAreOneMessage(t *testing.T) {
	const object = `{"city":"Graz","n":9007199254740993}`
	forms := []amqpBody{dataBody(object), dataBody(strconv.Quote(object))}
	for first := range forms {
		withParcels(t, ".properties.id", ship[parcel], func(t *testing.T, p *parcels) {
			p.send(forms[first], forms[1-first])
			p.want(t, 0, `{"city":"Graz"}`)
			p.send(dataBody(strconv.Quote(strings.Replace(object, "993", "992", 1))))
			p.want(t, 1, `{"city":"Graz"}`)
		})
	}
}

// A message's charset applies only to a data section. Release 0.2.0 also applied it to an AMQP string body, and so
// could create a claim for garbled text. The same message must still count as a duplicate of that claim. The test
// creates such a claim by first sending the same bytes as a data section.
func TestBodies_MisreadStringStaysADuplicate(t *testing.T) {
	const text = `{"city":"Zürich"}`
	for _, key := range []string{".body.city", ".properties.id"} {
		withParcels(t, key, ship[parcel], func(t *testing.T, p *parcels) {
			p.send(dataBody(text), amqpBody{Value: text})
			p.want(t, 0, `{"city":"ZÃ¼rich"}`)
		})
	}
}

func TestBodies_ProjectionAppliesEveryFormOnce(t *testing.T) {
	var counts *oneeffect.States[int]
	withParcels(t, "", func(w *oneeffect.Worker) {
		counts = oneeffect.Project(w, oneeffect.Projection[parcel]{
			Type: "ship", Container: "counts", PartitionKeyPath: "/name", CreateContainer: true,
			PartitionKey: func(parcel) string { return "all" }, EventKey: func(e parcel) string { return e.City },
		}, func(n int, _ parcel) (int, error) { return n + 1, nil })
	}, func(t *testing.T, p *parcels) {
		p.send(bodiesOf("Zürich")...)
		// p.send declares the wrong charset, so the first body, a data section, gets the garbled key "MalmÃ¶". The
		// second body, an AMQP string, gets the correct key. It must still count as a duplicate, because its former key
		// (the one that release 0.2.0 derives) is also "MalmÃ¶".
		p.send(dataBody(`{"city":"Malmö"}`), amqpBody{Value: `{"city":"Malmö"}`})
		p.want(t, 0)
		if n, _, err := counts.Get(t.Context(), "all"); n != 2 || err != nil {
			t.Errorf("%d events were applied, want 2: %v", n, err)
		}
	})
}
