package sql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/wiring/process"
	"oneeffect/sqltx"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// tap is a pool that shows each statement to a hook first. The hook may delay or fail it.
type tap struct {
	*sql.DB
	source string
	driver driver.Driver
	hook   atomic.Pointer[func(statement string) error]
}

func (d database) tap(t *testing.T, source string) *tap {
	p := &tap{source: source, driver: d.connect(t, source).Driver()}
	p.before(func(string) error { return nil })
	p.DB = sql.OpenDB(tapConnector{p})
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func (p *tap) before(hook func(statement string) error) { p.hook.Store(&hook) }

type tapConnector struct{ tap *tap }

func (c tapConnector) Driver() driver.Driver { return c.tap.driver }

func (c tapConnector) Connect(context.Context) (driver.Conn, error) {
	conn, err := c.tap.driver.Open(c.tap.source)
	return tapConn{conn, c.tap}, err
}

type tapConn struct {
	driver.Conn
	tap *tap
}

func (c tapConn) ExecContext(ctx context.Context, statement string, args []driver.NamedValue) (driver.Result, error) {
	if err := (*c.tap.hook.Load())(unqualified(statement)); err != nil {
		return nil, err
	}
	return c.Conn.(driver.ExecerContext).ExecContext(ctx, statement, args)
}

func (c tapConn) QueryContext(ctx context.Context, statement string, args []driver.NamedValue) (driver.Rows, error) {
	if err := (*c.tap.hook.Load())(unqualified(statement)); err != nil {
		return nil, err
	}
	return c.Conn.(driver.QueryerContext).QueryContext(ctx, statement, args)
}

// depot has one database, and workers and API servers on the queue "in". Its handlers record their calls.
type depot struct {
	*fixture.Fixture
	t      *testing.T
	d      database
	source string
	pool   *sql.DB   // the test's own
	api    *sqltx.DB // of a Worker that has no handlers and no addresses, and never runs

	mu    sync.Mutex
	calls []string
}

func inDepot(t *testing.T, test func(*depot)) {
	t.Helper()
	eachDatabase(t, func(t *testing.T, d database) {
		fixture.InVirtualTime(t, func(t *testing.T) { test(newDepot(t, d, fixture.Options{})) })
	})
}

func newDepot(t *testing.T, d database, o fixture.Options) *depot {
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "in"}, {Name: "other"}}
	p := &depot{t: t, d: d, source: d.create(t)}
	p.pool = d.connect(t, p.source)
	d.createTables(t, p.pool)
	p.Fixture, p.api = fixture.New(t, o), p.server(oneeffect.Config{Queue: "in", Format: oneeffect.FormatJSON})
	return p
}

func (p *depot) server(cfg oneeffect.Config) *sqltx.DB {
	return sqltx.New(oneeffect.NewWorker(cfg), p.pool, p.d.dialect)
}

// replica is a Worker with a pool of its own.
type replica struct {
	*oneeffect.Worker
	pool *tap
	db   *sqltx.DB
	stop func()
}

// bare returns a Worker without handlers or a database.
func (p *depot) bare(id string, changes ...func(*oneeffect.Config)) *oneeffect.Worker {
	var at process.Settings
	deps := services.Connect(p.Fixture, &at, id)
	cfg := oneeffect.Config{
		ID: id, Queue: "in", Format: oneeffect.FormatJSON, Key: ".messageId", Logger: p.Log.Logger(slog.LevelWarn),
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	}
	for _, change := range changes {
		change(&cfg)
	}
	return oneeffect.NewWorker(cfg)
}

// replica returns a worker that does not run yet. Its handler "ship" records its payload. Its workflow "listen" records
// each signal "note", until one is "end".
func (p *depot) replica(id string, changes ...func(*oneeffect.Config)) *replica {
	r := &replica{Worker: p.bare(id, changes...), pool: p.d.tap(p.t, p.source)}
	r.db = sqltx.New(r.Worker, r.pool.DB, p.d.dialect)
	p.handle(r.Worker, "ship")
	oneeffect.HandleWorkflow(r.Worker, "listen", func(wf *oneeffect.Workflow[string]) (string, error) {
		note, err := oneeffect.WaitForSignal[string](wf, "note", time.Hour)
		if err == nil {
			_, err = oneeffect.RunStep(wf, "record", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[string]) (string, error) { return p.record(note) })
		}
		if err != nil || note == "end" {
			return note, err
		}
		return "", wf.Continue("")
	})
	return r
}

func (p *depot) handle(w *oneeffect.Worker, name string) {
	oneeffect.Handle(w, name, oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[string]) (string, error) { return p.record(t.Payload) })
}

func (p *depot) record(call string) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls = append(p.calls, call)
	return call, nil
}

// run runs r for a second, and leaves it running.
func (p *depot) run(r *replica) *replica {
	r.stop = p.Go(r.Run)
	p.t.Cleanup(r.stop) // before its pool is closed
	p.pass(time.Second)
	return r
}

func (p *depot) work(id string, changes ...func(*oneeffect.Config)) *replica {
	return p.run(p.replica(id, changes...))
}

func (p *depot) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (p *depot) commit(pool *sql.DB, write func(*sql.Tx) error) {
	p.t.Helper()
	commitTo(p.t, pool, write)
}

func commitTo(t *testing.T, pool *sql.DB, write func(*sql.Tx) error) {
	t.Helper()
	tx, err := pool.BeginTx(t.Context(), nil)
	must(t, err)
	defer tx.Rollback() //nolint:errcheck // it fails after a commit
	must(t, write(tx))
	must(t, tx.Commit())
}

func (p *depot) start(taskType, key, payload string) {
	p.t.Helper()
	p.commit(p.pool, func(tx *sql.Tx) error {
		return p.api.Start(p.Context(), tx, oneeffect.Start{Type: taskType, Key: key, Payload: payload})
	})
}

func noteFor(key, note string) oneeffect.Signal {
	return oneeffect.Signal{Key: key, MessageType: "listen", Name: "note", Value: note}
}

func (p *depot) signal(s oneeffect.Signal) {
	p.t.Helper()
	p.commit(p.pool, func(tx *sql.Tx) error { return p.api.Signal(p.Context(), tx, s) })
}

// want checks the calls so far, sorted, and the number of rows.
func (p *depot) want(calls string, rows int) {
	p.t.Helper()
	p.mu.Lock()
	got := strings.Join(slices.Sorted(slices.Values(p.calls)), " ")
	p.mu.Unlock()
	if left := p.rows("true"); got != calls || left != rows {
		p.t.Fatalf("got the calls %q and %d rows, want %q and %d", got, left, calls, rows)
	}
}

func (p *depot) rows(condition string) int {
	p.t.Helper()
	return queryInt(p.t, p.pool, "select count(*) from oneeffect_outbox where "+condition)
}

func (p *depot) wantLines(n int, parts ...string) {
	p.t.Helper()
	if got := p.Log.Count(parts...); got != n {
		p.t.Errorf("%d log lines have %q, want %d", got, parts, n)
	}
}

// holdSends blocks a client's sends to Service Bus, and returns the rule.
func (p *depot) holdSends(client string) string {
	return p.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send", Client: client}, Do: "hold"})
}
