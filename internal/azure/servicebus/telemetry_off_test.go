package servicebus

import (
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/wiring/telemetry"
)

// disabledTelemetry returns a function that makes every telemetry call of one delivery and one send.
func disabledTelemetry(t testing.TB) func() {
	t.Helper()
	providers, err := telemetry.Start(t.Context(), telemetry.Options{Getenv: func(string) string { return "" }})
	if err != nil {
		t.Fatal(err)
	}
	c, err := Dial(Options{
		ConnectionString: connectionString, Propagator: providers.Propagator,
		Tracer: providers.Traces.Tracer("test"), Meter: providers.Metrics.Meter("test"),
	})
	if err != nil {
		t.Fatal(err)
	}
	r := &receiveLoop{Receiver: Receiver{Client: c, Queue: "tasks"}, entity: "tasks", telemetry: c.newEntityTelemetry("tasks"), slots: concurrency.NewLimiter(1, nil)}
	d := &lockedMessage{sdk: &azservicebus.ReceivedMessage{}, Delivery: delivery.Delivery{MessageID: "82f3", CorrelationID: "82f3", Count: 1}}
	ctx, start := t.Context(), time.Now()
	return func() {
		work, span := r.startProcess(ctx, d)
		r.countReceived(work, 1)
		sending, sent := c.startSend(work, r.telemetry, "82f3/completed", "82f3")
		_ = c.inject(sending, nil)
		recordError(sent, nil)
		c.countSent(sending, r.telemetry, nil)
		c.recordDuration(sending, r.telemetry, opSend, start, nil)
		sent.End()
		r.recordProcessing(work, start)
		recordDeadLetter(span, delivery.Done())
		settling, settle := r.startSettle(work, d, opComplete)
		c.recordDuration(settling, r.telemetry, opComplete, start, nil)
		settle.End()
		r.countSettled(work, delivery.Complete, "", nil)
		span.End()
	}
}

// Invariant servicebus/S10: with telemetry off, no telemetry data is created.
func TestTelemetry_DisabledAllocatesNothing(t *testing.T) {
	if made := testing.AllocsPerRun(1000, disabledTelemetry(t)); made > 0 {
		t.Errorf("%v allocations for a delivery, want none", made)
	}
}

func BenchmarkTelemetry_Disabled(b *testing.B) {
	b.ReportAllocs()
	for deliver := disabledTelemetry(b); b.Loop(); {
		deliver()
	}
}
