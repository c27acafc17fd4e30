package worker

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// A duplicate of a completed task is counted, and its span links to the delivery that ran the
// task.
func TestTrace_DuplicateLinksToOriginal(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		spans, reader := tracetest.NewSpanRecorder(), sdkmetric.NewManualReader()
		tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("test")
		var err error
		if b.Counters, err = NewCounters(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")); err != nil {
			t.Fatal(err)
		}
		for count := range 2 {
			ctx, span := tracer.Start(t.Context(), "process tasks")
			if s := b.deliver(ctx, count+1); s.Action != delivery.Complete {
				t.Fatalf("delivery %d: %s %s", count+1, s.Action, s.Description)
			}
			span.End()
		}
		first, second := spans.Ended()[0], spans.Ended()[1]
		if len(first.Links()) != 0 || len(second.Links()) != 1 || second.Links()[0].SpanContext.SpanID() != first.SpanContext().SpanID() {
			t.Errorf("links: %v and %v", first.Links(), second.Links())
		}
		for i, want := range []string{"granted", "done"} {
			said := attribute.NewSet(spans.Ended()[i].Attributes()...)
			claimed, _ := said.Value(attrClaim)
			id, _ := said.Value(attrTask)
			if claimed.AsString() != want || id.AsString() != "82f3" {
				t.Errorf("delivery %d of %s: claim %s, want %s", i+1, id.AsString(), claimed.AsString(), want)
			}
		}
		want := map[string]int64{
			"oneeffect.worker.claims oneeffect.outcome=granted": 1, "oneeffect.worker.claims oneeffect.outcome=done": 1,
			"oneeffect.worker.deliveries oneeffect.settlement=complete,oneeffect.verdict=done":                      2,
			"oneeffect.worker.tasks oneeffect.status=COMPLETED,oneeffect.task_effect=applied,oneeffect.task_type=t": 1,
			"oneeffect.worker.attempt.duration oneeffect.task_type=t":                                               1,
		}
		wantCounted(t, reader, want)
	})
}

// A downstream's error may quote the payload. It belongs in the claim, the event and the dead
// letter, but not in logs or traces.
func TestTelemetry_OmitsDetail(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		var log strings.Builder
		b.Log = slog.New(slog.NewTextHandler(&log, nil))
		spans := tracetest.NewSpanRecorder()
		tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("test")
		b.respond = func(context.Context, handler.Call) handler.Outcome {
			return handler.Outcome{Kind: handler.NotApplied, Report: handler.Report{Description: "POST: 422: Not valid", Detail: "no customer Ada"}}
		}
		for count := range 2 { // the second delivery finds that the claim has already failed
			ctx, span := tracer.Start(t.Context(), "process tasks")
			if s := b.deliver(ctx, count+1); s.Action != delivery.DeadLetter || s.Description != "POST: 422: Not valid: no customer Ada" || !s.Private {
				t.Errorf("delivery %d: %+v", count+1, s)
			}
			span.End()
			published := fmt.Sprint(spans.Ended()[count].Attributes(), spans.Ended()[count].Status(), spans.Ended()[count].Events())
			if strings.Contains(published, "Ada") {
				t.Errorf("the span of delivery %d says %s", count+1, published)
			}
		}
		if said := b.stored().Failure.Description; !strings.Contains(said, "Ada") {
			t.Errorf("the claim has %q", said)
		}
		if event := string(b.published[0].Body); !strings.Contains(event, "Ada") {
			t.Errorf("the event is %s", event)
		}
		if strings.Contains(log.String(), "Ada") || strings.Count(log.String(), "settlement=dead-letter reason=DownstreamRejected") != 2 {
			t.Errorf("logged\n%s", log.String())
		}
	})
}

// The last call was rejected, but an earlier one may have been applied.
func TestTelemetry_DeadLetterHasTheEffectOfItsTask(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.respond = func(context.Context, handler.Call) handler.Outcome {
			return handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted, Report: handler.Report{Description: "timeout"}}
		}
		time.Sleep(b.deliver(t.Context(), 1).Delay + time.Second)
		var log strings.Builder
		reader := sdkmetric.NewManualReader()
		var err error
		if b.Counters, err = NewCounters(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")); err != nil {
			t.Fatal(err)
		}
		b.Log = slog.New(slog.NewTextHandler(&log, nil))
		b.respond = func(context.Context, handler.Call) handler.Outcome {
			return handler.Outcome{Kind: handler.NotApplied, Report: handler.Report{Description: "422"}}
		}
		b.deliver(t.Context(), 1)
		if stored, line := b.stored(), log.String(); stored.Effect() != "unknown" || !strings.Contains(line, "taskEffect=unknown") || strings.Contains(line, "not applied") || !strings.Contains(line, "type=t") {
			t.Errorf("the effect is %s, and the log has %s", stored.Effect(), line)
		}
		wantCounted(t, reader, map[string]int64{
			"oneeffect.worker.claims oneeffect.outcome=granted": 1, "oneeffect.worker.attempt.duration oneeffect.task_type=t": 1,
			"oneeffect.worker.deliveries oneeffect.settlement=dead-letter,oneeffect.verdict=over":                1,
			"oneeffect.worker.tasks oneeffect.status=FAILED,oneeffect.task_effect=unknown,oneeffect.task_type=t": 1,
		})
	})
}

