package harness

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
)

// counted returns the task's outcome. It reads the effects from the downstream, the status changes from the
// execution's history, and the dead letters from the event log. It fails if claim and execution disagree.
func (s *stage) counted(ctx context.Context) (outcome, error) {
	effects, err := s.effects(ctx)
	if err != nil {
		return outcome{}, err
	}
	stands, err := s.store.Executions().Load(ctx, s.id)
	if err != nil {
		return outcome{}, err
	}
	e := stands.Execution
	held, err := s.store.Claims().Record(s.id).Read(ctx)
	if err != nil {
		return outcome{}, err
	}
	s.claim = held.Claim
	if err := agree(e, held.Claim); err != nil {
		return outcome{}, err
	}
	if dead := buried(s.events.seen, subscription); len(dead) > 0 {
		return outcome{}, fmt.Errorf("events were dead-lettered: %v", dead)
	}
	o := outcome{Effects: effects, Status: string(e.Status), Runs: e.Run, DeadLetters: buried(s.events.seen, message.Tasks)}
	for _, n := range e.History {
		switch n.To {
		case execution.Completed:
			o.Completions++
		case execution.Failed:
			o.Failures++
		}
	}
	return o, nil
}

// agree returns an error unless the claim and the execution have the same status, run and result.
func agree(e execution.Execution, c claim.Claim) error {
	if string(c.Status) != string(e.Status) || c.Run != e.Run {
		return fmt.Errorf("the execution is %s in run %d, its claim %s in run %d", e.Status, e.Run, c.Status, c.Run)
	}
	if c.Result != nil && (e.Result == nil || e.Result.Digest != c.Result.Digest) {
		return fmt.Errorf("the claim's result has the digest %s, the execution's is %+v", c.Result.Digest, e.Result)
	}
	return nil
}

// effects returns how many effects the downstream has applied in total. No other test case uses this downstream.
func (s *stage) effects(ctx context.Context) (int, error) {
	l, err := s.ledger(ctx)
	return l.Effects, err
}

// The input of a projector test case: a stock count, followed by one reservation.
const (
	countMessage       = "count"
	reservationMessage = "reservation"
	stockBefore        = 100
	reserved           = 7
)

// reservationKey returns the event key by which the projector deduplicates the reservation.
func reservationKey(sku string) string { return "inventory:" + sku + ":2" }

// sendReservation sends the initial stock count and waits until that message is settled. Only then does it arm the
// fault rule that causes the crash, and send the reservation event.
func (s *stage) sendReservation(ctx context.Context) error {
	topic, err := s.bus.Sender(inventory.Topic)
	if err != nil {
		return err
	}
	count, err := inventory.StockCount{EventKey: "inventory:" + s.id + ":1", SKU: s.id, Version: 1, Stock: stockBefore}.Message(countMessage, time.Now())
	if err != nil {
		return err
	}
	if err := topic.Send(ctx, count); err != nil {
		return err
	}
	if _, err := s.events.await(ctx, settledOf(stockEvents, countMessage)); err != nil {
		return err
	}
	if err := s.arm(ctx); err != nil {
		return err
	}
	reservation, err := inventory.Reservation{
		EventKey: reservationKey(s.id), SKU: s.id, ReservationID: "r-2", Version: 2, Quantity: reserved,
	}.Message(reservationMessage, time.Now())
	if err != nil {
		return err
	}
	return topic.Send(ctx, reservation)
}

// stocked returns the outcome of a projector test case. It derives the number of effects from the remaining stock.
func (s *stage) stocked(ctx context.Context) (outcome, error) {
	item, err := s.store.Receipts(inventory.Layout).Item(ctx, s.id)
	if err != nil {
		return outcome{}, err
	}
	taken := stockBefore - inventory.Stock(item.Item)
	if taken%reserved != 0 {
		return outcome{}, fmt.Errorf("stock %d cannot result from whole reservations of %d", inventory.Stock(item.Item), reserved)
	}
	return outcome{Effects: int(taken / reserved), DeadLetters: buried(s.events.seen, stockEvents)}, nil
}

// same reports whether two outcomes are equal, treating nil and empty DeadLetters alike.
func same(a, b outcome) bool {
	dead := slices.Equal(a.DeadLetters, b.DeadLetters)
	a.DeadLetters, b.DeadLetters = nil, nil
	return dead && reflect.DeepEqual(a, b)
}
