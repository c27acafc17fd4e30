// Command ledger uses package sqltx of the version that it is built against, on the SQLite database in $LEDGER. It is a
// worker whose handler "deposit" calls $API/deposit and inserts a row, in one transaction. $COMMAND selects another job:
//
//	start   stores the start of the deposit "started" in the outbox
//	list    prints the names of the deposits
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"

	_ "modernc.org/sqlite"

	"oneeffect"
	"oneeffect/sqltx"
)

type deposit struct{ Name string }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	cfg, err := oneeffect.ConfigFromArgs(os.Args[1:])
	must(err)
	pool, err := sql.Open("sqlite", os.Getenv("LEDGER")+"?_pragma=busy_timeout(30000)&_pragma=journal_mode(wal)")
	must(err)
	w := oneeffect.NewWorker(cfg)
	db := sqltx.New(w, pool, sqltx.SQLite)
	sqltx.Handle(db, "deposit", apply)

	switch os.Getenv("COMMAND") {
	case "start":
		tx, err := pool.BeginTx(ctx, nil)
		must(err)
		must(db.Start(ctx, tx, oneeffect.Start{Type: "deposit", Key: "started", Payload: deposit{"started"}}))
		must(tx.Commit())
	case "list":
		var names string
		must(pool.QueryRowContext(ctx, "select coalesce(group_concat(name, ' ' order by name), '') from deposits").Scan(&names))
		fmt.Print(names)
	default:
		must(db.CreateTables(ctx))
		_, err := pool.ExecContext(ctx, "create table if not exists deposits (name text)")
		must(err)
		must(w.Run(ctx))
	}
}

func apply(ctx context.Context, tx *sql.Tx, t oneeffect.Task[deposit]) (string, error) {
	response, err := http.Post(os.Getenv("API")+"/deposit", "application/json", strings.NewReader(fmt.Sprintf(`{"name":%q}`, t.Payload.Name)))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	_, err = tx.ExecContext(ctx, "insert into deposits values (?)", t.Payload.Name)
	return "receipt of " + t.Payload.Name, err
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
