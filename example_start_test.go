package oneeffect_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"oneeffect"
)

// syncAccount is a route of an API server. It starts a task, and responds with the result if that comes within five seconds.
func syncAccount(tasks *oneeffect.Worker) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		task, err := tasks.Start(r.Context(), oneeffect.Start{
			Type: "seats.sync", Key: r.Header.Get("Idempotency-Key"), Payload: accountChanged{Account: r.FormValue("account")},
		})
		if errors.Is(err, oneeffect.ErrStartRejected) {
			http.Error(w, "the Idempotency-Key is invalid or in use: check the account before you send the change under another", http.StatusUnprocessableEntity)
			return
		}
		if err != nil {
			http.Error(w, "repeat the request with the same Idempotency-Key", http.StatusServiceUnavailable)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
		defer cancel()
		switch info, err := tasks.Wait(ctx, task); {
		case err != nil: // the task continues
			w.WriteHeader(http.StatusAccepted)
		case info.Status == oneeffect.StatusCompleted:
			_, _ = w.Write(info.Result)
		case info.Status == oneeffect.StatusFailed: // it may have been applied, and an operator may still replay it
			http.Error(w, "the change needs an operator: do not send it under a new Idempotency-Key", http.StatusAccepted)
		default:
			http.Error(w, "the change is cancelled, but may have been applied: check the account before you send it again", http.StatusConflict)
		}
	}
}

// connectAPI returns the routes of an API server that runs no worker. Call disconnect after the last request.
func connectAPI(cfg oneeffect.Config) (_ http.Handler, disconnect func(context.Context) error, _ error) {
	tasks := oneeffect.NewWorker(cfg)
	routes := http.NewServeMux()
	routes.Handle("POST /sync", syncAccount(tasks))
	disconnect, err := tasks.Connect()
	return routes, disconnect, err
}

// An API server has a Worker without handlers, and connects it once. A client repeats its request, and the task runs once.
func ExampleWorker_Start() {
	local := startLocal(ordersQueue("seats.sync"), seatsAPIs(), registerSeats) // a worker on emulators
	defer local.stop()

	api, disconnect, err := connectAPI(local.config) // the same queue, format, key and addresses as the worker's
	panicOn(err)
	defer func() { panicOn(disconnect(context.Background())) }()

	for range 2 {
		request, response := httptest.NewRequestWithContext(local.ctx, http.MethodPost, "/sync?account=acme", nil), httptest.NewRecorder()
		request.Header.Set("Idempotency-Key", "change-17")
		api.ServeHTTP(response, request)
		fmt.Println(response.Code, response.Body)
	}
	// Output:
	// GET /accounts/acme/seats
	// POST /accounts/acme/seats
	// 200 {"Count":5}
	// 200 {"Count":5}
}

// The API rejects the task's first call. An operator may still replay the task, so the client must keep its key.
func ExampleWorker_Start_failed() {
	local := startLocal(ordersQueue("seats.sync"), http.NotFoundHandler(), registerSeats) // a worker on emulators
	defer local.stop()

	request, response := httptest.NewRequestWithContext(local.ctx, http.MethodPost, "/sync?account=acme", nil), httptest.NewRecorder()
	request.Header.Set("Idempotency-Key", "change-17")
	syncAccount(local.worker).ServeHTTP(response, request)
	fmt.Println(response.Code, response.Body)
	// Output:
	// 202 the change needs an operator: do not send it under a new Idempotency-Key
}

func startAndWait(ctx context.Context, w *oneeffect.Worker, requestID, account string) (oneeffect.TaskInfo, error) {
	task, err := w.Start(ctx, oneeffect.Start{Type: "seats.sync", Key: requestID, Payload: map[string]string{"account": account}})
	if err != nil {
		return oneeffect.TaskInfo{}, err
	}
	return w.Wait(ctx, task)
}

func ExampleWorker_Wait() {
	local := startLocal(ordersQueue("seats.sync"), seatsAPIs(), registerSeats) // a worker on emulators
	defer local.stop()

	info, err := startAndWait(local.ctx, local.worker, "change-17", "acme")
	fmt.Println(info.Status, string(info.Result), err)
	// Output:
	// GET /accounts/acme/seats
	// POST /accounts/acme/seats
	// COMPLETED {"Count":5} <nil>
}
