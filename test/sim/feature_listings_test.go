package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// The feature "listings" sends a series of changes for each of some sellers, each of which is an ordered key. The changes
// have their own queue, workers and downstream.
const (
	sellers, lister = "listings", "lister" // the feature and its queue, and its kind of process

	sendsListings = "a seller's changes are sent"
	checkInLine   = "INLINE" // the tasks of an ordered key start in the order of their messages (exclusive/O5)

	listingSellers, listingsEach = 4, 5
)

var listers = []string{lister + "-1", lister + "-2", lister + "-3"}

type listingChange struct {
	Seller string
	N      int
}

// listingLedger is the downstream of the feature.
type listingLedger struct {
	mu      sync.Mutex
	sent    int
	calls   []listingChange
	applied map[listingChange]bool
}

func init() {
	cosmos := func(operation string) control.Match {
		return control.Match{Service: "cosmos", Operation: operation, Entity: "claims"}
	}
	crashPoints[lister] = []control.Match{cosmos("create"), cosmos("replace"), cosmos("delete"), {Service: "servicebus", Operation: "send"}}
	register(feature{
		name: sellers, chance: 0.07, steady: true, taskless: true, causes: azureFails, stage: stageFaults,
		excludes: []string{"server-clock-jumps", failover}, // this feature has no operator who sends a lost message again
		checks:   []string{checkInLine}, counts: []string{sendsListings},
		generate: (*choice).planListings,
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: sellers})
		},
		processes: map[string]func(*simulation, *running){lister: (*simulation).startLister},
		actions:   map[string]func(*simulation, step){sendsListings: inBackground((*simulation).sendListings)},
		round:     (*simulation).listingsPending,
		check:     (*simulation).checkListings,
	})
}

// planListings plans one series for each seller, and a fault of a worker during it.
func (c *choice) planListings() {
	c.plan.Others = append(c.plan.Others, listers...)
	for seller := range listingSellers {
		at := c.time(5*second, 10*time.Minute)
		c.add(step{At: at, Kind: sendsListings, Target: fmt.Sprint("seller", seller)})
		c.disturbStage(oneOf(c, listers...), at-second)
		if c.oneIn(2) {
			c.add(step{At: at + c.time(0, 4*second), For: c.time(10*second, 2*time.Minute), Kind: oneOf(c, pauses, kills), Target: oneOf(c, listers...)})
		}
	}
}

func (s *simulation) sendListings(st step) {
	l := stateOf[listingLedger](s)
	for n := range listingsEach {
		body, _ := json.Marshal(listingChange{st.Target, n}) // such a struct always encodes
		m := &azservicebus.Message{MessageID: new(fmt.Sprint(st.Target, "-", n)), Subject: new(sellers), Body: body}
		s.insist("sending "+*m.MessageID, func() bool { return s.tryProduce(sellers, m) })
		l.mu.Lock()
		l.sent++
		l.mu.Unlock()
	}
	s.count(sendsListings)
}

func (s *simulation) startLister(r *running) {
	l := stateOf[listingLedger](s)
	list := func(_ context.Context, t oneeffect.Task[listingChange]) (bool, error) {
		if s.hub.Isolated(r.id) {
			return false, errors.New("no response")
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		first := !slices.Contains(l.calls, t.Payload)
		if l.calls = append(l.calls, t.Payload); first && t.Payload.N%2 == 0 {
			return false, oneeffect.RetryAfter(2*second, nil)
		}
		if l.applied == nil {
			l.applied = map[listingChange]bool{}
		}
		l.applied[t.Payload] = true
		return true, nil
	}
	s.startConsumer(r, sellers, func(w *oneeffect.Worker) {
		oneeffect.Handle(w, sellers, idempotentChange, list, oneeffect.WithOrdered(func(c listingChange) string { return "seller:" + c.Seller }))
	})
}

// listingsPending reports whether a change is still to be applied. After a dead letter, the rest may wait for an operator.
func (s *simulation) listingsPending() bool {
	l := stateOf[listingLedger](s)
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.applied) < l.sent && !slices.ContainsFunc(s.hub.Events(0), func(e control.Event) bool { return e.Kind == "dead-lettered" && e.Entity == sellers })
}

func (s *simulation) checkListings() {
	s.expect(checkEnds, !s.listingsPending(), "changes of sellers are unfinished")
	var started []listingChange
	for _, c := range stateOf[listingLedger](s).calls {
		if !slices.Contains(started, c) {
			later := slices.ContainsFunc(started, func(other listingChange) bool { return other.Seller == c.Seller && other.N > c.N })
			s.expect(checkInLine, !later, "change %d of %s started after a later one", c.N, c.Seller)
			started = append(started, c)
		}
	}
}
