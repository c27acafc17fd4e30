package paths

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/emulator/inprocess"
	"oneeffect/emulator/servicebus"
	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// The scenarios use internal packages only through this file. Its helpers do what the commands can do, but the
// public Go API cannot.

// site is the Service Bus namespace and Cosmos DB account on which a scenario runs.
type site struct {
	prefix     string        // starts the name of each Service Bus entity
	patience   time.Duration // the longest wait for a condition
	moment     time.Duration // enough for a worker to start and handle a message
	reach      func(s *process.Settings, id string) process.Deps
	openBus    func() *azservicebus.Client
	openClaims func() *azcosmos.ContainerClient

	fixture        *fixture.Fixture // nil under "make test-live"; scenarios access it through system.emulators
	needsEmulators string           // why the scenario needs the emulators; empty if it does not
}

// emulated starts new emulators for one scenario.
func emulated(t *testing.T) *site {
	f := fixture.New(t, fixture.Options{ServiceBus: servicebus.Config{Namespace: namespace()}})
	return &site{
		fixture: f, patience: 6 * time.Hour, moment: time.Second,
		reach:   func(s *process.Settings, id string) process.Deps { return services.Connect(f, s, id) },
		openBus: func() *azservicebus.Client { return f.ServiceBusSDK("producer") },
		openClaims: func() *azcosmos.ContainerClient {
			claims, err := f.CosmosSDK("operator").NewContainer("oneeffect", "claims")
			f.Must(err)
			return claims
		},
	}
}

// connection returns the Config that connects the named process to the scenario's queue, topic and database.
func (s *system) connection(id string) oneeffect.Config {
	var at process.Settings
	deps := s.reach(&at, id)
	return oneeffect.Config{
		ID: id, ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusNamespace: at.Namespace, Credential: deps.Credential, Database: at.Database, ClaimsContainer: at.Containers.Claims,
		Queue: s.queue(), EventsTopic: s.prefix + eventsTopic,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport, Logger: deps.Log,
	}
}

// defaultTransport returns the transport of a worker that is not given one.
func defaultTransport() *http.Transport { return httpcall.NewPool(0) }

// newOrchestrator creates an orchestrator as cmd/orchestrator does. It returns a function that runs the
// orchestrator, and an HTTP transport that calls its API.
func (s *system) newOrchestrator(id, notifyTopic string) (run func(context.Context) error, api *inprocess.RoundTripper) {
	cfg := orchestratorsvc.Defaults()
	deps := s.reach(&cfg.Settings, id)
	cfg.Queue, cfg.EventsTopic, cfg.NotifyTopic = s.queue(), s.prefix+eventsTopic, notifyTopic
	service, err := orchestratorsvc.New(cfg, deps)
	s.must(err)
	return service.Run, inprocess.Transport(service.Handler())
}

// taskctl does what taskctl's commands do on an existing queue.
type taskctl struct {
	ctx   context.Context
	conns process.Connections
	queue string
}

func (s *system) openTaskctl() taskctl {
	at := process.Defaults("taskctl")
	deps := s.reach(&at, "taskctl")
	conns, err := at.Open(deps, nil)
	s.must(err)
	return taskctl{s.Context(), conns, s.queue()}
}

func (c taskctl) close() error { return c.conns.Close(c.ctx, time.Minute) }

func claimID(order string) string { return decoder.ClaimID(existingQueue, orderType, order) }

// letter returns the newest dead letter of an order.
func (c taskctl) letter(order string) (deadletter.Message, error) {
	page, err := c.conns.ServiceBus.DeadLetters(c.queue).Browse(c.ctx, 0, 1000)
	for _, dead := range slices.Backward(page) {
		if orderOf(dead.Body) == order {
			claims := c.conns.Cosmos.Claims()
			inspector := &queues.Inspector{Claims: claims, Consumer: existingQueue}
			if err := inspector.Search(c.ctx, claims, page); err != nil {
				return deadletter.Message{}, err
			}
			return inspector.Inspect(c.ctx, dead, time.Now())
		}
	}
	return deadletter.Message{}, cmp.Or(err, errors.New("the order has no dead letter"))
}

