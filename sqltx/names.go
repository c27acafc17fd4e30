package sqltx

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Every statement on PostgreSQL names its table's schema, so that a transaction's search_path cannot redirect it (S3).

// nameIn returns the table's name in a quoted schema, which may be empty.
func (t table) nameIn(schema string) string {
	if schema == "" {
		return t.name
	}
	return schema + "." + t.name
}

// in qualifies the table's name in statements, where it must have a space on each side.
func (t table) in(schema, statements string) string {
	return strings.ReplaceAll(statements, " "+t.name+" ", " "+t.nameIn(schema)+" ")
}

// bind rewrites the placeholders $1, $2 and so on for the dialect. PostgreSQL rejects SQLite's, so a wrong dialect is
// an error.
func (db *DB) bind(query string) string {
	if db.dialect == SQLite {
		return strings.ReplaceAll(query, "$", "?")
	}
	return query
}

// prepare returns a statement on t as the database must get it.
func (db *DB) prepare(ctx context.Context, t table, statement string) (string, error) {
	schema, err := db.schemaOf(ctx, db.pool, t)
	return t.in(schema, db.bind(statement)), err
}

// exec runs a statement on t in a transaction of its own, and returns how many rows it has changed.
func (db *DB) exec(ctx context.Context, t table, statement string, args ...any) (int64, error) {
	statement, err := db.prepare(ctx, t, statement)
	if err != nil {
		return 0, err
	}
	return rowsAffected(db.pool.ExecContext(ctx, statement, args...))
}

// query runs a statement on t in a transaction of its own, and calls scan for each row.
func (db *DB) query(ctx context.Context, t table, statement string, args []any, scan func(*sql.Rows) error) error {
	statement, err := db.prepare(ctx, t, statement)
	if err != nil {
		return err
	}
	rows, err := db.pool.QueryContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	for err == nil && rows.Next() {
		err = scan(rows)
	}
	return errors.Join(err, rows.Close(), rows.Err())
}

func rowsAffected(result sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// knownSchema returns the quoted schema of t, if that needs no query. It is empty for SQLite.
func (db *DB) knownSchema(t table) (schema string, known bool) {
	if found, ok := db.found.Load(t.name); ok {
		schema, known = found.(string)
		return schema, known
	}
	return db.schema, db.schema != "" || db.dialect == SQLite
}

// querier is the pool, or one of its connections outside a transaction.
type querier interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

const selectSchema = `select relnamespace::regnamespace::text from pg_class where oid = to_regclass($1)`

// schemaOf returns the quoted schema of t. If it must ask q, it remembers the result.
func (db *DB) schemaOf(ctx context.Context, q querier, t table) (string, error) {
	schema, known := db.knownSchema(t)
	if known {
		return schema, nil
	}
	err := q.QueryRowContext(ctx, selectSchema, t.name).Scan(&schema)
	if errors.Is(err, sql.ErrNoRows) {
		return "", missingError(t.name)
	} else if err == nil {
		db.found.Store(t.name, schema)
	}
	return schema, err
}

// freeConnection is how long a connection may take although the pool is not exhausted, as behind a busy PgBouncer.
const freeConnection = 500 * time.Millisecond

// selectSchemas returns the table's schema by the search_path with which the session began, and by the present one. It
// also reports whether the latter table has been read more often than an unused copy is. A worker polls its own.
const selectSchemas = `select
	coalesce((select n.oid::regnamespace::text
		from pg_settings s, regexp_matches(s.reset_val, '"((?:[^"]|"")*)"|([^\s,]+)', 'g') with ordinality as path (name, position), pg_namespace n, pg_class c
		where s.name = 'search_path' and n.nspname = replace(coalesce(replace(path.name[1], '""', '"'), lower(path.name[2])), '$user', session_user)
		and has_schema_privilege(session_user, n.oid, 'usage') and c.relnamespace = n.oid and c.relname = cast($1 as text) order by path.position limit 1), ''),
	coalesce((` + selectSchema + `), ''),
	exists (select from pg_stat_all_tables where relid = to_regclass($1) and seq_scan + idx_scan > 20)`

// schemaFor is schemaOf for a caller that holds a connection, and so must not wait for another. If the pool has none
// free, it asks tx. That cannot tell whether its search_path was set by the transaction or by the pool, in a hook. So it
// returns an error if the two would select different tables that are both in use.
func (db *DB) schemaFor(ctx context.Context, tx *sql.Tx, t table) (string, error) {
	if schema, known := db.knownSchema(t); known {
		return schema, nil
	}
	if !db.exhausted() {
		limited, cancel := context.WithTimeout(ctx, freeConnection)
		defer cancel()
		if schema, err := db.schemaOf(limited, db.pool, t); err == nil || errors.As(err, new(missingError)) {
			return schema, err
		}
	}
	var original, present string
	var presentUsed bool
	switch err := tx.QueryRowContext(ctx, selectSchemas, t.name).Scan(&original, &present, &presentUsed); {
	case err != nil:
		return "", err
	case original == "" && present == "":
		return "", missingError(t.name)
	case original != "" && original != present && presentUsed:
		return "", fmt.Errorf("the schemas %s and %s both have a table %s that is in use: pass sqltx.InSchema to sqltx.New", original, present, t.name)
	}
	return cmp.Or(original, present), nil
}
