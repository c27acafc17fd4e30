//go:build unix

package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"log"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/sqltx"
)

// If this variable is set, the test binary is a worker that moves money in that database.
const transfersVariable = "TEST_TRANSFERS_DATABASE"

const (
	transferTimeout = 3 * time.Second
	closedAccount   = 0 // rejects the credit of a remittance
)

// TestMain runs a worker instead of the tests, if the variable for its database is set.
func TestMain(m *testing.M) {
	for variable, worker := range map[string]workerMain{transfersVariable: runTransferWorker, backlogVariable: runBacklogWorker} {
		if source := os.Getenv(variable); source != "" {
			if err := worker.run(source); err != nil {
				log.Fatal(err)
			}
			return
		}
	}
	os.Exit(m.Run())
}

type workerMain func(ctx context.Context, cfg oneeffect.Config, source string) error

func (worker workerMain) run(source string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	go func() { // the pipe closes when the test exits, for any reason
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	cfg, err := oneeffect.ConfigFromArgs(os.Args[1:])
	if err != nil {
		return err
	}
	return worker(ctx, cfg, source)
}

// transfer is the payload of the handler "move", which is one transaction, and of the workflow "remit".
type transfer struct {
	ID               string
	From, To, Amount int
}

type transferTask = oneeffect.Task[transfer]

func runTransferWorker(ctx context.Context, cfg oneeffect.Config, source string) error {
	pool, err := sql.Open(postgres.driver, source)
	if err != nil {
		return err
	}
	defer pool.Close()
	pool.SetMaxIdleConns(8)
	w := oneeffect.NewWorker(cfg)
	db := sqltx.New(w, pool, sqltx.PostgreSQL)
	// A step that waits for the row locks of a paused worker times out, and spends a try.
	opts := []oneeffect.Option{oneeffect.WithTimeout(transferTimeout), oneeffect.WithAttempts(50), oneeffect.WithBackoff(time.Second, time.Second)}
	sqltx.Handle(db, "move", moveMoney, opts...)
	oneeffect.HandleWorkflow(w, "remit", func(wf *oneeffect.Workflow[transfer]) (string, error) {
		if _, err := sqltx.RunStep(wf, db, "debit", debitSender); err != nil {
			return "", err
		}
		sqltx.Compensate(wf, db, "refund", refundSender)
		return sqltx.RunStep(wf, db, "credit", creditRecipient)
	}, opts...)
	return w.Run(ctx)
}

func moveMoney(ctx context.Context, tx *sql.Tx, t transferTask) (string, error) {
	p := t.Payload
	if _, err := tx.ExecContext(ctx, "select from accounts where id in ($1, $2) order by id for update", p.From, p.To); err != nil {
		return "", err
	}
	if err := addToAccount(ctx, tx, p.From, -p.Amount, p.ID+"/take"); err != nil {
		return "", err
	}
	return p.ID, addToAccount(ctx, tx, p.To, p.Amount, p.ID+"/give")
}

func debitSender(ctx context.Context, tx *sql.Tx, t transferTask) (string, error) {
	return t.Payload.ID, addToAccount(ctx, tx, t.Payload.From, -t.Payload.Amount, t.Payload.ID+"/debit")
}

func refundSender(ctx context.Context, tx *sql.Tx, t transferTask) error {
	return addToAccount(ctx, tx, t.Payload.From, t.Payload.Amount, t.Payload.ID+"/refund")
}

// creditRecipient writes before it rejects, so that there is something to roll back.
func creditRecipient(ctx context.Context, tx *sql.Tx, t transferTask) (string, error) {
	err := addToAccount(ctx, tx, t.Payload.To, t.Payload.Amount, t.Payload.ID+"/credit")
	if err == nil && t.Payload.To == closedAccount {
		err = oneeffect.Permanent(errors.New("the account is closed"))
	}
	return t.Payload.ID, err
}

func addToAccount(ctx context.Context, tx *sql.Tx, account, amount int, entry string) error {
	if _, err := tx.ExecContext(ctx, "update accounts set balance = balance + $1 where id = $2", amount, account); err != nil {
		return err
	}
	return addToLedger(ctx, tx, entry)
}

// addToLedger records a write. The table has no constraint, so it hides no repeat. The entry is also a trap's marker.
func addToLedger(ctx context.Context, tx *sql.Tx, entry string) error {
	_, err := tx.ExecContext(ctx, "insert into ledger values ($1)", entry)
	return err
}
