package sqltx

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/propagation"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/wiring/workersvc"
)

// The times in a row are those of the processes, because the database's clock does not follow a test's virtual time. A
// new row is due whatever the time is. So clocks that differ only move a retry, or repeat a send that deduplicates.
var outboxTable = table{workersvc.OutboxTable, `create table if not exists oneeffect_outbox (
    id              text not null primary key, -- random
    consumer        text not null,             -- whose workers send the row
    kind            text not null,             -- start or signal
    name            text not null,             -- of the handler or the signal
    task_key        text not null,             -- this and the next two are escaped as in a Go string
    message_type    text not null,
    idempotency_key text not null,             -- of a signal, or again for Start.Again
    payload         text not null,             -- JSON
    traceparent     text not null,
    tracestate      text not null,
    created_at      bigint not null,           -- Unix time in seconds, as are due_at and give_up_at
    due_at          bigint default 0,          -- when the row may be tried, or null if it was given up
    give_up_at      bigint,                    -- set by the first try
    attempts        bigint not null default 0,
    error           text                       -- of the last try that failed
);
create index if not exists oneeffect_outbox_due_at on oneeffect_outbox (consumer, due_at, created_at);
`}

const kindStart, kindSignal = "start", "signal"

// startAgain is the idempotency_key of a start with oneeffect.Start.Again. A start has no other use for that column.
const startAgain = "again"

// row is a start or signal in outboxTable.
type row struct {
	id, kind, name, key, messageType, idempotencyKey, payload string

	traceparent, tracestate string
	giveUpAt                sql.NullInt64 // invalid if the column is not a number, as SQLite allows
	attempts                int           // fences the writes of a worker whose lease has expired
	lastError               string
}

// outbox has the statements on one consumer's rows.
type outbox struct {
	*DB
	setup   registry.Setup
	invalid error // why the Worker can have no rows

	// A row that this process has stored is usually committed a moment later, so it wakes the relay.
	stored   chan struct{}
	expected atomic.Int64 // how many such rows the relay has not seen yet
}

// newOutbox makes the Worker of db send the rows, and delete old receipts.
func newOutbox(db *DB) *outbox {
	o := &outbox{DB: db, stored: make(chan struct{}, 1)}
	o.setup, o.invalid = workersvc.AddOutbox(db.worker, workersvc.SQLOutbox{Run: o.run, Receipts: receiptLifetime, Backlog: o.backlog})
	return o
}

// escape makes any string storable as text, which in PostgreSQL excludes NUL and invalid UTF-8.
func escape(s string) string {
	quoted := strconv.Quote(s)
	return quoted[1 : len(quoted)-1]
}

func unescape(s string) (string, error) { return strconv.Unquote(`"` + s + `"`) }

// SQLite rejects the noAttempts of PostgreSQL, so that the first insert reveals a wrong dialect.
var noAttempts = map[Dialect]string{PostgreSQL: "default", SQLite: "0"}

// insert stores r in tx. Its error omits the key, because a step's error is logged.
func (o *outbox) insert(ctx context.Context, tx *sql.Tx, r row) error {
	trace := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, trace)
	schema, err := o.schemaFor(ctx, tx, outboxTable)
	if err == nil {
		_, err = tx.ExecContext(ctx, outboxTable.in(schema, o.bind(`insert into oneeffect_outbox (id, consumer, kind, name, task_key,
			message_type, idempotency_key, payload, traceparent, tracestate, created_at, attempts)
			values ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, `+noAttempts[o.dialect]+`)`)),
			r.id, o.setup.Consumer, r.kind, r.name, escape(r.key), escape(r.messageType), escape(r.idempotencyKey), r.payload,
			trace["traceparent"], trace["tracestate"], time.Now().Unix())
	}
	if err != nil {
		if o.exhausted() { // explain would wait for tx
			err = cmp.Or(o.recognise(outboxTable, err), fmt.Errorf("%w (if the table is missing, call DB.CreateTables; after a syntax error, check the dialect of sqltx.New)", err))
		} else {
			err = o.explain(ctx, outboxTable, err)
		}
		return fmt.Errorf("sqltx: store the %s %q: %w", r.kind, r.name, err)
	}
	o.expected.Add(1)
	select {
	case o.stored <- struct{}{}:
	default:
	}
	return nil
}

