package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/oneeffecttest"
	"oneeffect/sqltx"
)

var errDeclined = oneeffect.Permanent(errors.New("declined"))

func handleDeposits(opts ...oneeffect.Option) func(*bank, *oneeffect.Worker, *sqltx.DB) {
	return func(b *bank, _ *oneeffect.Worker, db *sqltx.DB) { sqltx.Handle(db, "deposit", b.deposit, opts...) }
}

func TestHandle_RollsBackAfterAFailure(t *testing.T) {
	for name, c := range map[string]struct {
		fail         func(context.Context, *sql.Tx, amountTask) error
		reason, text string
		runs         int
	}{
		"an error":  {func(context.Context, *sql.Tx, amountTask) error { return errors.New("broken") }, "AttemptsExhausted", "broken", 3},
		"Permanent": {func(context.Context, *sql.Tx, amountTask) error { return errDeclined }, "DownstreamRejected", "declined", 1},
		"a panic":   {func(context.Context, *sql.Tx, amountTask) error { panic("boom") }, "AttemptsExhausted", "boom", 3},
		"a timeout": {func(ctx context.Context, _ *sql.Tx, _ amountTask) error { <-ctx.Done(); return ctx.Err() }, "AttemptsExhausted", "deadline", 3},
		"a late success": {
			func(ctx context.Context, _ *sql.Tx, _ amountTask) error { <-ctx.Done(); return nil }, "AttemptsExhausted", "", 3,
		},
		"RetryAfter spends no try": {func(_ context.Context, _ *sql.Tx, t amountTask) error {
			if t.Attempt < 5 {
				return oneeffect.RetryAfter(time.Second, errors.New("later"))
			}
			return errDeclined
		}, "DownstreamRejected", "declined", 5},
	} {
		t.Run(name, func(t *testing.T) {
			eachDatabase(t, func(t *testing.T, d database) {
				d.runBank(t, func(b *bank, _ *oneeffect.Worker, db *sqltx.DB) {
					b.pool.SetMaxOpenConns(1)
					sqltx.Handle(db, "deposit", b.depositThen(c.fail), oneeffect.WithAttempts(3))
				}, func(t *testing.T, b *bank, sys *oneeffecttest.System) {
					wantFailure(t, sys.Wait(sys.Submit("deposit", 10)), c.reason, "none", c.text)
					b.want(t, 0, c.runs)
				})
			})
		})
	}
}

// A function that has ended its transaction leaves an unknown effect, and runs again only under a new key (sqltx/S6).
func TestHandle_FunctionThatEndsItsTransactionRunsOnce(t *testing.T) {
	const again = "update account set balance = balance + 1"
	statements := func(all ...string) func(context.Context, *sql.Tx) {
		return func(ctx context.Context, tx *sql.Tx) {
			for _, statement := range all {
				_, _ = tx.ExecContext(ctx, statement)
			}
		}
	}
	for how, c := range map[string]struct {
		end     func(context.Context, *sql.Tx)
		balance int
	}{
		"Commit":              {func(_ context.Context, tx *sql.Tx) { _ = tx.Commit() }, 10},
		"Rollback":            {func(_ context.Context, tx *sql.Tx) { _ = tx.Rollback() }, 0},
		"commit":              {statements("commit", again), 11},
		"rollback":            {statements("rollback", again), 1},
		"rollback, and begin": {statements("rollback", again, "begin"), 1},
	} {
		for name, then := range map[string]error{"success": nil, "an error": errInjected, "Permanent": errDeclined} {
			t.Run(how+"/"+name, func(t *testing.T) {
				eachDatabase(t, func(t *testing.T, d database) {
					d.runBank(t, func(b *bank, _ *oneeffect.Worker, db *sqltx.DB) {
						b.pool.SetMaxOpenConns(1)
						sqltx.Handle(db, "deposit", b.depositThen(func(ctx context.Context, tx *sql.Tx, _ amountTask) error {
							if b.runs.Load() > 1 { // as after a correction
								return nil
							}
							c.end(ctx, tx)
							return then
						}))
					}, func(t *testing.T, b *bank, sys *oneeffecttest.System) {
						id := sys.Submit("deposit", 10)
						wantFailure(t, sys.Wait(id), "OutcomeUnknown", "unknown", "ended its transaction", "--new-key")
						b.want(t, c.balance, 1)
						replayWithNewKey(t, sys, id)
						wantValue(t, sys.Wait(id), fmt.Sprint(c.balance+10))
					})
				})
			})
		}
	}
}

