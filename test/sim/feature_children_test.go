package sim

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// The feature "children" runs workflows that call RunChildren. They have their own queue, workers and downstream. A
// trip's children are flights, which have idempotency keys, cars, which have none, and other trips.
const (
	childTasks, trips, planner    = "children", "trips", "planner"
	tripType, flightType, carType = "trip", "flight", "car"

	booksTrip            = "a workflow with children is sent"
	cancelsBooking       = "a parent or child is cancelled"
	replaysBooking       = "a parent or child is replayed"
	assertsBooking       = "a child is replayed with an assertion"
	resolvesChild        = "a child is resolved"
	resolvesWaitingChild = "a waiting child is resolved"
	givesUpChild         = "a child is cancelled with an assertion"
	runsSuccessor        = "a successor makes a call"
)

var planners = []string{planner + "-1", planner + "-2"}

// booking is a parent or a child. Its name, such as "trip0.2.1", is its payload.
type booking struct {
	Type, ClaimID string
	Children      []string
	Takes         time.Duration // the duration of a call
	First         bookingMishap // what happens to the first call
	Rejected      bool          // the downstream rejects each call that has no mishap, except that of a successor
	GivenUp       bool          // the operator cancels it if a call with an unknown outcome was not applied
	Replayed      bool          // the trip has no compensation, and the operator replays it once after a rejection
}

type bookingPayload struct{ Name string }

type childrenPlan struct {
	Roots    []string
	Bookings map[string]*booking
}

func init() {
	cosmos := func(operation string) control.Match {
		return control.Match{Service: "cosmos", Operation: operation, Entity: "claims"}
	}
	crashPoints[planner] = []control.Match{cosmos("create"), cosmos("replace"), cosmos("replace"), {Service: "servicebus", Operation: "send"}}
	register(feature{
		name: childTasks, chance: 0.06, steady: true, taskless: true, causes: azureFails, stage: stageFaults,
		checks: []string{checkJoined}, counts: []string{booksTrip, cancelsBooking, replaysBooking, assertsBooking, resolvesChild, resolvesWaitingChild, givesUpChild, runsSuccessor},
		generate: (*choice).planTrips,
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: trips})
		},
		processes: map[string]func(*simulation, *running){planner: (*simulation).startPlanner},
		actions: map[string]func(*simulation, step){
			booksTrip:            inBackground(func(s *simulation, st step) { s.sendTrip(st.Target) }),
			cancelsBooking:       inBackground(func(s *simulation, st step) { s.cancelBooking(st.Target) }),
			resolvesWaitingChild: inBackground(func(s *simulation, st step) { s.resolveWaiting(st.Target) }),
		},
		round: (*simulation).attendTrips,
		check: (*simulation).checkTrips,
	})
}

func (c *choice) planTrips() {
	c.plan.Others = append(c.plan.Others, planners...)
	p := planning[childrenPlan](c)
	p.Bookings = map[string]*booking{}
	for n := range 3 {
		name, at := fmt.Sprint(tripType, n), time.Duration(n)*4*time.Minute+c.time(5*second, 3*time.Minute)
		p.Roots = append(p.Roots, name)
		c.addBooking(name, tripType, decoder.ClaimID(trips, tripType, name), oneOf(c, tripType, flightType, carType))
		if trip := p.Bookings[name]; c.oneIn(2) {
			trip.Replayed, p.Bookings[oneOf(c, trip.Children...)].Rejected = true, true
		}
		if flight := name + ".1"; c.oneIn(3) {
			p.Bookings[flight].First = bookingIsUnconfirmed
			c.add(step{At: at, Kind: resolvesWaitingChild, Target: flight})
		}
		for _, slot := range planners {
			c.disturbStage(slot, at-second)
		}
		// Skip a few requests, so that the kill may also come between the later stages of RunChildren.
		victim := oneOf(c, planners...)
		kill := c.crashPoint(victim, c.oneIn(3))
		kill.Times, kill.Nth = 0, 2+c.IntN(3)
		c.add(step{At: at - second, For: 2 * second, Kind: killsAt, Target: victim, Rule: kill})
		for range oneOf(c, 1, 1, 2) {
			c.add(step{At: at, Kind: booksTrip, Target: name})
		}
		if c.oneIn(2) {
			c.add(step{At: at + c.time(0, time.Minute), Kind: cancelsBooking, Target: name + oneOf(c, "", ".1", ".2", ".3")})
		}
	}
}

