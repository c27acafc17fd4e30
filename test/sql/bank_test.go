package sql_test

import (
	"context"
	"database/sql"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/oneeffecttest"
	"oneeffect/sqltx"
)

// bank is a database with one account, whose balance starts at 0. A task's payload is an amount.
type bank struct {
	database
	pool   *sql.DB
	faults *faultyDriver
	runs   atomic.Int32 // how often deposit has run
}

type amountTask = oneeffect.Task[int]

func (d database) openBank(t testing.TB) *bank {
	t.Helper()
	b := &bank{database: d}
	b.pool, b.faults = d.connectFaulty(t, d.create(t))
	b.createAccount(t)
	return b
}

func (b *bank) createAccount(t testing.TB) {
	t.Helper()
	b.createTables(t, b.pool)
	exec(t, b.pool, "create table account (balance bigint not null)")
	exec(t, b.pool, "insert into account values (0)")
}

// deposit adds the amount, and returns the new balance.
func (b *bank) deposit(ctx context.Context, tx *sql.Tx, t amountTask) (balance int, err error) {
	b.runs.Add(1)
	err = tx.QueryRowContext(ctx, "update account set balance = balance + $1 returning balance", t.Payload).Scan(&balance)
	return balance, err
}

// depositThen returns a function that deposits, and then returns the error of next.
func (b *bank) depositThen(next func(context.Context, *sql.Tx, amountTask) error) sqltx.Func[int, int] {
	return func(ctx context.Context, tx *sql.Tx, t amountTask) (int, error) {
		balance, err := b.deposit(ctx, tx, t)
		if err != nil {
			return 0, err
		}
		return balance, next(ctx, tx, t)
	}
}

func (b *bank) want(t testing.TB, balance, runs int) {
	t.Helper()
	if got := queryInt(t, b.pool, "select balance from account"); got != balance || int(b.runs.Load()) != runs {
		t.Errorf("the balance is %d after %d runs of the function, want %d after %d", got, b.runs.Load(), balance, runs)
	}
}

// runBank runs test in virtual time with a new bank. register is called for each worker.
func (d database) runBank(t *testing.T, register func(*bank, *oneeffect.Worker, *sqltx.DB), test func(*testing.T, *bank, *oneeffecttest.System)) {
	t.Helper()
	var b *bank
	options := oneeffecttest.Options{
		Setup:    func(t *testing.T) { b = d.openBank(t) },
		Register: func(w *oneeffect.Worker) { register(b, w, sqltx.New(w, b.pool, d.dialect)) },
	}
	oneeffecttest.Run(t, options, func(t *testing.T, sys *oneeffecttest.System) { test(t, b, sys) })
}

// wantFailure checks how a task has failed, and that its error has each of the texts.
func wantFailure(t *testing.T, r oneeffecttest.Result, reason, effect string, texts ...string) {
	t.Helper()
	if r.Status != oneeffecttest.Failed || r.Reason != reason || r.Effect != effect {
		t.Errorf("got %+v, want a failure as %s with the effect %s", r, reason, effect)
	}
	for _, text := range texts {
		if !strings.Contains(r.Error, text) {
			t.Errorf("the error %q does not name %q", r.Error, text)
		}
	}
}

func wantValue(t *testing.T, r oneeffecttest.Result, value string) {
	t.Helper()
	if r.Status != oneeffecttest.Completed || string(r.Value) != value {
		t.Errorf("got %+v, want the result %s", r, value)
	}
}

// firstCall is the FirstCallAt of the tasks that a test invokes by itself.
var firstCall = time.Now()

// attemptOf returns an attempt at a deposit of 10, for oneeffect.Invoke.
func attemptOf(key string, attempt int) amountTask {
	return amountTask{Type: "deposit", Payload: 10, IdempotencyKey: key, Attempt: attempt, FirstCallAt: firstCall}
}

// invoke runs fn as one attempt of a worker would, in real time.
func invoke[R any](ctx context.Context, pool *sql.DB, dialect sqltx.Dialect, t amountTask, fn sqltx.Func[int, R], opts ...sqltx.Option) (R, error) {
	w := oneeffect.NewWorker(oneeffect.Config{})
	sqltx.Handle(sqltx.New(w, pool, dialect, opts...), t.Type, fn)
	return oneeffect.Invoke[R](ctx, w, "", t)
}