// A message that is rejected before its claim is read is counted and traced like any other delivery.
func TestTelemetry_ReportsUnprocessedMessage(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		var log strings.Builder
		b.Log = slog.New(slog.NewTextHandler(&log, nil))
		reader, spans := sdkmetric.NewManualReader(), tracetest.NewSpanRecorder()
		var err error
		if b.Counters, err = NewCounters(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")); err != nil {
			t.Fatal(err)
		}
		ctx, span := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("test").Start(t.Context(), "process tasks")
		b.Handle(ctx, delivery.Delivery{MessageID: "m1", CorrelationID: "82f3", Body: []byte("{"), Count: 1, LockedAt: time.Now(), Received: time.Now()})
		span.End()
		said := attribute.NewSet(spans.Ended()[0].Attributes()...)
		settlement, _ := said.Value(attrSettlement)
		reason, _ := said.Value(attrReason)
		if settlement.AsString() != "dead-letter" || reason.AsString() != message.InvalidMessage {
			t.Errorf("the span says %s of it, %s", settlement.AsString(), reason.AsString())
		}
		if want := `msg="message not processed" task=82f3 message=m1 settlement=dead-letter reason=` + message.InvalidMessage; !strings.Contains(log.String(), want) {
			t.Errorf("logged %s, want %s in it", log.String(), want)
		}
		wantCounted(t, reader, map[string]int64{`oneeffect.worker.deliveries oneeffect.settlement=dead-letter,oneeffect.verdict=not taken`: 1})
	})
}

// Each of these is counted: a lease renewal, a failed renewal, a write that is rejected after a takeover, and a panic.
func TestMetrics_CountLeaseEvents(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		reader := sdkmetric.NewManualReader()
		var err error
		if b.Counters, err = NewCounters(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")); err != nil {
			t.Fatal(err)
		}
		b.Claims.Renewed = b.Counters.Renewed
		b.Claims.Fenced = func(ctx context.Context, _, _ string) { b.Counters.Fenced(ctx) }
		other := b.another("worker-2")
		other.Counters = b.Counters
		b.handler.Steps[0].Timeout = 4 * time.Minute
		b.respond = func(ctx context.Context, _ handler.Call) handler.Outcome {
			time.Sleep(101 * time.Second) // long enough for one lease renewal
			b.hub.Jump(10 * time.Minute)  // expires the lease by the clock of Cosmos DB
			b.respond = func(context.Context, handler.Call) handler.Outcome { panic("no") }
			b.Worker = other
			b.deliver(t.Context(), 1)
			<-ctx.Done() // the next renewal finds the takeover, and cancels ctx
			return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: "/c/1"}}
		}
		b.deliver(t.Context(), 1)
		wantCounted(t, reader, map[string]int64{
			"oneeffect.worker.lease_renewals oneeffect.outcome=renewed": 1, "oneeffect.worker.lease_renewals oneeffect.outcome=failed": 1,
			"oneeffect.worker.claims oneeffect.outcome=granted": 1, "oneeffect.worker.claims oneeffect.outcome=takeover": 1,
			"oneeffect.worker.claims oneeffect.outcome=fenced": 2, // two rejected writes: the lease renewal and the task's result
			"oneeffect.worker.panics oneeffect.task_type=t":    1, "oneeffect.worker.unknown_outcomes oneeffect.task_type=t": 1,
			"oneeffect.worker.deliveries oneeffect.settlement=copy later,oneeffect.verdict=busy": 2,
			"oneeffect.worker.attempt.duration oneeffect.task_type=t":                            1,
		})
	})
}

// A worker logs the fence of its own attempt, even if another worker took over and produced the reported result.
func TestLog_HasFenceOfOwnAttempt(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		other := b.another("worker-2")
		var log strings.Builder
		b.Log = slog.New(slog.NewTextHandler(&log, nil))
		applied := handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: "/c/1"}}
		b.respond = func(context.Context, handler.Call) handler.Outcome {
			b.hub.Jump(10 * time.Minute)
			b.respond = func(context.Context, handler.Call) handler.Outcome { return applied }
			b.Worker = other
			b.deliver(t.Context(), 2)
			return applied
		}
		b.deliver(t.Context(), 1)
		if line := log.String(); b.stored().Fence != 2 || !strings.Contains(line, "fence=1 verdict=done") || !strings.Contains(line, "effect=applied") {
			t.Errorf("the claim has fence %d, and the first worker logged %s", b.stored().Fence, line)
		}
	})
}

// wantCounted checks that the reader reports exactly these metric series and values.
func wantCounted(t *testing.T, reader sdkmetric.Reader, want map[string]int64) {
	t.Helper()
	var all metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &all); err != nil {
		t.Fatal(err)
	}
	got := map[string]int64{}
	for _, m := range all.ScopeMetrics[0].Metrics {
		if histogram, is := m.Data.(metricdata.Histogram[float64]); is {
			for _, p := range histogram.DataPoints {
				got[m.Name+" "+p.Attributes.Encoded(attribute.DefaultEncoder())] = int64(p.Count)
			}
			continue
		}
		for _, p := range m.Data.(metricdata.Sum[int64]).DataPoints {
			if p.Value != 0 {
				got[m.Name+" "+p.Attributes.Encoded(attribute.DefaultEncoder())] = p.Value
			}
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("counted %v, want %v", got, want)
	}
}
