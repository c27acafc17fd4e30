package sqltx

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"
	"unicode/utf8"

	"oneeffect"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/workflow"
	"oneeffect/internal/message"
)

// stage is how far a transaction got before it failed.
type stage int

const (
	notBegun    stage = iota
	notInserted       // a receipt exists, or its insert failed; the function has not run
	rolledBack        // no commit was sent
	inDoubt           // the commit failed
	ended             // the function has ended the transaction
)

// resolveTimeout limits the statements after a failed transaction, which also run if the step has timed out.
const resolveTimeout = 2 * time.Second

var (
	errNotInserted = errors.New("a later attempt has taken over")
	errEnded       = errors.New("it returned no error")
)

const (
	whyEnded = "the step's function has ended its transaction with Commit, Rollback or a statement, so some of its writes may be committed: make it return an error instead"
	waysOut  = "check the database, and then resolve the step if its writes are there, or else replay it with --assert-not-applied --new-key"
)

// runOnce runs fn in a transaction with the step's receipt, or returns the result of the attempt that has done so.
func runOnce[P, R any](ctx context.Context, db *DB, t oneeffect.Task[P], fn Func[P, R]) (result R, err error) {
	r, err := db.receiptOf(ctx, t.IdempotencyKey, t.Attempt, t.FirstCallAt)
	if err != nil {
		return result, err
	}
	began, waited := time.Now(), db.pool.Stats().WaitDuration
	reached, err := r.transact(ctx, func(tx *sql.Tx) (encoded []byte, err error) {
		defer func() {
			if p := recover(); p != nil { // the worker would take a panic for an unknown outcome
				t.Logger().ErrorContext(ctx, "handler panicked", "stack", string(debug.Stack()))
				err = errors.New("the handler panicked: " + workflow.PanicText(p))
			}
		}()
		if result, err = fn(ctx, tx, t); err != nil {
			return nil, blamePooler(err)
		}
		return encodeResult(result)
	})
	if err == nil {
		return result, nil
	}
	if timedOut(ctx, err) && db.pool.Stats().WaitDuration-waited > time.Since(began)/2 {
		err = db.blamePool(err)
	}
	stored, err := r.resolve(ctx, reached, err)
	if err != nil {
		return *new(R), err
	}
	if result, err = decodeResult[R](stored); err != nil {
		return result, fmt.Errorf("the step is applied, but its receipt's result is not a valid %T: restore the earlier result type, or resolve the step", result)
	}
	return result, nil
}

// receiptOf returns the receipt of one attempt. A unit test has no claim, so its tasks share an empty secret.
func (db *DB) receiptOf(ctx context.Context, key string, attempt int, firstCall time.Time) (r receipt, err error) {
	if key == "" {
		return r, errors.New("sqltx: the task has no idempotency key: in a unit test, set Task.IdempotencyKey")
	}
	r = receipt{DB: db, hash: fmt.Sprintf("%x", sha256.Sum256([]byte(key))), attempt: attempt, firstCall: firstCall.Unix()}
	r.attempted = func(int64) bool { return attempt > 1 }
	var secret string
	if owner := handler.OwnerOf(ctx); owner != nil {
		r.attempted = owner.Attempted
		secret, err = owner.Secret(ctx)
	}
	if err == nil {
		r.seal, err = newSeal(secret, r.hash)
	}
	if err != nil {
		return r, oneeffect.RetryAfter(0, err)
	}
	return r, nil
}

func timedOut(ctx context.Context, err error) bool {
	return errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(err, context.DeadlineExceeded) || hasCode(err, codeLockTimeout, codeStatementTimeout)
}

