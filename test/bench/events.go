package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"oneeffect/internal/inventory"
	"oneeffect/internal/message"
	"oneeffect/internal/service/projectorsvc"
	"oneeffect/measure"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// bySession declares the topic of reservations with a subscription that requires sessions.
const bySession = `{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns","Queues":[{"Name":"tasks","Properties":{}}],"Topics":[{"Name":"reservations",
 "Properties":{},"Subscriptions":[{"Name":"inventory","Properties":{"LockDuration":"PT5M","RequiresSession":true}}]}]}],"Logging":{"Type":"Console"}}}`

// stream is a way to measure the projector: so many skus, by message or by session.
type stream struct {
	name      string
	skus      int
	bySession bool

	site     *site
	versions []int64 // of each sku, the last that was sent
}

// measureEvents measures the projector on events about many skus and about one.
func (b *bench) measureEvents(ctx context.Context) (err error) {
	streams := []*stream{
		{name: "projector, 1,000 skus", skus: 1000},
		{name: "projector, one hot sku", skus: 1},
		{name: "projector, 1,000 skus by session", skus: 1000, bySession: true},
	}
	for _, s := range streams {
		if err := b.openStream(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		defer func() { err = errors.Join(err, s.site.close(ctx)) }()
		if err := b.pour(ctx, s, min(b.tasks, warmUp), false); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	for turn := range b.Repeat {
		for i := range streams {
			s := streams[(turn+i)%len(streams)]
			if err := b.pour(ctx, s, b.tasks, true); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
	}
	return nil
}

// openStream starts an emulator for a stream.
func (b *bench) openStream(ctx context.Context, s *stream) (err error) {
	var flags []string
	if s.bySession {
		file := filepath.Join(b.work, "sessions.json")
		if err := os.WriteFile(file, []byte(bySession), 0o600); err != nil {
			return fmt.Errorf("write a configuration: %w", err)
		}
		flags = []string{"-config", file}
	}
	if s.site, err = b.newSite(ctx, "events", flags...); err != nil {
		return err
	}
	s.versions = make([]int64, s.skus)
	return nil
}

// pour sends events and has them applied, measured or not.
func (b *bench) pour(ctx context.Context, s *stream, n int, measured bool) error {
	if err := s.fill(ctx, n); err != nil {
		return err
	}
	own, err1 := measure.OwnCPU()
	theirs, err2 := s.site.server.CPU()
	took, applied, err3 := s.project(ctx, n)
	ownAfter, err4 := measure.OwnCPU()
	theirsAfter, err5 := s.site.server.CPU()
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil || !measured {
		return err
	}
	row := func(what, unit string) *measure.Row {
		return b.table.Row(s.name+": "+what, unit, measure.Goal{}, "")
	}
	per := float64(n) / 1000
	row("throughput", "events/s").Add(float64(n) / took.Seconds())
	row("client", "CPU s per 1,000 events").Add((ownAfter - own) / per)
	row("server", "CPU s per 1,000 events").Add((theirsAfter - theirs) / per)
	row("applied", "of all events").Add(float64(applied) / float64(n))
	return nil
}

// fill sends events: one of every sku and then the next of every sku, or, since the messages of one batch are of one
// session, all of a sku and then all of the next.
func (s *stream) fill(ctx context.Context, n int) error {
	sender, err := s.site.bus.NewSender(inventory.Topic, nil)
	if err != nil {
		return fmt.Errorf("make a sender: %w", err)
	}
	defer func() {
		bounded, cancel := closing(ctx)
		defer cancel()
		_ = sender.Close(bounded) // every batch is answered, and its connection ends with the site
	}()
	size, sku := 200, func(sent int) int { return sent % s.skus }
	if s.bySession {
		size = (n + s.skus - 1) / s.skus
		sku = func(sent int) int { return sent / size }
	}
	for sent := 0; sent < n; {
		batch, err := sender.NewMessageBatch(ctx, nil)
		if err != nil {
			return fmt.Errorf("fill the topic: %w", err)
		}
		for range min(size, n-sent) {
			m, err := s.event(sku(sent))
			if err == nil {
				err = batch.AddMessage(m, nil)
			}
			if err != nil {
				return fmt.Errorf("fill the topic: %w", err)
			}
			sent++
		}
		if err := sender.SendMessageBatch(ctx, batch, nil); err != nil {
			return fmt.Errorf("fill the topic: %w", err)
		}
	}
	return nil
}

// event is the next one of a sku.
func (s *stream) event(number int) (*azservicebus.Message, error) {
	s.versions[number]++
	sku, version := fmt.Sprint("sku-", number), s.versions[number]
	id := fmt.Sprintf("R-%d", version)
	m, err := inventory.Reservation{
		EventKey: "inventory:" + sku + ":reservation:" + id, SKU: sku, ReservationID: id, Version: version, Quantity: 1,
	}.Message(sku+"/"+id, time.Now())
	if err != nil {
		return nil, err
	}
	contentType := message.ContentType
	out := &azservicebus.Message{MessageID: &m.ID, CorrelationID: &m.CorrelationID, Subject: &m.Subject, ContentType: &contentType, Body: m.Body}
	if s.bySession {
		out.SessionID = &m.Session
	}
	return out, nil
}

// project runs a projector until it has settled n events. It returns how long that took
// and how many of them were applied.
func (s *stream) project(ctx context.Context, n int) (time.Duration, int64, error) {
	providers, err := noTelemetry(ctx)
	if err != nil {
		return 0, 0, err
	}
	settled := &tally{}
	providers.Metrics = provider{providers.Metrics, settled}
	cfg := projectorsvc.Defaults()
	cfg.Slots = slots
	deps := s.site.configure(&cfg.Settings, providers, quiet())
	service, err := projectorsvc.New(cfg, deps)
	if err != nil {
		return 0, 0, err
	}
	took, err := receiveUntil(ctx, service.Run, settled, n)
	return took, settled.applied.Load(), err
}
