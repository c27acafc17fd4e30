package inventory

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"strings"
	"time"

	"oneeffect/internal/message"
)

// The demo's default Service Bus entity names. The topic has no duplicate detection.
const (
	Topic        = "reservations"
	RetryQueue   = "inventory-retry" // deployed, but used only if the projector's -retry-queue names it
	Subscription = "inventory"
)

// The types of stock events.
const (
	TypeReservation = "ReservationAccepted"
	TypeStockCount  = "StockCounted"
)

// Limits of a stock event.
const (
	MaxSKU      = message.MaxName
	MaxEventKey = 256
	MaxQuantity = 1_000_000_000
	MaxStock    = 1_000_000_000_000
)

// keyBegins is the prefix of every event key. The SKU follows it.
const keyBegins = "inventory:"

// Reservation reports that a quantity of stock was reserved. It is a delta, so a consumer that misses one has
// the wrong stock until the next StockCount.
type Reservation struct {
	EventKey      string         `json:"eventKey"` // inventory:<sku>:<name>; the same every time the event is sent
	SKU           string         `json:"sku"`
	ReservationID string         `json:"reservationId"`
	Version       int64          `json:"version"` // assigned by the producer, per SKU, starting at 1
	Quantity      int64          `json:"quantity"`
	Unknown       jsontext.Value `json:",embed"`
}

// StockCount reports the absolute stock of a SKU at a version. It sets the initial stock, or corrects it.
type StockCount struct {
	EventKey string         `json:"eventKey"`
	SKU      string         `json:"sku"`
	Version  int64          `json:"version"`
	Stock    int64          `json:"stock"`
	Unknown  jsontext.Value `json:",embed"`
}

// Message encodes the reservation as a CloudEvents message. id is the message ID. It may differ on each send,
// because EventKey identifies the event.
func (r Reservation) Message(id string, at time.Time) (message.Message, error) {
	return sealStock(id, TypeReservation, r.SKU, at, r)
}

// Message encodes the count as a CloudEvents message with the given message ID.
func (c StockCount) Message(id string, at time.Time) (message.Message, error) {
	return sealStock(id, TypeStockCount, c.SKU, at, c)
}

// sealStock encodes an event and sets its session ID to the SKU, so that a session-enabled subscription
// delivers the events of one SKU in order.
func sealStock[T any](id, eventType, sku string, at time.Time, event T) (message.Message, error) {
	m, err := message.SealEvent(id, "/oneeffect/reservations", eventType, sku, at, event)
	m.Session = sku
	return m, err
}

// StockEvent is an event from the reservations topic. Exactly one of its fields is set.
type StockEvent struct {
	Reservation *Reservation
	Count       *StockCount
}

// Key returns the event key, which identifies duplicates.
func (e StockEvent) Key() string {
	if e.Reservation != nil {
		return e.Reservation.EventKey
	}
	return e.Count.EventKey
}

// SKU returns the SKU whose stock the event changes.
func (e StockEvent) SKU() string {
	if e.Reservation != nil {
		return e.Reservation.SKU
	}
	return e.Count.SKU
}

// ParseStockEvent decodes and validates a stock event. Its errors wrap message.ErrPoison, because a retry
// cannot succeed.
func ParseStockEvent(body []byte) (StockEvent, error) {
	eventType, data, err := message.OpenEvent(body)
	if err != nil {
		return StockEvent{}, err
	}
	switch eventType {
	case TypeReservation:
		var r Reservation
		if err := decodeData(eventType, data, &r); err != nil {
			return StockEvent{}, err
		}
		if err := r.check(); err != nil {
			return StockEvent{}, fmt.Errorf("%w: %w", message.ErrPoison, err)
		}
		return StockEvent{Reservation: &r}, nil
	case TypeStockCount:
		// Decode stock as a pointer too, to distinguish a missing field from a count of zero.
		var given struct {
			Stock *int64 `json:"stock"`
		}
		var c StockCount
		if err := errors.Join(decodeData(eventType, data, &c), decodeData(eventType, data, &given)); err != nil {
			return StockEvent{}, err
		}
		if err := c.check(given.Stock != nil); err != nil {
			return StockEvent{}, fmt.Errorf("%w: %w", message.ErrPoison, err)
		}
		return StockEvent{Count: &c}, nil
	}
	return StockEvent{}, fmt.Errorf("%w: type is %q, want %s or %s", message.ErrPoison, eventType, TypeReservation, TypeStockCount)
}

// decodeData decodes an event's data into v. It ignores the case of field names, because .NET writes PascalCase by
// default. The exception is data with a lower-case "sku", which is evidently not PascalCase. Its names must match
// exactly, so that an unknown field such as "Version" is not mistaken for "version".
func decodeData[T any](eventType string, data jsontext.Value, v *T) error {
	var exact struct {
		SKU jsontext.Value `json:"sku"`
	}
	err := json.Unmarshal(data, &exact)
	if err == nil {
		err = json.Unmarshal(data, v, json.MatchCaseInsensitiveNames(exact.SKU == nil))
	}
	if err != nil {
		return fmt.Errorf("%w: data of %s: %w", message.ErrPoison, eventType, err)
	}
	return nil
}

func (r Reservation) check() error {
	errs := []error{checkStock(r.EventKey, r.SKU, r.Version)}
	if r.ReservationID == "" {
		errs = append(errs, errors.New("reservationId is missing"))
	} else {
		errs = append(errs, message.CheckText("reservationId", r.ReservationID, MaxSKU))
	}
	if r.Quantity < 1 || r.Quantity > MaxQuantity {
		errs = append(errs, fmt.Errorf("quantity is %d: it must be from 1 to %d", r.Quantity, MaxQuantity))
	}
	return errors.Join(errs...)
}

func (c StockCount) check(counted bool) error {
	errs := []error{checkStock(c.EventKey, c.SKU, c.Version)}
	switch {
	case !counted:
		errs = append(errs, errors.New("stock is missing"))
	case c.Stock < 0 || c.Stock > MaxStock:
		errs = append(errs, fmt.Errorf("stock is %d: it must be from 0 to %d", c.Stock, MaxStock))
	}
	return errors.Join(errs...)
}

// checkStock validates the fields that all stock events share.
func checkStock(key, sku string, version int64) error {
	errs := []error{message.CheckEntity("sku", sku)}
	if begins := keyBegins + sku + ":"; !strings.HasPrefix(key, begins) || len(key) == len(begins) {
		errs = append(errs, fmt.Errorf("eventKey is %q: it must be %s followed by a unique event name", key, begins))
	} else {
		errs = append(errs, message.CheckText("eventKey", key, MaxEventKey))
	}
	errs = append(errs, message.CheckVersion(version))
	return errors.Join(errs...)
}