// transact inserts the receipt, calls write, and commits. It releases its connection before it returns.
func (r receipt) transact(ctx context.Context, write func(*sql.Tx) (result []byte, err error)) (_ stage, err error) {
	conn, err := r.pool.Conn(ctx)
	if err != nil {
		return notBegun, err
	}
	defer func() {
		if isReadOnly(err) {
			discard(conn)
			r.leaveReadOnly(ctx)
		}
		_ = conn.Close()
	}()
	p := pending{receipt: r}
	if p.schema, err = r.schemaOf(ctx, conn, receipts); err != nil {
		return notInserted, err
	}
	if p.tx, err = conn.BeginTx(ctx, nil); err != nil {
		return notBegun, err
	}
	defer p.tx.Rollback() //nolint:errcheck // the database also rolls back if the connection is broken
	if err := p.insert(ctx); err != nil {
		return notInserted, err
	}
	result, err := write(p.tx)
	if err != nil && p.ended(ctx) {
		return ended, err
	}
	if err == nil {
		err = cmp.Or(p.complete(ctx, result), handler.BeforeCommit(ctx))
	}
	if err != nil {
		if errors.Is(p.tx.Rollback(), sql.ErrTxDone) && ctx.Err() == nil || errors.Is(err, errEnded) {
			return ended, err
		}
		return rolledBack, err
	}
	switch err = cmp.Or(p.tx.Commit(), ctx.Err()); { // see receipt.commit
	case err == nil:
		return 0, nil
	case r.dialect == SQLite && strings.Contains(err.Error(), "no transaction is active"):
		return ended, errEnded
	}
	discard(conn) // if its transaction is still open, a read on it would find the uncommitted receipt
	return inDoubt, fmt.Errorf("commit: %w", err)
}

// resolve finds out whether the step is applied, after its transaction has failed with cause. It returns the stored
// result, or an error that tells the worker what is known.
func (r receipt) resolve(ctx context.Context, reached stage, cause error) ([]byte, error) {
	failure := &handler.NotAppliedError{Err: cause, Timeout: timedOut(ctx, cause)}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resolveTimeout)
	defer cancel()
	switch {
	case reached == notBegun:
		return nil, &handler.NotAppliedError{Err: fmt.Errorf("begin a transaction: %w", blamePooler(cause)), Outage: true}
	case reached == ended: // S6
		r.obstruct(ctx)
		return nil, &handler.UnknownError{Text: fmt.Sprintf("%s; %s (%v)", whyEnded, waysOut, cause), Obstructed: true}
	case reached == inDoubt, reached == rolledBack && r.attempt > 1:
		var err error
		if failure.Never, err = r.barEarlierAttempts(ctx); failure.Never {
			return nil, failure
		}
		// Without that proof, a rejection could end the task with an unknown effect. So wait for the database.
		failure.Outage = err != nil && oneeffect.ClassOf(cause) == oneeffect.ClassPermanent
	}
	switch found := r.read(ctx); {
	case found != nil:
		return r.adopt(ctx, found)
	case reached == notInserted:
		return nil, &handler.NotAppliedError{Err: fmt.Errorf("insert the receipt: %w", r.explain(ctx, receipts, cause)), Outage: true}
	case reached == rolledBack:
		return nil, failure
	}
	return nil, &handler.UnknownError{Text: cause.Error(), Outage: failure.Timeout}
}

// adopt returns the result of a committed receipt, if that is this task's own, and would survive a failover.
func (r receipt) adopt(ctx context.Context, found *stored) ([]byte, error) {
	result, own := r.own(found)
	if !own {
		why := "this task cannot prove it its own: an earlier task with the same key may have written it, before the claims were lost or reset"
		if !found.result.Valid {
			why = "it has no result: " + whyEnded
		}
		at := time.Unix(found.firstCall, 0).UTC()
		text := fmt.Sprintf("the step has a receipt that is %v old, from %s, and %s; %s", max(time.Since(at), 0).Round(time.Second), at.Format(time.RFC3339), why, waysOut)
		return nil, &handler.UnknownError{Text: text, Obstructed: true}
	}
	if err := r.awaitStandby(ctx); err != nil {
		return nil, &handler.UnknownError{Text: "the step is committed, but the database has not confirmed that its synchronous standby has the commit: " + err.Error(), Outage: true}
	}
	return result, nil
}

// encodeResult fails before the commit if the worker could not store the result, or a later attempt could not read it.
// Its errors leave out the cause, which may quote the result.
func encodeResult[R any](result R) ([]byte, error) {
	encoded, err := json.Marshal(result)
	if err == nil {
		_, err = decodeResult[R](encoded)
	}
	switch {
	case err != nil || !utf8.Valid(encoded):
		return nil, fmt.Errorf("rolled back, because the result, a %T, does not survive a round trip through encoding/json: correct the type or the value, then replay the task", result)
	case len(encoded) > message.MaxStepResult:
		return nil, fmt.Errorf("rolled back, because the result has %d bytes of JSON, and the limit is %d: return an id instead, then replay the task", len(encoded), message.MaxStepResult)
	}
	return encoded, nil
}

func decodeResult[R any](encoded []byte) (result R, err error) {
	d := json.NewDecoder(bytes.NewReader(encoded))
	d.UseNumber()
	err = d.Decode(&result)
	return result, err
}
