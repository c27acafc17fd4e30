package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"oneeffect"
)

// The ways in which the test's middleware interferes with a call. The statistics count each of them.
const (
	postponesCall  = "middleware: postpones the call"
	failsEarly     = "middleware: fails before next"
	exitsEarly     = "middleware: calls Goexit before next"
	callsNextLate  = "middleware: calls next after it has returned"
	blocksEarly    = "middleware: outlasts the timeout before next"
	blocksLate     = "middleware: outlasts the timeout after next"
	waitsEarly     = "middleware: waits before next"
	rejectsForGood = "middleware: rejects the call"
)

// middlewareHabits lists the middleware's behaviours. Most must occur callAttempts times before the task fails. The
// last two can fail it sooner: waitsEarly leaves a slow call too little time, and rejectsForGood is a permanent error.
var middlewareHabits = []string{postponesCall, failsEarly, exitsEarly, callsNextLate, blocksEarly, blocksLate, waitsEarly, rejectsForGood}

const middleware = "middleware"

func init() {
	register(feature{
		name: middleware, chance: 0.2, stage: stageScripts, counts: middlewareHabits,
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) { t.MayFail = t.MayFail || !t.Fixed && c.oneIn(3) })
		},
		start: func(s *simulation) {
			m := stateOf[unrulyMiddleware](s)
			m.simulation, m.random, m.met = s, stream(s.plan.Seed, "habits"), map[string][]habitMet{}
		},
		worker: func(s *simulation, w *workerSetup) {
			w.register = append(w.register, func(worker *oneeffect.Worker) { worker.Use(stateOf[unrulyMiddleware](s).surround) })
		},
	})
}

// unrulyMiddleware is the middleware of every simulated worker. It delays or fails calls at random.
type unrulyMiddleware struct {
	*simulation

	mu     sync.Mutex
	random *rand.Rand
	met    map[string][]habitMet // what the middleware has done so far, by task
}

type habitMet struct {
	habit, step string
	at          time.Time
}

// choose picks at random how the middleware interferes with a call: an entry of middlewareHabits, or "" for not at
// all. It also returns a random duration that is shorter than the call's timeout.
func (m *unrulyMiddleware) choose(task, step string) (habit string, d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	habits, limit := middlewareHabits, 2*callAttempts
	switch t := m.plan.Specs[task]; {
	case t.Compared:
		habits = harmlessHabits
	case !t.MayFail:
		habits, limit = habits[:len(habits)-2], callAttempts-1
	case m.plan.typeOf(task).Form != goLists && m.plan.typeOf(task).Form != yamlLists:
		// Leave out rejectsForGood: the checks of compensations expect every rejection to come from the downstream.
		habits = habits[:len(habits)-1]
	}
	if len(m.met[task]) >= limit || m.random.IntN(2) == 0 {
		return "", 0
	}
	habit = habits[m.random.IntN(len(habits))]
	m.met[task] = append(m.met[task], habitMet{habit, step, time.Now()})
	return habit, time.Duration(m.random.Int64N(int64(callTimeout)))
}

// history returns the calls of a task to which the middleware applied the given behaviour.
func (m *unrulyMiddleware) history(task, habit string) (found []habitMet) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, met := range m.met[task] {
		if met.habit == habit {
			found = append(found, met)
		}
	}
	return found
}

func (m *unrulyMiddleware) surround(ctx context.Context, c oneeffect.Call, next func(context.Context) error) error {
	task, step := c.ID, c.Step
	// On an existing queue, c.ID is the claim's id and not the task's.
	if stored := m.h.claim(c.ID); stored != nil && stored.doc != nil {
		if task = stored.doc.task(); stored.doc.earlier != nil {
			step = uniqueName(m.plan.Specs[task].Program, len(stored.doc.earlier), step)
		}
	}
	if t := m.plan.Specs[task]; t == nil || t.Fixed {
		return next(ctx)
	}
	if step == "" {
		step = m.plan.typeOf(task).Steps[0].name
	}
	habit, d := m.choose(task, step)
	if habit == "" {
		return next(ctx)
	}
	m.count(habit)
	m.actedOn(middleware, task)
	m.note(habit, task, step, 0)
	// overstay is how long the middleware ignores its cancelled context. It must be under 20 seconds: a worker stops
	// waiting for the middleware after 10 seconds, and a stopping worker exits with an error after 10 more.
	overstay := d * 3 / 4
	if m.plan.has(shortLock) { // with a shorter message lock, the worker waits less long for middleware
		overstay = d / 10
	}
	block := func() { <-ctx.Done(); m.ignoreContext(overstay) }
	switch habit {
	case postponesCall:
		return oneeffect.RetryAfter(d, nil)
	case rejectsForGood:
		return oneeffect.Permanent(nil)
	case failsEarly:
		return errors.New("no quota")
	case exitsEarly:
		runtime.Goexit()
	case callsNextLate:
		time.AfterFunc(d, func() { _ = next(context.WithoutCancel(ctx)) })
		return nil
	case waitsEarly:
		m.ignoreContext(d)
	case blocksEarly:
		block()
	case blocksLate:
		defer block()
	}
	return next(context.WithoutCancel(ctx))
}

func (m *unrulyMiddleware) ignoreContext(d time.Duration) {
	m.overstaying.Add(1)
	defer m.overstaying.Add(-1)
	time.Sleep(d)
	m.overstayedAt.Store(new(time.Now()))
}
