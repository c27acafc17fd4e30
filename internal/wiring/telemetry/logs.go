package telemetry

import (
	"context"
	"log/slog"

	"go.opentelemetry.io/contrib/bridges/otelslog"
	nolog "go.opentelemetry.io/otel/log/noop"
	"go.opentelemetry.io/otel/trace"
)

// Logger returns a logger that adds trace_id and span_id to the lines of log. If log export is on, it also
// exports each line as an OpenTelemetry log record.
func (p Providers) Logger(log *slog.Logger) *slog.Logger {
	local := slog.Handler(correlated{log.Handler()})
	if _, off := p.Logs.(nolog.LoggerProvider); off || p.Logs == nil {
		return slog.New(local)
	}
	sent := exported{local, otelslog.NewHandler("oneeffect", otelslog.WithLoggerProvider(p.Logs))}
	if p.fallback != nil {
		log.LogAttrs(context.Background(), slog.LevelInfo, "logs go to the collector, and appear here only while it fails",
			slog.String("query", "for warnings, query the table traces in Application Insights: docs/reference/tracing.md#what-is-wrong-with-an-instance in oneeffect"),
			slog.String("remedy", "to see every line here, set "+consoleVariable+"=all"))
		local = deferred{local, p.fallback}
	}
	// The order matters. p.fallback holds back each console line, and discards it after a successful flush of the
	// export queue. The exporting handler comes first, so that the line's record is part of that flush.
	return slog.New(slog.NewMultiHandler(sent, local))
}

// correlated adds the trace and span IDs from the context to each record.
type correlated struct{ slog.Handler }

func (h correlated) Handle(ctx context.Context, r slog.Record) error {
	if at := trace.SpanContextFromContext(ctx); at.IsValid() {
		r = r.Clone()
		r.AddAttrs(slog.String("trace_id", at.TraceID().String()), slog.String("span_id", at.SpanID().String()))
	}
	return h.Handler.Handle(ctx, r)
}

func (h correlated) WithAttrs(attrs []slog.Attr) slog.Handler {
	return correlated{h.Handler.WithAttrs(attrs)}
}
func (h correlated) WithGroup(name string) slog.Handler { return correlated{h.Handler.WithGroup(name)} }

// exported wraps the OpenTelemetry log handler. It applies the console handler's log level, and converts errors
// to strings.
type exported struct {
	as slog.Handler
	slog.Handler
}

func (h exported) Enabled(ctx context.Context, level slog.Level) bool {
	return h.as.Enabled(ctx, level)
}

// Handle converts error attributes to strings. Otherwise the otelslog bridge would export the record as an
// exception, which Application Insights stores in a different table and without its message. A query for a
// task's logs would then miss exactly the lines that report errors.
func (h exported) Handle(ctx context.Context, r slog.Record) error {
	plain := true
	for a := range r.Attrs {
		plain = plain && errorIn(a) == nil
	}
	if plain {
		return h.Handler.Handle(ctx, r)
	}
	worded := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		if err := errorIn(a); err != nil {
			a.Value = slog.StringValue(err.Error())
		}
		worded.AddAttrs(a)
	}
	return h.Handler.Handle(ctx, worded)
}

func errorIn(a slog.Attr) (err error) {
	if a.Value.Kind() == slog.KindAny { // Value.Any allocates for the other kinds
		err, _ = a.Value.Any().(error)
	}
	return err
}

func (h exported) WithAttrs(attrs []slog.Attr) slog.Handler {
	return exported{h.as, h.Handler.WithAttrs(attrs)}
}
func (h exported) WithGroup(name string) slog.Handler {
	return exported{h.as, h.Handler.WithGroup(name)}
}
