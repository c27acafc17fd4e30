package main

import (
	"context"
	"database/sql"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"

	"oneeffect/sqltx"
)

type database struct {
	pool    *sql.DB
	dialect sqltx.Dialect
}

// openDatabase opens PostgreSQL at url or, if that is empty, SQLite in file.
func openDatabase(url, file string) (database, error) {
	driver, dialect := "pgx", sqltx.PostgreSQL
	if url == "" {
		driver, dialect = "sqlite", sqltx.SQLite
		url = "file:" + file + "?_pragma=busy_timeout(10000)&_pragma=journal_mode(wal)&_txlock=immediate"
	}
	pool, err := sql.Open(driver, url)
	if err != nil {
		return database{}, err
	}
	pool.SetMaxOpenConns(10) // more than the worker's 8 slots
	pool.SetMaxIdleConns(10)
	return database{pool, dialect}, nil
}

const schema = `
create table if not exists bookings (
    id       text primary key,
    patient  text not null,
    phone    text not null,
    visit_at bigint not null, -- Unix time in seconds
    state    text not null default 'booked',
    charge   text not null default '', -- the deposit's id in the payments API
    reminder text not null default ''  -- the effect of the text message
);
create index if not exists bookings_patient on bookings (patient);
create table if not exists imports (
    id     text primary key,
    digest text not null,
    file   text not null -- emptied when its rows are booked
);
create table if not exists skipped_rows (
    import_id text not null,
    line      bigint not null,
    booking   text not null,
    reason    text not null,
    primary key (import_id, line)
);`

// createTables stands in for migrations. Those would contain schema, and the text of c.db.Schema().
func (c *clinic) createTables(ctx context.Context) error {
	if err := c.db.CreateTables(ctx); err != nil {
		return err
	}
	_, err := c.pool.ExecContext(ctx, schema)
	return err
}

// inTransaction commits what write does, unless it returns an error.
func (c *clinic) inTransaction(ctx context.Context, write func(*sql.Tx) error) error {
	tx, err := c.pool.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() //nolint:errcheck // it fails after a commit
	if err := write(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// changed reports whether a statement has written a row.
func changed(result sql.Result, err error) (bool, error) {
	if err != nil {
		return false, err
	}
	n, err := result.RowsAffected()
	return n > 0, err
}
