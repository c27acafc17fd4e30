package admission_test

import (
	"cmp"
	"fmt"
	"net/http"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// The limit is reached although few tasks wait in the worker, or a tenth of the period is less than the variation of a
// claim write. If the tasks are too slow for the limit, it does not slow them further. Sessions share the limit,
// whichever workers hold them (servicebus/S11).
func TestFleetRate_IsReachedByFewTasksAndInShortPeriods(t *testing.T) {
	manySteps := "- type: flaky\n  steps:\n"
	for i := range 16 {
		manySteps += fmt.Sprintf("    - {name: s%d, request: {url: http://api.example/flaky}, idempotency: {honoured: true}}\n", i)
	}
	const ms, from, until = time.Millisecond, 4 * time.Second, 10 * time.Second
	for name, c := range map[string]struct {
		handlers                 string
		n                        int
		period                   time.Duration
		sessions, slots, workers int
		call, write              time.Duration // every call takes this long, and so does every other claim write
		want                     float64       // calls per second
	}{
		"one session":                      {n: 20, period: time.Second, sessions: 1, write: 10 * ms, want: 20},
		"one slow session":                 {n: 20, period: time.Second, sessions: 1, call: 50 * ms, write: 50 * ms, want: 10},
		"slow sessions":                    {n: 20, period: time.Second, sessions: 4, workers: 4, slots: 1, call: 50 * ms, write: 50 * ms, want: 20},
		"three sessions":                   {n: 20, period: time.Second, sessions: 3, call: 80 * ms, write: 10 * ms, want: 20},
		"sessions, one slot":               {n: 20, period: time.Second, sessions: 3, slots: 1, call: 20 * ms, write: 10 * ms, want: 20},
		"one slot":                         {n: 20, period: time.Second, slots: 1, call: 20 * ms, write: 10 * ms, want: 20},
		"many steps":                       {handlers: manySteps, n: 4, period: time.Second, sessions: 1, want: 4},
		"milliseconds":                     {n: 1, period: 20 * ms, call: 5 * ms, write: 20 * ms, want: 50},
		"milliseconds, workers":            {handlers: nonIdempotent, n: 2, period: 40 * ms, workers: 3, write: 20 * ms, want: 50},
		"milliseconds, a session":          {n: 1, period: 50 * ms, sessions: 1, call: 10 * ms, write: 15 * ms, want: 20},
		"one session, workers":             {n: 20, period: time.Second, sessions: 1, workers: 2, write: 10 * ms, want: 20},
		"one session, workers of one slot": {n: 20, period: time.Second, sessions: 1, workers: 3, slots: 1, write: 10 * ms, want: 20},
		"two sessions, workers":            {n: 20, period: time.Second, sessions: 2, workers: 3, write: 10 * ms, want: 20},
		"sessions, workers":                {n: 20, period: time.Second, sessions: 3, workers: 2, call: 80 * ms, write: 10 * ms, want: 20},
		"sessions, workers of one slot":    {n: 20, period: time.Second, sessions: 3, workers: 2, slots: 1, call: 20 * ms, write: 10 * ms, want: 20},
		"milliseconds, a session, workers": {n: 1, period: 50 * ms, sessions: 1, workers: 3, call: 10 * ms, write: 15 * ms, want: 20},
		"milliseconds, one slot":           {n: 1, period: 50 * ms, slots: 1, call: 45 * ms, write: 10 * ms, want: 18},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			queues := []broker.QueueConfig{{Name: "orders", LockDuration: time.Minute, RequiresSession: c.sessions > 0}}
			fixture.Run(t, fixture.Options{ServiceBus: servicebus.Config{Namespace: broker.Config{Queues: queues}}}, func(t *testing.T, f *fixture.Fixture) {
				w := &world{t: t, emulators: f, began: time.Now(), effects: map[string]int{}}
				w.respond = func(http.ResponseWriter, *http.Request, string) int {
					time.Sleep(c.call)
					return http.StatusOK
				}
				sender, err := services.Open(f, "producer").ServiceBus.Sender("orders")
				w.must(err)
				run := until
				if c.sessions > 1 && c.workers > 1 {
					run = 40 * time.Second // a conflict costs a worker a round, by chance, so shares are compared over many rounds
				}
				for i := range int(1.2 * c.want * run.Seconds() * float64(min(max(c.sessions, 1), 2))) {
					m := message.Message{ID: fmt.Sprint(i), Body: []byte("{}")}
					if c.sessions > 0 {
						m.Session = fmt.Sprint(i % c.sessions)
						m.Body = []byte(m.Session)
					}
					w.must(sender.Send(t.Context(), m))
				}
				time.Sleep(time.Second) // a receiver that finds older messages requests a session for every slot
				if w.began = time.Now(); c.write > 0 {
					f.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Do: "delay", Delay: control.Duration(c.write), Probability: 0.5, Seed: 1})
				}
				limit := fmt.Sprintf("  limits: {fleetRate: %d/%v}\n", c.n, c.period)
				for i := range max(c.workers, 1) {
					w.replica(fmt.Sprint("worker-", i), cmp.Or(c.handlers, idempotent)+limit, func(cfg *workersvc.Config) {
						cfg.Queue, cfg.Format, cfg.Key, cfg.Type, cfg.Slots = "orders", "json", ".messageId", "flaky", cmp.Or(c.slots, cfg.Slots)
					})
				}
				time.Sleep(run)
				most, rate := w.mostCalls(c.period), float64(w.callsBetween(from, until))/(until-from).Seconds()
				if t.Logf("at most %d calls in a period; %.1f a second", most, rate); float64(most) > 1.2*float64(c.n)+1 || rate < 0.8*c.want {
					t.Errorf("want at most 1.2 × %d + 1 calls in a period, and 0.8 × %v a second", c.n, c.want)
				}
				w.mu.Lock()
				defer w.mu.Unlock()
				for session := range c.sessions {
					if got := w.effects[fmt.Sprint(session)]; got < len(w.calls)/c.sessions/3 {
						t.Errorf("session %d made %d of %d calls, want at least a third of an equal share", session, got, len(w.calls))
					}
				}
			})
		})
	}
}