// Timeouts open the circuit breaker, so tasks outlast a lock that would use up their tries.
func TestHandle_TimeoutsMakeTasksWait(t *testing.T) {
	for name, wait := range map[string]func(context.Context) error{
		"the step's timeout": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"lock_timeout":       func(context.Context) error { return &pgconn.PgError{Code: "55P03"} },
	} {
		t.Run(name, func(t *testing.T) {
			postgres.require(t) // SQLite has one writer, which would wait in real time
			var migrated atomic.Bool
			postgres.runBank(t, func(b *bank, _ *oneeffect.Worker, db *sqltx.DB) {
				sqltx.Handle(db, "deposit", func(ctx context.Context, tx *sql.Tx, t amountTask) (int, error) {
					if !migrated.Load() {
						return 0, wait(ctx)
					}
					return b.deposit(ctx, tx, t)
				}, oneeffect.WithAttempts(3), oneeffect.WithTimeout(time.Second), oneeffect.WithBackoff(time.Second, 2*time.Second))
			}, func(t *testing.T, b *bank, sys *oneeffecttest.System) {
				var ids []string
				for range 6 {
					ids = append(ids, sys.Submit("deposit", 10))
				}
				time.Sleep(time.Minute)
				migrated.Store(true)
				for _, id := range ids {
					if r := sys.Wait(id); r.Status != oneeffecttest.Completed {
						t.Errorf("got %+v", r)
					}
				}
				b.want(t, 60, 6)
			})
		})
	}
}

var commitFaults = map[string]fault{"commit lost": requestLost, "response lost": responseLost, "connection cut": cut}

// A fault at the commit leaves one effect, whether or not the same attempt can still reach the database.
func TestHandle_FaultAtTheCommit(t *testing.T) {
	for name, how := range commitFaults {
		for _, down := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", outage=", down), func(t *testing.T) {
				eachDatabase(t, func(t *testing.T, d database) {
					d.runBank(t, handleDeposits(oneeffect.WithAttempts(2)), func(t *testing.T, b *bank, sys *oneeffecttest.System) {
						b.pool.SetMaxOpenConns(1)
						b.faults.failCommit(how, down)
						id := sys.Submit("deposit", 10)
						time.Sleep(time.Minute)
						b.faults.inject(nil)
						wantValue(t, sys.Wait(id), "10")
						if how == responseLost {
							b.want(t, 10, 1)
						} else {
							b.want(t, 10, 2)
						}
					})
				})
			})
		}
	}
}

func TestHandle_CommitThatViolatesAConstraintHasNoEffect(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		d.runBank(t, func(b *bank, _ *oneeffect.Worker, db *sqltx.DB) {
			sqltx.Handle(db, "deposit", b.depositThen(func(ctx context.Context, tx *sql.Tx, _ amountTask) error {
				_, err := tx.ExecContext(ctx, "insert into entry values (1, 2)")
				return err
			}), oneeffect.WithAttempts(2))
		}, func(t *testing.T, b *bank, sys *oneeffecttest.System) {
			exec(t, b.pool, "create table entry (id bigint primary key, parent bigint references entry (id) deferrable initially deferred)")
			wantFailure(t, sys.Wait(sys.Submit("deposit", 10)), "AttemptsExhausted", "none", "commit")
			b.want(t, 0, 2)
		})
	})
}

