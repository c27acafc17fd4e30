package library_test

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/wiring/process"
	"oneeffect/oneeffecttest"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// onFixture connects cfg to the emulators, for JSON messages whose key is their MessageId.
func onFixture(f *fixture.Fixture, cfg oneeffect.Config) oneeffect.Config {
	var at process.Settings
	deps := services.Connect(f, &at, "worker")
	cfg.ID, cfg.Format, cfg.Key, cfg.Logger = "worker", oneeffect.FormatJSON, ".messageId", f.Log.Logger(slog.LevelWarn)
	cfg.ServiceBusConnectionString, cfg.CosmosEndpoint, cfg.CosmosKey = at.ConnectionString, at.Endpoint, at.CosmosKey
	cfg.ServiceBusDialer, cfg.CosmosTransport = deps.Dial, deps.CosmosTransport
	return cfg
}

func twoQueues() (o fixture.Options) {
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "orders"}, {Name: "refunds"}}
	return o
}

func readQueue(f *fixture.Fixture, cfg oneeffect.Config, queue string) (stop func()) {
	cfg.Queue, cfg.Type = queue, "t"
	w := oneeffect.NewWorker(onFixture(f, cfg))
	oneeffect.Handle(w, "t", oneeffect.Idempotent(24*time.Hour), func(ctx context.Context, t oneeffect.Task[int]) (int, error) {
		return oneeffect.PostJSON[int](ctx, t, "https://api.example", t.Payload)
	})
	return f.Go(w.Run)
}

func freePorts(f *fixture.Fixture) (ports [3]string) {
	for i := range ports {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		f.Must(err)
		defer listener.Close()
		_, ports[i], _ = net.SplitHostPort(listener.Addr().String())
	}
	return ports
}

// awaitPage waits until a page on loopback, or the error of its request, matches a pattern.
func awaitPage(t *testing.T, portAndPath, pattern string) {
	t.Helper()
	var page []byte
	for want, start := regexp.MustCompile(pattern), time.Now(); !want.Match(page); time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > 30*time.Second {
			t.Fatalf("%s does not match %s:\n%.2000s", portAndPath, pattern, page)
		}
		response, err := http.Get("http://127.0.0.1:" + portAndPath)
		if err != nil {
			page = []byte(err.Error())
			continue
		}
		page, _ = io.ReadAll(response.Body) // a partial page is read again
		response.Body.Close()
	}
}

func TestTwoSources_ShareProbesAndExporters(t *testing.T) {
	f := fixture.New(t, twoQueues())
	ports := freePorts(f)
	readyz, metrics, profiles := ports[0]+"/readyz", ports[1]+"/metrics", ports[2]+"/debug/pprof/"
	for name, value := range map[string]string{
		"SDK_DISABLED": "false", "TRACES_EXPORTER": "none", "LOGS_EXPORTER": "none",
		"METRICS_EXPORTER": "prometheus", "EXPORTER_PROMETHEUS_HOST": "127.0.0.1", "EXPORTER_PROMETHEUS_PORT": ports[1],
	} {
		t.Setenv("OTEL_"+name, value)
	}
	cfg, err := oneeffect.ConfigFromArgs([]string{"-probes=127.0.0.1:" + ports[0], "-pprof=127.0.0.1:" + ports[2]})
	f.Must(err)
	stopOrders := readQueue(f, cfg, "orders")
	awaitPage(t, readyz, "^ready")

	stopRefunds, stopMissing := readQueue(f, cfg, "refunds"), readQueue(f, cfg, "missing")
	awaitPage(t, readyz, "^not ready.*missing")
	for source, stalled := range map[string]string{"orders": "0", "refunds": "0", "missing": "1"} {
		awaitPage(t, metrics, `process_stalled.*source="`+source+`".*} `+stalled)
		awaitPage(t, metrics, `breaker_open.*source="`+source+`"`)
	}

	stopMissing()
	stopOrders() // the worker that opened the ports
	awaitPage(t, readyz, "^ready")
	awaitPage(t, metrics, `process_stalled.*source="refunds"`)
	awaitPage(t, profiles, "heap")

	stopRefunds()
	for _, page := range []string{readyz, metrics, profiles} {
		awaitPage(t, page, "refused")
	}
}

func TestTwoSources_EachReportsItsOwnOutage(t *testing.T) {
	fixture.Run(t, twoQueues(), func(t *testing.T, f *fixture.Fixture) {
		throttling := oneeffecttest.HTTPClient(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "120")
			w.WriteHeader(http.StatusTooManyRequests)
		}))
		queues := []string{"orders", "refunds"}
		for _, queue := range queues {
			readQueue(f, oneeffect.Config{HTTPTransport: throttling.Transport}, queue)
			sender, err := f.ServiceBusSDK("test").NewSender(queue, nil)
			f.Must(err)
			for _, id := range []string{"1", "2", "3", "4", "5", "6"} {
				f.Must(sender.SendMessage(t.Context(), &azservicebus.Message{MessageID: &id, Body: []byte(id)}, nil))
			}
		}
		time.Sleep(30 * time.Second)
		states, err := f.OpenCosmos("operator").Types().States(t.Context())
		f.Must(err)
		for _, queue := range queues {
			if len(states.Of(queue).Breakers("t")) == 0 {
				t.Errorf("no outage of %s is reported: %+v", queue, states.Reports)
			}
		}
	})
}
