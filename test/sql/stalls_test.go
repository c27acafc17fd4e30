package sql_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"oneeffect"
	"oneeffect/sqltx"
	"oneeffect/test/fixture"
)

// demote gives a pool idle connections that reject every write, as a former primary does. New connections work.
func demote(t *testing.T, pool *sql.DB, connections int) {
	t.Helper()
	pool.SetMaxIdleConns(connections)
	for range connections {
		conn, err := pool.Conn(t.Context())
		must(t, err)
		defer conn.Close()
		_, err = conn.ExecContext(t.Context(), "set default_transaction_read_only = on")
		must(t, err)
	}
}

// One failed step frees the whole pool (sqltx/S7).
func TestStep_LeavesAReadOnlyServer(t *testing.T) {
	postgres.require(t)
	b := postgres.openBank(t)
	demote(t, b.pool, 10)
	_, err := invoke(t.Context(), b.pool, sqltx.PostgreSQL, attemptOf("a", 1), b.deposit)
	if oneeffect.ClassOf(err) != oneeffect.ClassRetryAfter || !strings.Contains(err.Error(), "failover") {
		t.Errorf("got %v, want a retry", err)
	}
	_, err = invoke(t.Context(), b.pool, sqltx.PostgreSQL, attemptOf("a", 2), b.deposit)
	must(t, err)
	if b.want(t, 10, 1); b.pool.Stats().OpenConnections > 2 {
		t.Errorf("the pool still has %d connections", b.pool.Stats().OpenConnections)
	}
}

// PgBouncer would lend its connection to the former primary again, whichever client asks (sqltx/S7).
func TestStep_MakesPgBouncerLeaveAReadOnlyServer(t *testing.T) {
	postgres.require(t)
	server, err := url.Parse(os.Getenv("TEST_DATABASE_URL"))
	must(t, err)
	bouncer := newPgBouncer(t, server)
	bouncer.start(server.User)
	pool := postgres.connect(t, bouncer.source(server.User, server.Path).String())
	schema := "bounced_" + strings.ToLower(rand.Text())
	exec(t, pool, "create schema "+schema)
	t.Cleanup(func() { exec(t, postgres.connect(t, server.String()), "drop schema "+schema+" cascade") })
	db := sqltx.New(oneeffect.NewWorker(guideConfig), pool, sqltx.PostgreSQL, sqltx.InSchema(schema))
	must(t, db.CreateTables(t.Context()))
	exec(t, pool, "set default_transaction_read_only = on") // on PgBouncer's only connection
	step := func(context.Context, *sql.Tx, amountTask) (int, error) { return 1, nil }
	for attempt, wantRetry := range []bool{true, false} {
		if _, err := invoke(t.Context(), pool, sqltx.PostgreSQL, attemptOf("a", attempt+1), step, sqltx.InSchema(schema)); (err != nil) != wantRetry {
			t.Errorf("attempt %d: got %v", attempt+1, err)
		}
	}
}

// The relay needs no row to notice, because a former primary may never get one (sqltx/S7).
func TestRelay_LeavesAReadOnlyServer(t *testing.T) {
	postgres.require(t)
	fixture.InVirtualTime(t, func(t *testing.T) {
		p := newDepot(t, postgres, fixture.Options{})
		r := p.work("worker")
		p.pass(50 * time.Millisecond) // between two polls
		demote(t, r.pool.DB, 10)
		p.pass(2 * time.Second)
		exec(t, r.pool.DB, "delete from oneeffect_outbox")
		p.wantLines(1, "outbox relay failed", "read-only")
		p.start("ship", "1", "parcel")
		p.pass(200 * time.Millisecond)
		p.want("parcel", 0)
	})
}

func TestPool_IsNamedWhenItIsTooSmall(t *testing.T) {
	inDepot(t, func(p *depot) {
		for _, connections := range []int{0, 9, 8} {
			r := p.replica(fmt.Sprint("worker-", connections))
			r.pool.SetMaxOpenConns(connections)
			p.run(r).stop()
		}
		p.wantLines(1, "level=WARN", "SetMaxOpenConns")
		p.wantLines(1, "connections=8", "slots=8")

		r := p.replica("reader")
		r.pool.SetMaxOpenConns(1)
		sqltx.Handle(r.db, "read", func(ctx context.Context, _ *sql.Tx, _ oneeffect.Task[string]) (n int, err error) {
			return n, r.pool.QueryRowContext(ctx, "select 1").Scan(&n)
		}, oneeffect.WithAttempts(1))
		_, err := p.run(r).Start(p.Context(), oneeffect.Start{Type: "read", Key: "1", Payload: ""})
		p.Must(err)
		p.pass(time.Minute)
		info, err := r.Get(p.Context(), oneeffect.Ref{Key: "1", MessageType: "read"})
		if !strings.Contains(fmt.Sprint(info.Failure), "SetMaxOpenConns") {
			p.t.Errorf("got %+v, %v, want an error that names the pool", info.Failure, err)
		}
	})
}

