package orchestrator_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"oneeffect/test/fixture/apitest"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// tracesOfLines records the trace in which each log message was last written.
type tracesOfLines struct {
	slog.Handler
	of map[string]string
}

func (l tracesOfLines) Handle(ctx context.Context, r slog.Record) error {
	l.of[r.Message] = trace.SpanContextFromContext(ctx).TraceID().String()
	return l.Handler.Handle(ctx, r)
}

// If a task was dead-lettered or lost, no event carries its trace.
// The reconciler's checks (orchestrator/E4, E5) therefore continue the trace that the execution has stored.
func TestReconcile_ContinuesTraceOfRequest(t *testing.T) {
	const id = "0af7651916cd43dd8448eb211c80319c"
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		lines := tracesOfLines{slog.NewTextHandler(t.Output(), nil), map[string]string{}}
		env.Log = slog.New(lines)
		env.Ctx = propagation.TraceContext{}.Extract(t.Context(), propagation.MapCarrier{"traceparent": "00-" + id + "-b7ad6b7169203331-01"})
		env.CreateRunning("82f3", 1)
		env.CreateRunning("lost", 1)
		env.DeadLetter("82f3", 1, "MaxDeliveryCountExceeded")
		time.Sleep(2 * env.ReconcileAge)
		env.ReconcileFor(apitest.OneSweep)
		for _, line := range []string{"reconciled", "task resent"} {
			if lines.of[line] != id {
				t.Errorf("%q is in the trace %q, want that of the request", line, lines.of[line])
			}
		}
	})
}
