package sqltx

import (
	"context"
	"database/sql"

	"oneeffect"
)

// Func is a handler or step whose only effect is its writes through tx. It must return when ctx is cancelled. It may
// set a search_path or a role. If it commits or rolls back, also with a statement or a trigger, its task fails with an
// unknown effect. A write through the pool, or a call of an API, is outside the transaction and can happen twice. With
// SQLite or a pool of one connection, it also waits for tx until the step times out.
//
// If the function returns nil, its writes are committed with a receipt that stores the result. The result must survive
// a round trip through encoding/json, in at most 1 MiB.
//
// An error, a panic or a timeout rolls the writes back. [oneeffect.Permanent] then rejects the step, and
// [oneeffect.RetryAfter] retries it later. Anything else spends a try, including a serialization failure or a deadlock.
// Timeouts of several tasks open the step's circuit breaker, so tasks wait for a migration's lock.
type Func[P, R any] = func(ctx context.Context, tx *sql.Tx, t oneeffect.Task[P]) (R, error)

// Handle is [oneeffect.Handle] for a task that is one transaction. If a deposit of 10 is delivered twice, or its worker
// crashes after the commit, the balance rises by 10, because the next attempt finds the receipt and does not run fn.
func Handle[P, R any](db *DB, taskType string, fn Func[P, R], opts ...oneeffect.Option) {
	oneeffect.Handle(db.worker, taskType, oneeffect.Idempotent(keyWindow), transactional(db, fn), versioned(opts)...)
}

// RunStep is [oneeffect.RunStep] for a step that is one transaction, as in [Handle]. The step is
// [oneeffect.Unmetered].
func RunStep[P, R any](wf *oneeffect.Workflow[P], db *DB, name string, fn Func[P, R], opts ...oneeffect.Option) (R, error) {
	return oneeffect.RunStep(wf, name, oneeffect.Idempotent(keyWindow), transactional(db, fn), unmetered(opts)...)
}

// Compensate is [oneeffect.Workflow.Compensate] for a compensation that is one transaction, with a receipt of its own.
// fn follows the rules of [Func]. The step that it undoes need not be one of this package.
func Compensate[P any](wf *oneeffect.Workflow[P], db *DB, name string, fn func(context.Context, *sql.Tx, oneeffect.Task[P]) error, opts ...oneeffect.Option) {
	var undo func(context.Context, oneeffect.Task[P]) error
	if fn != nil {
		undo = func(ctx context.Context, t oneeffect.Task[P]) error {
			_, err := runOnce(ctx, db, t, func(ctx context.Context, tx *sql.Tx, t oneeffect.Task[P]) (struct{}, error) {
				return struct{}{}, fn(ctx, tx, t)
			})
			return err
		}
	}
	wf.Compensate(name, oneeffect.Idempotent(keyWindow), undo, unmetered(opts)...)
}

// transactional returns fn as an ordinary step. A nil function stays nil, so that the worker reports it.
func transactional[P, R any](db *DB, fn Func[P, R]) func(context.Context, oneeffect.Task[P]) (R, error) {
	if fn == nil {
		return nil
	}
	return func(ctx context.Context, t oneeffect.Task[P]) (R, error) { return runOnce(ctx, db, t, fn) }
}

// versioned gives a step a default version. Code of the same name that reads no receipt then counts as another step, so
// a deployment or rollback cannot repeat a write that the other code has committed.
func versioned(opts []oneeffect.Option) []oneeffect.Option {
	return append([]oneeffect.Option{oneeffect.WithVersion("sqltx")}, opts...)
}

func unmetered(opts []oneeffect.Option) []oneeffect.Option {
	return append(versioned(opts), oneeffect.Unmetered())
}
