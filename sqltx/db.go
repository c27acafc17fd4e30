package sqltx

import (
	"database/sql"
	"fmt"
	"strings"
	"sync"

	"oneeffect"
)

// Dialect is the kind of database behind a pool. MySQL and Azure SQL are not supported.
type Dialect string

// The supported databases.
const (
	PostgreSQL Dialect = "PostgreSQL"
	SQLite     Dialect = "SQLite"
)

// DB connects a worker with your database. It is safe for concurrent use.
type DB struct {
	worker  *oneeffect.Worker
	pool    *sql.DB
	dialect Dialect
	outbox  *outbox

	schema string   // of InSchema, quoted
	found  sync.Map // by a table's name, the quoted schema in which the pool has found it
}

// Option is a setting for [New].
type Option func(*DB)

// maxSchemaName is the length at which PostgreSQL cuts a name.
const maxSchemaName = 63

// InSchema keeps this package's tables in the PostgreSQL schema with exactly this name, whatever a connection's
// search_path is. Pass the same name in every process. Without it, the tables are those that the pool's connections
// find before a transaction sets its own search_path or role. SQLite has no schemas, and ignores the option.
//
// InSchema moves no table. It panics if name is empty, has a NUL, or is longer than 63 bytes.
func InSchema(name string) Option {
	if name == "" || len(name) > maxSchemaName || strings.ContainsRune(name, 0) {
		panic(fmt.Sprintf("sqltx.InSchema(%.100q): pass a name of 1 to %d bytes, without NUL", name, maxSchemaName))
	}
	return func(db *DB) {
		if db.dialect == PostgreSQL {
			db.schema = `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
		}
	}
}

// New returns the DB for w and the pool db, which stays yours to close after [oneeffect.Worker.Run] has returned. Run
// sends the stored starts and signals, and deletes old receipts. New does no I/O. It panics after Run, if w or db is
// nil, or if dialect is neither [PostgreSQL] nor [SQLite].
func New(w *oneeffect.Worker, db *sql.DB, dialect Dialect, opts ...Option) *DB {
	if w == nil || db == nil || countTable[dialect] == "" {
		panic("sqltx.New: pass a worker, a pool, and sqltx.PostgreSQL or sqltx.SQLite")
	}
	d := &DB{worker: w, pool: db, dialect: dialect}
	for _, apply := range opts {
		apply(d)
	}
	d.outbox = newOutbox(d)
	return d
}
