package sqltx

import (
	"cmp"
	"context"
	"fmt"
	"strings"
)

// table is one of this package's tables. Its columns are a stored format: teams copy them into their migrations.
type table struct {
	name   string
	create string // statements that end with a semicolon, and may be run twice
}

var tables = []table{receipts, outboxTable}

// Schema returns the statements that create this package's tables, for your migrations. They may be run twice. Run them
// once for the database, not for each tenant's schema. With [InSchema], they name that schema, and create it.
func (db *DB) Schema() string {
	var statements []string
	if db.schema != "" {
		statements = append(statements, db.createSchema())
	}
	for _, t := range tables {
		statements = append(statements, t.in(db.schema, t.create))
	}
	return strings.Join(statements, "\n")
}

func (db *DB) createSchema() string { return "create schema if not exists " + db.schema + ";\n" }

// CreateTables runs the statements of [DB.Schema] for each table that is missing. Every replica may call it when it
// starts, also at the same time.
func (db *DB) CreateTables(ctx context.Context) error {
	for _, t := range tables {
		exists, err := db.hasTable(ctx, t)
		if err == nil && !exists {
			err = db.createTable(ctx, t)
		}
		if err == nil {
			_, err = db.schemaOf(ctx, db.pool, t)
		}
		if err != nil {
			return fmt.Errorf("sqltx: create table %s: %w", t.nameIn(db.schema), cmp.Or(db.recognise(t, err), err))
		}
	}
	return nil
}

func (db *DB) createTable(ctx context.Context, t table) error {
	tx, err := db.pool.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() //nolint:errcheck // it fails after a commit
	statements := t.in(db.schema, t.create)
	if db.schema != "" { // even with "if not exists", creating a schema needs a privilege
		var missing bool
		if err := tx.QueryRowContext(ctx, "select to_regnamespace($1) is null", db.schema).Scan(&missing); err != nil {
			return err
		}
		if missing {
			statements = db.createSchema() + statements
		}
	}
	if db.dialect == PostgreSQL { // where "if not exists" fails if another session is creating the table
		statements = "select pg_advisory_xact_lock(hashtext('oneeffect'));\n" + statements
	}
	if _, err := tx.ExecContext(ctx, statements); err != nil {
		return err
	}
	return tx.Commit()
}

// countTable has a query for each dialect that only its own database accepts.
var countTable = map[Dialect]string{
	PostgreSQL: "select count(to_regclass($1))",
	SQLite:     "select count(*) from sqlite_master where name = ?1",
}

// hasTable reports whether t exists. If the pool's database has another dialect, the error names it.
func (db *DB) hasTable(ctx context.Context, t table) (bool, error) {
	var n int
	err := db.pool.QueryRowContext(ctx, countTable[db.dialect], t.nameIn(db.schema)).Scan(&n)
	for other, query := range countTable {
		if err != nil && other != db.dialect && db.pool.QueryRowContext(ctx, query, t.name).Scan(&n) == nil {
			return false, dialectError(other)
		}
	}
	return n > 0, err
}

// dialectError is the dialect that the database really has.
type dialectError Dialect

func (e dialectError) Error() string {
	return fmt.Sprintf("the database is %s: pass sqltx.%[1]s to sqltx.New", string(e))
}

// missingError is the name of a table that does not exist.
type missingError string

func (e missingError) Error() string {
	return fmt.Sprintf("table %s is missing: call DB.CreateTables, or add DB.Schema to your migrations", string(e))
}
