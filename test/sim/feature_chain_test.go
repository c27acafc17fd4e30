package sim

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/outbox"
)

// chain is the feature in which tasks pass through two other queues before they reach the workers. The consumer
// of each of those queues deduplicates by MessageId:
//
//	producers ─outbox─▶ placed ─ProjectAndSend─▶ counted ─wf.Send─▶ the workers' source
const chain = "chain"

const (
	placesOrder  = "a producer places an order"
	splitsOrders = "the partitions of a chain split"
	brokerIsDown = "broker: an outage"
	losesRequest = "a request of a chain is lost"
)

// chainRun is the state of the feature "chain" during a simulation.
type chainRun struct {
	producers sync.Map // maps a process name, such as "producer-1", to its runningProducer
	numbers   atomic.Int64

	mu       sync.Mutex
	requests []chainRequest
}

// chainRequest is one try at committing an order, with the error that the producer returned.
type chainRequest struct {
	chainOrder
	err error
}

// chainFaults are the faults that lose, delay or repeat an operation. None of them rejects a message.
var chainFaults = slices.DeleteFunc(slices.Clone(faultKinds), func(k kind) bool {
	return k.rule.Match.Service == "downstream" || k.rule.Do == "answer" && k.rule.Status != 503 && k.rule.Status != 408
})

var chainSlots = []string{producer + "-1", producer + "-2", counter + "-1", counter + "-2", approver + "-1"}

func init() {
	cosmos := func(operation string) control.Match { return control.Match{Service: "cosmos", Operation: operation} }
	send, complete := control.Match{Service: "servicebus", Operation: "send"}, control.Match{Service: "servicebus", Operation: "complete"}
	crashPoints[producer] = []control.Match{cosmos("batch"), send, cosmos("delete")}
	crashPoints[counter] = []control.Match{cosmos("batch"), send, cosmos("delete"), complete}
	crashPoints[approver] = []control.Match{cosmos("create"), send, send, cosmos("replace"), complete}
	register(feature{
		name: chain, chance: 0.12, steady: true, requires: []string{existingQueue}, causes: azureFails, stage: stageTasks,
		checks: []string{checkDelivered, checkPhantom, checkTold}, counts: chainCounts,
		generate: (*choice).chain,
		// Duplicate detection is off, because it would hide a repeated send.
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: placed}, engine.QueueConfig{Name: counted})
		},
		start:     func(s *simulation) { s.createCustomerContainers(ordersContainer, totalsContainer) },
		processes: map[string]func(*simulation, *running){producer: (*simulation).startProducer, counter: (*simulation).startCounter, approver: (*simulation).startApprover},
		actions: map[string]func(*simulation, step){
			placesOrder:  inBackground((*simulation).placeOrder),
			splitsOrders: func(s *simulation, _ step) { s.split(ordersContainer, totalsContainer) },
		},
		round: (*simulation).attendChain,
		check: (*simulation).checkChain,
	})
}

// chain plans four bursts of orders, some of which are placed repeatedly. During each burst, the processes that pass
// the orders on get faults and may be killed.
func (c *choice) chain() {
	c.plan.Others = append(c.plan.Others, chainSlots...)
	const rounds = 4
	outage := c.IntN(rounds)
	for round := range rounds {
		at := time.Duration(round)*150*second + c.time(5*second, time.Minute)
		for _, slot := range chainSlots {
			c.disturbStage(slot, at-second)
		}
		if round == outage {
			lasts := c.time(30*second, 2*time.Minute)
			c.add(step{At: at - second, For: lasts, Kind: brokerIsDown, Rule: &control.Rule{Match: control.Match{Service: "servicebus"}, Do: "drop"}})
			c.add(step{At: at + 2*second, For: second, Kind: kills, Target: oneOf(c, chainSlots...)})
		}
		for n := range 2 {
			t := c.addTask(fmt.Sprint("order-", 2*round+n), c.anyType(), at)
			c.add(step{At: at, Kind: placesOrder, Target: t.ID, N: c.IntN(2)})
		}
		c.add(step{At: at, Kind: placesOrder, Target: fmt.Sprint("order-", c.IntN(2*round+2)), N: c.IntN(2)})
	}
	c.add(step{At: c.time(0, 10*time.Minute), Kind: splitsOrders})
}

func (c *choice) disturbStage(slot string, at time.Duration) {
	if c.oneIn(3) {
		c.add(step{At: at, For: 2 * second, Kind: killsAt, Target: slot, Rule: c.crashPoint(slot, false)})
	}
	k := oneOf(c, chainFaults...)
	fault := c.rule(k)
	fault.Match.Entity, fault.Times = "", 1+c.IntN(2)
	c.add(step{At: at, For: c.time(3*second, 40*second), Kind: k.name, Target: slot, Rule: fault})
	if lost := c.crashPoint(slot, false); c.oneIn(2) {
		lost.Do = "drop"
		c.add(step{At: at, For: 40 * second, Kind: losesRequest, Target: slot, Rule: lost})
	}
}

// placeOrder repeats an order, each time as a new request, until a producer reports that it is stored.
func (s *simulation) placeOrder(st step) {
	run, try := stateOf[chainRun](s), st.N
	s.insist("placing "+st.Target, func() bool {
		try++
		stored, _ := run.producers.Load(chainSlots[try%2])
		p, _ := stored.(runningProducer)
		order := chainOrder{For: st.Target, Customer: fmt.Sprint("customer-", crc32.ChecksumIEEE([]byte(st.Target))%3), Request: fmt.Sprint("request-", run.numbers.Add(1))}
		err := p.place(order)
		run.mu.Lock()
		defer run.mu.Unlock()
		run.requests = append(run.requests, chainRequest{order, err})
		return err == nil || errors.Is(err, outbox.ErrRejected) && s.chainState().stored[st.Target] != ""
	})
	s.markSubmitted(st.Target)
}

// attendChain replays the dead letters of the queues "placed" and "counted" once the faults have ended. It reports
// whether a dead letter or an outbox entry is still pending.
func (s *simulation) attendChain() (pending bool) {
	if !s.recovered.Load() {
		return false
	}
	for _, queue := range []string{placed, counted} {
		ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
		op := s.queueOperator(decoder.Source{Queue: queue})
		letters, err := firstLetters(ctx, op, deadletter.Filter{}, 100)
		for _, l := range letters {
			if l.Verdict != deadletter.AlreadyDone {
				pending = true
				// After an error, the next call of attendChain tries again.
				_, _ = op.Replay(ctx, tasks.Action{Selection: tasks.Selection{IDs: []string{l.ID}}}, deadletter.ReplayOptions{Reason: "advised"})
			}
		}
		cancel()
		pending = pending || err != nil
	}
	return pending || len(s.chainState().entries) > 0
}
