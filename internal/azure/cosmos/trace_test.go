package cosmos_test

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/internal/wiring/telemetry"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
)

// A Cosmos DB span has the attributes of OpenTelemetry's current semantic conventions, and no older ones
// (cosmos/K8).
func TestTelemetry_OperationHasSpanAndMetrics(t *testing.T) {
	w := newWorld(t)
	spans := tracetest.NewSpanRecorder()
	traces := telemetry.Providers{Traces: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))}
	reader := sdkmetric.NewManualReader()
	db := w.open(func(o *cosmos.Options) {
		o.Tracing, o.Meter = traces.Azure(), sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")
	}).AfterFormatCheck()
	ctx, request := traces.Traces.Tracer("test").Start(t.Context(), "process tasks")
	record := db.Claims().Record("82f3")
	if _, err := record.Create(ctx, claim.Claim{ID: "82f3", Status: claim.StatusInProgress, TTL: 60}); err != nil {
		t.Fatal(err)
	}
	if _, err := record.Create(ctx, claim.Claim{ID: "82f3", Status: claim.StatusInProgress, TTL: 60}); err == nil {
		t.Fatal("created twice")
	}
	request.End()

	ended := spans.Ended()
	// An operation gets one span, with none for its individual HTTP requests. The SDK's read of the account document
	// gets no span either.
	if len(ended) != 3 {
		t.Fatalf("%d spans, want two operations and their parent: %v", len(ended), ended)
	}
	statuses := []string{"201", "409"}
	for i, s := range ended[:2] {
		if s.Name() != "create_item claims" || s.SpanKind() != trace.SpanKindClient || s.Parent().SpanID() != request.SpanContext().SpanID() {
			t.Errorf("span %q of kind %v under %v", s.Name(), s.SpanKind(), s.Parent().SpanID())
		}
		got := map[attribute.Key]attribute.Value{}
		for _, a := range s.Attributes() {
			got[a.Key] = a.Value
		}
		charge := got["azure.cosmosdb.operation.request_charge"]
		if charge.Type() != attribute.FLOAT64 || charge.AsFloat64() <= 0 {
			t.Errorf("the charge is %v, a %v", charge.String(), charge.Type())
		}
		if got["server.port"].AsInt64() != 8081 || got["server.address"] != got["network.peer.address"] {
			t.Errorf("wrong server attributes: %v", got)
		}
		for _, variable := range []attribute.Key{"azure.cosmosdb.operation.request_charge", "server.address", "server.port", "network.peer.address"} {
			delete(got, variable)
		}
		want := map[attribute.Key]string{
			"db.system.name": "azure.cosmosdb", "db.namespace": "oneeffect", "db.collection.name": "claims", "db.operation.name": "create_item",
			"azure.cosmosdb.connection.mode": "gateway", "azure.resource_provider.namespace": "Microsoft.DocumentDB", "db.response.status_code": statuses[i], "oneeffect.task": "82f3",
		}
		if i == 1 {
			want["error.type"] = "409"
		}
		for key, value := range want {
			if got[key].AsString() != value {
				t.Errorf("%s is %q, want %q", key, got[key].AsString(), value)
			}
			delete(got, key)
		}
		if len(got) > 0 {
			t.Errorf("unexpected attributes: %v", got)
		}
	}
	if ended[0].Status().Code != codes.Unset || ended[1].Status().Code != codes.Error {
		t.Errorf("ended as %v and %v", ended[0].Status(), ended[1].Status())
	}
	if why := ended[1].Status().Description; !strings.Contains(why, "409") || strings.ContainsAny(why, "{}") || strings.Contains(why, "/dbs/") {
		t.Errorf("the error is %q, want its status without the path or the body, which may have a business key", why)
	}
	wantMeasured(t, reader, map[string]int{"create_item 201": 1, "create_item 409": 1})
}

// An operation in an unsampled trace allocates no span. If the operation has no parent span, the sampler decides
// (cosmos/K8).
func TestTelemetry_UnsampledOperationHasOnlyMetrics(t *testing.T) {
	w := newWorld(t)
	spans, reader := tracetest.NewSpanRecorder(), sdkmetric.NewManualReader()
	traces := telemetry.Providers{Traces: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans), sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.AlwaysSample())))}
	silent := w.open(nil)
	db := w.open(func(o *cosmos.Options) {
		o.Tracing, o.Meter = traces.Azure(), sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")
	})
	elsewhere := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}, Remote: true})
	unsampled, _ := traces.Traces.Tracer("test").Start(trace.ContextWithSpanContext(t.Context(), elsewhere), "process tasks")
	read := func(ctx context.Context, db *cosmos.Database) func() {
		return func() {
			if _, err := db.Claims().Record("82f3").Read(ctx); !errors.Is(err, message.ErrNotFound) {
				t.Error(err)
			}
		}
	}
	const reads = 100 // AllocsPerRun makes one more read, to warm up
	without := testing.AllocsPerRun(reads, read(unsampled, silent))
	with := testing.AllocsPerRun(reads, read(unsampled, db))
	if spent := with - without; spent > 10 {
		t.Errorf("%v allocations, and %v without a provider and a meter", with, without)
	}
	if n := len(spans.Ended()); n != 0 {
		t.Errorf("%d spans of a trace that is not sampled", n)
	}
	read(t.Context(), db)()
	if ended := spans.Ended(); len(ended) != 1 || ended[0].Name() != "read_item claims" {
		t.Errorf("an operation without a parent span produced %v", ended)
	}
	wantMeasured(t, reader, map[string]int{"read_item 404": reads + 2})
}

