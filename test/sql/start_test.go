package sql_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"oneeffect"
	"oneeffect/sqltx"
)

func TestStart_HappensOnlyIfCommitted(t *testing.T) {
	inDepot(t, func(p *depot) {
		p.work("worker")
		p.start("listen", "L", "")
		for _, end := range []string{"rolled-back", "committed"} {
			tx, err := p.pool.BeginTx(p.Context(), nil)
			p.Must(err)
			p.pass(time.Second) // in SQLite, let the worker write before this transaction does
			p.Must(p.api.Start(p.Context(), tx, oneeffect.Start{Type: "ship", Key: end, Payload: end}))
			p.Must(p.api.Signal(p.Context(), tx, noteFor("L", "note-"+end)))
			p.pass(time.Second)
			p.want("", 0)
			p.Must(map[string]func() error{"rolled-back": tx.Rollback, "committed": tx.Commit}[end]())
		}
		p.pass(300 * time.Millisecond)
		p.want("committed note-committed", 0)
		p.wantLines(0, "table=oneeffect_outbox")
	})
}

func TestStart_GoesToItsOwnConsumer(t *testing.T) {
	inDepot(t, func(p *depot) {
		other := p.server(oneeffect.Config{Queue: "OTHER", Format: oneeffect.FormatJSON})
		p.commit(p.pool, func(tx *sql.Tx) error {
			return other.Start(p.Context(), tx, oneeffect.Start{Type: "ship", Key: "1", Payload: "theirs"})
		})
		p.start("ship", "1", "ours")
		p.work("worker")
		p.want("ours", 1)
		p.work("neighbour", func(c *oneeffect.Config) { c.Queue = "other" })
		p.want("ours theirs", 0)
	})
}

func TestStart_EqualsADirectOne(t *testing.T) {
	starts := []oneeffect.Start{
		{Key: "numbers", Payload: json.RawMessage(`{"b": 9007199254740993, "a": [1.10, 1e2, 0.12345678901234567890123]}`)},
		{Key: "text", Payload: "NUL \x00, invalid \xff, <html> \u2028 é $1"},
		{Key: "null"},
		{Key: "a\x00b \"c\" \\x00\né", MessageType: "order\\placed é", Payload: uint64(math.MaxUint64)},
		{Key: strings.Repeat("k", 1024), MessageType: strings.Repeat("t", 1024), Payload: strings.Repeat("x", 252<<10-2)},
	}
	inDepot(t, func(p *depot) {
		r, received := p.replica("worker"), make(chan string, 2*len(starts))
		oneeffect.Handle(r.Worker, "raw", oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[json.RawMessage]) (int, error) {
			received <- string(t.Payload)
			return 0, nil
		})
		p.run(r)
		for _, s := range starts {
			s.Type = "raw"
			p.commit(p.pool, func(tx *sql.Tx) error { return p.api.Start(p.Context(), tx, s) })
			p.pass(time.Second)
			p.want("", 0)
			stored := <-received
			_, err := r.Start(p.Context(), s)
			if p.pass(time.Second); err != nil || len(received) > 0 {
				p.t.Fatalf("the direct start of %.20q is no repeat: %v", s.Key, err)
			}
			s.Key = "direct " + s.Key[:4]
			_, err = r.Start(p.Context(), s)
			p.Must(err)
			if direct := <-received; direct != stored {
				p.t.Errorf("the handler got %.100q, and from a direct start %.100q", stored, direct)
			}
		}
	})
}

func TestSignal_EqualsADirectOne(t *testing.T) {
	inDepot(t, func(p *depot) {
		r, s := p.work("worker"), noteFor("L\x00", "a\x00")
		p.start("listen", s.Key, "")
		s.IdempotencyKey = "event \x00\xff\""
		p.signal(s)
		p.pass(time.Second)
		p.Must(r.Signal(p.Context(), s))
		p.pass(5 * time.Second)
		p.want("a\x00", 0)
	})
}

func TestSignal_OvertakesItsStart(t *testing.T) {
	inDepot(t, func(p *depot) {
		p.work("worker")
		p.signal(noteFor("L", "early"))
		p.signal(noteFor("L", "early")) // without a key, this is a second signal
		p.pass(time.Second)
		p.want("", 0)
		p.start("listen", "L", "")
		p.pass(5 * time.Second)
		p.want("early early", 0)
	})
}

