package probe

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/test/evidence"
)

// patience is how long to wait for a delivery, in addition to the time that an earlier receiver's lock lasts.
const patience = 30 * time.Second

// keep is the retention of the probes' receipts.
const keep = 24 * time.Hour

// settleTimeout is the timeout for settling one message.
const settleTimeout = 10 * time.Second

// event returns the stock reservation that the test case c sends.
func event(c evidence.Case) inventory.Reservation {
	id := evidence.Reservation
	if c.EventKey == evidence.LateKey {
		id = evidence.LateID
	}
	return inventory.Reservation{EventKey: c.EventKey, SKU: c.Entity, ReservationID: id, Version: c.Version, Quantity: -c.Delta}
}

// send publishes the case's event with the given message ID, and records that it was sent.
func (p *Probes) send(ctx context.Context, f *findings, id string) error {
	r := event(f.c)
	m, err := r.Message(id, time.Now())
	if err != nil {
		return err
	}
	e, err := inventory.FromStock(inventory.StockEvent{Reservation: &r})
	if err != nil {
		return err
	}
	if err := p.publish(ctx, m); err != nil {
		return err
	}
	f.sent(evidence.Sent{EventKey: e.Key, Entity: e.Entity, Version: e.Version, Digest: e.Digest, Delta: f.c.Delta},
		fmt.Sprintf("%s sent to the topic %s as message %s: %s, version %d, stock %+d", inventory.TypeReservation, p.Topic, id, e.Key, e.Version, f.c.Delta))
	return nil
}

// publish sends a message to the probes' topic, with this run's token as its CorrelationID.
func (p *Probes) publish(ctx context.Context, m message.Message) error {
	m.CorrelationID = p.token
	sender, err := p.Bus.Sender(p.Topic)
	if err != nil {
		return err
	}
	if err := sender.Send(ctx, m); err != nil {
		return fmt.Errorf("send %s to the topic %s: %w", m.ID, p.Topic, err)
	}
	return nil
}

// project handles the next delivery of message id with the projector, and records the attempt.
func (p *Probes) project(ctx context.Context, f *findings, id string) error {
	a, err := p.receive(ctx, id, p.projector)
	if err != nil {
		return err
	}
	f.attempt(a)
	return nil
}

// projector returns the same handler that cmd/projector runs.
func (p *Probes) projector(log *slog.Logger) servicebus.Handle {
	return inventory.NewProjector(p.book(p.Inventory), p.Counters, log).Handle
}

func (p *Probes) book(s receipt.Store) *receipt.Recorder {
	return &receipt.Recorder{Store: s, Timeout: p.Timeout, Retention: keep}
}

// receive waits for this run's message with the given ID, handles it and settles it. It describes the attempt
// from the delivery and from the logs of the receiver and handler. Messages that earlier runs left in the
// subscription are completed without being handled.
func (p *Probes) receive(ctx context.Context, id string, handler func(*slog.Logger) servicebus.Handle) (evidence.Attempt, error) {
	ctx, stop := context.WithTimeoutCause(ctx, p.Lock+patience, fmt.Errorf("%w: message %s was not delivered within %v: check that topic %s and subscription %s exist, with a lock duration of %v and no other receiver",
		message.ErrTransient, id, p.Lock+patience, p.Topic, p.Subscription, p.Lock))
	defer stop()
	heard := &witness{Handler: p.Log.Handler(), id: id, ended: "not settled"}
	log := slog.New(heard)
	handle := handler(log)
	a := evidence.Attempt{Transport: "servicebus", ID: id, Process: processName()}
	var stray error
	receiver := servicebus.Receiver{
		Client: p.Bus, Topic: p.Topic, Subscription: p.Subscription, Slots: 1,
		LockDuration: p.Lock, SettleTimeout: settleTimeout, Grace: p.Timeout, Log: log,
	}
	err := receiver.Run(ctx, func(ctx context.Context, d delivery.Delivery) delivery.Settlement {
		switch {
		case d.CorrelationID != p.token:
			return delivery.Done()
		case a.Count > 0:
			return delivery.Redeliver() // one message was already handled; leave this one for the next call of receive
		}
		defer stop()
		if d.MessageID != id {
			stray = fmt.Errorf("message %s was delivered, want %s", d.MessageID, id)
			return delivery.Redeliver()
		}
		a.Count, a.Sequence = d.Count, d.Sequence
		return handle(ctx, d)
	})
	if err := errors.Join(err, stray); err != nil {
		return a, err
	}
	if a.Count == 0 {
		return a, context.Cause(ctx)
	}
	a.Ended, a.Reported = heard.ended, heard.class // no lock is needed: Run has returned, so nothing logs
	return a, nil
}