func TestPooler_IsNamedInEveryError(t *testing.T) {
	postgres.require(t)
	for fix, cause := range map[string]*pgconn.PgError{
		"default_query_exec_mode": {Code: "42P05", Message: `prepared statement "stmtcache_1" already exists`},
		"binary_parameters":       {Code: "08P01", Message: `bind message supplies 2 parameters, but prepared statement "" requires 1`},
		"InSchema":                {Code: "08P01", Message: "unsupported startup parameter: search_path"},
	} {
		source := postgres.create(t)
		pool := postgres.tap(t, source)
		postgres.createTables(t, pool.DB)
		pool.before(func(string) error { return cause })
		db := sqltx.New(oneeffect.NewWorker(oneeffect.Config{Queue: "in", Format: oneeffect.FormatJSON}), pool.DB, sqltx.PostgreSQL)
		_, stepErr := invoke(t.Context(), pool.DB, sqltx.PostgreSQL, attemptOf("a", 1), (&bank{}).deposit)
		tx, err := pool.BeginTx(t.Context(), nil)
		must(t, err)
		for _, err := range []error{stepErr, db.CreateTables(t.Context()), db.Start(t.Context(), tx, oneeffect.Start{Type: "ship", Key: "1"})} {
			if err == nil || !strings.Contains(err.Error(), "PgBouncer") || !strings.Contains(err.Error(), fix) {
				t.Errorf("got %v, want an error that names PgBouncer and %s", err, fix)
			}
		}
		must(t, tx.Rollback())
	}
}

// unsentRows returns what the registrations of the source "in" report.
func (p *depot) unsentRows() (report string) {
	fleet, err := p.OpenCosmos("reader").Fleet(p.Context())
	p.Must(err)
	for _, u := range fleet.Everywhere().UnsentRows("in") {
		report += fmt.Sprintf("%s: %d given up, %d without a worker", u.Consumer, u.GivenUp, u.NoWorker)
	}
	return report
}

// A worker reports the rows that no worker sends, and not those of a neighbour that is merely behind (sqltx/S9).
func TestRelay_ReportsUnsentRows(t *testing.T) {
	inDepot(t, func(p *depot) {
		measured, age := p.oldestAge()
		for consumer, handler := range map[string]string{"other": "unknown", "typo": "ship", "recent": "ship"} {
			p.commit(p.pool, func(tx *sql.Tx) error {
				db := p.server(oneeffect.Config{Queue: "other", Consumer: consumer, Format: oneeffect.FormatJSON})
				return db.Start(p.Context(), tx, oneeffect.Start{Type: handler, Key: "1"})
			})
		}
		exec(p.t, p.pool, "update oneeffect_outbox set created_at = created_at - 3600 where consumer <> 'recent'")
		p.work("neighbour", func(c *oneeffect.Config) { c.Queue, c.Consumer = "other", "other" }).stop() // it has just tried its row
		p.work("worker", measured, func(c *oneeffect.Config) { c.Consumer = "in" })
		if p.pass(61 * time.Second); age() < 3660 || age() > 3670 || p.unsentRows() != "typo: 0 given up, 1 without a worker" {
			p.t.Errorf("the age is %v, and the report is %q", age(), p.unsentRows())
		}
		p.wantLines(1, "level=WARN", "no worker sends", "typo")
		exec(p.t, p.pool, "update oneeffect_outbox set consumer = 'in', due_at = null where consumer = 'typo'")
		if p.pass(time.Minute); p.unsentRows() != "in: 1 given up, 0 without a worker" {
			p.t.Errorf("the report is %q", p.unsentRows())
		}
		exec(p.t, p.pool, "delete from oneeffect_outbox")
		if p.pass(time.Minute); age() != 0 || p.unsentRows() != "" {
			p.t.Errorf("without rows, the age is %v, and the report is %q", age(), p.unsentRows())
		}
	})
}

// SQLite stores text in a column for numbers.
func TestRelay_NamesARowThatCannotBeRead(t *testing.T) {
	fixture.InVirtualTime(t, func(t *testing.T) {
		p := newDepot(t, sqlite, fixture.Options{})
		for _, column := range []string{"give_up_at", "due_at", "created_at", "attempts"} {
			p.start("ship", column, column)
			exec(t, p.pool, "update oneeffect_outbox set id = 'bad-' || task_key, "+column+" = 'tomorrow' where task_key = $1", column)
		}
		p.start("ship", "1", "parcel")
		p.work("worker")
		p.want("attempts created_at parcel", 2)
		p.wantLines(1, "row=bad-give_up_at", "not an integer")
		p.wantLines(1, "row=bad-due_at")
		exec(t, p.pool, "update oneeffect_outbox set due_at = 0, give_up_at = null")
		p.pass(time.Second)
		p.want("attempts created_at due_at give_up_at parcel", 0)
	})
}

