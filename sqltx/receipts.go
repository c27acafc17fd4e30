package sqltx

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// Both times count from a step's first call.
const (
	keyWindow       = 21 * 24 * time.Hour
	receiptLifetime = 28 * 24 * time.Hour // a worker rejects a shorter -forget
)

var receipts = table{"oneeffect_receipts", `create table if not exists oneeffect_receipts (
    key_hash    text not null primary key, -- SHA-256 of the step's idempotency key, in hexadecimal
    result      text,                      -- the step's result, as JSON
    min_attempt bigint,                    -- if set, the step is not applied, and no earlier attempt may apply it
    created_at  bigint not null            -- the time of the step's first call, in Unix seconds
);
create index if not exists oneeffect_receipts_created_at on oneeffect_receipts (created_at);
`}

// receipt is the row of one step, as one attempt writes it.
type receipt struct {
	*DB
	hash      string
	attempt   int
	firstCall int64
}

// upsertReceipt creates a row, or replaces one that only bars earlier attempts. It waits for a transaction that is
// writing the row. A later first call marks a task that reuses the key and counts its attempts from 1, such as a
// child's successor.
const upsertReceipt = `insert into oneeffect_receipts as r (key_hash, min_attempt, created_at)
	select $1, cast($2 as bigint), cast($3 as bigint) where %s
	on conflict (key_hash) do update set min_attempt = excluded.min_attempt, created_at = excluded.created_at
	where r.min_attempt is not null and (r.min_attempt <= $4 or r.created_at < excluded.created_at)`

// insert writes the receipt without a result. It reports false if the step is applied, or if this attempt is barred.
func (r receipt) insert(ctx context.Context, tx *sql.Tx) (bool, error) {
	condition, args := "true", []any{r.hash, nil, r.firstCall, r.attempt}
	if deadline, limited := ctx.Deadline(); limited && r.dialect == PostgreSQL {
		// The server ends the transaction of a stalled worker. Setting that here saves a round trip.
		idle := min(max(time.Until(deadline), 0)+time.Second, keyWindow)
		condition = "set_config('idle_in_transaction_session_timeout', $5, true) is not null"
		args = append(args, strconv.FormatInt(idle.Milliseconds(), 10))
	}
	n, err := rowsAffected(tx.ExecContext(ctx, r.bind(fmt.Sprintf(upsertReceipt, condition)), args...))
	return n > 0, err
}

// complete adds the result to the receipt that tx has inserted.
func (r receipt) complete(ctx context.Context, tx *sql.Tx, result []byte) error {
	const update = "update oneeffect_receipts set result = $1 where key_hash = $2 and result is null and min_attempt is null"
	n, err := rowsAffected(tx.ExecContext(ctx, r.bind(update), string(result), r.hash))
	if err == nil && n == 0 {
		return errors.New("the function has rolled back with a statement: return an error instead")
	}
	return err
}

// barEarlierAttempts reports true if no attempt has committed, and no earlier one can still commit. A rollback alone
// does not prove that: a worker that has stalled before its transaction could begin it afterwards.
func (r receipt) barEarlierAttempts(ctx context.Context) (bool, error) {
	n, err := rowsAffected(r.pool.ExecContext(ctx, r.bind(fmt.Sprintf(upsertReceipt, "true")), r.hash, r.attempt, r.firstCall, r.attempt))
	return n > 0, err
}

// read returns the committed receipt's result. The error is sql.ErrNoRows if there is no receipt.
func (r receipt) read(ctx context.Context) (result []byte, err error) {
	const query = "select result from oneeffect_receipts where key_hash = $1 and min_attempt is null"
	err = r.pool.QueryRowContext(ctx, r.bind(query), r.hash).Scan(&result)
	return result, err
}

// deleteBatch limits the rows of one statement, so that its locks are brief.
const deleteBatch = 1000

// deleteOldReceipts deletes the receipts that are older than receiptLifetime. Workers may call it at the same time.
func (db *DB) deleteOldReceipts(ctx context.Context) error {
	// The outer condition spares a row that a step has taken over while this statement waited for its lock.
	query := db.bind(`delete from oneeffect_receipts where created_at < $1
		and key_hash in (select key_hash from oneeffect_receipts where created_at < $1 order by created_at limit $2)`)
	for {
		deleted, err := rowsAffected(db.pool.ExecContext(ctx, query, time.Now().Add(-receiptLifetime).Unix(), deleteBatch))
		if err != nil {
			return fmt.Errorf("delete old receipts: %w", db.explain(ctx, receipts, err))
		}
		if deleted < deleteBatch {
			return nil
		}
	}
}

func rowsAffected(result sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}
