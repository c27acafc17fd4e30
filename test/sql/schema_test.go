package sql_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/sqltx"
)

// tenancy is a bank on PostgreSQL with a tenant's schema, which has copies of the package's tables, and a role that may
// use only the account.
type tenancy struct {
	*bank
	home, tenant, role string
}

func openTenancy(t *testing.T) tenancy {
	postgres.require(t)
	name := strings.ToLower(rand.Text())
	c := tenancy{bank: postgres.openBank(t), tenant: "tenant_" + name, role: "role_" + name}
	must(t, c.pool.QueryRowContext(t.Context(), "select current_schema()").Scan(&c.home))
	exec(t, c.pool, "create role "+c.role+"; grant usage on schema "+c.home+" to "+c.role+"; grant all on account to "+c.role)
	must(t, c.server(sqltx.InSchema(c.tenant)).CreateTables(t.Context()))
	t.Cleanup(func() {
		exec(t, c.pool, "drop schema "+c.tenant+" cascade; drop owned by "+c.role+"; drop role "+c.role)
	})
	return c
}

func (c tenancy) server(opts ...sqltx.Option) *sqltx.DB {
	return sqltx.New(oneeffect.NewWorker(oneeffect.Config{Queue: "in", Format: oneeffect.FormatJSON}), c.pool, sqltx.PostgreSQL, opts...)
}

// start runs a statement and stores a start, in one transaction.
func (c tenancy) start(t *testing.T, db *sqltx.DB, statement string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	tx, err := c.pool.BeginTx(ctx, nil)
	must(t, err)
	defer tx.Rollback() //nolint:errcheck // it fails after a commit
	_, err = tx.ExecContext(ctx, statement)
	must(t, err)
	if err := db.Start(ctx, tx, oneeffect.Start{Type: "ship", Key: "1"}); err != nil {
		return err
	}
	return tx.Commit()
}

func (c tenancy) wantRows(t *testing.T, table string, home, tenant int) {
	t.Helper()
	if a, b := queryInt(t, c.pool, "select count(*) from "+c.home+"."+table), queryInt(t, c.pool, "select count(*) from "+c.tenant+"."+table); a != home || b != tenant {
		t.Errorf("%s has %d rows in the pool's schema and %d in the tenant's, want %d and %d", table, a, b, home, tenant)
	}
}

// A transaction's search_path redirects no start, even if that is the DB's first use, and the pool has no second
// connection (sqltx/S3).
func TestStart_IgnoresTheTransactionsSearchPath(t *testing.T) {
	c := openTenancy(t)
	for i, connections := range []int{0, 1} {
		c.pool.SetMaxOpenConns(connections)
		for _, path := range []string{c.tenant, c.tenant + ", " + c.home, "nowhere"} {
			must(t, c.start(t, c.server(), "set local search_path to "+path))
		}
		must(t, c.start(t, c.server(sqltx.InSchema(c.tenant)), "select"))
		c.wantRows(t, "oneeffect_outbox", 3*(i+1), i+1)
	}
}

// A hook of the pool sets the path, and a worker polls the table that it finds. On the one connection, that looks like a
// transaction's own path.
func TestStart_DoesNotGuessBetweenTwoTablesInUse(t *testing.T) {
	c := openTenancy(t)
	c.pool.SetMaxOpenConns(1)
	exec(t, c.pool, "set search_path to "+c.tenant)
	for queryInt(t, c.pool, "select seq_scan + idx_scan from pg_stat_all_tables where relid = 'oneeffect_outbox'::regclass") < 50 {
		queryInt(t, c.pool, "select count(*) from oneeffect_outbox")
	}
	if err := c.start(t, c.server(), "select"); err == nil || !strings.Contains(err.Error(), "InSchema") {
		t.Errorf("got %v, want an error that names InSchema", err)
	}
	db := c.server()
	must(t, db.CreateTables(t.Context()))
	must(t, c.start(t, db, "select"))
	c.wantRows(t, "oneeffect_outbox", 0, 1)
}

func TestStart_NeedsTheGrantOfItsRole(t *testing.T) {
	c := openTenancy(t)
	if err := c.start(t, c.server(), "set local role "+c.role); err == nil || !strings.Contains(err.Error(), "grant") {
		t.Errorf("got %v, want an error that names the grant", err)
	}
	exec(t, c.pool, "grant insert on oneeffect_outbox to "+c.role)
	must(t, c.start(t, c.server(), "set local role "+c.role))
	c.wantRows(t, "oneeffect_outbox", 1, 0)
}

// The receipt is written under the connection's role, and a deferred trigger runs under the function's (sqltx/S3).
func TestReceipt_SurvivesTheFunctionsPathAndRole(t *testing.T) {
	c := openTenancy(t)
	c.pool.SetMaxOpenConns(1)
	exec(t, c.pool, `create function check_role() returns trigger language plpgsql as $$
			begin if current_user <> '`+c.role+`' then raise 'committed as %', current_user; end if; return null; end $$;
		create constraint trigger check_role after update on account initially deferred for each row execute function check_role()`)
	for _, scope := range []string{"local", "session"} {
		for attempt := range 2 {
			_, err := invoke(t.Context(), c.pool, sqltx.PostgreSQL, attemptOf(scope, attempt+1), c.depositThen(func(ctx context.Context, tx *sql.Tx, _ amountTask) error {
				_, err := tx.ExecContext(ctx, "set local search_path to "+c.tenant+"; set "+scope+" role "+c.role)
				return err
			}))
			must(t, err)
		}
	}
	c.want(t, 20, 2)
	c.wantRows(t, "oneeffect_receipts", 2, 0)
}

func TestInSchema_QuotesItsName(t *testing.T) {
	postgres.require(t)
	b, name := postgres.openBank(t), `Odd "%s" $1.`+rand.Text()
	quoted := `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
	w := oneeffect.NewWorker(oneeffect.Config{})
	db := sqltx.New(w, b.pool, sqltx.PostgreSQL, sqltx.InSchema(name))
	exec(t, b.pool, db.Schema())
	defer exec(t, b.pool, "drop schema "+quoted+" cascade")
	must(t, db.CreateTables(t.Context()))
	sqltx.Handle(db, "deposit", b.deposit)
	_, err := oneeffect.Invoke[int](t.Context(), w, "", attemptOf("a", 1))
	must(t, err)
	if n := queryInt(t, b.pool, "select count(result) from "+quoted+".oneeffect_receipts"); n != 1 {
		t.Errorf("the schema has %d results, want 1", n)
	}
}
