// Command balance maintains account balances from a queue of transactions.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"oneeffect"
)

type transaction struct {
	ID, Account string
	Cents       int64
}

func register(w *oneeffect.Worker) {
	oneeffect.Project(w, oneeffect.Projection[transaction]{
		Container: "balances", PartitionKeyPath: "/account", CreateContainer: true,
		PartitionKey: func(t transaction) string { return t.Account },
		EventKey:     func(t transaction) string { return t.ID },
	}, func(balance int64, t transaction) (int64, error) { return balance + t.Cents, nil })
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cfg, err := oneeffect.ConfigFromArgs(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	w := oneeffect.NewWorker(cfg)
	register(w)
	if err := w.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
