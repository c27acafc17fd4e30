package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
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
// have their own queue, workers, downstream and operator. The downstream rejects some until that operator has seen them.
const (
	sellers, lister = "listings", "lister" // the feature and its queue, and its kind of process

	sendsListings = "a seller's changes are sent"
	// checkInLine checks that the tasks of an ordered key call in the order of their messages (exclusive/O5). A replay has a
	// later place only if it is out of order (exclusive/O11), and then no earlier one (exclusive/O13).
	checkInLine = "INLINE"

	listingSellers, listingsEach = 4, 5
)

var listers = []string{lister + "-1", lister + "-2", lister + "-3"}

type listingChange struct {
	Seller string
	N      int
}

func (c listingChange) id() string { return fmt.Sprint(c.Seller, "-", c.N) }

// listingTask is what has happened to one change.
type listingTask struct {
	listingChange
	// Its place in the line is between these two ticks of the ledger. The second is unknown while a send is unconfirmed.
	earliest, latest int

	sent, called, applied bool
	mended                bool // the downstream no longer rejects it
	moved                 bool // a replay has given it a later place
	replayedUnaware       bool // an operator's tool that does not know of the order has replayed it
}

// listingLedger is the downstream of the feature.
type listingLedger struct {
	mu    sync.Mutex
	ticks int
	tasks map[string]*listingTask // by MessageId
	calls []listingTask           // as each was at its call
}

// listingsPlan has the MessageIds of the changes that the downstream rejects.
type listingsPlan struct{ Rejected []string }

// change calls f with the task of a change, and the next tick. A new task has that tick as its earliest place.
func (l *listingLedger) change(c listingChange, f func(t *listingTask, tick int)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ticks++; l.tasks == nil {
		l.tasks = map[string]*listingTask{}
	}
	l.tasks[c.id()] = cmp.Or(l.tasks[c.id()], &listingTask{listingChange: c, earliest: l.ticks, latest: math.MaxInt})
	f(l.tasks[c.id()], l.ticks)
}

// unapplied returns the changes that are still to be applied, by MessageId.
func (l *listingLedger) unapplied() map[string]listingTask {
	l.mu.Lock()
	defer l.mu.Unlock()
	open := map[string]listingTask{}
	for id, t := range l.tasks {
		if !t.applied {
			open[id] = *t
		}
	}
	return open
}

func init() {
	cosmos := func(operation string) control.Match {
		return control.Match{Service: "cosmos", Operation: operation, Entity: "claims"}
	}
	crashPoints[lister] = []control.Match{cosmos("create"), cosmos("replace"), cosmos("delete"), {Service: "servicebus", Operation: "send"}}
	register(feature{
		name: sellers, chance: 0.07, steady: true, taskless: true, causes: azureFails, stage: stageFaults,
		excludes: []string{"server-clock-jumps", failover}, // this feature has no operator who sends a lost message again
		checks:   []string{checkInLine}, counts: []string{sendsListings, replaysOutOfOrder, replaysUnaware},
		generate: (*choice).planListings,
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: sellers})
		},
		processes: map[string]func(*simulation, *running){lister: (*simulation).startLister},
		actions:   map[string]func(*simulation, step){sendsListings: inBackground((*simulation).sendListings)},
		round:     (*simulation).attendListings,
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
		for n := range listingsEach {
			if p := planning[listingsPlan](c); seller > 0 && c.oneIn(2) {
				p.Rejected = append(p.Rejected, listingChange{fmt.Sprint("seller", seller), n}.id())
			}
		}
	}
}

func (s *simulation) sendListings(st step) {
	for n := range listingsEach {
		c := listingChange{st.Target, n}
		s.insist("sending "+c.id(), func() bool { return s.sendListing(c) })
	}
	s.count(sendsListings)
}

// sendListing tries once to send a change, unless that has succeeded.
func (s *simulation) sendListing(c listingChange) (sent bool) {
	l := stateOf[listingLedger](s)
	if l.change(c, func(t *listingTask, _ int) { sent = t.sent }); sent {
		return true
	}
	body, _ := json.Marshal(c) // such a struct always encodes
	sent = s.tryProduce(sellers, &azservicebus.Message{MessageID: new(c.id()), Subject: new(sellers), Body: body})
	if sent {
		l.change(c, func(t *listingTask, tick int) { t.sent, t.latest = true, tick })
	}
	return sent
}

func (s *simulation) startLister(r *running) {
	l := stateOf[listingLedger](s)
	list := func(_ context.Context, task oneeffect.Task[listingChange]) (_ bool, err error) {
		if s.hub.Isolated(r.id) {
			return false, errors.New("no response")
		}
		l.change(task.Payload, func(t *listingTask, _ int) {
			switch l.calls = append(l.calls, *t); {
			case !t.called && t.N%2 == 0:
				err = oneeffect.RetryAfter(2*second, nil)
			case !t.mended && slices.Contains(planned[listingsPlan](s.plan).Rejected, t.id()):
				err = oneeffect.Permanent(errors.New("rejected"))
			default:
				t.applied = true
			}
			t.called = true
		})
		return err == nil, err
	}
	s.startConsumer(r, sellers, func(w *oneeffect.Worker) {
		oneeffect.Handle(w, sellers, idempotentChange, list, oneeffect.WithOrdered(func(c listingChange) string { return "seller:" + c.Seller }))
	})
}

func (s *simulation) checkListings() {
	l := stateOf[listingLedger](s)
	s.expect(checkEnds, len(l.unapplied()) == 0, "the changes %v are unfinished", slices.Sorted(maps.Keys(l.unapplied())))
	for n, c := range l.calls {
		later := slices.IndexFunc(l.calls[:n], func(other listingTask) bool { return other.Seller == c.Seller && other.earliest > c.latest })
		s.expect(checkInLine, later < 0, "%s calls after %s, whose message is later", c.id(), l.calls[max(later, 0)].id())
	}
}
