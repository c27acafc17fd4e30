package paths

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/emulator/control"
	"oneeffect/emulator/cosmos"
	"oneeffect/emulator/inprocess"
	"oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/embedded"
	"oneeffect/internal/embedded/connect"
	"oneeffect/internal/httpcall"
	"oneeffect/internal/message"
	"oneeffect/internal/process"
	"oneeffect/internal/service/orchestratorsvc"
	"oneeffect/internal/standalone"
)

// This file holds every use of internal packages: what the commands do and no public API offers.

// azure is an emulated namespace and account.
type azure struct{ *embedded.Emulators }

// startAzure starts the emulators and does what "taskctl setup" does.
func startAzure(ctx context.Context, hub *control.Hub, namespace broker.Config) (azure, error) {
	emulators, err := embedded.Start(hub, servicebus.Config{Namespace: namespace}, cosmos.Options{})
	if err != nil {
		return azure{}, err
	}
	conns, err := connect.Setup(ctx, emulators, process.Defaults("setup"), "setup")
	if err != nil {
		return azure{}, err
	}
	return azure{emulators}, conns.Close(ctx, time.Minute)
}

// connection returns the connection fields of a process.
func (a azure) connection(id string) oneeffect.Config {
	var s process.Settings
	deps := connect.To(a.Emulators, &s, id)
	return oneeffect.Config{
		ID: id, ServiceBusConnectionString: s.ConnectionString, CosmosEndpoint: s.Endpoint, CosmosKey: s.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	}
}

// defaultTransport returns the transport of a worker that is not given one.
func defaultTransport() *http.Transport { return httpcall.NewPool(0) }

// newOrchestrator returns what the orchestrator command runs, and a transport to its API.
func (a azure) newOrchestrator(id, notifyTopic string, log *slog.Logger) (run func(context.Context) error, api *inprocess.RoundTripper, err error) {
	cfg := orchestratorsvc.Defaults()
	deps := connect.To(a.Emulators, &cfg.Settings, id)
	cfg.NotifyTopic, deps.Log = notifyTopic, log
	service, err := orchestratorsvc.New(cfg, deps)
	if err != nil {
		return nil, nil, err
	}
	return service.Run, inprocess.Transport(service.Handler()), nil
}

// taskctl does what the "taskctl standalone" commands do.
type taskctl struct {
	ctx   context.Context
	conns process.Connections
}

func (a azure) openTaskctl(ctx context.Context) (taskctl, error) {
	s := process.Defaults("taskctl")
	conns, err := s.Open(connect.To(a.Emulators, &s, "taskctl"), nil)
	return taskctl{ctx, conns}, err
}

func (c taskctl) close() error { return c.conns.Close(c.ctx, time.Minute) }

func claimID(order string) string { return standalone.ClaimID(existingQueue, orderType, order) }

// letter returns the newest dead letter of an order.
func (c taskctl) letter(order string) (standalone.DeadLetter, error) {
	page, err := c.conns.ServiceBus.DeadLetters(existingQueue).Browse(c.ctx, 0, 1000)
	for _, dead := range slices.Backward(page) {
		if orderOf(dead.Body) == order {
			claims := c.conns.Cosmos.Claims()
			inspector := &standalone.Inspector{Claims: claims, Consumer: existingQueue}
			if err := inspector.Search(c.ctx, claims, page); err != nil {
				return standalone.DeadLetter{}, err
			}
			return inspector.Inspect(c.ctx, dead, time.Now())
		}
	}
	return standalone.DeadLetter{}, cmp.Or(err, errors.New("the order has no dead letter"))
}

// claim returns what the claim of an order reports. Only a dead letter makes it FAILED.
func (c taskctl) claim(order string) (report, error) {
	r := report{status: running, effect: none}
	stored, err := c.conns.Cosmos.Claims().Record(claimID(order)).Read(c.ctx)
	if err != nil && !errors.Is(err, message.ErrNotFound) {
		return r, err
	}
	if cl := &stored.Claim; err == nil {
		r.effect = cl.Effect()
		for _, a := range cl.Attempts {
			attempt := client.Attempt{At: a.At}
			for _, call := range a.Calls {
				attempt.Calls = append(attempt.Calls, client.Call{Step: call.Step, Status: call.Status, Excerpt: call.Excerpt})
			}
			r.attempts = append(r.attempts, attempt)
		}
		if why := cl.WaitingFor(); why != nil {
			r.waiting = why.Reason
		}
		if cl.Status == claim.StatusCompleted {
			r.status, r.ref, r.value = completed, cl.Result.Ref, string(cl.Result.Value)
		}
	}
	return r, nil
}

// verdict returns the reason, the verdict and the advice of an order's newest dead letter.
func (c taskctl) verdict(order string) (reason, verdict, why string, err error) {
	l, err := c.letter(order)
	return l.Reason, string(l.Verdict), l.Why, err
}

// act applies an action to the newest dead letter of an order, and then removes it.
func (c taskctl) act(order string, action func(standalone.DeadLetter) error) error {
	l, err := c.letter(order)
	if err != nil {
		return err
	}
	if err := action(l); err != nil {
		return err
	}
	return c.conns.ServiceBus.DeadLetters(existingQueue).Remove(c.ctx, []int64{l.Sequence})
}

func (c taskctl) resubmit(m delivery.Dead) error {
	sender, err := c.conns.ServiceBus.Sender(existingQueue)
	if err != nil {
		return err
	}
	return sender.Resubmit(c.ctx, m)
}

func (c taskctl) replay(order string, o replay) error {
	return c.act(order, func(l standalone.DeadLetter) error { return c.sendReplay(l, o) })
}

func (c taskctl) sendReplay(l standalone.DeadLetter, o replay) error {
	m, err := l.Replay(standalone.ReplayOptions{Reason: "test", Asserted: o.asserted, NewKey: o.newKey, Settle: orchestratorsvc.Defaults().ReplaySettle})
	if err == nil {
		err = l.FailAbandoned(c.ctx, c.conns.Cosmos.Claims(), time.Minute, "taskctl")
	}
	if err != nil {
		return err
	}
	return c.resubmit(m)
}

// interruptedReplay replays an order's newest dead letter and does not remove it.
func (c taskctl) interruptedReplay(order string, o replay) error {
	l, err := c.letter(order)
	if err != nil {
		return err
	}
	return c.sendReplay(l, o)
}

// discard removes an order's newest dead letter.
func (c taskctl) discard(order string) error {
	return c.act(order, func(standalone.DeadLetter) error { return nil })
}

func (c taskctl) resolve(order string, o resolution) (remaining []string, err error) {
	r := claim.ResolveRequest{Ref: o.ref, Step: o.step, All: o.all, By: "taskctl", Reason: "test", Now: time.Now().UTC()}
	if o.value != "" {
		r.Value = []byte(o.value)
	}
	err = c.act(order, func(l standalone.DeadLetter) error {
		next, err := l.PlanResolve(r)
		if err != nil {
			return err
		}
		remaining = next.Unfinished()
		m, err := l.Resolve(c.ctx, c.conns.Cosmos.Claims(), time.Minute, r)
		if m == nil {
			return err
		}
		return c.resubmit(*m)
	})
	return remaining, err
}
