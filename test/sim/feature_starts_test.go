package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/decode/decoder"
)

// The feature "started-tasks" calls Worker.Start for the tasks of an existing queue, in any format. The calls race with each other, a
// producer's messages, signals and cancels. The tasks have their own queue, workers and downstream.
const (
	startedTasks, rentalsQueue, renter = "started-tasks", "rentals", "renter" // the feature, its queue, and its kind of process

	rentType  = "rent"  // one non-idempotent step
	leaseType = "lease" // a workflow: a wait for a signal, and an idempotent step

	startsRental   = "a task is started from code"
	producesRental = "a producer sends a started task"
	signalsRental  = "a started task is signalled"
	cancelsRental  = "a started task is cancelled"

	crashesStart      = "a caller crashes within Start"
	queuesPlaceholder = "a start queues a claim that has a signal"
)

// checkStarted names the check that a task has a claim once Start has returned nil, and that neither Start nor a worker
// rejects a repeat of it. The feature also uses checkOnce and checkEnds, and relies on the invariant C42.
const checkStarted = "STARTED"

var renters = []string{renter + "-1", renter + "-2"}

type startsPlan struct {
	Format string
	Types  map[string]string // by task
}

// startRequests are the requests at which a start is interrupted.
var startRequests = []control.Match{
	{Service: "servicebus", Operation: "send"}, {Service: "cosmos", Operation: "create", Entity: "claims"},
}

// rentalWorkers has the newest process of each worker, by slot, and counts the other callers.
type rentalWorkers struct {
	mu      sync.Mutex
	running map[string]*oneeffect.Worker
	callers int
}

func init() {
	crashPoints[renter] = append([]control.Match{{Service: "cosmos", Operation: "replace", Entity: "claims"}}, startRequests...)
	register(feature{
		name: startedTasks, chance: 0.05, steady: true, taskless: true, causes: azureFails, stage: stageFaults,
		excludes: []string{failover}, // this feature's operator sends no lost message again
		checks:   []string{checkStarted},
		counts:   []string{startsRental, producesRental, signalsRental, cancelsRental, crashesStart, queuesPlaceholder},
		generate: (*choice).planStarts,
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: rentalsQueue})
		},
		processes: map[string]func(*simulation, *running){renter: (*simulation).startRenter},
		actions: map[string]func(*simulation, step){
			startsRental: inBackground((*simulation).startRental), producesRental: inBackground((*simulation).produceRental),
			signalsRental: inBackground((*simulation).signalRental), cancelsRental: inBackground((*simulation).cancelRental),
		},
		round: func(s *simulation) bool {
			pending := len(s.unfinishedRentals()) > 0
			if pending {
				s.attendGivenUp(rentalsQueue)
			}
			return pending
		},
		check: (*simulation).checkRentals,
	})
}

// planStarts plans ten tasks. A step of the kind startsRental has the task in Body, and in Target the worker that calls Start. Without a
// Target, the caller runs no worker, and Rule may interrupt its first call. It then makes at most N calls, unless that is zero.
func (c *choice) planStarts() {
	p := planning[startsPlan](c)
	p.Format, p.Types = oneOf(c, append([]string{decoder.FormatJSON}, envelopeFormats...)...), map[string]string{}
	c.plan.Others = append(c.plan.Others, renters...)
	for n := range 10 {
		task, at := fmt.Sprint("rental", n), c.time(time.Minute, 12*time.Minute)
		near := func() time.Duration { return at + oneOf(c, 0, 0, c.time(-20*second, 20*second)) }
		p.Types[task] = oneOf(c, rentType, leaseType)
		for range oneOf(c, 1, 1, 2) {
			c.add(c.start(task, near()))
		}
		if c.oneIn(2) {
			c.add(step{At: near(), Kind: producesRental, Body: task})
		}
		if p.Types[task] == leaseType {
			c.add(step{At: near() - oneOf(c, 0, 20*second), Kind: signalsRental, Body: task})
		}
		if c.oneIn(5) {
			c.add(step{At: near(), Kind: cancelsRental, Body: task})
		}
	}
}

func (c *choice) start(task string, at time.Duration) step {
	st := step{At: at, Kind: startsRental, Body: task}
	if c.oneIn(3) {
		st.Target = oneOf(c, renters...)
		c.disturbStage(st.Target, at-second)
	} else if !c.oneIn(4) {
		st.Rule = &control.Rule{Match: oneOf(c, startRequests...), Do: oneOf(c, "hold", "hold", "drop"), When: oneOf(c, "before", "after"), Times: 1}
		st.Rule.Late = st.Rule.Do == "hold" && st.Rule.When == "before" && st.Rule.Match.Service == "cosmos" && c.oneIn(2)
		st.N = oneOf(c, 0, 0, 1)
	}
	return st
}

type rental struct {
	For string `json:"for"`
}

func (s *simulation) rentalRef(task string) oneeffect.Ref {
	p := planned[startsPlan](s.plan)
	return oneeffect.Ref{Key: keyInFormat(p.Format, task), MessageType: typeInFormat(p.Format, p.Types[task])}
}

// rentalWorker returns a Worker without handlers.
func (s *simulation) rentalWorker(id string) *oneeffect.Worker {
	config := s.consumerConfig(id, rentalsQueue)
	config.Format = planned[startsPlan](s.plan).Format
	config.Key = foreignFormats[config.Format]
	return oneeffect.NewWorker(config)
}

