package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/sqltx"
)

// These tests run in real time, because one transaction waits for another.

func TestReceipt_StoredFormat(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		b := d.openBank(t)
		const hashOfABC = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
		exec(t, b.pool, "insert into oneeffect_receipts (key_hash, result, created_at) values ($1, '9007199254740993', 1)", hashOfABC)
		got, err := invoke(t.Context(), b.pool, d.dialect, attemptOf("abc", 2), func(context.Context, *sql.Tx, amountTask) (any, error) { return "ran", nil })
		if err != nil || fmt.Sprint(got) != "9007199254740993" {
			t.Errorf("got %v, %v, want the stored result", got, err)
		}
		_, err = invoke(t.Context(), b.pool, d.dialect, attemptOf("abc", 2), func(context.Context, *sql.Tx, amountTask) (string, error) { return "ran", nil })
		if oneeffect.ClassOf(err) != oneeffect.ClassUnknown || !strings.Contains(err.Error(), "result type") {
			t.Errorf("with another result type: got %v, want an unknown outcome that names the fix", err)
		}
	})
}

func TestReceipt_ErrorsNameTheFix(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		b := d.openBank(t)
		b.pool.SetMaxOpenConns(1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		check := func(dialect sqltx.Dialect, fix string) {
			t.Helper()
			_, err := invoke(ctx, b.pool, dialect, attemptOf("a", 1), b.deposit)
			if oneeffect.ClassOf(err) != oneeffect.ClassRetryAfter || !strings.Contains(err.Error(), fix) {
				t.Errorf("got %v, want a retry and an error that names %s", err, fix)
			}
		}
		check(d.otherDialect(), "sqltx."+string(d.dialect))
		exec(t, b.pool, "drop table oneeffect_receipts")
		check(d.dialect, "CreateTables")
		if _, err := invoke(ctx, b.pool, d.dialect, attemptOf("", 1), b.deposit); err == nil || !strings.Contains(err.Error(), "Task.IdempotencyKey") {
			t.Errorf("without a key: got %v, want an error that names the field", err)
		}
		b.want(t, 0, 0)
	})
}

// Attempt 1 stalls before its transaction, and attempt 2 is rejected. The task's effect is then "none", and its
// compensations may run, so attempt 1 must not commit when it resumes (worker/W16).
func TestReceipt_RejectionBarsAStalledAttempt(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		b := d.openBank(t)
		decline := b.depositThen(func(context.Context, *sql.Tx, amountTask) error { return errDeclined })
		for _, key := range []string{"replayed", "inherited"} {
			if _, err := invoke(t.Context(), b.pool, d.dialect, attemptOf(key, 2), decline); oneeffect.ClassOf(err) != oneeffect.ClassPermanent {
				t.Fatalf("attempt 2: got %v, want a rejection", err)
			}
			if _, err := invoke(t.Context(), b.pool, d.dialect, attemptOf(key, 1), b.deposit); oneeffect.ClassOf(err) != oneeffect.ClassRetryAfter {
				t.Errorf("the stalled attempt: got %v, want that it is not applied", err)
			}
		}
		b.want(t, 0, 2)
		successor := attemptOf("inherited", 1)
		successor.FirstCallAt = firstCall.Add(time.Minute)
		for _, task := range []amountTask{attemptOf("replayed", 3), successor, attemptOf("replayed", 1)} {
			_, err := invoke(t.Context(), b.pool, d.dialect, task, b.deposit)
			must(t, err)
		}
		b.want(t, 20, 4)
	})
}

// A child's attempt 3 bars its stalled attempt 2. The successor's attempt 2 must not lift that (sqltx/S5).
func TestReceipt_SuccessorDoesNotLowerTheFence(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		b := d.openBank(t)
		successor := attemptOf("a", 2)
		successor.FirstCallAt = firstCall.Add(time.Minute)
		for _, task := range []amountTask{attemptOf("a", 3), successor} {
			_, err := invoke(t.Context(), b.pool, d.dialect, task, b.depositThen(func(context.Context, *sql.Tx, amountTask) error { return errDeclined }))
			if oneeffect.ClassOf(err) != oneeffect.ClassPermanent {
				t.Fatalf("got %v, want a rejection", err)
			}
		}
		if _, err := invoke(t.Context(), b.pool, d.dialect, attemptOf("a", 2), b.deposit); oneeffect.ClassOf(err) != oneeffect.ClassRetryAfter {
			t.Errorf("the stalled attempt: got %v, want that it is not applied", err)
		}
		b.want(t, 0, 2)
	})
}

// The function's error on SQLite comes after a trigger has rolled back, and after a write outside the transaction. The
// next attempt does not know of that, as after a crash (sqltx/S6).
func TestReceipt_EndedTransactionObstructsTheNextAttempt(t *testing.T) {
	b := sqlite.openBank(t)
	exec(t, b.pool, "create table audit (what text); create trigger closed before insert on audit begin select raise(rollback, 'closed'); end")
	for attempt := range 2 {
		_, err := invoke(t.Context(), b.pool, sqltx.SQLite, attemptOf("a", attempt+1), func(ctx context.Context, tx *sql.Tx, t amountTask) (int, error) {
			_, _ = tx.ExecContext(ctx, "insert into audit values ('deposit')")
			return b.deposit(ctx, tx, t)
		})
		if oneeffect.ClassOf(err) != oneeffect.ClassUnknown {
			t.Errorf("got %v, want an unknown outcome", err)
		}
	}
	b.want(t, 10, 1)
}

