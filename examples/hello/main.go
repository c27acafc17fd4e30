// Command hello creates each customer once.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"oneeffect"
)

type customer struct{ ID, Name string }

func register(w *oneeffect.Worker) {
	oneeffect.Handle(w, "customer.create", oneeffect.Idempotent(24*time.Hour),
		func(ctx context.Context, t oneeffect.Task[customer]) (string, error) {
			created, err := oneeffect.PostJSON[customer](ctx, t, os.Getenv("CRM_URL")+"/customers", t.Payload)
			return created.ID, err
		})
}

func main() {
	cfg, err := oneeffect.ConfigFromArgs(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	if os.Getenv("CRM_URL") == "" {
		log.Fatal("set CRM_URL to the URL of the CRM's API")
	}
	w := oneeffect.NewWorker(cfg)
	register(w)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := w.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
