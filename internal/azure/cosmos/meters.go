package cosmos

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	nometric "go.opentelemetry.io/otel/metric/noop"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/semconv/v1.43.0/dbconv"
	"go.opentelemetry.io/otel/trace"
)

// meters holds the metrics of Cosmos DB operations. The fields duration and charge are standard database metrics, and
// include an operation's throttled requests. The counter "throttled" is specific to oneeffect: no other metric shows an
// operation that was throttled and then succeeded.
type meters struct {
	duration  dbconv.ClientOperationDuration
	charge    metric.Float64Histogram
	throttled metric.Int64Counter

	common []attribute.KeyValue

	started sync.Map // the containers whose throttled series exist

	mu    sync.RWMutex // guards the map below
	known map[series]*options
}

// series is the attributes of one metric time series. Each field has few possible values, so the number of
// series is bounded.
type series struct {
	container, operation string
	status               int
}

func newMeters(o Options) (*meters, error) {
	m := &meters{known: map[series]*options{}, common: []attribute.KeyValue{semconv.DBSystemNameAzureCosmosDB, semconv.DBNamespace(o.Database)}}
	if at, err := url.Parse(o.Endpoint); err == nil {
		m.common = append(m.common, semconv.ServerAddress(at.Hostname()))
	}
	meter := o.Meter
	if meter == nil {
		meter = nometric.Meter{}
	}
	var errs [3]error
	m.duration, errs[0] = dbconv.NewClientOperationDuration(meter, metric.WithExplicitBucketBoundaries(0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10))
	m.charge, errs[1] = meter.Float64Histogram("azure.cosmosdb.client.operation.request_charge", metric.WithUnit("{request_unit}"),
		metric.WithDescription("Request units charged per operation."),
		metric.WithExplicitBucketBoundaries(1, 5, 10, 25, 50, 100, 250, 500, 1000))
	m.throttled, errs[2] = meter.Int64Counter("oneeffect.cosmos.throttled", metric.WithUnit("{attempt}"),
		metric.WithDescription("Requests throttled with 429, including those that succeeded on retry."))
	return m, errors.Join(errs[:]...)
}

type unmeasuredKey struct{}

// Unmeasured returns a context whose operations record no metrics. It is for rare background work, because Azure Monitor
// bills every series that such an operation adds.
func Unmeasured(ctx context.Context) context.Context {
	return context.WithValue(ctx, unmeasuredKey{}, true)
}

// enabled reports whether operations are measured.
func (m *meters) enabled(ctx context.Context) bool {
	return (m.duration.Enabled(ctx) || m.charge.Enabled(ctx)) && ctx.Value(unmeasuredKey{}) == nil
}

// measure records a finished operation.
func (m *meters) measure(ctx context.Context, o *operation, start time.Time) {
	if !o.measured || !o.reached {
		return
	}
	options := m.optionsFor(series{o.container, o.verb, o.status})
	m.duration.Inst().Record(ctx, time.Since(start).Seconds(), options.record...)
	m.charge.Record(ctx, o.charge, options.record...)
	m.startThrottled(ctx, o.container)
	if o.throttled > 0 {
		m.throttled.Add(ctx, o.throttled, m.optionsFor(series{o.container, o.verb, http.StatusTooManyRequests}).add...)
	}
}

// startThrottled starts a container's counts of throttled requests at 0, unless they exist. A service's first operation
// on a container is a startup check or a poll.
func (m *meters) startThrottled(ctx context.Context, container string) {
	if _, exist := m.started.Load(container); exist {
		return
	}
	m.started.Store(container, true)
	for _, verb := range []string{"read_item", "create_item", "replace_item", "patch_item", "delete_item", "execute_batch", "query_items"} {
		m.throttled.Add(ctx, 0, m.optionsFor(series{container, verb, http.StatusTooManyRequests}).add...)
	}
}

// options are the OpenTelemetry options that carry the attributes of one metric series.
type options struct {
	record []metric.RecordOption
	add    []metric.AddOption
}

// optionsFor returns the OpenTelemetry options with the attributes of one metric series. It caches them.
func (m *meters) optionsFor(key series) *options {
	m.mu.RLock()
	known := m.known[key]
	m.mu.RUnlock()
	if known != nil {
		return known
	}
	attrs := append(m.common[:len(m.common):len(m.common)], semconv.DBCollectionName(key.container), semconv.DBOperationName(key.operation))
	status := strconv.Itoa(key.status)
	switch {
	case key.status == 0:
		attrs = append(attrs, semconv.ErrorTypeKey.String("no_answer"))
	case key.status >= http.StatusBadRequest:
		attrs = append(attrs, semconv.DBResponseStatusCode(status), semconv.ErrorTypeKey.String(status))
	default:
		attrs = append(attrs, semconv.DBResponseStatusCode(status))
	}
	set := metric.WithAttributeSet(attribute.NewSet(attrs...))
	known = &options{[]metric.RecordOption{set}, []metric.AddOption{set}}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.known[key] = known
	return known
}

// Headers that give a request's charge and kind.
const (
	headerCharge = "X-Ms-Request-Charge"
	headerBatch  = "X-Ms-Cosmos-Is-Batch-Request"
	headerQuery  = "X-Ms-Documentdb-Query"
)

// verbOf returns the SDK's name for a request's operation.
func verbOf(r *http.Request) string {
	switch {
	case r.Method == http.MethodGet:
		return "read_item"
	case r.Method == http.MethodPut:
		return "replace_item"
	case r.Method == http.MethodPatch:
		return "patch_item"
	case r.Method == http.MethodDelete:
		return "delete_item"
	case r.Header.Get(headerBatch) != "":
		return "execute_batch"
	case r.Header.Get(headerQuery) != "":
		return "query_items"
	}
	return "create_item"
}

// keyTask is the span attribute for the ID of the claim that an operation uses. With it, a trace shows which
// worker wrote a claim last, even before that worker's delivery span has finished and been exported.
const keyTask = attribute.Key("oneeffect.task")

// annotate adds the attributes that the SDK omits to the operation's span.
func annotate(ctx context.Context, o *operation, response *http.Response) {
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() {
		return
	}
	if o.claim {
		span.SetAttributes(keyTask.String(o.id))
	}
	if response == nil {
		return
	}
	if sub, err := strconv.Atoi(response.Header.Get(headerSubstatus)); err == nil && sub != 0 {
		span.SetAttributes(semconv.AzureCosmosDBResponseSubStatusCode(sub))
	}
}