func (s *simulation) startRenter(r *running) {
	id, w := r.id, s.rentalWorker(r.id)
	call := func(_ context.Context, t oneeffect.Task[rental]) (int, error) {
		return 0, s.applyEffect(id, s.rentalRef(t.Payload.For).Key, t.IdempotencyKey)
	}
	oneeffect.Handle(w, rentType, oneeffect.AtMostOnce(), call)
	oneeffect.HandleWorkflow(w, leaseType, func(wf *oneeffect.Workflow[rental]) (int, error) {
		if _, err := oneeffect.WaitForSignal[bool](wf, "signed", 20*24*time.Hour); err != nil {
			return 0, err
		}
		return oneeffect.RunStep(wf, "hand-over", idempotentChange, call)
	})
	workers := stateOf[rentalWorkers](s)
	workers.mu.Lock()
	if workers.running == nil {
		workers.running = map[string]*oneeffect.Worker{}
	}
	workers.running[r.slot] = w
	workers.mu.Unlock()
	s.runConsumer(r, w, nil)
}

// caller returns the worker in a slot. For the slot "", it returns a new process and its id.
func (s *simulation) caller(slot string) (w *oneeffect.Worker, id string) {
	workers := stateOf[rentalWorkers](s)
	workers.mu.Lock()
	defer workers.mu.Unlock()
	if slot != "" {
		return workers.running[slot], ""
	}
	workers.callers++
	id = fmt.Sprint("caller-", workers.callers)
	return s.rentalWorker(id), id
}

func (s *simulation) startRental(st step) {
	ref, calls := s.rentalRef(st.Body), 0
	start := oneeffect.Start{Type: planned[startsPlan](s.plan).Types[st.Body], Key: ref.Key, MessageType: ref.MessageType, Payload: rental{st.Body}}
	s.insist("starting "+st.Body, func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
		defer cancel()
		w, id := s.caller(st.Target)
		if calls++; calls == 1 && st.Rule != nil {
			defer s.interrupt(ctx, id, *st.Rule)()
		}
		got, err := w.Start(ctx, start)
		s.note(st.Kind, ref.Key, fmt.Sprint(err), 0)
		rejected := errors.Is(err, oneeffect.ErrStartRejected)
		s.expect(checkStarted, !rejected, "the start of %s is rejected: %v", st.Body, err)
		if err == nil {
			s.count(st.Kind)
			exists := slices.ContainsFunc(s.claimsByKey(rentalsQueue)[ref.Key], func(v claimVersion) bool { return !v.onlySignalled() })
			s.expect(checkStarted, exists && got == ref, "Start has returned %+v for %+v, whose claim exists: %t", got, ref, exists)
		}
		return err == nil || rejected || calls == st.N
	})
}

// interrupt arms a rule for a caller, which crashes if the rule holds its request. A late request lands at disarm.
func (s *simulation) interrupt(ctx context.Context, caller string, rule control.Rule) (disarm func()) {
	rule.Name, rule.Match.Client = caller, caller
	s.Arm(rule)
	s.background.Go(func() {
		if _, err := s.hub.WaitReached(ctx, rule.Name); err == nil && rule.Do == "hold" {
			s.hub.Isolate(caller)
			s.count(crashesStart)
		}
	})
	return func() { _ = s.hub.Disarm(rule.Name) } // the end of the faults may have removed it
}

func (s *simulation) produceRental(st step) {
	p := planned[startsPlan](s.plan)
	s.insist("sending "+st.Body, func() bool { return s.tryProduce(rentalsQueue, foreign(p.Format, p.Types[st.Body], st.Body)) })
	s.count(st.Kind)
}

func (s *simulation) signalRental(st step) {
	ref := s.rentalRef(st.Body)
	s.repeatCall(st, oneeffect.ErrSignalRejected, func(ctx context.Context, w *oneeffect.Worker) error {
		return w.Signal(ctx, oneeffect.Signal{Key: ref.Key, MessageType: ref.MessageType, Name: "signed", Value: true, IdempotencyKey: "once"})
	})
}

func (s *simulation) cancelRental(st step) {
	s.repeatCall(st, oneeffect.ErrCancelRejected, func(ctx context.Context, w *oneeffect.Worker) error { return w.Cancel(ctx, s.rentalRef(st.Body)) })
}

// repeatCall repeats a call on a Worker without handlers, until it succeeds or is rejected.
func (s *simulation) repeatCall(st step, rejection error, call func(context.Context, *oneeffect.Worker) error) {
	s.insist(st.Kind+": "+st.Body, func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
		defer cancel()
		err := call(ctx, s.rentalWorker("test"))
		if s.note(st.Kind, st.Body, fmt.Sprint(err), 0); err == nil {
			s.count(st.Kind)
		}
		return err == nil || errors.Is(err, rejection)
	})
}

func (v claimVersion) onlySignalled() bool { return v.awaitsMessage() && !v.ended() }

// unfinishedRentals returns the keys of the tasks that have a claim and have not ended. A caller may have given up on the others.
func (s *simulation) unfinishedRentals() (keys []string) {
	for key, versions := range s.claimsByKey(rentalsQueue) {
		if last := versions[len(versions)-1]; !last.ended() && !last.onlySignalled() {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (s *simulation) checkRentals() {
	unfinished := s.unfinishedRentals()
	s.expect(checkEnds, len(unfinished) == 0, "started tasks are unfinished: %q", unfinished)
	for key, versions := range s.claimsByKey(rentalsQueue) {
		s.checkOneEffect(key, versions)
		if len(versions) > 1 && versions[0].onlySignalled() && versions[1].queued() {
			s.count(queuesPlaceholder)
		}
	}
	for _, e := range s.h.events {
		if e.Kind == "dead-lettered" && e.Entity == rentalsQueue {
			s.expect(checkStarted, !slices.Contains(messageOnlyReasons, e.Reason) && e.Reason != "UnknownTaskType", "%s rejects the message %s as %s", e.Client, e.Key, e.Reason)
		}
	}
}
