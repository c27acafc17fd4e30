package sqltx

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Both times count from a step's first call.
const (
	keyWindow       = 21 * 24 * time.Hour
	receiptLifetime = 28 * 24 * time.Hour // a worker rejects a shorter -forget
)

var receipts = table{"oneeffect_receipts", `create table if not exists oneeffect_receipts (
    key_hash    text not null primary key, -- SHA-256 of the step's idempotency key, in hexadecimal
    result      text,                      -- the step's result, sealed with a secret of its task's claim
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
	seal      seal
	attempted func(firstCall int64) bool // see message.Owner
}

// upsertReceipt creates a row, or replaces one that only bars earlier attempts. It waits for a transaction that is
// writing the row. A later first call marks a task that reuses the key and counts its attempts from 1, such as a
// child's successor. So only the pair of first call and attempt is ordered (S5).
const upsertReceipt = `insert into oneeffect_receipts as r (key_hash, min_attempt, created_at)
	select $1, cast($2 as bigint), cast($3 as bigint) where %s
	on conflict (key_hash) do update set min_attempt = excluded.min_attempt, created_at = excluded.created_at
	where r.min_attempt is not null and (r.created_at, r.min_attempt) <= (excluded.created_at, cast($4 as bigint))`

// pending is a receipt that tx has inserted, and that has no result yet.
type pending struct {
	receipt
	tx     *sql.Tx
	schema string

	// Only on PostgreSQL.
	txID int64
	role string // the connection's role before the function, as a literal
}

// insert writes the receipt without a result. It returns errNotInserted if a receipt exists, or if this attempt is barred.
func (p *pending) insert(ctx context.Context) error {
	condition, returning, args := "true", " returning 0, ''", []any{p.hash, nil, p.firstCall, p.attempt}
	if p.dialect == PostgreSQL {
		returning = " returning txid_current(), quote_literal(current_setting('role'))"
		if deadline, limited := ctx.Deadline(); limited {
			// The server ends the transaction of a stalled worker. Setting that here saves a round trip.
			idle := min(max(time.Until(deadline), 0)+time.Second, keyWindow)
			condition = "set_config('idle_in_transaction_session_timeout', $5, true) is not null"
			args = append(args, strconv.FormatInt(idle.Milliseconds(), 10))
		}
	}
	err := p.tx.QueryRowContext(ctx, receipts.in(p.schema, p.bind(fmt.Sprintf(upsertReceipt, condition)+returning)), args...).Scan(&p.txID, &p.role)
	if errors.Is(err, sql.ErrNoRows) {
		return errNotInserted
	}
	return err
}

// completeAsRole stores the result under the connection's original role. It then restores the function's role for the
// rest of the transaction, because deferred triggers run under it (S3). These statements have no parameters, so that
// they can share one round trip. In another transaction they do nothing, and the last returns no row.
const completeAsRole = `select set_config('oneeffect.role', current_setting('role'), true), set_config('role', %[1]s, false) where txid_current() = %[2]d;
	update %[3]s set result = '%[4]s' where key_hash = '%[5]s' and txid_current() = %[2]d;
	select set_config('role', current_setting('oneeffect.role'), true) where txid_current() = %[2]d`

// complete adds the result. It returns errEnded if the function has ended the transaction.
func (p *pending) complete(ctx context.Context, result []byte) error {
	statement, args := "update oneeffect_receipts set result = ?1 where key_hash = ?2 and result is null and min_attempt is null", []any{p.seal.close(result), p.hash}
	if p.dialect == PostgreSQL {
		statement, args = fmt.Sprintf(completeAsRole, p.role, p.txID, receipts.nameIn(p.schema), args[0], p.hash), nil
	}
	n, err := rowsAffected(p.tx.ExecContext(ctx, statement, args...))
	if err == nil && n == 0 {
		return errEnded
	}
	return err
}

// ended reports whether a statement of the function has ended the transaction. Call it after the function has failed. A
// transaction of PostgreSQL that has failed too rejects the query, and has not ended. On SQLite, it misses a commit,
// which leaves a receipt without a result.
func (p *pending) ended(ctx context.Context) (ended bool) {
	query, arg := "select not exists (select 1 from oneeffect_receipts where key_hash = ?1 and min_attempt is null)", any(p.hash)
	if p.dialect == PostgreSQL {
		query, arg = "select txid_current() <> $1", p.txID
	}
	return p.tx.QueryRowContext(ctx, query, arg).Scan(&ended) == nil && ended
}

// commit runs a statement in a transaction of its own, and reports whether it has changed the receipt. A commit that is
// cancelled while it waits for a synchronous standby can report success, so that counts as an error (S4).
func (r receipt) commit(ctx context.Context, statement string, args ...any) (bool, error) {
	n, err := r.exec(ctx, receipts, statement, args...)
	err = cmp.Or(err, ctx.Err())
	return n > 0 && err == nil, err
}

// barEarlierAttempts reports true if no attempt has committed, and no earlier one can still commit. A rollback alone
// does not prove that: a worker that has stalled before its transaction could begin it afterwards.
func (r receipt) barEarlierAttempts(ctx context.Context) (bool, error) {
	return r.commit(ctx, fmt.Sprintf(upsertReceipt, "true"), r.hash, r.attempt, r.firstCall, r.attempt)
}

// obstruct stores a receipt without a result, so that no attempt runs the function again, even if this worker crashes
// before its claim records the failure.
func (r receipt) obstruct(ctx context.Context) {
	_, _ = r.commit(ctx, fmt.Sprintf(upsertReceipt, "true"), r.hash, nil, r.firstCall, r.attempt) // the task fails in any case
}

// awaitStandby returns nil once a synchronous standby has the receipt (S4). A receipt can be visible before that. The
// standby gets commits in order, so it suffices to wait for a later one.
func (r receipt) awaitStandby(ctx context.Context) error {
	if r.dialect != PostgreSQL {
		return nil
	}
	found, err := r.commit(ctx, "update oneeffect_receipts set created_at = created_at where key_hash = $1 and min_attempt is null", r.hash)
	if err == nil && !found {
		return errors.New("the receipt is gone, as after a failover")
	}
	return err
}

// stored is a committed receipt.
type stored struct {
	result    sql.NullString
	firstCall int64
}

// read returns the committed receipt, or nil.
func (r receipt) read(ctx context.Context) (found *stored) {
	const query = "select result, created_at from oneeffect_receipts where key_hash = $1 and min_attempt is null"
	if r.query(ctx, receipts, query, []any{r.hash}, func(rows *sql.Rows) error {
		found = &stored{}
		return rows.Scan(&found.result, &found.firstCall)
	}) != nil {
		return nil // the caller concludes nothing from a missing receipt
	}
	return found
}

// own returns the receipt's result, if this task has stored it (S1). Release 0.8.0 did not seal a result.
func (r receipt) own(s *stored) ([]byte, bool) {
	if strings.HasPrefix(s.result.String, sealedPrefix) {
		return r.seal.open(s.result.String)
	}
	return []byte(s.result.String), s.result.Valid && r.attempted(s.firstCall)
}

// deleteBatch limits the rows of one statement, so that its locks are brief.
const deleteBatch = 1000

// deleteOldReceipts deletes the receipts that are older than receiptLifetime. Workers may call it at the same time.
func (db *DB) deleteOldReceipts(ctx context.Context) error {
	// The outer condition spares a row that a step has taken over while this statement waited for its lock.
	const statement = `delete from oneeffect_receipts where created_at < $1
		and key_hash in (select key_hash from oneeffect_receipts where created_at < $1 order by created_at limit $2)`
	for {
		deleted, err := db.exec(ctx, receipts, statement, time.Now().Add(-receiptLifetime).Unix(), deleteBatch)
		if err != nil {
			return fmt.Errorf("delete old receipts: %w", db.explain(ctx, receipts, err))
		}
		if deleted < deleteBatch {
			return nil
		}
	}
}