func TestReceipt_RejectionWaitsForItsProof(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		b := d.openBank(t)
		_, err := invoke(t.Context(), b.pool, d.dialect, attemptOf("a", 2), b.depositThen(func(context.Context, *sql.Tx, amountTask) error {
			b.faults.inject(func(string) fault { return cut })
			return errDeclined
		}))
		if oneeffect.ClassOf(err) != oneeffect.ClassRetryAfter {
			t.Errorf("got %v of class %q, want a retry", err, oneeffect.ClassOf(err))
		}
	})
}

// Six attempts at each of five deposits run at once, and each is repeated until it succeeds.
func TestReceipt_OneEffectAtEveryIsolationLevel(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		for _, level := range []string{"read committed", "repeatable read", "serializable"} {
			if d == sqlite && level != "serializable" {
				continue
			}
			t.Run(level, func(t *testing.T) {
				source := d.create(t)
				if d == postgres {
					source += "&default_transaction_isolation=" + url.PathEscape(level)
				}
				b := &bank{database: d, pool: d.connect(t, source)}
				b.pool.SetMaxIdleConns(30)
				b.createAccount(t)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var results [5][6]int
				var attempts sync.WaitGroup
				for key := range results {
					for i := range results[key] {
						attempts.Go(func() {
							for n, err := i+1, errInjected; err != nil && ctx.Err() == nil; n += 6 {
								results[key][i], err = invoke(ctx, b.pool, d.dialect, attemptOf(fmt.Sprint(key), n), b.deposit)
							}
						})
					}
				}
				attempts.Wait()
				for key, r := range results {
					if r[0] == 0 || r != [6]int{r[0], r[0], r[0], r[0], r[0], r[0]} {
						t.Errorf("the attempts at deposit %d returned %v, want one result", key, r)
					}
				}
				if balance := queryInt(t, b.pool, "select balance from account"); balance != 50 {
					t.Errorf("the balance is %d, want 50", balance)
				}
			})
		}
	})
}

// stalledContext has a deadline that never fires, as in a process that is paused.
type stalledContext struct {
	context.Context
	deadline time.Time
}

func (c stalledContext) Deadline() (time.Time, bool) { return c.deadline, true }

func TestReceipt_ServerEndsTheTransactionOfAStalledWorker(t *testing.T) {
	postgres.require(t)
	b := postgres.openBank(t)
	b.pool.SetMaxOpenConns(2)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	// The second attempt runs while the first has the receipt's lock and is idle.
	balance, err := invoke(stalledContext{ctx, time.Now()}, b.pool, sqltx.PostgreSQL, attemptOf("a", 1), b.depositThen(func(context.Context, *sql.Tx, amountTask) error {
		_, err := invoke(ctx, b.pool, sqltx.PostgreSQL, attemptOf("a", 2), b.deposit)
		must(t, err)
		return nil
	}))
	if err != nil || balance != 10 {
		t.Errorf("the stalled attempt returned %d, %v, want the result of the second", balance, err)
	}
	b.want(t, 10, 2)
	if left := queryInt(t, b.pool, "select count(*) from pg_settings where name = 'idle_in_transaction_session_timeout' and source = 'session'"); left != 0 {
		t.Error("the timeout has outlasted its transaction")
	}
}

// countStatements returns what the driver is asked to send for one call of run, including begin and commit.
func (b *bank) countStatements(t testing.TB, run func() error) int {
	t.Helper()
	b.faults.statements()
	must(t, run())
	return len(b.faults.statements())
}

// plainDeposit is the function's transaction without a receipt.
func (b *bank) plainDeposit(ctx context.Context) error {
	tx, err := b.pool.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if _, err := b.deposit(ctx, tx, attemptOf("", 1)); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

// stepDeposits returns a function that runs a deposit as a new step each time.
func (b *bank) stepDeposits() func(context.Context) error {
	w, n := oneeffect.NewWorker(oneeffect.Config{}), 0
	sqltx.Handle(sqltx.New(w, b.pool, b.dialect), "deposit", b.deposit)
	return func(ctx context.Context) error {
		n++
		_, err := oneeffect.Invoke[int](ctx, w, "", attemptOf(fmt.Sprint(n), 1))
		return err
	}
}

func TestStep_AddsTwoStatements(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		b := d.openBank(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		plain := b.countStatements(t, func() error { return b.plainDeposit(ctx) })
		deposit := b.stepDeposits()
		must(t, deposit(ctx)) // the first step also finds the table's schema
		if step := b.countStatements(t, func() error { return deposit(ctx) }); plain != 3 || step != 5 {
			t.Errorf("a step sends %d statements and a plain transaction %d, want 5 and 3", step, plain)
		}
	})
}

// BenchmarkStep alternates a plain transaction with the same function as a step, on PostgreSQL.
func BenchmarkStep(b *testing.B) {
	postgres.require(b)
	bank := postgres.openBank(b)
	var statements, took [2]float64
	variants := []func(context.Context) error{bank.plainDeposit, bank.stepDeposits()}
	for b.Loop() {
		for i, run := range variants {
			ctx, cancel := context.WithTimeout(b.Context(), 20*time.Second)
			start := time.Now()
			statements[i] += float64(bank.countStatements(b, func() error { return run(ctx) }))
			took[i] += time.Since(start).Seconds()
			cancel()
		}
	}
	b.ReportMetric((statements[1]-statements[0])/float64(b.N), "added-statements")
	b.ReportMetric(took[1]/took[0], "time-ratio")
}