// overdue returns the keys of the overdue claims.
func (c taskctl) overdue() (keys string, err error) {
	op := queues.Source{From: decoder.Source{Queue: c.queue}, Consumer: existingQueue, Bus: c.conns.ServiceBus, Records: c.conns.Cosmos.Finder()}
	found, err := op.Overdue(c.ctx)
	for _, o := range found {
		keys += o.Claim.Origin.Key
	}
	return keys, err
}

func (c taskctl) signal(order, name, value, key string) (client.SignalReceipt, error) {
	op := queues.Source{From: decoder.Source{Queue: c.queue}, Consumer: existingQueue, Bus: c.conns.ServiceBus, Claims: c.conns.Cosmos.Claims(), Timeout: time.Minute}
	return op.Signal(c.ctx, tasks.Ref{ID: claimID(order)}, tasks.SignalRequest{Name: name, Value: []byte(value), Key: key})
}

// claim returns the state of an order's claim. It never reports FAILED: the caller derives that from a dead letter.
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
		switch cl.Status {
		case claim.StatusCompleted:
			r.status, r.ref, r.value = completed, cl.Result.Ref, string(cl.Result.Value)
		case claim.StatusCancelled:
			r.status = cancelled
		}
	}
	return r, nil
}

func (o queueOperator) repairs(order string) string {
	stored, err := o.conns.Cosmos.Claims().Record(claimID(order)).Read(o.ctx)
	o.s.must(err)
	var lines []string
	for _, r := range stored.Claim.Repairs {
		lines = append(lines, r.Before+" > "+r.After+": "+r.Reason)
	}
	return strings.Join(lines, "\n")
}

// verdict returns the reason, the verdict and the advice of an order's newest dead letter.
func (c taskctl) verdict(order string) (reason, verdict, why string, err error) {
	l, err := c.letter(order)
	return l.Reason, string(l.Verdict), l.Why, err
}

// act applies an action to the newest dead letter of an order, and then removes that dead letter.
func (c taskctl) act(order string, action func(deadletter.Message) error) error {
	l, err := c.letter(order)
	if err != nil {
		return err
	}
	if err := action(l); err != nil {
		return err
	}
	_, err = c.conns.ServiceBus.DeadLetters(c.queue).Remove(c.ctx, []delivery.Ref{l.Ref()})
	return err
}

func (c taskctl) resubmit(m delivery.Dead) error {
	sender, err := c.conns.ServiceBus.Sender(c.queue)
	if err != nil {
		return err
	}
	return sender.Resubmit(c.ctx, m)
}

func (c taskctl) replay(order string, o replay) error {
	return c.act(order, func(l deadletter.Message) error { return c.sendReplay(l, o) })
}

func (c taskctl) sendReplay(l deadletter.Message, o replay) error {
	options := deadletter.ReplayOptions{Reason: "test", Asserted: o.asserted, IfNotFound: o.ifNotFound, NewKey: o.newKey, ForgetSignals: o.forgetSignals, ReplayDelay: orchestratorsvc.Defaults().ReplaySettle}
	if o.payload != "" {
		options.Body = []byte(o.payload)
	}
	m, err := l.Replay(options)
	if err == nil {
		err = l.FailAbandoned(c.ctx, c.conns.Cosmos.Claims(), time.Minute, "taskctl")
	}
	if err == nil {
		err = l.RecordRepair(c.ctx, c.conns.Cosmos.Claims(), time.Minute, m)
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
	l, err := c.letter(order)
	if err != nil {
		return err
	}
	op := queues.Source{From: decoder.Source{Queue: c.queue}, Consumer: existingQueue, Bus: c.conns.ServiceBus, Claims: c.conns.Cosmos.Claims(), Timeout: time.Minute}
	progress, err := op.Discard(c.ctx, tasks.Action{Selection: tasks.Selection{IDs: []string{strconv.FormatInt(l.Sequence, 10)}}})
	if err == nil && progress.Done != 1 {
		return fmt.Errorf("discard: %+v", progress)
	}
	return err
}

func (c taskctl) resolve(order string, o resolution) (remaining []string, err error) {
	r := claim.ResolveRequest{Ref: o.ref, Step: o.step, All: o.all, By: "taskctl", Reason: "test", Now: time.Now().UTC()}
	if o.value != "" {
		r.Value = []byte(o.value)
	}
	err = c.act(order, func(l deadletter.Message) error {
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
