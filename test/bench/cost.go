package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/message"
	"oneeffect/measure"
)

// priced is the number of tasks of each kind whose cost is counted. A few are enough, because each costs the same.
const priced = 5

// kilobytes lists the payload sizes to measure. Service Bus Standard allows 256 KB, including the envelope.
var kilobytes = [...]int{1, 10, 50, 200}

// subscription is the name of the orchestrator's subscription in the emulator's event log.
const subscription = message.TaskEvents + "/subscriptions/" + message.Orchestrator

// kinds returns the kinds of task whose cost is counted.
func kinds() []kind {
	all := []kind{
		{"a keyed task", taskType, payload, false},
		{"a keyless task", keylessType, payload, false},
		{"a task of 3 steps", stepsType, payload, false},
		{"a task of 2 steps, one keyless", mixedType, payload, false},
	}
	for _, size := range kilobytes {
		all = append(all, kind{fmt.Sprintf("a keyed task of %d KB", size), taskType, payloadOf(size), true})
	}
	return all
}

type kind struct {
	name, taskType, payload string
	sized                   bool // this kind measures only the effect of the payload's size
}

// measureCost counts the operations of a task, from its submission to the settlement of its completion event. It
// reads them from the emulator's event log and times nothing, so the results are repeatable.
func (b *bench) measureCost(ctx context.Context) (err error) {
	c, err := setup{name: "cost", program: b.worker}.start(ctx, b, nil, 0, noTaskLines, "-lock=5m")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close(ctx)) }()
	o, err := b.open(ctx, c.site)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, o.close()) }()
	log := &bills{server: c.site.server}
	for i, k := range kinds() {
		tasks := min(priced, b.tasks)
		if i == 0 { // warm up, so that connections and one-time reads are not counted
			if _, err := b.price(ctx, o, log, k, tasks); err != nil {
				return fmt.Errorf("%s: %w", k.name, err)
			}
		}
		total, err := b.price(ctx, o, log, k, tasks)
		if err != nil {
			return fmt.Errorf("%s: %w", k.name, err)
		}
		b.charge(k, total, float64(tasks))
	}
	return nil
}

// charge adds the result rows for a kind of task. If the kind differs only in its payload size (k.sized), it adds
// only the request units, because the other counts do not depend on the size.
func (b *bench) charge(k kind, total bill, tasks float64) {
	row := func(what string, v float64) {
		b.table.Row(k.name+": "+what, "per task", measure.Goal{}, "").Add(v / tasks)
	}
	for _, who := range []string{"worker", "orchestrator"} {
		row(who+"'s request units", total.units[who])
		if !k.sized {
			row(who+"'s store operations", float64(total.operations[who]))
		}
	}
	if k.name == kinds()[0].name {
		b.table.Row(pipelineRow+": Cosmos DB requests", "per task", measure.AtMost(4), "").Add(float64(total.operations["worker"]+total.operations["orchestrator"]) / tasks)
		b.table.Row(pipelineRow+": request units", "per task", measure.AtMost(33), "").Add((total.units["worker"] + total.units["orchestrator"]) / tasks)
	}
	if !k.sized {
		row("sends", float64(total.sends))
		row("settlements", float64(total.settlements))
		row("calls", float64(total.calls))
	}
}

// price runs the given number of tasks and returns their total cost.
func (b *bench) price(ctx context.Context, o *office, log *bills, k kind, tasks int) (bill, error) {
	if _, err := o.create(ctx, tasks, fewAtOnce, requestFor(k.taskType, k.payload)); err != nil {
		return bill{}, err
	}
	return log.next(ctx, tasks)
}

// bill counts the operations and request units that a number of tasks have cost.
type bill struct {
	operations                map[string]int     // Cosmos DB requests, by "worker" or "orchestrator"
	units                     map[string]float64 // request units, by "worker" or "orchestrator"
	sends, settlements, calls int
	ended                     int // events that the orchestrator has settled
}

// uncounted is how the event log marks a message that was released because it arrived as its receiver stopped. No
// handler has seen such a message, so it does not count as a settlement.
const uncounted = "released"

// bills reads the cost of tasks from the emulator's event log.
type bills struct {
	server *measure.Server
	seen   uint64
}

// next waits until the given number of further tasks have finished, and returns their cost. A task has finished
// when its message and its completion event are both settled.
func (l *bills) next(ctx context.Context, tasks int) (bill, error) {
	total := bill{operations: map[string]int{}, units: map[string]float64{}}
	for total.ended < tasks || total.settlements < 2*tasks {
		events, err := l.server.Events(ctx, l.seen)
		if err != nil {
			return bill{}, err
		}
		if len(events) == 0 || events[0].Seq != l.seen+1 {
			return bill{}, fmt.Errorf("after event %d there are %d, and of %d tasks %d have ended", l.seen, len(events), tasks, total.ended)
		}
		for _, e := range events {
			total.add(e)
			l.seen = e.Seq
		}
	}
	return total, nil
}

// periodic lists the Cosmos DB operations that run on a timer and belong to no task, such as the orchestrator's
// queries for unfinished work and its reads of the change feed.
var periodic = []string{"query", "change-feed", "account", "metadata"}

// forTask reports whether e is a Cosmos DB request that a task caused.
func forTask(e measure.Event) bool {
	return e.Service == "cosmos" && e.Kind == "request" && !slices.Contains(periodic, e.Operation) &&
		!strings.HasPrefix(e.Key, "~") && e.Key != "startup.check"
}

func (t *bill) add(e measure.Event) {
	switch {
	case forTask(e):
		who := "orchestrator"
		if e.Entity == "claims" {
			who = "worker"
		}
		t.operations[who]++
		t.units[who] += e.Charge
	case e.Kind == "enqueued" && e.Entity != subscription: // each event is already counted at the topic
		t.sends++
	case e.Kind == "settled" && e.Disposition != uncounted:
		t.settlements++
		if e.Entity == subscription {
			t.ended++
		}
	case e.Kind == "call":
		t.calls++
	}
}
