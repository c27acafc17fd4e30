// Package inventory is the sample projection: it keeps each product's stock up to date from events, in one Cosmos DB
// item per SKU (product code). It runs on the same engine as oneeffect.Project.
//
// Each event has a version, which orders the events of its SKU. A stock count sets the stock, so it can create the item
// at any version. A reservation only subtracts from the stock (a delta), so it can create the item only at version 1.
//
// A reservation that arrives after a later version of its SKU is stale. It is not applied, so the stock stays too high
// by its quantity, unless a later count has replaced the stock. The stale reservation's receipt records its delta, and
// the receipt of the event that overtook it records the gap in versions. Sessions (SessionId = SKU) make this rare, but
// a late send or a replay still causes it. To correct the stock, send a StockCounted event with a higher version.
package inventory

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"log/slog"
	"strconv"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/projector"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
)

// Layout describes the inventory's documents.
var Layout = receipt.Layout{Container: "inventory", KeyField: "sku", StateField: "stock"}

// StockOutOfRange is the dead-letter reason for ErrRange.
const StockOutOfRange = "StockOutOfRange"

// ErrRange reports that a reservation would take the stock beyond ±MaxStock.
var ErrRange = errors.New("the stock would be out of range")

// NewProjector returns the projector of stock events.
func NewProjector(recorder *receipt.Recorder, counters *projector.Counters, log *slog.Logger) *projector.Projector {
	return &projector.Projector{Name: "inventory", Container: Layout.Container, Recorder: recorder, Decode: decode, Counters: counters, Log: log}
}

func decode(d delivery.Delivery) (receipt.Event, error) {
	m, err := ParseStockEvent(d.Body)
	if err != nil {
		return receipt.Event{}, err
	}
	return FromStock(m)
}

// FromStock converts a stock event into the form that receipt.Recorder applies.
func FromStock(m StockEvent) (receipt.Event, error) {
	e := receipt.Event{Key: m.Key(), Entity: m.SKU()}
	if r := m.Reservation; r != nil {
		e.Version, e.Delta, e.Effect = r.Version, -r.Quantity, r.apply
		return receipt.WithContent(e, r)
	}
	e.Version, e.Effect = m.Count.Version, receipt.Replace(State(m.Count.Stock))
	return receipt.WithContent(e, m.Count)
}

func (r Reservation) apply(state jsontext.Value) (jsontext.Value, error) {
	var stock int64
	if state != nil {
		if err := json.Unmarshal(state, &stock); err != nil {
			return nil, fmt.Errorf("%w: read the stock of sku %q: %w", message.ErrRefused, r.SKU, err)
		}
	} else if r.Version != 1 {
		return nil, fmt.Errorf("%w: no stock is recorded for sku %q (event version %d): send its %s first", receipt.ErrNoItem, r.SKU, r.Version, TypeStockCount)
	}
	next := stock - r.Quantity
	if next < -MaxStock || next > MaxStock {
		return nil, &receipt.Rejection{Reason: StockOutOfRange, Err: fmt.Errorf("%w: %d minus %d", ErrRange, stock, r.Quantity)}
	}
	return State(next), nil
}

// State returns the stored form of a stock level.
func State(stock int64) jsontext.Value { return strconv.AppendInt(nil, stock, 10) }

// Stock returns the stock of an item, or 0 if its state is not a stock level.
func Stock(item receipt.Item) int64 {
	stock, _ := strconv.ParseInt(string(item.State), 10, 64)
	return stock
}