func TestHandle_OutageSpendsNoTry(t *testing.T) {
	for _, failing := range []string{"begin", "insert into oneeffect_receipts"} {
		t.Run(failing, func(t *testing.T) {
			eachDatabase(t, func(t *testing.T, d database) {
				d.runBank(t, handleDeposits(oneeffect.WithAttempts(1)), func(t *testing.T, b *bank, sys *oneeffecttest.System) {
					failures := 0
					b.faults.inject(func(statement string) fault {
						if strings.HasPrefix(statement, failing) && failures < 4 {
							failures++
							return cut
						}
						return noFault
					})
					wantValue(t, sys.Wait(sys.Submit("deposit", 10)), "10")
					if b.want(t, 10, 1); failures != 4 {
						t.Errorf("%d faults were injected, want 4", failures)
					}
				})
			})
		})
	}
}

func TestHandle_WaitsForAMissingTable(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		d.runBank(t, handleDeposits(oneeffect.WithAttempts(1)), func(t *testing.T, b *bank, sys *oneeffecttest.System) {
			exec(t, b.pool, "drop table oneeffect_receipts")
			id := sys.Submit("deposit", 10)
			time.Sleep(time.Minute)
			b.want(t, 0, 0)
			d.createTables(t, b.pool)
			wantValue(t, sys.Wait(id), "10")
		})
	})
}

func TestHandle_RollsBackAResultThatCannotBeStored(t *testing.T) {
	for text, result := range map[string]any{"encoding/json": math.NaN(), "return an id": strings.Repeat("x", 1<<20)} {
		eachDatabase(t, func(t *testing.T, d database) {
			d.runBank(t, func(b *bank, _ *oneeffect.Worker, db *sqltx.DB) {
				sqltx.Handle(db, "deposit", func(ctx context.Context, tx *sql.Tx, t amountTask) (any, error) {
					balance, err := b.deposit(ctx, tx, t)
					if t.Attempt > 2 { // as after a correction
						return balance, err
					}
					return result, err
				}, oneeffect.WithAttempts(2))
			}, func(t *testing.T, b *bank, sys *oneeffecttest.System) {
				id := sys.Submit("deposit", 10)
				wantFailure(t, sys.Wait(id), "AttemptsExhausted", "none", text)
				b.want(t, 0, 2)
				replay(t, sys, id, false)
				wantValue(t, sys.Wait(id), "10")
			})
		})
	}
}

func operatorOf(t *testing.T, sys *oneeffecttest.System) *client.Client {
	t.Helper()
	sys.Drain()
	api, err := client.New("http://127.0.0.1", client.Options{Transport: oneeffecttest.HTTPClient(sys.API()).Transport})
	must(t, err)
	return api
}

func replay(t *testing.T, sys *oneeffecttest.System, id string, newKey bool) {
	t.Helper()
	_, err := operatorOf(t, sys).Replay(t.Context(), id, client.ReplayOptions{Reason: "corrected", NewKey: newKey})
	must(t, err)
}

// replayWithNewKey follows the advice for an obstructed key, once a plain replay has been rejected (worker/W35).
func replayWithNewKey(t *testing.T, sys *oneeffecttest.System, id string) {
	t.Helper()
	sys.Advance(time.Hour) // an assertion must wait for the last call
	api := operatorOf(t, sys)
	if _, err := api.Replay(t.Context(), id, client.ReplayOptions{Reason: "unchecked"}); err == nil {
		t.Fatal("a plain replay was accepted")
	}
	_, err := api.Replay(t.Context(), id, client.ReplayOptions{Reason: "checked", AssertNothingApplied: true, NewKey: true})
	must(t, err)
}

// declineSecond deposits, but rejects the function's second run.
func (b *bank) declineSecond() sqltx.Func[int, int] {
	return b.depositThen(func(context.Context, *sql.Tx, amountTask) error {
		if b.runs.Load() == 2 {
			return errDeclined
		}
		return nil
	})
}