func TestSignal_IsDroppedOnlyIfItsTaskReadsNoMore(t *testing.T) {
	inDepot(t, func(p *depot) {
		r := p.work("worker")
		p.start("listen", "completed", "")
		p.signal(noteFor("completed", "end"))
		p.start("listen", "cancelled", "")
		p.start("listen", "waiting", "")
		p.pass(time.Second)
		p.Must(r.Cancel(p.Context(), oneeffect.Ref{Key: "cancelled", MessageType: "listen"}))
		p.signal(noteFor("completed", "late"))
		p.signal(noteFor("cancelled", "late"))
		p.signal(oneeffect.Signal{Key: "waiting", MessageType: "listen", Name: "note", Value: 7})
		p.signal(oneeffect.Signal{Key: "future", MessageType: "unknown", Name: "note"})
		p.pass(10 * time.Second)
		p.want("end", 2)
		p.wantLines(2, "level=WARN", "dropped")
		if n := p.rows("task_key in ('waiting', 'future') and error like '%rejected%'"); n != 2 {
			p.t.Errorf("%d rejected signals have their error, want 2", n)
		}
	})
}

func TestStart_InvalidOneLeavesTheTransactionUsable(t *testing.T) {
	inDepot(t, func(p *depot) {
		p.work("worker")
		executions := p.server(oneeffect.Config{})
		sourceless := p.server(oneeffect.Config{Format: oneeffect.FormatJSON})
		typed := p.server(oneeffect.Config{Queue: "in", Format: oneeffect.FormatJSON, Type: "ship", TypeFrom: ".subject"})
		p.commit(p.pool, func(tx *sql.Tx) error {
			ctx := p.Context()
			start := func(db *sqltx.DB, taskType, key string, payload any) error {
				return db.Start(ctx, tx, oneeffect.Start{Type: taskType, Key: key, Payload: payload})
			}
			check := func(rejected error, errs map[string]error) {
				for cause, err := range errs {
					if !errors.Is(err, rejected) || !strings.Contains(err.Error(), cause) {
						p.t.Errorf("got %v, want %q with the cause %q", err, rejected, cause)
					}
				}
			}
			check(oneeffect.ErrStartRejected, map[string]error{
				"Key":         start(p.api, "ship", " ", ""),
				"UTF-8 text":  start(p.api, "ship", "\xff", ""),
				"1024":        start(p.api, "ship", strings.Repeat("k", 1025), ""),
				"handler":     start(p.api, "sh\x00p", "1", ""),
				"NaN":         start(p.api, "ship", "1", math.NaN()),
				"valid JSON":  start(p.api, "ship", "1", json.RawMessage("\"\xff\"")),
				"258048":      start(p.api, "ship", "1", strings.Repeat("x", 252<<10-1)),
				"Format":      start(executions, "ship", "1", ""),
				"-queue":      start(sourceless, "ship", "1", ""),
				"MessageType": start(typed, "ship", "1", ""),
			})
			check(oneeffect.ErrSignalRejected, map[string]error{
				"Key":         p.api.Signal(ctx, tx, noteFor("", "")),
				"16384":       p.api.Signal(ctx, tx, noteFor("L", strings.Repeat("x", 16<<10))),
				"1024":        p.api.Signal(ctx, tx, oneeffect.Signal{Key: "L", MessageType: strings.Repeat("t", 1025), Name: "note"}),
				"UTF-8 text":  p.api.Signal(ctx, tx, noteFor("\xff", "")),
				"signal name": p.api.Signal(ctx, tx, oneeffect.Signal{Key: "L", MessageType: "listen"}),
				"MessageType": p.api.Signal(ctx, tx, oneeffect.Signal{Key: "L", Name: "note"}),
				"UTF-8":       p.api.Signal(ctx, tx, oneeffect.Signal{Key: "L", MessageType: "listen", Name: "note", Value: json.RawMessage("\"\xff\"")}),
				"Format":      executions.Signal(ctx, tx, noteFor("L", "")),
			})
			return start(p.api, "ship", "1", "valid")
		})
		p.pass(time.Second)
		p.want("valid", 0)
	})
}

