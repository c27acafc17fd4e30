package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/tasks/deadletter"
)

// In the feature "postings", a projection rejects some events (postings to an account). The simulation then duplicates,
// replays, resubmits and edits them. An edit may change an event's account or key, so that it can even collide with
// another event. At the end an operator repairs every dead letter that can be repaired, and each event must have been
// applied once.
const (
	bookkeeper    = "bookkeeper"
	booksPosting  = "a posting that the projection rejects"
	editsPostings = "several forms of one posting are sent at once"
	typesPostings = "the projection's workers get -type-from"
	checkPostings = "R13"
)

const postingEvents = 8

var (
	postingAccounts = []string{"a", "b", "c"}
	bookkeepers     = []string{bookkeeper + "-1", bookkeeper + "-2"}
)

type postingsPlan struct {
	Versioned bool
	Originals []posting // the events as first sent, with the amounts -1, -2, …, which the projection rejects
}

// books is the state of the feature "postings" during a simulation.
type books struct {
	typeFrom
	version atomic.Int64
	started int                        // how many workers have started; player.mu guards started and states
	states  *oneeffect.States[[]int64] // the projection's state: for each account, the numbers of its applied events
	sent    [postingEvents]atomic.Bool
}

func init() {
	crashPoints[bookkeeper] = []control.Match{{Service: "cosmos", Operation: "batch"}}
	register(feature{
		name: "postings", chance: 0.05, steady: true, taskless: true, checks: []string{checkPostings}, counts: []string{editsPostings, typesPostings},
		generate: (*choice).postings,
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: ordersQueue.Queue, DetectDuplicates: true})
		},
		processes: map[string]func(*simulation, *running){bookkeeper: (*simulation).startBookkeeper},
		actions: map[string]func(*simulation, step){
			booksPosting: inBackground(func(s *simulation, st step) {
				s.insist(st.Kind, func() bool {
					return s.tryProduce(ordersQueue.Queue, planned[postingsPlan](s.plan).Originals[st.N].message())
				})
				stateOf[books](s).sent[st.N].Store(true)
			}),
			editsPostings: inBackground((*simulation).editPostings),
			typesPostings: func(s *simulation, st step) { s.adoptTypeFromIn(bookkeepers, &stateOf[books](s).typeFrom, st) },
		},
		atRest: (*simulation).checkPostings,
	})
}

func (c *choice) postings() {
	p := planning[postingsPlan](c)
	p.Versioned = c.oneIn(2)
	c.plan.Others = append(c.plan.Others, bookkeepers...)
	for n := range postingEvents {
		p.Originals = append(p.Originals, c.posting(int64(-n-1), int64(n+1)))
		c.add(step{At: time.Duration(n+5) * second, Kind: booksPosting, N: n})
		at, slot := c.time(time.Minute, 14*time.Minute), fmt.Sprint(bookkeeper, "-", 1+c.IntN(2))
		c.add(step{At: at, Kind: editsPostings, N: n})
		if c.oneIn(2) {
			c.add(step{At: at - second, For: second, Kind: killsAt, Target: slot, Rule: c.crashPoint(slot, false)})
		} else {
			k := oneOf(c, faultKinds...)
			c.add(step{At: at - second, For: c.time(2*second, 80*second), Kind: k.name, Target: slot, Rule: c.rule(k)})
		}
	}
	if c.oneIn(2) {
		c.add(step{At: c.time(30*second, 10*time.Minute), Kind: typesPostings})
	}
}

// posting returns a variant of an event, with a random key and account. The projection rejects a negative amount.
func (c *choice) posting(amount, version int64) posting {
	return posting{For: fmt.Sprint(max(amount, -amount), oneOf(c, "", "x")), Account: oneOf(c, postingAccounts...), Cents: amount, Version: version}
}

func (b *books) form(c *choice, amount int64) posting {
	return c.posting(amount, postingEvents+b.version.Add(1))
}

