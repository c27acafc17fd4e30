package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/test/fixture"
)

// killerTask is a feature, and the id of its task, which kills every worker that runs it until the faults end.
const killerTask = "killer"

const killsOwnWorker = "a task kills its worker"

// checkAlone names the check that a task's last attempt runs alone, and that no other task is given up with it
// (worker/W11, servicebus/S16).
const checkAlone = "ALONE"

func init() {
	register(feature{
		name: killerTask, chance: 0.1, causes: azureFails, stage: stageTasks, counts: []string{killsOwnWorker}, checks: []string{checkAlone},
		generate: func(c *choice) {
			at := c.time(0, time.Minute)
			c.plan.Slots = max(c.plan.Slots, 3)
			for n := range 3 {
				c.submit(fmt.Sprint("neighbour-", n), c.anyType(), at).Slow = true
			}
			c.submit(killerTask, c.anyType(), at).MayFail = true
		},
		worker: func(s *simulation, w *workerSetup) {
			p := &killable{simulation: s, process: s.slots[w.slot], generation: s.slots[w.slot].generation}
			p.calls.abandonAfter = constraints.Timing{Lock: s.plan.pace().lock}.Derive(nil).SettleTimeout
			w.register = append(w.register, func(worker *oneeffect.Worker) { worker.Use(p.surround) })
		},
		observe: (*simulation).checkNeighbour,
	})
}

// killable is one worker process, which the killer may end.
type killable struct {
	*simulation
	process    *running
	generation int
	calls      awaitedCalls
}

// awaitedCalls counts the downstream requests that a worker is waiting for. The worker abandons one whose middleware
// ignores cancellation. That goroutine runs on, but holds no message or claim, so a crash costs its task nothing.
type awaitedCalls struct {
	atomic.Int32
	abandonAfter time.Duration // from the cancellation
}

// start counts a request until end is called or the worker abandons it. It also returns the number of other requests.
func (c *awaitedCalls) start(ctx context.Context) (others int32, end func()) {
	others = c.Add(1) - 1
	end = sync.OnceFunc(func() { c.Add(-1) })
	context.AfterFunc(ctx, func() { time.AfterFunc(c.abandonAfter, end) })
	return others, end
}

func (p *killable) surround(ctx context.Context, c oneeffect.Call, next func(context.Context) error) error {
	others, end := p.calls.start(ctx)
	defer end()
	stored := p.h.claim(c.ID)
	if stored == nil || stored.doc == nil || stored.doc.task() != killerTask || p.ctx.Err() != nil {
		return next(ctx)
	}
	p.in(second, func() {
		if stored.doc.Starts == maxStarts {
			p.expect(checkAlone, others == 0 && p.calls.Load() <= 1, "the killer's last attempt runs beside other calls")
		}
		p.count(killsOwnWorker)
		p.disturbOwner()
	})
	if err := message.Pause(ctx, 3*second); err != nil {
		return err
	}
	return next(ctx)
}

func (p *killable) disturbOwner() {
	p.mu.Lock()
	id := p.process.id
	p.mu.Unlock()
	p.actedOn(killerTask, p.heldBy(id)...)
	p.endProcess(p.process, p.generation, kills, 5*second)
}

// checkNeighbour checks that a task is not given up for the killer's crashes. Other faults may interrupt it too, so the
// check applies only without them.
func (s *simulation) checkNeighbour(r taskReport) {
	t := s.plan.Specs[r.id]
	if t == nil || t.MayFail || slices.ContainsFunc(s.features, func(f *feature) bool { return f.causes != 0 && f.name != killerTask }) {
		return
	}
	givenUp := r.status == "FAILED" && (r.reason == message.AttemptsExhausted || r.reason == "MaxDeliveryCountExceeded")
	s.expect(checkAlone, !givenUp, "%s failed with %s, although only the killer kills workers", r.id, r.reason)
}

// mayRunAlone reports whether a task may run alone in a period, or wait to do so. That delays it and the other tasks.
func (s *simulation) mayRunAlone(from, until time.Time) bool {
	within := func(at time.Time) bool { return !at.Before(from) && !at.After(until) }
	for _, t := range s.tasks() {
		if slices.ContainsFunc(s.claimsOf(t.ID), func(v claimVersion) bool { return within(v.at) && v.held() && v.Starts >= 2 }) {
			return true
		}
	}
	return slices.ContainsFunc(s.h.events, func(e control.Event) bool {
		return within(e.At) && e.Kind == "delivered" && e.Delivery >= 5 && isWorker(e.Client)
	})
}

func TestAlone_CountsACallUntilItIsAbandoned(t *testing.T) {
	fixture.InVirtualTime(t, func(t *testing.T) {
		calls := awaitedCalls{abandonAfter: 10 * second}
		expectOthers := func(when string, want int32) {
			t.Helper()
			synctest.Wait()
			others, end := calls.start(t.Context())
			end()
			if others != want {
				t.Errorf("%s: %d other calls, want %d", when, others, want)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		_, end := calls.start(ctx)
		time.Sleep(time.Hour)
		expectOthers("running", 1)
		cancel()
		time.Sleep(calls.abandonAfter - time.Nanosecond)
		expectOthers("cancelled", 1)
		time.Sleep(time.Nanosecond)
		expectOthers("abandoned", 0)
		end()
		expectOthers("returned late", 0)
	})
}