// addBooking adds a task. A trip gets a flight, a car and a child of each further type.
func (c *choice) addBooking(name, taskType, claimID string, further ...string) {
	p := planning[childrenPlan](c)
	b := &booking{
		Type: taskType, ClaimID: claimID, Takes: c.time(0, 10*second), Rejected: c.oneIn(5), GivenUp: c.oneIn(2),
		First: oneOf(c, "", "", "", bookingIsLost, bookingIsUnconfirmed, bookingIsLate),
	}
	if p.Bookings[name] = b; taskType != tripType {
		return
	}
	for i, childType := range append([]string{flightType, carType}, further...) {
		b.Children = append(b.Children, fmt.Sprint(name, ".", i+1))
		c.addBooking(b.Children[i], childType, claim.ChildID(claimID, i+1))
	}
}

func (s *simulation) booking(name string) *booking {
	return planned[childrenPlan](s.plan).Bookings[name]
}

func (s *simulation) startPlanner(r *running) {
	s.startConsumer(r, trips, func(w *oneeffect.Worker) {
		oneeffect.HandleWorkflow(w, tripType, s.runTrip)
		oneeffect.Handle(w, flightType, oneeffect.Idempotent(7*24*time.Hour), s.reserveBooking)
		oneeffect.Handle(w, carType, oneeffect.AtMostOnce(), s.reserveBooking)
	})
}

// runTrip runs a trip's children, and fails unless all have completed.
func (s *simulation) runTrip(wf *oneeffect.Workflow[bookingPayload]) (string, error) {
	var children []oneeffect.Child
	for _, name := range s.booking(wf.Payload.Name).Children {
		children = append(children, oneeffect.Child{Name: name, Type: s.booking(name).Type, Payload: bookingPayload{name}})
	}
	results := oneeffect.RunChildren[string](wf, "reserve", children)
	s.noteJoin(wf.Payload.Name, results)
	if !s.booking(wf.Payload.Name).Replayed {
		wf.Compensate("release", oneeffect.Idempotent(7*24*time.Hour), s.releaseTrip)
	}
	var err error
	for _, r := range results {
		err = cmp.Or(err, r.Err)
	}
	return wf.Payload.Name, err
}

func (s *simulation) sendTrip(name string) {
	s.insist("sending "+name, func() bool {
		return s.tryProduce(trips, &azservicebus.Message{MessageID: &name, Subject: new(tripType), Body: fmt.Appendf(nil, `{"Name":%q}`, name)})
	})
	s.count(booksTrip)
}

// cancelBooking tries once to cancel a task and its children. The product may reject that.
func (s *simulation) cancelBooking(name string) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	m := s.bookingManager()
	stopped, _, err := m.Stop(ctx, s.booking(name).ClaimID, claim.StopRequest{})
	if err == nil {
		stopped, _, err = m.MakeFinal(ctx, stopped, claim.Cancellation{})
	}
	if err == nil {
		_, err = m.StopChildren(ctx, &stopped, claim.Cancellation{}, nil)
	}
	if s.note(cancelsBooking, name, fmt.Sprint(err), 0); err == nil {
		s.count(cancelsBooking)
		s.noteFinal(name)
	}
}

func (s *simulation) bookingManager() *claim.Manager {
	return &claim.Manager{Store: s.db.Claims(), Process: "operator", Timeout: storeTimeout, Policy: claim.Policy{ChallengerMargin: claim.OperatorMargin}}
}

