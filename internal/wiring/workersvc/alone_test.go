package workersvc_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/emulator/inprocess"
	"oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

const crashHandlers = `- type: ship
  request: {url: http://api.example/ship, timeout: 50s}
  idempotency: {honoured: true, inProgress: 409}
  limits: {concurrency: 6}
`

// crashes is a deployment whose processes restart after a task kills them. A task's name sets its behaviour: a
// "killer" kills its process during its call, and a "bomb" while it is decoded. The call of a "waiter" is
// accepted only after 13 minutes, and a "slow" call takes 45 seconds.
type crashes struct {
	sources     []string // the queues, or the topic "in"; each process has one worker for each
	sessions    bool
	replicas    int
	maxAttempts int
	tasks       string

	f       *fixture.Fixture
	began   time.Time
	mu      sync.Mutex
	stops   map[string][]func() // by process
	kills   int
	effects map[string]int
}

func (c *crashes) run(t *testing.T, test func(*testing.T)) {
	var o fixture.Options
	o.ServiceBus = servicebus.Config{Namespace: broker.Config{
		Queues: []broker.QueueConfig{{Name: "a", RequiresSession: c.sessions}, {Name: "b"}},
		Topics: []broker.TopicConfig{{Name: "in", Subscriptions: []broker.SubscriptionConfig{{Name: "s"}}}},
	}}
	fixture.SetLock(&o.ServiceBus, time.Minute)
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		c.f, c.began, c.stops, c.effects = f, time.Now(), map[string][]func(){}, map[string]int{}
		bus := services.Open(f, "producer").ServiceBus
		for i, task := range strings.Fields(c.tasks) {
			sender, err := bus.Sender(c.sources[i%len(c.sources)])
			f.Must(err)
			m := message.Message{ID: task, CorrelationID: task, Body: fmt.Appendf(nil, "%q", task)}
			if c.sessions {
				m.Session = task
			}
			f.Must(sender.Send(t.Context(), m))
		}
		for i := range max(c.replicas, 1) {
			c.start(fmt.Sprint("worker", i))
		}
		test(t)
	})
}

func (c *crashes) start(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	room := &concurrency.Room{}
	for _, source := range c.sources {
		_, stop := services.StartWorker(c.f, id, func(cfg *workersvc.Config, deps *process.Deps) {
			if cfg.Queue = source; source == "in" {
				cfg.Queue, cfg.Topic, cfg.Subscription = "", source, "s"
			}
			cfg.HandlersYAML, cfg.Format, cfg.Type, cfg.TypeFrom = []byte(crashHandlers), decoder.FormatJSON, "ship", "none"
			cfg.Room, cfg.Slots, cfg.PausePoll, cfg.MaxAttempts = room, 12, 0, cmp.Or(c.maxAttempts, cfg.MaxAttempts)
			cfg.KeyFunc = func(m decoder.Message) (string, error) {
				if strings.HasPrefix(m.MessageID, "bomb") {
					c.kill(id)
				}
				return m.MessageID, nil
			}
			deps.HTTPTransport = inprocess.Transport(c.downstream(id))
		})
		c.stops[id] = append(c.stops[id], stop)
	}
}

func (c *crashes) downstream(id string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		task := strings.Trim(string(body), `"`)
		switch time.Sleep(400 * time.Millisecond); {
		case strings.HasPrefix(task, "killer"):
			c.kill(id)
		case strings.HasPrefix(task, "slow"):
			time.Sleep(45 * time.Second)
		}
		if time.Sleep(time.Second); c.f.Hub.Isolated(id) {
			w.WriteHeader(http.StatusConflict)
			return
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if strings.HasPrefix(task, "waiter") && time.Since(c.began) < 13*time.Minute {
			w.Header().Set("Retry-After", "780")
			w.WriteHeader(http.StatusConflict)
			return
		}
		c.effects[task]++
	}
}

// kill cuts a process off, and starts another after five seconds.
func (c *crashes) kill(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.f.Hub.Isolated(id) {
		return
	}
	c.f.Hub.Isolate(id)
	c.kills++
	next := fmt.Sprint("replacement", c.kills)
	time.AfterFunc(5*time.Second, func() { c.start(next) })
	for _, stop := range c.stops[id] {
		time.AfterFunc(time.Millisecond, stop)
	}
}

