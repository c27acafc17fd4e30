// Command libworker is a benchmark worker built with the oneeffect library. It does the same work as ../sdkloop,
// which uses only the Azure SDKs. It accepts the worker's flags.
package main

import (
	"context"
	"expvar"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"oneeffect"
)

type customer struct {
	Name        string            `json:"name"`
	Email       string            `json:"email"`
	Address     map[string]string `json:"address"`
	Consents    []string          `json:"consents"`
	CreditLimit float64           `json:"creditLimit"`
	Notes       string            `json:"notes"`
}

type created struct {
	ID string `json:"id"`
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cfg, err := oneeffect.ConfigFromArgs(os.Args[1:])
	if err != nil {
		return err
	}
	w, url := oneeffect.NewWorker(cfg), os.Getenv("CRM_URL")+"/customers"
	oneeffect.Handle(w, "customer.post", oneeffect.Idempotent(24*time.Hour), func(ctx context.Context, t oneeffect.Task[customer]) (created, error) {
		return oneeffect.PostJSON[created](ctx, t, url, t.Payload)
	})
	// The benchmark reads the allocation counts from expvar.
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	go func() { log.Fatal(http.Serve(listener, expvar.Handler())) }()
	fmt.Printf("control %s\nready\n", listener.Addr())
	return w.Run(ctx)
}
