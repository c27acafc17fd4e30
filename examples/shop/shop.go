package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/outbox"
)

type order struct {
	ID       string `json:"id"`
	Customer string `json:"customer"`
	Item     string `json:"item"`
}

type shop struct{ box *outbox.Outbox }

func newShop(database *azcosmos.DatabaseClient, bus *azservicebus.Client, newBus func() (*azservicebus.Client, error)) (shop, error) {
	orders, err := database.NewContainer("orders")
	return shop{outbox.New(orders, bus, outbox.Options{PartitionKeyPath: "/customer", NewClient: newBus})}, err
}

// place stores an order and its message together. The caller chooses the order's id, so a
// repeated request conflicts with the stored order, and sends no second message.
func (s shop) place(ctx context.Context, o order) error {
	body, err := json.Marshal(o)
	if err != nil {
		return err
	}
	batch := s.box.NewBatch(o.Customer)
	batch.CreateItem(body, nil)
	batch.Send("orders", &azservicebus.Message{Subject: new("OrderPlaced"), Body: body})
	err = batch.Commit(ctx)
	if failed, ok := errors.AsType[*outbox.OperationError](err); ok && failed.StatusCode == http.StatusConflict {
		// An earlier request has stored the order and its message. Orders are never deleted, so every repeat
		// conflicts, even a Cosmos DB request that arrives late.
		return nil
	}
	return err
}

func (s shop) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /customers/{customer}/orders/{id}", func(w http.ResponseWriter, r *http.Request) {
		var o order
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4<<10)).Decode(&o); err != nil || o.Item == "" {
			http.Error(w, `send a body such as {"item":"book"}`, http.StatusBadRequest)
			return
		}
		o.ID, o.Customer = r.PathValue("id"), r.PathValue("customer")
		if err := s.place(r.Context(), o); err != nil {
			log.Print("place the order: ", err)
			http.Error(w, "the order may not be stored: repeat the request", http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusAccepted)
	})
	return mux
}
