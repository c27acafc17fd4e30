package sqltx

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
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
	giveUpAt                int64
	attempts                int // fences the writes of a worker whose lease has expired
	lastError               string
}

// outbox has the statements on one consumer's rows.
type outbox struct {
	*DB
	setup   registry.Setup
	invalid error // why the Worker can have no rows
}

// newOutbox makes the Worker of db send the rows, and delete old receipts.
func newOutbox(db *DB) *outbox {
	o := &outbox{DB: db}
	o.setup, o.invalid = workersvc.AddOutbox(db.worker, workersvc.SQLOutbox{Run: o.run, Receipts: receiptLifetime, Backlog: o.backlog})
	return o
}

// escape makes any string storable as text, which in PostgreSQL excludes NUL and invalid UTF-8.
func escape(s string) string {
	quoted := strconv.Quote(s)
	return quoted[1 : len(quoted)-1]
}

func unescape(s string) (string, error) { return strconv.Unquote(`"` + s + `"`) }

var (
	// SQLite rejects the noAttempts of PostgreSQL, so that the first insert reveals a wrong dialect.
	noAttempts = map[Dialect]string{PostgreSQL: "default", SQLite: "0"}
	skipLocked = map[Dialect]string{PostgreSQL: " for update skip locked"}
)

func (o *outbox) insert(ctx context.Context, tx *sql.Tx, r row) error {
	trace := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, trace)
	_, err := tx.ExecContext(ctx, o.bind(`insert into oneeffect_outbox
		(id, consumer, kind, name, task_key, message_type, idempotency_key, payload, traceparent, tracestate, created_at, attempts)
		values ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, `+noAttempts[o.dialect]+`)`),
		r.id, o.setup.Consumer, r.kind, r.name, escape(r.key), escape(r.messageType), escape(r.idempotencyKey), r.payload,
		trace["traceparent"], trace["tracestate"], time.Now().Unix())
	switch pool := o.pool.Stats(); {
	case err == nil:
		return nil
	case pool.MaxOpenConnections > 0 && pool.InUse >= pool.MaxOpenConnections: // explain would wait for tx
		err = fmt.Errorf("%w (if the table is missing, call DB.CreateTables; after a syntax error, check the dialect of sqltx.New)", err)
	default:
		err = o.explain(ctx, outboxTable, err)
	}
	return fmt.Errorf("sqltx: store the %s for task %.100q: %w", r.kind, r.key, err)
}

// lease hides up to limit due rows from all workers until the time until, and returns them. New rows come first.
func (o *outbox) lease(ctx context.Context, limit int, until, giveUpAt time.Time) (leased []row, err error) {
	var due bool // an idle worker only reads, and so takes no lock in SQLite
	now := time.Now().Unix()
	err = o.pool.QueryRowContext(ctx, o.bind(`select exists (select 1 from oneeffect_outbox where consumer = $1 and due_at <= $2)`), o.setup.Consumer, now).Scan(&due)
	if err != nil || !due {
		return nil, err
	}
	rows, err := o.pool.QueryContext(ctx, o.bind(`with due as materialized (
			select id from oneeffect_outbox where consumer = $1 and due_at <= $2 order by due_at, created_at limit $3`+skipLocked[o.dialect]+`)
		update oneeffect_outbox set due_at = $4, give_up_at = coalesce(give_up_at, $5), attempts = attempts + 1 where id in (select id from due)
		returning id, kind, name, task_key, message_type, idempotency_key, payload, traceparent, tracestate, give_up_at, attempts, coalesce(error, '')`),
		o.setup.Consumer, now, limit, until.Unix(), giveUpAt.Unix())
	if err != nil {
		return nil, err
	}
	for err == nil && rows.Next() {
		var r row
		err = rows.Scan(&r.id, &r.kind, &r.name, &r.key, &r.messageType, &r.idempotencyKey, &r.payload, &r.traceparent, &r.tracestate, &r.giveUpAt, &r.attempts, &r.lastError)
		leased = append(leased, r)
	}
	if err := errors.Join(err, rows.Close(), rows.Err()); err != nil { // the lease may not have been committed
		return nil, err
	}
	return leased, nil
}

// postpone stores a row's error and times, unless another worker has leased it since. A null due gives the row up.
func (o *outbox) postpone(ctx context.Context, r row, due sql.NullInt64) error {
	_, err := o.pool.ExecContext(ctx, o.bind(`update oneeffect_outbox set due_at = $1, give_up_at = $2, error = $3 where id = $4 and attempts = $5`),
		due, r.giveUpAt, r.lastError, r.id, r.attempts)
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
	_, err := o.pool.ExecContext(ctx, o.bind(`delete from oneeffect_outbox where id in (`+list.String()[1:]+`)`), ids...)
	return err
}

// oldest returns when the oldest row was created, if there is one. It includes the rows that were given up.
func (o *outbox) oldest(ctx context.Context) (created sql.NullInt64, err error) {
	err = o.pool.QueryRowContext(ctx, o.bind(`select min(created_at) from oneeffect_outbox where consumer = $1`), o.setup.Consumer).Scan(&created)
	return created, err
}

func (o *outbox) backlog(ctx context.Context) (b workersvc.SQLBacklog, err error) {
	if o.invalid != nil {
		return b, nil
	}
	var due int64
	err = o.pool.QueryRowContext(ctx, o.bind(`select count(*), count(*) - count(error), coalesce(min(due_at), 0)
		from oneeffect_outbox where consumer = $1 and due_at is not null`), o.setup.Consumer).Scan(&b.Rows, &b.Fresh, &due)
	b.Due = time.Unix(due, 0)
	return b, err
}
