// Command clinic takes bookings over HTTP into its own SQL database. It charges a deposit, sends a reminder, refunds a
// cancellation, imports files and erases patients. Start with bookings.go and visit.go; docs/database.md explains them.
//
// This runs it on the emulators and SQLite, with stand-ins for the APIs at PAYMENTS_URL and TEXTS_URL:
//
//	examples/run clinic
//
// For PostgreSQL, set DATABASE_URL to an empty database. Then, with a time within the next year:
//
//	curl -X PUT http://127.0.0.1:8090/bookings/b1 -d '{"patient":"ada","phone":"+15550100","at":"TIME"}'
//	curl http://127.0.0.1:8090/bookings/b1
//	curl -X DELETE http://127.0.0.1:8090/bookings/b1
//	curl -X PUT http://127.0.0.1:8090/imports/i1 --data-binary 'b2,bob,+15550101,TIME'
//	curl http://127.0.0.1:8090/imports/i1
//	curl -X DELETE http://127.0.0.1:8090/patients/ada
//
// TIME has the form 2030-01-31T09:00:00Z. An import's file is CSV with the columns id, patient, phone and time, and its
// state lists the rows that were not booked. Every request may be repeated. CLINIC_ADDRESS changes the address.
package main

import (
	"cmp"
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"oneeffect"
	"oneeffect/sqltx"
)

func main() {
	if err := run(); !errors.Is(err, http.ErrServerClosed) {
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
	urls := apis{payments: os.Getenv("PAYMENTS_URL"), texts: os.Getenv("TEXTS_URL")}
	if urls.payments == "" || urls.texts == "" {
		return errors.New("set PAYMENTS_URL and TEXTS_URL to the addresses of the APIs, or use examples/run clinic")
	}
	store, err := openDatabase(os.Getenv("DATABASE_URL"), "clinic.db")
	if err != nil {
		return err
	}
	defer store.pool.Close()
	if store.dialect == sqltx.SQLite {
		log.Print("DATABASE_URL is not set, so the bookings are in the SQLite file clinic.db, which other machines do not see: set it to use PostgreSQL")
	}

	worker := oneeffect.NewWorker(consumeClinic(cfg))
	c := newClinic(worker, store, urls)
	if err := c.createTables(ctx); err != nil {
		return err
	}
	c.register()
	server := &http.Server{Addr: cmp.Or(os.Getenv("CLINIC_ADDRESS"), "127.0.0.1:8090"), Handler: c.routes(), ReadTimeout: 10 * time.Second}

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return worker.Run(ctx) })
	group.Go(server.ListenAndServe)
	<-ctx.Done()
	return cmp.Or(server.Shutdown(context.WithoutCancel(ctx)), group.Wait())
}
