// Package sqltx commits a task's writes to your own SQL database once. It uses [database/sql] with PostgreSQL or
// SQLite, and imports no driver.
//
//	db := sqltx.New(w, pool, sqltx.PostgreSQL)
//	sqltx.Handle(db, "deposit", func(ctx context.Context, tx *sql.Tx, t oneeffect.Task[deposit]) (struct{}, error) {
//		_, err := tx.ExecContext(ctx, "update accounts set balance = balance + $1 where id = $2", t.Payload.Amount, t.Payload.Account)
//		return struct{}{}, err
//	})
//
// Create the package's tables with [DB.CreateTables], or add [DB.Schema] to your migrations. [InSchema] chooses
// their schema.
//
// # Steps
//
// [Handle], [RunStep] and [Compensate] run a function in a transaction that first inserts a receipt: a row under the
// hash of the step's idempotency key. A second attempt waits for that row, and returns its result instead of running
// the function. To the worker, such a step is [oneeffect.Idempotent] with a key window of 21 days.
// [oneeffect.Worker.Run] deletes a receipt after 28, and rejects an [oneeffect.Config.Forget] that is shorter.
//
// The result is sealed with a secret that only the task's claim has. So an erase makes it unreadable, and a task that
// finds the receipt of an earlier task with its key fails with an unknown effect, instead of adopting that result.
//
// If the database is down or read-only, or a table is missing, the task waits and spends no try. After a crash or a
// failed commit, the next attempt finds out whether the step was applied. So a step that is then rejected has no
// effect, and its workflow can compensate.
//
// # Starts and signals
//
// [DB.Start] and [DB.Signal] insert a row in your transaction. [oneeffect.Worker.Run] polls for its consumer's rows ten
// times a second, and sooner for a row of its own DB. It leases them for 30 seconds, sends them and deletes them. A start
// or signal deduplicates, so a crash before the delete repeats nothing. The gauge oneeffect.outbox.oldest_age has the
// age of the oldest row that is the worker's own, or that no worker sends.
//
// # Limits
//
//   - One effect is not isolation. The transaction has the database's default isolation level, so two tasks can read
//     the same balance. Read it with "for update", or use [oneeffect.WithExclusive].
//   - SQLite needs a busy timeout. Without one, concurrent steps fail and are retried.
//   - A restore or an asynchronous failover loses writes that claims show as done.
//   - An erase does not reach an unsent start or signal, nor a receipt that release 0.8.0 has written.
//   - If a statement of the function rolls its transaction back, and the step then times out or its worker crashes, the
//     writes after that statement are repeated.
//   - If you move an existing step to this package, its earlier calls have no receipt. So a step's version defaults to
//     "sqltx", and a task that may have made such a call waits for the earlier code. If the step has an
//     [oneeffect.WithVersion] of its own, change that.
//
// # Invariants
//
//	S1  A step returns a receipt's result only if its claim's secret opens it. An unsealed receipt counts only if an
//	    earlier attempt of that claim may have written it. Any other obstructs the key (worker/W35).
//	S2  A stored result can be read only with its claim's secret, and is not JSON from its first byte.
//	S3  A transaction's search_path redirects no start and no receipt. A receipt is written under the connection's role,
//	    and the transaction commits under the function's.
//	S4  A step is reported as applied only after a commit that followed or wrote its receipt has returned uncancelled.
//	S5  A row that bars earlier attempts is replaced only by a later first call, or by the same one and no earlier attempt.
//	S6  A function that has ended its transaction leaves an unknown effect, and does not run again under that key.
//	S7  A step or poll that finds a read-only server closes the pool's idle connections to it, and makes PgBouncer close its own.
//	S8  No log entry has the key of a stored start or signal.
//	S9  A worker reports the rows that were given up, and those of another consumer that no worker has tried for five minutes.
package sqltx