// The log names a row and its task by their ids (sqltx/S8).
func TestRelay_LogsNoKey(t *testing.T) {
	inDepot(t, func(p *depot) {
		const key = " ada@example.com \"é\""
		r := p.replica("worker")
		sqltx.Handle(r.db, "invalid", func(ctx context.Context, tx *sql.Tx, _ oneeffect.Task[string]) (int, error) {
			return 0, oneeffect.Permanent(r.db.Signal(ctx, tx, oneeffect.Signal{Key: key, Name: "note"}))
		})
		p.start("invalid", "1", "")
		p.start("listen", key, "")
		p.run(r)
		p.signal(oneeffect.Signal{Key: key, MessageType: "listen", Name: "note", Value: 7})
		p.signal(oneeffect.Signal{Key: key, MessageType: "unknown", Name: "note"})
		p.start("listen", key, "rival")
		p.start("unknown", key, "")
		p.pass(time.Second)
		p.signal(noteFor(key, "end"))
		p.pass(time.Second)
		p.signal(noteFor(key, "late"))
		if p.pass(time.Second); p.Log.Count("row=") < 5 || p.Log.Count("signal rejected", "MessageType") == 0 {
			p.t.Errorf("the log lacks a failure:\n%s", p.Log)
		}
		p.wantLines(0, "ada@")
	})
}

func TestRelay_IsWokenByAStartInItsProcess(t *testing.T) {
	inDepot(t, func(p *depot) {
		r := p.work("worker")
		for i, open := range []time.Duration{0, 5 * time.Millisecond, 15 * time.Millisecond} {
			p.pass(time.Second - time.Duration(time.Now().Nanosecond()) + 10*time.Millisecond) // just after a poll
			p.commit(p.pool, func(tx *sql.Tx) error {
				defer p.pass(open)
				return r.db.Start(p.Context(), tx, oneeffect.Start{Type: "ship", Key: fmt.Sprint(i), Payload: ""})
			})
			if p.pass(open + 5*time.Millisecond); p.rows("attempts = 0") != 0 {
				p.t.Errorf("a row that was committed after %v waits for the poll", open)
			}
		}
	})
}

// planCost is what PostgreSQL has spent on statements.
type planCost struct{ pages, milliseconds float64 }

// explainRelay lets a relay's connection prepare its statements while the table is small and was analysed as empty. It
// then adds a backlog, and runs a poll, a lease and a delete on that connection.
func explainRelay(t *testing.T, backlog int) (cost planCost) {
	postgres.require(t)
	fixture.InVirtualTime(t, func(t *testing.T) {
		p := newDepot(t, postgres, fixture.Options{})
		exec(t, p.pool, "alter table oneeffect_outbox set (autovacuum_enabled = off); analyze oneeffect_outbox")
		r := p.replica("worker")
		r.pool.SetMaxOpenConns(1)
		p.run(r)
		for i := range 20 {
			p.start("ship", fmt.Sprint(i), "")
			p.pass(200 * time.Millisecond)
		}
		r.stop()
		exec(t, p.pool, `insert into oneeffect_outbox (id, consumer, kind, name, task_key, message_type, idempotency_key, payload, traceparent, tracestate, created_at)
			select md5(i::text), 'in', 'start', 'ship', i, '', '', repeat('1', 200), '', '', i / 1000 from generate_series(1, $1::int) i`, backlog)
		for prefix, args := range map[string]string{"select exists": "'in', 1", "update % set due_at = $4": "'in', 1, 32, 30, 100", "delete % id in (%$1)": "md5('1')"} {
			var name, text string
			p.Must(r.pool.QueryRowContext(p.Context(), "select name from pg_prepared_statements where statement like $1", prefix+"%").Scan(&name))
			p.Must(r.pool.QueryRowContext(p.Context(), "explain (analyze, buffers, format json) execute "+name+"("+args+")").Scan(&text))
			var explained []struct {
				Plan map[string]any
				Time float64 `json:"Execution Time"`
			}
			p.Must(json.Unmarshal([]byte(text), &explained))
			cost.pages += explained[0].Plan["Shared Hit Blocks"].(float64) + explained[0].Plan["Shared Read Blocks"].(float64)
			cost.milliseconds += explained[0].Time
		}
	})
	return cost
}

func TestRelay_LeasesABacklogThroughItsIndexes(t *testing.T) {
	if large, small := explainRelay(t, 20000), explainRelay(t, 1000); large.pages > 2*small.pages {
		t.Errorf("the relay reads %v pages with a backlog of 20000, and %v with 1000", large.pages, small.pages)
	}
}
