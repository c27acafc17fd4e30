package cli

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus/admin"

	"oneeffect"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
	"oneeffect/test/support/prose"
)

// startOrdered starts a worker whose handlers "list" and "price" share one ordered key.
func (s *shop) startOrdered(call func() error) {
	w := s.newLibraryWorker()
	for _, name := range []string{"list", "price"} {
		oneeffect.Handle(w, name, oneeffect.Idempotent(24*time.Hour), func(context.Context, oneeffect.Task[int]) (int, error) { return 0, call() },
			oneeffect.WithOrdered(func(int) string { return "seller" }))
	}
	s.Go(w.Run)
	time.Sleep(3 * time.Second)
}

func TestDoctor_NamesThePauseAtTheHeadOfALine(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startOrdered(func() error { return nil })
		s.expect("doctor", command.ExitOK, "stuck lines & holds")
		s.expectIn(s.Context(), "pause list --reason=maintenance", command.ExitOK, "list")
		time.Sleep(time.Minute)
		s.produce("list", "1")
		s.produce("price", "2")
		s.expect("get 2", command.ExitOK, "behind task "+decoder.ClaimID("orders", "list", "1")+" | behind & taskctl get")
		s.expect("doctor", command.ExitOK, "ordered keys of orders & warning & line of 2 & list is paused")
		s.expectIn(s.Context(), "resume list", command.ExitOK, "list")
		time.Sleep(5 * time.Minute)
		s.expect("get 2", command.ExitOK, "status & COMPLETED")
		s.expect("doctor", command.ExitOK, "stuck lines & holds")
	})
}

func TestDoctor_NamesTheTaskAtTheHeadOfAStuckLine(t *testing.T) {
	inShop(t, func(s *shop) {
		var calls atomic.Int32
		s.startOrdered(func() error {
			return map[int32]error{1: oneeffect.RetryAfter(time.Hour, nil)}[calls.Add(1)]
		})
		s.produce("list", "1")
		s.produce("price", "2")
		s.expect("doctor", command.ExitOK, "stuck lines & holds")
		time.Sleep(15 * time.Minute)
		s.expect("doctor", command.ExitOK, "ordered keys of orders & warning & line of 1 & taskctl get & "+decoder.ClaimID("orders", "list", "1"))
		s.expect("cancel 1 --reason=obsolete", command.ExitOK, "cancelled")
		time.Sleep(25 * time.Minute)
		s.expect("get 2", command.ExitOK, "status & COMPLETED")
		s.expect("doctor", command.ExitOK, "stuck lines & holds")
	})
}

func TestDoctor_AdvisesNothingForALineBehindACancelledTask(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startOrdered(loseResponse)
		s.produce("list", "1")
		s.produce("price", "2")
		s.expect("cancel 1 --reason=obsolete", command.ExitOK, "effect & unknown")
		time.Sleep(15 * time.Minute)
		s.expect("get 2", command.ExitOK, "holder & CANCELLED")
		if got := s.expect("doctor", command.ExitOK, "ordered keys of orders & CANCELLED"); got.names("ordered keys of orders & or cancel") {
			s.t.Errorf("doctor advises a second cancel:\n%s", got.out)
		}
	})
}

// doctor rejects a topic that may reorder messages, and so does a worker that can read its settings.
func TestOrdered_RefusesATopicWithoutSupportOrdering(t *testing.T) {
	inShop(t, func(s *shop) {
		onSales := func(c *workersvc.Config) {
			h := s.ship.handler()
			h.Exclusive, h.Ordered = func(context.Context, handler.Call) (string, error) { return "seller", nil }, true
			c.Queue, c.Topic, c.Subscription, c.RetryQueue, c.Handlers = "", "sales", "shipping", "retry", []*handler.Handler{h}
			c.Format, c.Key, c.HandlersFile = "json", ".body.id", ""
		}
		const doctor = "doctor --topic=sales --subscription=shipping"
		s.startWorker(onSales)
		s.expect(doctor, command.ExitOK, "holds")

		manager, err := admin.NewClientFromConnectionString(fixture.ConnectionString, &admin.ClientOptions{ClientOptions: azcore.ClientOptions{Transport: s.Management()}})
		s.Must(err)
		topic, err := manager.GetTopic(s.Context(), "sales", nil)
		s.Must(err)
		topic.SupportOrdering = new(false)
		_, err = manager.UpdateTopic(s.Context(), "sales", topic.TopicProperties, nil)
		s.Must(err)
		s.expect(doctor, command.ExitFailed, "shipping & SupportOrdering & --enable-ordering")

		cfg := workersvc.Defaults()
		deps := services.Connect(s.Fixture, &cfg.Settings, "manager")
		deps.Management = s.Management()
		onSales(&cfg)
		service, err := workersvc.New(cfg, deps)
		s.Must(err)
		ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
		defer cancel()
		if err := service.Run(ctx); !prose.Names(fmt.Sprint(err), "SupportOrdering | WithOrdered") {
			s.t.Errorf("the worker has returned %v", err)
		}
	})
}