// A throttled attempt is counted even if its retry succeeds (cosmos/K8).
func TestTelemetry_CountsThrottledAttemptsAndFailedBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		reader := sdkmetric.NewManualReader()
		db := w.open(func(o *cosmos.Options) {
			o.Meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")
		}).AfterFormatCheck()
		pair := func(status, times int) error {
			w.Arm(control.Rule{
				Match: control.Match{Service: "cosmos", Entity: "inventory", Operation: "batch"}, Do: "answer", Status: status, Times: times, RetryAfter: control.Duration(time.Second),
			})
			_, err := db.Receipts(inventory.Layout).Insert(t.Context(), "sku-42", sold(receipt.OutcomeApplied), receipt.Item{State: inventory.State(97), Version: 10})
			return err
		}
		wantError(t, pair(http.StatusRequestEntityTooLarge, 1), message.ErrRefused)
		if err := pair(http.StatusTooManyRequests, 3); err != nil {
			t.Fatal(err)
		}
		wantMeasured(t, reader, map[string]int{"execute_batch 413": 1, "execute_batch 200": 1})
		if got := measured(t, reader)["oneeffect.cosmos.throttled execute_batch 429 inventory"]; got != 3 {
			t.Errorf("%d attempts were throttled, want 3: %v", got, measured(t, reader))
		}
	})
}

// A rolled-back batch gets a 207, with the cause in the body. A 429 there counts as throttling (cosmos/K8).
func TestTelemetry_RolledBackBatchUsesOperationStatus(t *testing.T) {
	for _, test := range []struct {
		results          string
		want             map[string]int
		calls, throttled int
	}{
		{`[{"statusCode":424},{"statusCode":429}]`, map[string]int{"execute_batch 429": 2}, 2, 2},
		{`[{"statusCode":424},{"statusCode":413}]`, map[string]int{"execute_batch 413": 2}, 0, 0},
		{`[{"statusCode":409},{"statusCode":424}]`, map[string]int{"execute_batch 409": 2}, 0, 0},
	} {
		t.Run(test.results, func(t *testing.T) {
			w := newWorld(t)
			reader, calls := sdkmetric.NewManualReader(), 0
			db := w.open(func(o *cosmos.Options) {
				o.Meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")
				o.Throttled = func() { calls++ }
			}).AfterFormatCheck()
			rolledBack := respondWith(http.StatusMultiStatus, "", test.results)
			w.wire.intercept(func(r *http.Request) (*http.Response, error) {
				response, err := rolledBack(r)
				if response != nil {
					response.Header.Set("X-Ms-Request-Charge", "1")
				}
				return response, err
			})
			e, entry := sampleExecution("e1")
			if _, err := db.Executions().Create(t.Context(), e, entry); err == nil {
				t.Error("an execution was created by a batch that was rolled back")
			}
			if _, err := db.Receipts(inventory.Layout).Insert(t.Context(), "sku-42", sold(receipt.OutcomeApplied), receipt.Item{State: inventory.State(97), Version: 10}); err == nil {
				t.Error("a pair was written by a batch that was rolled back")
			}
			if calls != test.calls {
				t.Errorf("Throttled was called %d times, want %d", calls, test.calls)
			}
			wantMeasured(t, reader, test.want)
			seen := measured(t, reader)
			if got := seen["oneeffect.cosmos.throttled execute_batch 429 inventory"] + seen["oneeffect.cosmos.throttled execute_batch 429 executions"]; got != test.throttled {
				t.Errorf("%d attempts were throttled, want %d: %v", got, test.throttled, seen)
			}
		})
	}
}

// wantMeasured checks the exact counts of operations, by name and status.
func wantMeasured(t *testing.T, reader sdkmetric.Reader, want map[string]int) {
	t.Helper()
	seen := measured(t, reader)
	for _, name := range []string{"db.client.operation.duration", "azure.cosmosdb.client.operation.request_charge"} {
		got := map[string]int{}
		for series, times := range seen {
			if of, ok := strings.CutPrefix(series, name+" "); ok {
				got[of[:strings.LastIndex(of, " ")]] += times
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s has %v, want %v", name, got, want)
		}
	}
}

// measured collects the metrics, and returns their counts by instrument, operation, status and container.
func measured(t *testing.T, reader sdkmetric.Reader) map[string]int {
	t.Helper()
	var all metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &all); err != nil {
		t.Fatal(err)
	}
	seen := map[string]int{}
	add := func(name string, by attribute.Set, times int) {
		for _, key := range []attribute.Key{"db.operation.name", "db.response.status_code", "db.collection.name"} {
			value, _ := by.Value(key)
			name += " " + value.AsString()
		}
		seen[name] += times
	}
	for _, m := range all.ScopeMetrics[0].Metrics {
		switch data := m.Data.(type) {
		case metricdata.Sum[int64]:
			for _, p := range data.DataPoints {
				if p.Value != 0 {
					add(m.Name, p.Attributes, int(p.Value))
				}
			}
		case metricdata.Histogram[float64]:
			for _, p := range data.DataPoints {
				add(m.Name, p.Attributes, int(p.Count))
				if refused, _ := p.Attributes.Value("db.response.status_code"); p.Sum <= 0 && refused.AsString() != "413" {
					t.Errorf("%s sums up to %v", m.Name, p.Sum)
				}
			}
		}
	}
	return seen
}
