package sqltx_test

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"

	"oneeffect"
	"oneeffect/sqltx"
)

func registerWithdrawals(ctx context.Context, w *oneeffect.Worker, pool *sql.DB) error {
	db := sqltx.New(w, pool, sqltx.PostgreSQL)
	sqltx.Handle(db, "withdraw", withdraw)
	return db.CreateTables(ctx)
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

// A withdrawal is applied once. Its "for update" keeps two withdrawals from reading the same balance.
func ExampleHandle() {
	cfg, err := oneeffect.ConfigFromArgs(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	pool, err := sql.Open("pgx", os.Getenv("DATABASE_URL")) // with import _ "github.com/jackc/pgx/v5/stdlib"
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()
	ctx, w := context.Background(), oneeffect.NewWorker(cfg)
	if err = registerWithdrawals(ctx, w, pool); err == nil {
		err = w.Run(ctx)
	}
	log.Print(err)
}
