package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/outbox"
)

type service struct {
	box    *outbox.Outbox
	worker *oneeffect.Worker
}

func (s service) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /customers/{customer}/subscriptions/{id}", func(w http.ResponseWriter, r *http.Request) {
		respond(w, s.save(r.Context(), subscription{ID: r.PathValue("id"), Customer: r.PathValue("customer"), Cents: 900, Month: 1}))
	})
	mux.HandleFunc("POST /webhook", s.webhook)
	return mux
}

// save stores a subscription and its message together.
func (s service) save(ctx context.Context, sub subscription) error {
	body, err := json.Marshal(sub)
	if err != nil {
		return err
	}
	batch := s.box.NewBatch(sub.Customer)
	batch.CreateItem(body, nil)
	batch.Send("subscriptions", &azservicebus.Message{Subject: new("Subscribed"), Body: body})
	err = batch.Commit(ctx)
	if failed, ok := errors.AsType[*outbox.OperationError](err); ok && failed.StatusCode == http.StatusConflict {
		return nil // a repeated request
	}
	return err
}

// webhook passes an event to the workflow, which need not have started yet. In production, verify the
// sender's signature first.
func (s service) webhook(w http.ResponseWriter, r *http.Request) {
	var e struct{ ID, Type, Subscription string }
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4<<10)).Decode(&e); err != nil || e.ID == "" || e.Type != "approve" && e.Type != "cancel" {
		http.Error(w, `send a body such as {"id":"e1","type":"approve","subscription":"1042"}; the other type is "cancel"`, http.StatusBadRequest)
		return
	}
	respond(w, s.worker.Signal(r.Context(), oneeffect.Signal{Key: e.Subscription, MessageType: "Subscribed", Name: e.Type, IdempotencyKey: e.ID}))
}

func respond(w http.ResponseWriter, err error) {
	switch {
	case err == nil:
		w.WriteHeader(http.StatusAccepted)
	case errors.Is(err, oneeffect.ErrSignalRejected): // for example, the subscription has ended
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
	default:
		log.Print(err)
		http.Error(w, "the request may not be stored: repeat it", http.StatusServiceUnavailable)
	}
}