// deadLetters returns the reason for which each task was dead-lettered.
func (c *crashes) deadLetters() map[string]string {
	reasons := map[string]string{}
	for _, e := range c.f.Hub.Events(0) {
		if e.Kind == "dead-lettered" {
			reasons[e.CorrelationID] = e.Reason
		}
	}
	return reasons
}

// Only the tasks that kill their workers are given up (worker/W11), and they cost no other message its deliveries
// (servicebus/S16). Three killers cause more crashes than a message has deliveries.
func TestAlone_OnlyKillersAreGivenUp(t *testing.T) {
	const three = "killer1 A B killer2 C D E killer3 F"
	for name, c := range map[string]*crashes{
		"queue":                 {sources: []string{"a"}, tasks: three},
		"sessions":              {sources: []string{"a"}, sessions: true, tasks: "waiter " + three},
		"subscription":          {sources: []string{"in"}, tasks: "waiter " + three},
		"two workers":           {sources: []string{"a", "in"}, tasks: "killer waiter A B C D", maxAttempts: 3},
		"replicas":              {sources: []string{"a"}, replicas: 3, tasks: three},
		"one attempt":           {sources: []string{"a"}, tasks: "A killer B", maxAttempts: 1},
		"killed while decoding": {sources: []string{"in"}, tasks: "A B bomb waiter C"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.run(t, func(t *testing.T) {
				time.Sleep(18 * time.Minute)
				var wantDead []string
				wantEffects := map[string]int{}
				for task := range strings.FieldsSeq(c.tasks) {
					if strings.HasPrefix(task, "killer") || task == "bomb" {
						wantDead = append(wantDead, task)
					} else {
						wantEffects[task] = 1
					}
				}
				c.mu.Lock()
				defer c.mu.Unlock()
				if dead := c.deadLetters(); !slices.Equal(slices.Sorted(maps.Keys(dead)), wantDead) || !maps.Equal(c.effects, wantEffects) {
					t.Errorf("after %d crashes: dead letters %v and effects %v, want %v and %v", c.kills, dead, c.effects, wantDead, wantEffects)
				}
				if slices.Contains(wantDead, "bomb") && c.f.Log.Count("running a message alone", "message=bomb") == 0 {
					t.Error("the log does not name the message that is never decoded")
				}
			})
		})
	}
}

// A message that waits to be alone keeps its lock, and a shutdown releases it at once (servicebus/S16).
func TestAlone_WaitEndsAtShutdown(t *testing.T) {
	c := &crashes{sources: []string{"a"}, tasks: "killer", maxAttempts: 2}
	c.run(t, func(t *testing.T) {
		sender, err := services.Open(c.f, "late").ServiceBus.Sender("a")
		c.f.Must(err)
		time.Sleep(50 * time.Second)
		c.f.Must(sender.Send(t.Context(), message.Message{ID: "slow", CorrelationID: "slow", Body: []byte(`"slow"`)}))
		time.Sleep(30 * time.Second)
		if n := c.f.Log.Count("running a message alone"); n != 1 {
			t.Fatalf("%d messages wait to run alone, want the killer", n)
		}
		task := "task=" + decoder.ClaimID("a", "", "killer")
		if c.f.Log.Count("running a message alone", task, "type=ship") != 1 || c.f.Log.Count("running a message alone", "killer") != 0 {
			t.Errorf("the log must name the task by %s and its type, and not by its key", task)
		}
		c.mu.Lock()
		stop := c.stops["replacement1"][0]
		c.mu.Unlock()
		before := c.f.Hub.Last()
		go stop()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = c.f.Hub.WaitEvent(ctx, before, func(e control.Event) bool { return e.CorrelationID == "killer" && e.Disposition == "released" })
		c.f.Must(err)
		time.Sleep(time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		if done := slices.Collect(maps.Keys(c.effects)); c.kills != 1 || !slices.Equal(done, []string{"slow"}) {
			t.Errorf("%d crashes and the effects %v, want one crash and the slow task", c.kills, done)
		}
	})
}
