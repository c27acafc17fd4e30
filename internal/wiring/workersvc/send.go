package workersvc

import (
	"cmp"
	"context"
	"strconv"
	"sync"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/outgoing"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
)

// Send sends a workflow's message.
func (s *Service) Send(ctx context.Context, encoded outgoing.Message) error {
	m, err := encoded.Decode()
	if err != nil {
		return err
	}
	s.beforeSend(encoded.Entity)
	return s.conns.ServiceBus.SendTo(ctx, encoded.Entity, m)
}

func (s *Service) beforeSend(entity string) {
	if s.cfg.BeforeSend != nil {
		s.cfg.BeforeSend(entity)
	}
}

// wireOutboxes creates an outbox dispatcher for each container that has a projection which sends messages.
func (s *Service) wireOutboxes() error {
	s.outboxes = map[string]*outgoing.Dispatcher{}
	for _, p := range s.cfg.Projections {
		if !p.Sends || s.outboxes[p.Container] != nil {
			continue
		}
		store := s.stores[p.Container]
		box, err := outgoing.New(outgoing.Config{
			Name: p.Container, Container: store.Container, Log: s.deps.Log, MeterProvider: s.deps.Telemetry.Metrics, TracerProvider: s.deps.Telemetry.Traces,
			NewSender: func(entity string, _ bool) (outgoing.Sender, error) {
				s.beforeSend(entity)
				return s.conns.ServiceBus.Link(entity)
			},
		})
		if err != nil {
			return err
		}
		for _, entity := range s.cfg.destinations() {
			box.StartCounting(entity)
		}
		s.outboxes[p.Container], store.Outbox = box, s.outboxOf(p, box)
	}
	return nil
}

// outboxOf returns a function that converts an event's outgoing messages to outbox entries.
func (s *Service) outboxOf(p decoder.Projection, box *outgoing.Dispatcher) cosmos.Outbox {
	return func(ctx context.Context, entity string, r receipt.Receipt) (_ cosmos.Entries, err error) {
		entries := make([]outgoing.Entry, len(r.Outgoing))
		for i, m := range r.Outgoing {
			m.ID = cmp.Or(m.ID, message.DeriveID(s.cfg.Database, p.Container, entity, r.Key, r.Digest, strconv.Itoa(i)))
			if entries[i], err = box.NewEntry(ctx, entity, outgoing.Message{Entity: m.Entity, ID: m.ID, AMQP: m.AMQP, Session: m.Session}); err != nil {
				return cosmos.Entries{}, &receipt.Rejection{Reason: message.ProjectionFailed, Err: err}
			}
		}
		var turn *outgoing.Turn
		if !r.Outgoing[0].Ordered {
			outgoing.OrderWithinBatch(entries)
		} else if turn, err = box.TakeTurn(ctx, entries); err != nil {
			return cosmos.Entries{}, err
		}
		return cosmos.Entries{Add: outgoing.Operations(entries, turn, p.PartitionKeyPath), Finish: func(committed bool) {
			defer turn.End()
			if committed {
				impatient, cancel := context.WithCancel(ctx)
				cancel() // With a cancelled context, Dispatch sends in the background, so the entity's next event need not wait.
				box.Dispatch(impatient, entries, turn)
			}
		}}, nil
	}
}

// startRelays runs the relay of each outbox until stop is called. stop waits for the pending sends. Call it after the
// receivers have drained, so that the messages from the last events are sent too.
func (s *Service) startRelays(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var relays sync.WaitGroup
	for container, box := range s.outboxes {
		relays.Go(func() { box.Run(ctx) })
		relays.Go(func() {
			if policy, err := s.stores[container].IndexingPolicy(ctx); err == nil {
				box.WarnUnlessIndexed(ctx, policy)
			}
		})
	}
	return func() {
		cancel()
		relays.Wait()
	}
}
