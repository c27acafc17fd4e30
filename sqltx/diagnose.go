package sqltx

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// PostgreSQL's error codes.
const (
	codeReadOnly         = "25006"
	codeNoTable          = "42P01"
	codeNoPrivilege      = "42501"
	codeLockTimeout      = "55P03"
	codeStatementTimeout = "57014"
)

// hasCode reports whether err has one of the SQLSTATEs. pgx and lib/pq have a method for it, and bun's driver prints it.
func hasCode(err error, codes ...string) bool {
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		return slices.Contains(codes, coded.SQLState())
	}
	return err != nil && slices.ContainsFunc(codes, func(code string) bool { return strings.Contains(err.Error(), "SQLSTATE="+code) })
}

// diagnosisTimeout limits the queries of explain, which wait if the pool has no free connection.
const diagnosisTimeout = 2 * time.Second

// recognise adds the cause and the fix to the error of a statement on t, if the error itself shows them. Otherwise it
// returns nil.
func (db *DB) recognise(t table, err error) error {
	switch {
	case errors.As(err, new(missingError)):
		return err
	case hasCode(err, codeNoTable):
		db.found.Delete(t.name) // a migration may have moved it
		return fmt.Errorf("%w (%w)", missingError(t.nameIn(db.schema)), err)
	case hasCode(err, codeNoPrivilege):
		return fmt.Errorf("grant the role usage of the schema, and access to %s, which a migration must create if the role may not: insert to store a start or signal, and select, insert, update and delete for a worker (%w)", t.name, err)
	case isReadOnly(err):
		return fmt.Errorf("the server is read-only, as after a failover: a worker reconnects until its address leads to the primary (%w)", err)
	case poolerFix(err) != "":
		return blamePooler(err)
	case errors.Is(err, context.DeadlineExceeded) && db.exhausted():
		return db.blamePool(err)
	}
	return nil
}

// explain is recognise, but also asks the database whether the table is missing or the dialect is wrong. So release the
// statement's connection first.
func (db *DB) explain(ctx context.Context, t table, err error) error {
	if explained := db.recognise(t, err); explained != nil {
		return explained
	}
	ctx, cancel := context.WithTimeout(ctx, diagnosisTimeout)
	defer cancel()
	exists, cause := db.hasTable(ctx, t)
	if cause == nil && !exists {
		cause = missingError(t.nameIn(db.schema))
	} else if !errors.As(cause, new(dialectError)) {
		return err
	}
	return fmt.Errorf("%w (%w)", cause, err)
}

// exhausted reports whether a statement would wait for a connection.
func (db *DB) exhausted() bool {
	pool := db.pool.Stats()
	return pool.MaxOpenConnections > 0 && pool.InUse >= pool.MaxOpenConnections
}

const poolRemedy = "raise SetMaxOpenConns above the worker's -slots (Config.Concurrency), and in a step use only its tx"

func (db *DB) blamePool(err error) error {
	return fmt.Errorf("the pool's %d connections were all in use: %s (%w)", db.pool.Stats().MaxOpenConnections, poolRemedy, err)
}

const withoutPreparedStatements = "add default_query_exec_mode=exec to the URL for pgx, or binary_parameters=yes for lib/pq"

// poolerFix returns the fix for an error that PgBouncer causes, or "". PgBouncer's own errors all have one code.
func poolerFix(err error) string {
	const duplicateStatement, noStatement = "42P05", "26000"
	switch text := err.Error(); {
	case hasCode(err, duplicateStatement, noStatement), strings.Contains(text, "bind message supplies"):
		return withoutPreparedStatements
	case strings.Contains(text, "unsupported startup parameter"):
		return "remove that parameter from the URL, and set it with ALTER ROLE; for search_path, pass sqltx.InSchema"
	case strings.Contains(text, "max_client_conn"):
		return "raise its max_client_conn above the replicas times SetMaxOpenConns"
	case strings.Contains(text, "query_wait_timeout"):
		return "check that it reaches the server, and raise its default_pool_size"
	case strings.Contains(text, "statement pooling mode"):
		return "set its pool_mode to transaction"
	}
	return ""
}

func blamePooler(err error) error {
	if fix := poolerFix(err); fix != "" {
		return fmt.Errorf("if the database is behind PgBouncer, %s (%w)", fix, err)
	}
	return err
}

var errReadOnly = errors.New("transaction_read_only is on")

const selectReadOnly = "current_setting('transaction_read_only') = 'on'"

func isReadOnly(err error) bool { return errors.Is(err, errReadOnly) || hasCode(err, codeReadOnly) }

// leaveReadOnly closes the pool's idle connections to a read-only server (S7). After a failover, the former primary may
// answer every ping, so the pool itself would keep them for good. So would PgBouncer, unless its client leaves during a
// transaction.
func (db *DB) leaveReadOnly(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, diagnosisTimeout)
	defer cancel()
	for n, idle := 0, db.pool.Stats().Idle; n == 0 || n < idle && db.pool.Stats().Idle > 0; n++ {
		conn, err := db.pool.Conn(ctx)
		if err != nil {
			return
		}
		defer conn.Close() // not before, or the pool would return this connection again
		if !isWritable(ctx, conn) {
			discard(conn)
		}
	}
}

// isWritable leaves a transaction open if it reports false.
func isWritable(ctx context.Context, conn *sql.Conn) bool {
	var readOnly bool
	if _, err := conn.ExecContext(ctx, "begin"); err != nil || conn.QueryRowContext(ctx, "select "+selectReadOnly).Scan(&readOnly) != nil || readOnly {
		return false
	}
	_, err := conn.ExecContext(ctx, "rollback")
	return err == nil
}

// discard closes a connection instead of returning it to the pool. It must have no open sql.Tx.
func discard(conn *sql.Conn) { _ = conn.Raw(func(any) error { return driver.ErrBadConn }) }
