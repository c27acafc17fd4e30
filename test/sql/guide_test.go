//go:build unix

package sql_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"oneeffect"
	"oneeffect/oneeffecttest"
	"oneeffect/sqltx"
)

// docs/database.md shows the following functions. The tests take its addresses and statements from that page.

func limitPool(pool *sql.DB, slots int) {
	pool.SetMaxOpenConns(slots + 2) // one for each running step, and two for the relay and your requests
	pool.SetMaxIdleConns(slots + 2) // the default of 2 would close most of them after each step
}

func registerWithdrawals(ctx context.Context, w *oneeffect.Worker, pool *sql.DB) error {
	db := sqltx.New(w, pool, sqltx.PostgreSQL)
	sqltx.Handle(db, "withdraw", withdraw)
	return db.CreateTables(ctx)
}

func openWithEntra(address string, credential azcore.TokenCredential) (*sql.DB, error) {
	config, err := pgx.ParseConfig(address)
	if err != nil {
		return nil, err
	}
	return stdlib.OpenDB(*config, stdlib.OptionBeforeConnect(func(ctx context.Context, c *pgx.ConnConfig) error {
		token, err := credential.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{"https://ossrdbms-aad.database.windows.net/.default"}})
		c.Password = token.Token
		return err
	})), nil
}

func withdrawWithFee(wf *oneeffect.Workflow[withdrawal], pool *sql.DB, db *sqltx.DB) (struct{}, error) {
	fee, err := oneeffect.RunStep(wf, "fee", oneeffect.ReadOnly(), func(ctx context.Context, t oneeffect.Task[withdrawal]) (fee int64, err error) {
		err = pool.QueryRowContext(ctx, `select fee from accounts where id = $1`, t.Payload.Account).Scan(&fee)
		return fee, err
	})
	if err != nil {
		return struct{}{}, err
	}
	return sqltx.RunStep(wf, db, "withdraw", func(ctx context.Context, tx *sql.Tx, t oneeffect.Task[withdrawal]) (struct{}, error) {
		t.Payload.Cents += fee
		return withdraw(ctx, tx, t)
	})
}

type withdrawal struct{ Account, Cents int64 }

func withdraw(ctx context.Context, tx *sql.Tx, t oneeffect.Task[withdrawal]) (struct{}, error) {
	var balance int64
	err := tx.QueryRowContext(ctx, `select balance from accounts where id = $1 for update`, t.Payload.Account).Scan(&balance)
	if errors.Is(err, sql.ErrNoRows) || err == nil && balance < t.Payload.Cents {
		return struct{}{}, oneeffect.Permanent(errors.New("no such account, or its balance is too low"))
	}
	if err == nil {
		_, err = tx.ExecContext(ctx, `update accounts set balance = $1 where id = $2`, balance-t.Payload.Cents, t.Payload.Account)
	}
	return struct{}{}, err
}

const (
	guideSlots    = 8
	guideAccounts = "create table accounts (id bigint primary key, balance bigint not null, fee bigint not null); insert into accounts values (1, 1000, 1)"
)

var guideConfig = oneeffect.Config{Queue: "shop", Format: oneeffect.FormatJSON, Key: ".messageId"}

// inGuide returns the first group of the first match in docs/database.md.
func inGuide(t *testing.T, pattern string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/database.md")
	must(t, err)
	found := regexp.MustCompile(pattern).FindSubmatch(page)
	if found == nil {
		t.Fatalf("docs/database.md has no match for %s", pattern)
	}
	return string(found[1])
}