// replanned is a condition that is always true, if $1 is text. It makes PostgreSQL plan a prepared statement each time:
// a plan for a given $1 omits the subquery, and so looks cheaper than one for any $1. The table is usually empty, so a
// cached plan would scan all of it, also once it has a backlog.
var replanned = map[Dialect]string{PostgreSQL: " and (cast($1 as text) is not null or 0 < (select count(*) from generate_series(1, 200000)))"}

// anyDue reports whether lease would find a row. An idle worker only reads, and so takes no lock in SQLite.
func (o *outbox) anyDue(ctx context.Context) (due bool, _ error) {
	readOnly := map[Dialect]string{PostgreSQL: selectReadOnly, SQLite: "false"}[o.dialect] // such a server may never get a new row
	query := `select exists (select 1 from oneeffect_outbox where consumer = $1 and due_at <= $2), ` + readOnly
	err := o.query(ctx, outboxTable, query, []any{o.setup.Consumer, time.Now().Unix()}, func(rows *sql.Rows) error {
		var readOnly bool
		if err := rows.Scan(&due, &readOnly); err != nil || !readOnly {
			return err
		}
		return errReadOnly
	})
	return due, err
}

// lease hides up to limit due rows from all workers until the time until, and returns them. New rows come first.
func (o *outbox) lease(ctx context.Context, limit int, until, giveUpAt time.Time) (leased []row, err error) {
	// The subquery hides the limit. If PostgreSQL expects no more rows than that, it sorts all that are due.
	due := `select id from oneeffect_outbox where consumer = $1 and due_at <= $2` + replanned[o.dialect] + ` order by due_at, created_at limit (select cast($3 as bigint))`
	isDue := `id in (` + due + `)`
	if o.dialect == PostgreSQL { // whose join would compare every row with every id, if it expects an empty table
		isDue = `id = any (array(` + due + ` for update skip locked))`
	}
	err = o.query(ctx, outboxTable, `update oneeffect_outbox set due_at = $4, give_up_at = coalesce(give_up_at, $5), attempts = cast(attempts + 1 as bigint) where `+isDue+`
		returning id, kind, name, task_key, message_type, idempotency_key, payload, traceparent, tracestate, give_up_at, attempts, coalesce(error, '')`,
		[]any{o.setup.Consumer, time.Now().Unix(), limit, until.Unix(), giveUpAt.Unix()}, func(rows *sql.Rows) error {
			var r row
			var giveUpAt any
			err := rows.Scan(&r.id, &r.kind, &r.name, &r.key, &r.messageType, &r.idempotencyKey, &r.payload, &r.traceparent, &r.tracestate, &giveUpAt, &r.attempts, &r.lastError)
			r.giveUpAt.Int64, r.giveUpAt.Valid = giveUpAt.(int64)
			leased = append(leased, r)
			return err
		})
	if err != nil { // the lease may not have been committed
		return nil, err
	}
	return leased, nil
}

// postpone stores a row's error and times, unless another worker has leased it since. A null due gives the row up.
func (o *outbox) postpone(ctx context.Context, r row, due sql.NullInt64) error {
	_, err := o.exec(ctx, outboxTable, `update oneeffect_outbox set due_at = $2, give_up_at = coalesce($3, give_up_at), error = $4 where id = $1 and attempts = $5`+replanned[o.dialect],
		r.id, due, r.giveUpAt, r.lastError, r.attempts)
	return err
}

func (o *outbox) delete(ctx context.Context, ids []any) error {
	if len(ids) == 0 {
		return nil
	}
	var list strings.Builder
	for i := range ids {
		fmt.Fprintf(&list, ", $%d", i+1)
	}
	_, err := o.exec(ctx, outboxTable, `delete from oneeffect_outbox where id in (`+list.String()[1:]+`)`+replanned[o.dialect], ids...)
	return err
}

func (o *outbox) backlog(ctx context.Context) (b workersvc.SQLBacklog, err error) {
	if o.invalid != nil {
		return b, nil
	}
	var due int64
	err = o.query(ctx, outboxTable, `select count(*), count(*) - count(error), coalesce(min(due_at), 0)
		from oneeffect_outbox where consumer = $1 and not `+neverDue, []any{o.setup.Consumer}, func(rows *sql.Rows) error { return rows.Scan(&b.Rows, &b.Fresh, &due) })
	b.Due = time.Unix(due, 0)
	return b, err
}
