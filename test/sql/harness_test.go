package sql_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"

	"oneeffect"
	"oneeffect/sqltx"
)

// database is a kind of database on which the suite runs.
type database struct {
	dialect sqltx.Dialect
	driver  string
}

var (
	sqlite   = database{sqltx.SQLite, "sqlite"}
	postgres = database{sqltx.PostgreSQL, "pgx"}
)

// eachDatabase runs test as a subtest for each database.
func eachDatabase(t *testing.T, test func(*testing.T, database)) {
	t.Helper()
	for _, d := range []database{sqlite, postgres} {
		t.Run(string(d.dialect), func(t *testing.T) {
			d.require(t)
			test(t, d)
		})
	}
}

// require skips the test if the database is not available, or fails it if REQUIRE_POSTGRES is set.
func (d database) require(t testing.TB) {
	t.Helper()
	if d != postgres || os.Getenv("TEST_DATABASE_URL") != "" {
		return
	}
	if os.Getenv("REQUIRE_POSTGRES") != "" {
		t.Fatal("REQUIRE_POSTGRES is set, but TEST_DATABASE_URL is not: run the tests with .ci/postgres")
	}
	t.Skip("TEST_DATABASE_URL is not set: run the tests with .ci/postgres")
}

// create returns the data source name of an empty database, which is removed when the test ends.
func (d database) create(t testing.TB) string {
	t.Helper()
	if d == sqlite {
		return "file:" + strings.ReplaceAll(filepath.Join(t.TempDir(), "test.db"), "#", "%23") + "?_pragma=busy_timeout(10000)&_pragma=journal_mode(wal)&_pragma=synchronous(off)&_pragma=foreign_keys(1)"
	}
	address, err := url.Parse(os.Getenv("TEST_DATABASE_URL"))
	if err != nil {
		t.Fatal("TEST_DATABASE_URL is not a URL")
	}
	schema := "test_" + strings.ToLower(rand.Text())
	admin := d.connect(t, address.String())
	admin.SetMaxIdleConns(0)
	exec(t, admin, "create schema "+schema)
	t.Cleanup(func() { exec(t, admin, "drop schema "+schema+" cascade") })
	query := address.Query()
	query.Set("search_path", schema)
	address.RawQuery = query.Encode()
	return address.String()
}

var testSchema = regexp.MustCompile(`\btest_\w+\.`)

// unqualified returns a statement without the name of the schema from create.
func unqualified(statement string) string { return testSchema.ReplaceAllString(statement, "") }

// connect opens a pool, which is closed when the test ends. In virtual time, pass the t of the bubble.
func (d database) connect(t testing.TB, source string) *sql.DB {
	t.Helper()
	pool, err := sql.Open(d.driver, source)
	must(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	return pool
}

// open returns a pool for a new database that has the tables of sqltx.
func (d database) open(t testing.TB) *sql.DB {
	t.Helper()
	pool := d.connect(t, d.create(t))
	d.createTables(t, pool)
	return pool
}

func (d database) createTables(t testing.TB, pool *sql.DB) {
	t.Helper()
	must(t, sqltx.New(oneeffect.NewWorker(oneeffect.Config{}), pool, d.dialect).CreateTables(t.Context()))
}

// exec runs a statement, also during clean-up. Both drivers accept the placeholders $1, $2 and so on.
func exec(t testing.TB, pool *sql.DB, statement string, args ...any) {
	t.Helper()
	_, err := pool.ExecContext(context.WithoutCancel(t.Context()), statement, args...)
	must(t, err)
}

// queryInt returns the one number that a query selects.
func queryInt(t testing.TB, pool *sql.DB, query string, args ...any) (n int) {
	t.Helper()
	must(t, pool.QueryRowContext(t.Context(), query, args...).Scan(&n))
	return n
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