// The first commit is lost, and the worker cannot find that out. The rejection that follows proves it (worker/W16), so
// a replay may use a new key.
func TestHandle_RejectionClearsTheDoubtOfALostCommit(t *testing.T) {
	for _, newKey := range []bool{false, true} {
		eachDatabase(t, func(t *testing.T, d database) {
			d.runBank(t, func(b *bank, _ *oneeffect.Worker, db *sqltx.DB) {
				sqltx.Handle(db, "deposit", b.declineSecond())
			}, func(t *testing.T, b *bank, sys *oneeffecttest.System) {
				b.faults.failCommit(cut, true)
				id := sys.Submit("deposit", 10)
				time.Sleep(time.Minute)
				b.faults.inject(nil)
				wantFailure(t, sys.Wait(id), "DownstreamRejected", "none")
				replay(t, sys, id, newKey)
				wantValue(t, sys.Wait(id), "10")
				b.want(t, 10, 3)
			})
		})
	}
}

func TestHandle_OutageClearsNoDoubt(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		d.runBank(t, handleDeposits(oneeffect.WithDeadline(time.Minute)), func(t *testing.T, b *bank, sys *oneeffecttest.System) {
			b.faults.failCommit(responseLost, true)
			id := sys.Submit("deposit", 10)
			wantFailure(t, sys.Wait(id), "DeadlinePassed", "unknown")
			b.faults.inject(nil)
			replay(t, sys, id, false)
			wantValue(t, sys.Wait(id), "10")
			b.want(t, 10, 1)
		})
	})
}

// The second step's commit is lost, and its next attempt is rejected. The compensation then loses its commit's response.
func TestWorkflow_CompensatesOnceAfterDoubt(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		d.runBank(t, func(b *bank, w *oneeffect.Worker, db *sqltx.DB) {
			oneeffect.HandleWorkflow(w, "order", func(wf *oneeffect.Workflow[int]) (int, error) {
				if _, err := sqltx.RunStep(wf, db, "first", b.deposit); err != nil {
					return 0, err
				}
				sqltx.Compensate(wf, db, "undo", func(ctx context.Context, tx *sql.Tx, t amountTask) error {
					t.Payload = -t.Payload
					b.faults.failCommit(responseLost, true)
					time.AfterFunc(time.Minute, func() { b.faults.inject(nil) })
					_, err := b.deposit(ctx, tx, t)
					return err
				})
				return sqltx.RunStep(wf, db, "second", b.depositThen(func(context.Context, *sql.Tx, amountTask) error {
					if b.runs.Load() > 2 {
						return errDeclined
					}
					b.faults.failCommit(cut, true)
					time.AfterFunc(time.Minute, func() { b.faults.inject(nil) })
					return nil
				}))
			})
		}, func(t *testing.T, b *bank, sys *oneeffecttest.System) {
			wantFailure(t, sys.Wait(sys.Submit("order", 10)), "DownstreamRejected", oneeffecttest.Compensated)
			b.want(t, 0, 4)
		})
	})
}

func TestWorkflow_EachRoundHasItsOwnReceiptAndNoRateLimit(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d database) {
		d.runBank(t, func(b *bank, w *oneeffect.Worker, db *sqltx.DB) {
			oneeffect.HandleWorkflow(w, "save", func(wf *oneeffect.Workflow[int]) (balance int, err error) {
				for i := 0; i < 10 && err == nil; i++ {
					balance, err = sqltx.RunStep(wf, db, fmt.Sprint("deposit:", i), b.deposit)
				}
				if err != nil || wf.Payload == 1 {
					return balance, err
				}
				return 0, wf.Continue(1)
			}, oneeffect.WithRate(1, time.Minute))
		}, func(t *testing.T, b *bank, sys *oneeffecttest.System) {
			start := time.Now()
			wantValue(t, sys.Wait(sys.Submit("save", 10)), "110")
			if took := time.Since(start); took > 3*time.Minute {
				t.Errorf("20 steps in two rounds took %v at one call a minute", took)
			}
		})
	})
}

func TestHandle_NilFunctionStopsRun(t *testing.T) {
	w := oneeffect.NewWorker(oneeffect.Config{})
	sqltx.Handle[int, int](sqltx.New(w, sqlite.open(t), sqltx.SQLite), "deposit", nil)
	if err := w.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "nil") {
		t.Errorf("Run returned %v, want an error about the nil function", err)
	}
}