// startBookkeeper starts a worker that runs the projection. Every third such worker also accepts negative amounts,
// so an event that was rejected earlier can later be applied unchanged.
func (s *simulation) startBookkeeper(r *running) {
	b := stateOf[books](s)
	b.started++
	var config oneeffect.Config
	if b.adopted.Load() {
		config.TypeFrom = `"posting"`
	}
	service, p, lenient := s.libraryWorker(r.id, config), postings, b.started%3 == 0
	if planned[postingsPlan](s.plan).Versioned {
		p.Version = func(p posting) int64 { return p.Version }
	}
	b.states = oneeffect.Project(service, p, func(applied []int64, p posting) ([]int64, error) {
		if p.Cents < 0 && !lenient {
			return nil, errors.New("negative")
		}
		return append(applied, max(p.Cents, -p.Cents)), nil
	})
	r.stop = s.run(service, nil)
}

func (s *simulation) postingOf(l deadletter.Message) (event int64) {
	var p posting
	if err := json.Unmarshal(l.Body, &p); err != nil {
		s.reportProblem(err.Error())
	}
	return max(p.Cents, -p.Cents)
}

// editPostings picks a dead-lettered event, and sends several copies and edits of it at once.
func (s *simulation) editPostings(st step) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	c, originals := &choice{Rand: stream(s.plan.Seed, fmt.Sprint(st.Kind, st.N))}, planned[postingsPlan](s.plan).Originals
	letters, err := firstLetters(ctx, s.queueOperator(ordersQueue), deadletter.Filter{}, 200)
	if err != nil || len(letters) == 0 {
		return
	}
	event := s.postingOf(oneOf(c, letters...))
	letters = slices.DeleteFunc(letters, func(l deadletter.Message) bool { return s.postingOf(l) != event })
	for range 4 {
		l, edit := oneOf(c, letters...), stateOf[books](s).form(c, oneOf(c, event, -event, -event))
		if other := originals[c.IntN(3)]; c.oneIn(2) {
			edit.For, edit.Account = other.For, other.Account
		}
		switch n := c.IntN(5); {
		case n == 0:
			s.tryProduce(ordersQueue.Queue, originals[event-1].message())
		case n == 1:
			s.tryProduce(ordersQueue.Queue, portalCopy(l, l.Body))
		case n == 2, l.Repairable() != nil:
			s.tryProduce(ordersQueue.Queue, portalCopy(l, edit.message().Body))
		default:
			_ = s.replayPosting(ctx, l, edit.message().Body) // a fault may fail the replay
		}
	}
	s.count(st.Kind)
}

// replayPosting replays a dead letter without removing it. If body is not nil, it replaces the message's body.
func (s *simulation) replayPosting(ctx context.Context, l deadletter.Message, body []byte) error {
	m, err := l.Replay(deadletter.ReplayOptions{Body: body})
	if err != nil {
		return err
	}
	return s.bus.Resubmit(ctx, ordersQueue.Queue, m)
}

// checkPostings repairs every dead letter that allows it, and compares the projection's states with its receipts.
func (s *simulation) checkPostings() {
	b, c := stateOf[books](s), &choice{Rand: stream(s.plan.Seed, "last repairs")}
	for _, l := range s.inspectDead(ordersQueue.Queue) {
		var body []byte // stays nil, for a plain replay, if Service Bus itself dead-lettered the message
		if l.Repairable() == nil {
			p := b.form(c, s.postingOf(l))
			p.For += " unused"
			body = p.message().Body
		} else if l.Receipts() != nil {
			continue
		}
		if err := s.replayPosting(s.t.Context(), l, body); err != nil && body != nil {
			s.reportProblem(err.Error())
		}
		s.drainMessages()
	}
	applied := map[int64]int{}
	for _, account := range postingAccounts {
		events, _, err := b.states.Get(s.t.Context(), account)
		s.Must(err)
		for _, event := range events {
			applied[event]++
		}
	}
	for n, p := range planned[postingsPlan](s.plan).Originals {
		if found, effects := s.receiptsOf(p.For), applied[-p.Cents]; b.sent[n].Load() {
			recorded := effects + strings.Count(found, "stale")
			once := (recorded == 1 || recorded == 0 && s.plan.has(failover)) && effects == strings.Count(found, "applied")
			s.expect(checkPostings, once, "event %s has %d effects, and the receipts %s", p.For, effects, found)
		}
	}
}