// resolveWaiting resolves a flight that waits for a retry although its call was applied. It competes with that retry.
func (s *simulation) resolveWaiting(name string) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(second / 4) {
		d := s.bookingClaim(name)
		if applied, _ := s.investigateBooking(name); applied && d != nil && d.Released {
			request := claim.ResolveRequest{Run: d.Run, Ref: "by hand", Value: fmt.Appendf(nil, "%q", name), Now: time.Now()}
			if c, err := s.bookingManager().Resolve(ctx, d.ID, request); err == nil && c.Result.Ref == request.Ref {
				s.count(resolvesWaitingChild)
			}
			return
		}
	}
}

// bookingName returns the name of a claim's booking, which its successors share.
func bookingName(key string) string { return key[strings.LastIndex(key, "/")+1:] }

type tripResends struct{ sync.Once }

// attendTrips acts as the operator of the queue "trips" once the faults have ended. After an error, its next call tries
// again. It reports whether a parent or child is unfinished.
func (s *simulation) attendTrips() (pending bool) {
	if !s.recovered.Load() || len(s.unfinishedBookings()) == 0 {
		return false
	}
	p, op := planned[childrenPlan](s.plan), s.queueOperator(decoder.Source{Queue: trips})
	for _, name := range p.Roots {
		if d := s.bookingClaim(name); d != nil && (d.CancelRequested || d.Status == "CANCELLED") {
			s.cancelBooking(name) // the first try may have been interrupted
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	letters, _ := firstLetters(ctx, op, deadletter.Filter{}, 100)
	for _, l := range letters {
		if l.Claim == nil || !l.Claim.Finished() && !s.bookingFinished(bookingName(l.Claim.Origin.Key)) {
			s.attendBooking(ctx, op, l)
		}
	}
	if s.plan.has(failover) {
		// A parent resends a child that has lost its dead letter only after an operator's discard.
		lost, _ := op.OverdueWith(ctx, claim.StatusFailed)
		for _, o := range lost {
			_ = op.RecordDiscard(ctx, &o.Claim)
		}
		stateOf[tripResends](s).Do(func() {
			for _, name := range p.Roots {
				s.sendTrip(name)
			}
		})
	}
	return true
}

func (s *simulation) attendBooking(ctx context.Context, op *queues.Source, l deadletter.Message) {
	selected := tasks.Action{Selection: tasks.Selection{IDs: []string{l.ID}}}
	options, kind := deadletter.ReplayOptions{Reason: "advised", ReplayDelay: s.pace.replaySettle}, replaysBooking
	// A rejection after an unknown outcome is safe to replay, but only an assertion lets that child end.
	if l.Claim != nil && (l.Verdict == deadletter.OutcomeUnknown || l.Claim.Failure != nil && l.Claim.InDoubt()) && !l.OfAnotherRun() {
		name := bookingName(l.Claim.Origin.Key)
		switch applied, quiet := s.investigateBooking(name); {
		case !quiet:
			return
		case applied:
			_, _ = op.Resolve(ctx, selected, claim.ResolveRequest{Ref: name, Value: fmt.Appendf(nil, "%q", name), By: "operator", Reason: "in the ledger", Now: time.Now()})
			s.count(resolvesChild)
			return
		case s.booking(name).GivenUp && s.booking(name).Type != tripType:
			assertion := &claim.Assertion{Run: l.Claim.Run, Delay: s.pace.replaySettle}
			if _, err := op.Cancel(ctx, tasks.Ref{ID: l.Claim.ID}, tasks.CancelRequest{Assertion: assertion}); err == nil {
				s.count(givesUpChild)
				s.noteFinal(name)
			}
			return
		}
		options.Asserted, kind = true, assertsBooking
		s.note(assertionSent, l.Claim.ID, "", 0)
	}
	_, _ = op.Replay(ctx, selected, options)
	s.count(kind)
}