// startWithdrawals stores n starts that withdraw 10 each, in concurrent transactions.
func startWithdrawals(t *testing.T, pool *sql.DB, db *sqltx.DB, n int) {
	var requests sync.WaitGroup
	for i := range n {
		requests.Go(func() {
			tx, err := pool.BeginTx(t.Context(), nil)
			if err == nil {
				err = errors.Join(db.Start(t.Context(), tx, oneeffect.Start{Type: "withdraw", Key: fmt.Sprint(i), Payload: withdrawal{1, 10}}), tx.Commit())
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	requests.Wait()
}

func wantBalance(t *testing.T, pool *sql.DB, want int) {
	t.Helper()
	if got := queryInt(t, pool, "select balance from accounts"); got != want {
		t.Errorf("the balance is %d, want %d", got, want)
	}
}

// Without _txlock=immediate, a transaction that has read fails at once if another has written since.
func TestGuide_SQLiteRequestMayReadBeforeItWrites(t *testing.T) {
	pool := sqlite.connect(t, "file:"+filepath.Join(t.TempDir(), "app.db")+inGuide(t, "`file:app.db([^`]*)`"))
	limitPool(pool, guideSlots)
	exec(t, pool, guideAccounts)
	var requests sync.WaitGroup
	for range guideSlots {
		requests.Go(func() {
			tx, err := pool.BeginTx(t.Context(), nil)
			if err == nil {
				var balance int
				err = tx.QueryRowContext(t.Context(), "select balance from accounts").Scan(&balance)
				time.Sleep(5 * time.Millisecond) // lets the others read, if they can
				_, writeErr := tx.ExecContext(t.Context(), "update accounts set balance = $1", balance-10)
				err = errors.Join(err, writeErr, tx.Commit())
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	requests.Wait()
	wantBalance(t, pool, 1000-10*guideSlots)
}

func TestGuide_DeclineAfterAReadBlocksNoAccount(t *testing.T) {
	postgres.require(t)
	var pool *sql.DB
	oneeffecttest.Run(t, oneeffecttest.Options{
		Config: guideConfig,
		Setup: func(t *testing.T) {
			pool = postgres.open(t)
			limitPool(pool, guideSlots)
			exec(t, pool, guideAccounts)
		},
		Register: func(w *oneeffect.Worker) {
			db := sqltx.New(w, pool, sqltx.PostgreSQL)
			oneeffect.HandleWorkflow(w, "withdraw", func(wf *oneeffect.Workflow[withdrawal]) (struct{}, error) { return withdrawWithFee(wf, pool, db) },
				oneeffect.WithExclusive(func(w withdrawal) string { return fmt.Sprint("account:", w.Account) }))
		},
	}, func(t *testing.T, sys *oneeffecttest.System) {
		sys.Send(oneeffecttest.Message{MessageID: "large", Subject: "withdraw", Body: `{"Account":1,"Cents":1000}`})
		wantFailure(t, sys.Wait("large"), "DownstreamRejected", "none")
		sys.Send(oneeffecttest.Message{MessageID: "small", Subject: "withdraw", Body: `{"Account":1,"Cents":10}`})
		wantValue(t, sys.Wait("small"), "{}")
		wantBalance(t, pool, 989)
	})
}

// tokens stands in for Entra ID. The test makes its token the password of both roles.
type tokens struct{ current atomic.Pointer[string] }

func (c *tokens) GetToken(context.Context, policy.TokenRequestOptions) (azcore.AccessToken, error) {
	return azcore.AccessToken{Token: *c.current.Load()}, nil
}

// A worker and an API connect through PgBouncer, each with a token and only the guide's grants. PgBouncer then restarts,
// as in a failover, and the first token is no longer valid.
func TestGuide_AzureSetUpWorksBehindPgBouncer(t *testing.T) {
	postgres.require(t)
	server, err := url.Parse(os.Getenv("TEST_DATABASE_URL"))
	must(t, err)
	bouncer, admin := newPgBouncer(t, server), postgres.connect(t, server.String())
	name := "shop_" + strings.ToLower(rand.Text()) // the guide's schema, and the start of its roles' names
	for _, role := range []string{"_worker", "_api"} {
		exec(t, admin, "create role "+name+role+" login")
		t.Cleanup(func() { exec(t, admin, "drop owned by "+name+role+"; drop role "+name+role) })
	}
	exec(t, admin, "create schema "+name)
	t.Cleanup(func() { exec(t, admin, "drop schema "+name+" cascade") })
	migration := "set local search_path = " + name + ";" + sqltx.New(oneeffect.NewWorker(guideConfig), admin, sqltx.PostgreSQL).Schema() + guideAccounts +
		"; grant select, update on accounts to " + name + "_worker;"
	exec(t, admin, migration+strings.ReplaceAll(inGuide(t, "(?s)```sql\n(grant .*?)```"), "shop", name))

	var entra tokens
	issueToken := func() {
		token := rand.Text()
		entra.current.Store(&token)
		exec(t, admin, fmt.Sprintf("alter role %s_worker password '%s'; alter role %[1]s_api password '%[2]s'", name, token))
		bouncer.start(url.UserPassword(name+"_worker", token), url.UserPassword(name+"_api", token))
	}
	open := func(t *testing.T, role string) *sql.DB {
		pool, err := openWithEntra(bouncer.source(url.User(name+role), server.Path).String(), &entra)
		must(t, err)
		t.Cleanup(func() { _ = pool.Close() })
		limitPool(pool, guideSlots)
		return pool
	}
	issueToken()

	var pool *sql.DB
	oneeffecttest.Run(t, oneeffecttest.Options{
		Config:   guideConfig,
		Setup:    func(t *testing.T) { pool = open(t, "_worker") },
		Register: func(w *oneeffect.Worker) { must(t, registerWithdrawals(context.Background(), w, pool)) }, // t's context is outside the virtual time
	}, func(t *testing.T, sys *oneeffecttest.System) {
		apiPool := open(t, "_api")
		startWithdrawals(t, apiPool, sqltx.New(oneeffect.NewWorker(guideConfig), apiPool, sqltx.PostgreSQL), 20)
		sys.Drain()
		wantBalance(t, pool, 800)
		if closed := pool.Stats().MaxIdleClosed; closed > 0 {
			t.Errorf("the pool has closed %d connections because they were idle", closed)
		}
	})

	pool = open(t, "_worker")
	wantBalance(t, pool, 800)
	exec(t, admin, strings.ReplaceAll(inGuide(t, "`(alter role shop_worker set default_transaction_isolation[^`]*)`"), "shop", name))
	bouncer.stop()
	issueToken()
	_ = pool.PingContext(t.Context()) // may fail on the connection that was cut
	var level string
	must(t, pool.QueryRowContext(t.Context(), "show transaction_isolation").Scan(&level))
	if level != "repeatable read" {
		t.Errorf("the isolation level is %q, want that of the role", level)
	}
}
