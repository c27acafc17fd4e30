package projectorsvc

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"oneeffect/internal/fleet/registry"
)

// setup returns the settings that the projector records in its registration in Cosmos DB.
func (s *Service) setup() registry.Setup {
	setup := registry.Setup{
		Service: registry.ServiceProjector, Topic: s.cfg.Topic, Subscription: s.cfg.Subscription, RetryQueue: s.cfg.RetryQueue, Format: "cloudevents",
		Projections: []registry.Projection{{Container: s.cfg.Containers.WithDefaults().Inventory}},
	}
	setup.Consumer = setup.Source()
	return setup
}

// receive runs one receiver for the subscription and one for the retry queue. The retry queue's messages are
// handled one at a time, because a replayed event would be rejected as stale if a later version overtook it.
func (s *Service) receive(ctx context.Context) error {
	if s.cfg.RetryQueue == "" {
		return s.receiver.Run(ctx, s.projector.Handle)
	}
	replays := s.receiver
	replays.Queue, replays.Topic, replays.Subscription = s.cfg.RetryQueue, "", ""
	replays.Slots, replays.Attachment, replays.Throttle = 1, &s.replays, nil
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return s.receiver.Run(ctx, s.projector.Handle) })
	group.Go(func() error { return replays.Run(ctx, s.projector.Handle) })
	return group.Wait()
}

// checkReceivers returns an error if any receiver has no attached link to Service Bus.
func (s *Service) checkReceivers(ctx context.Context) error {
	err := s.receiver.Attachment.Check(ctx)
	if s.cfg.RetryQueue != "" {
		err = errors.Join(err, s.replays.Check(ctx))
	}
	return err
}
