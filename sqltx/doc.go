// Package sqltx commits a task's writes to your own SQL database once. It uses [database/sql] with PostgreSQL or
// SQLite, and imports no driver.
//
//	db := sqltx.New(w, pool, sqltx.PostgreSQL)
//	sqltx.Handle(db, "deposit", func(ctx context.Context, tx *sql.Tx, t oneeffect.Task[deposit]) (struct{}, error) {
//		_, err := tx.ExecContext(ctx, "update accounts set balance = balance + $1 where id = $2", t.Payload.Amount, t.Payload.Account)
//		return struct{}{}, err
//	})
//
// Create the package's tables with [DB.CreateTables], or add [DB.Schema] to your migrations.
//
// # Steps
//
// [Handle], [RunStep] and [Compensate] run a function in a transaction that first inserts a receipt: a row under the
// hash of the step's idempotency key. A second attempt waits for that row, and returns its result instead of running
// the function. To the worker, such a step is [oneeffect.Idempotent] with a key window of 21 days.
// [oneeffect.Worker.Run] deletes a receipt after 28, and rejects an [oneeffect.Config.Forget] that is shorter.
//
// If the database is down or a table is missing, the task waits and spends no try. After a crash or a failed commit,
// the next attempt finds out whether the step was applied. So a step that is then rejected has no effect, and its
// workflow can compensate.
//
// # Starts and signals
//
// [DB.Start] and [DB.Signal] insert a row in your transaction. [oneeffect.Worker.Run] polls for its consumer's rows five
// times a second, leases them for 30 seconds, sends them and deletes them. A start or signal deduplicates, so a crash
// before the delete repeats nothing. The gauge oneeffect.outbox.oldest_age has the age of the oldest row.
//
// # Limits
//
//   - One effect is not isolation. The transaction has the database's default isolation level, so two tasks can read
//     the same balance. Read it with "for update", or use [oneeffect.WithExclusive].
//   - SQLite needs a busy timeout. Without one, concurrent steps fail and are retried.
//   - A restore or an asynchronous failover loses writes that claims show as done.
//   - An erase does not reach this package's tables.
//   - If you move an existing step to this package, its earlier calls have no receipt. So a step's version defaults to
//     "sqltx", and a task that may have made such a call waits for the earlier code. If the step has an
//     [oneeffect.WithVersion] of its own, change that.
package sqltx