func TestSignal_NeedsNoMessageTypeWhereATaskMayHaveNone(t *testing.T) {
	inDepot(t, func(p *depot) {
		for key, db := range map[string]*sqltx.DB{
			"01234567-89ab-8def-8123-456789abcdef": p.api, // a child's id
			"keyed":                                p.server(oneeffect.Config{Queue: "in", Format: oneeffect.FormatJSON, TypeFrom: "none"}),
			"untyped":                              p.server(oneeffect.Config{Queue: "in", Format: oneeffect.FormatJSON, Type: "listen"}),
		} {
			p.commit(p.pool, func(tx *sql.Tx) error { return db.Signal(p.Context(), tx, oneeffect.Signal{Key: key, Name: "note"}) })
		}
		p.want("", 3)
	})
}

func TestStart_NamesTheFixForItsTableAndDialect(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		for _, connections := range []int{0, 1} {
			for fix, dialect := range map[string]sqltx.Dialect{"CreateTables": d.dialect, "sqltx.New": d.otherDialect()} {
				pool := d.open(t)
				if pool.SetMaxOpenConns(connections); dialect == d.dialect {
					exec(t, pool, "drop table oneeffect_outbox")
				}
				tx, err := pool.BeginTx(t.Context(), nil)
				must(t, err)
				db := sqltx.New(oneeffect.NewWorker(oneeffect.Config{Queue: "in", Format: oneeffect.FormatJSON}), pool, dialect)
				err = db.Start(t.Context(), tx, oneeffect.Start{Type: "ship", Key: "1"})
				if err == nil || errors.Is(err, oneeffect.ErrStartRejected) || !strings.Contains(err.Error(), fix) {
					t.Errorf("with at most %d connections: got %v, want an error that names %s", connections, err, fix)
				}
				must(t, tx.Rollback())
			}
		}
	})
}

func TestStart_ContinuesTheCallersTrace(t *testing.T) {
	inDepot(t, func(p *depot) {
		provider, calls := sdktrace.NewTracerProvider(), make(chan trace.SpanContext, 1)
		r := p.replica("worker", func(c *oneeffect.Config) { c.TracerProvider = provider })
		oneeffect.Handle(r.Worker, "traced", oneeffect.AtMostOnce(), func(ctx context.Context, _ oneeffect.Task[string]) (int, error) {
			calls <- trace.SpanContextFromContext(ctx)
			return 0, nil
		})
		state, err := trace.ParseTraceState("vendor=7")
		p.Must(err)
		request := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled, TraceState: state})
		p.commit(p.pool, func(tx *sql.Tx) error {
			return p.api.Start(trace.ContextWithSpanContext(p.Context(), request), tx, oneeffect.Start{Type: "traced", Key: "1", Payload: ""})
		})
		p.run(r)
		if call := <-calls; call.TraceID() != request.TraceID() || call.TraceState().String() != "vendor=7" || !call.IsSampled() {
			p.t.Errorf("the call has %+v, want the trace of %+v", call, request)
		}
	})
}

func TestNew_PanicsAfterRun(t *testing.T) {
	inDepot(t, func(p *depot) {
		r := p.work("worker")
		defer func() {
			if cause := fmt.Sprint(recover()); !strings.Contains(cause, "before Run") {
				p.t.Errorf("got the panic %q", cause)
			}
		}()
		sqltx.New(r.Worker, p.pool, p.d.dialect)
	})
}

func TestStart_RepeatsAScheduledTimeOnlyWithAgain(t *testing.T) {
	inDepot(t, func(p *depot) {
		r := p.replica("worker")
		oneeffect.Handle(r.Worker, "bill", oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (string, error) {
			return p.record(t.MessageKey)
		}, oneeffect.WithSchedule("@yearly", "", oneeffect.MissedAll))
		p.run(r)
		const key = "bill@1999-01-01T00:00:00Z"
		due := oneeffect.Occurrence{Due: time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)}
		for _, s := range []oneeffect.Start{{Key: key}, {Key: "rejected"}, {Key: "again", Again: true}} {
			s.Type, s.Payload = "bill", due
			p.commit(p.pool, func(tx *sql.Tx) error { return p.api.Start(p.Context(), tx, s) })
			p.pass(time.Second)
		}
		p.want("again "+key, 1)
	})
}
