package probe

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

// The container names, and the document ID of an entity's item.
const (
	stockContainer = "inventory"
	webhooks       = "webhooks"
	itemID         = "item"
)

// Unguarded uses the Cosmos DB SDK directly, for writes that internal/azure/cosmos has no method for. It implements
// the faulty consumer, which writes an item without its receipt, and deletes the data of earlier runs.
type Unguarded struct {
	client   *azcosmos.Client
	database string
	timeout  time.Duration
}

// OpenUnguarded creates a client for the probes' database. It does no I/O.
func OpenUnguarded(o cosmos.Options) (*Unguarded, error) {
	client, err := o.NewSDKClient(azcore.ClientOptions{})
	if err != nil {
		return nil, fmt.Errorf("open the evidence database: %w", err)
	}
	return &Unguarded{client: client, database: o.Database, timeout: o.Timeout}, nil
}

// Close stops the SDK's background work.
func (u *Unguarded) Close() { u.client.Close() }

// stock is the stored form of an inventory item.
type stock struct {
	ID      string `json:"id"`
	SKU     string `json:"sku"`
	Stock   int64  `json:"stock"`
	Version int64  `json:"version"`
}

// do runs f on a container with a timeout, and wraps its error in ErrNotFound, ErrRefused or ErrUnknown of
// package message.
func (u *Unguarded) do(ctx context.Context, what, container string, f func(context.Context, *azcosmos.ContainerClient) error) error {
	ctx, cancel := context.WithTimeout(ctx, u.timeout)
	defer cancel()
	c, err := u.client.NewContainer(u.database, container)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	err = f(ctx, c)
	if answer, ok := errors.AsType[*azcore.ResponseError](err); ok {
		meaning := message.ErrRefused
		switch {
		case answer.StatusCode == http.StatusNotFound:
			meaning = message.ErrNotFound
		case answer.StatusCode == http.StatusTooManyRequests, answer.StatusCode >= 500:
			meaning = message.ErrUnknown
		}
		return fmt.Errorf("%s: %w: %d %s", what, meaning, answer.StatusCode, answer.ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %w", what, message.ErrUnknown, err)
	}
	return nil
}

// clear deletes an entity's item and its receipts for the given event keys.
func (u *Unguarded) clear(ctx context.Context, container, entity string, keys ...string) error {
	ids := []string{itemID}
	for _, key := range keys {
		ids = append(ids, receipt.ID(key))
	}
	for _, id := range ids {
		err := u.do(ctx, "remove "+id, container, func(ctx context.Context, c *azcosmos.ContainerClient) error {
			_, err := c.DeleteItem(ctx, azcosmos.NewPartitionKeyString(entity), id, nil)
			return err
		})
		if err != nil && !errors.Is(err, message.ErrNotFound) {
			return err
		}
	}
	return nil
}

// handle returns the faulty consumer. It skips an event that has a receipt, but it applies the effect and writes
// the receipt in two separate requests. The callback "between" runs between those requests.
func (u *Unguarded) handle(between func(d delivery.Delivery)) servicebus.Handle {
	return func(ctx context.Context, d delivery.Delivery) delivery.Settlement {
		m, err := inventory.ParseStockEvent(d.Body)
		if err != nil || m.Reservation == nil {
			return delivery.Reject(message.InvalidMessage, "the faulty consumer handles only reservations")
		}
		if err := u.apply(ctx, *m.Reservation, d, between); err != nil {
			return delivery.Reject("BrokenVariant", err.Error())
		}
		return delivery.Done()
	}
}

func (u *Unguarded) apply(ctx context.Context, r inventory.Reservation, d delivery.Delivery, between func(d delivery.Delivery)) error {
	partition := azcosmos.NewPartitionKeyString(r.SKU)
	err := u.do(ctx, "read the receipt", stockContainer, func(ctx context.Context, c *azcosmos.ContainerClient) error {
		_, err := c.ReadItem(ctx, partition, receipt.ID(r.EventKey), nil)
		return err
	})
	if !errors.Is(err, message.ErrNotFound) {
		return err // nil if the event has a receipt
	}
	err = u.do(ctx, "apply the effect alone", stockContainer, func(ctx context.Context, c *azcosmos.ContainerClient) error {
		answer, err := c.ReadItem(ctx, partition, itemID, nil)
		if err != nil {
			return err
		}
		var item stock
		if err := json.Unmarshal(answer.Value, &item); err != nil {
			return err
		}
		item.Stock, item.Version = item.Stock-r.Quantity, r.Version
		text, err := json.Marshal(item)
		if err != nil {
			return err
		}
		_, err = c.ReplaceItem(ctx, partition, itemID, text, nil)
		return err
	})
	if err != nil {
		return err
	}
	between(d)
	return u.write(ctx, r, d)
}

// write creates the receipt in a request of its own, after the effect has been applied.
func (u *Unguarded) write(ctx context.Context, r inventory.Reservation, d delivery.Delivery) error {
	e, err := inventory.FromStock(inventory.StockEvent{Reservation: &r})
	if err != nil {
		return err
	}
	text, err := json.Marshal(struct {
		ID  string `json:"id"`
		SKU string `json:"sku"`
		receipt.Receipt
	}{receipt.ID(e.Key), r.SKU, receipt.Receipt{
		Key: e.Key, Digest: e.Digest, Outcome: receipt.OutcomeApplied, Version: e.Version, Delta: -r.Quantity,
		W: "broken-variant", Delivery: d.MessageID, TTL: int(keep / time.Second), Schema: 1,
	}})
	if err != nil {
		return err
	}
	return u.do(ctx, "write the receipt alone", stockContainer, func(ctx context.Context, c *azcosmos.ContainerClient) error {
		_, err := c.CreateItem(ctx, azcosmos.NewPartitionKeyString(r.SKU), text, nil)
		return err
	})
}
