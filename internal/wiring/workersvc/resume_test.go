package workersvc_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// packing is the duration of the task's first step. The test sends the message this long before a whole second, so the
// lock starts in one second, and saving the step's result renews the lease in the next. That is the worst case for a
// takeover, because Cosmos DB's clock has only whole seconds.
const packing = 10 * time.Millisecond

// slowShip returns a handler with two steps: a short one, and one that runs until it is cancelled.
func slowShip(started, ended chan<- time.Time) *handler.Handler {
	step := func(name string, call func(context.Context) error) handler.Step {
		return handler.Step{Name: name, Idempotent: true, KeyWindow: 24 * time.Hour, Timeout: 10 * time.Minute,
			Call: func(ctx context.Context, _ handler.Call) handler.Outcome {
				if call(ctx) != nil {
					return handler.Outcome{Kind: handler.Unknown}
				}
				return handler.Outcome{Kind: handler.Applied}
			}}
	}
	return &handler.Handler{Type: "ship", Steps: []handler.Step{
		step("pack", func(ctx context.Context) error { return message.Pause(ctx, packing) }),
		step("send", func(ctx context.Context) error {
			started <- time.Now()
			defer func() { ended <- time.Now() }()
			return message.Pause(ctx, time.Hour)
		}),
	}}
}

// source is an entity that workers receive from.
type source struct {
	name, sendTo string
	workersvc.Standalone
	queue string
}

// start starts a worker without timing settings.
func (s source) start(f *fixture.Fixture, id string, h *handler.Handler) {
	services.StartWorker(f, id, func(c *workersvc.Config, _ *process.Deps) {
		c.Standalone, c.Queue, c.Handlers = s.Standalone, s.queue, []*handler.Handler{h}
		if s.sendTo != message.Tasks {
			c.Format, c.Key, c.Type = "json", ".messageId", h.Type
		}
	})
}

func (s source) send(f *fixture.Fixture) {
	now := time.Now()
	task := message.Task{ExecutionID: "a", Run: 1, Type: "ship", Payload: []byte(`{}`), ExecutionETag: `"1"`, Deadline: now.Add(time.Hour), NotAfter: now.Add(time.Hour)}
	m, err := task.Message("a", now)
	f.Must(err)
	sender, err := f.ServiceBusSDK("shop").NewSender(s.sendTo, nil)
	f.Must(err)
	f.Must(sender.SendMessage(f.Context(), &azservicebus.Message{MessageID: &m.ID, SessionID: new("s"), Body: m.Body}, nil))
}

// resumeAfterCrash returns the time from a crash during a call until the next call. The crash is simulated by cutting
// the first worker off from the emulators. That worker keeps running, so the test also checks that it has cancelled its
// call before the second worker calls.
func (s source) resumeAfterCrash(t *testing.T, lock, crashAfter time.Duration) (took time.Duration) {
	o := fixture.Options{ServiceBus: fixture.Deployed(t)}
	n := &o.ServiceBus.Namespace
	n.Queues = append(n.Queues, broker.QueueConfig{Name: "orders"}, broker.QueueConfig{Name: "ordered", RequiresSession: true})
	n.Topics = append(n.Topics, broker.TopicConfig{Name: "shop", Subscriptions: []broker.SubscriptionConfig{{Name: "shipping"}}})
	fixture.SetLock(&o.ServiceBus, lock)
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		started, ended := make(chan time.Time, 2), make(chan time.Time, 2)
		s.start(f, "first", slowShip(started, ended))
		time.Sleep(time.Second - packing)
		s.send(f)
		<-started
		time.Sleep(crashAfter)
		f.Hub.Isolate("first")
		crashed := time.Now()
		s.start(f, "second", slowShip(started, ended))
		select {
		case at := <-started:
			took = at.Sub(crashed)
			if len(ended) == 0 {
				t.Error("the second worker calls while the first is still calling")
			}
		case <-time.After(2 * time.Minute):
			t.Fatal("the task did not resume")
		}
	})
	return took
}

func TestResume_FollowsTheExpiryOfAShortLock(t *testing.T) {
	for _, s := range []source{
		{name: "task queue", sendTo: message.Tasks},
		{name: "existing queue", sendTo: "orders", queue: "orders"},
		{name: "sessions", sendTo: "ordered", queue: "ordered"},
		{name: "subscription", sendTo: "shop", Standalone: workersvc.Standalone{Topic: "shop", Subscription: "shipping"}},
	} {
		for _, c := range []struct{ lock, lease, limit time.Duration }{
			// The shortest default lease outlasts this lock. The redelivery finds the claim still leased, and has to
			// wait for a retry.
			{5 * time.Second, 9 * time.Second, 17 * time.Second},
			{15 * time.Second, 9 * time.Second, 16 * time.Second},
			{time.Minute, 54 * time.Second, 61 * time.Second},
		} {
			for phase, after := range map[string]time.Duration{
				"the call starts": 0, "a lease renewal": c.lease / 3, "a lock renewal": c.lock / 3,
			} {
				t.Run(fmt.Sprintf("%s/%v/%s", s.name, c.lock, phase), func(t *testing.T) {
					if took := s.resumeAfterCrash(t, c.lock, after+time.Millisecond); took > c.limit {
						t.Errorf("resumed after %v, want at most %v", took, c.limit)
					}
				})
			}
		}
	}
}

// callSurvives reports whether a call outlasts a Cosmos DB outage that starts just before a lease renewal, and returns the log.
func callSurvives(t *testing.T, lock, lease, outage time.Duration, fault control.Rule) (survived bool, log string) {
	o := fixture.Options{ServiceBus: fixture.Deployed(t)}
	fixture.SetLock(&o.ServiceBus, lock)
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		s, started, ended := source{sendTo: message.Tasks}, make(chan time.Time, 8), make(chan time.Time, 8)
		s.start(f, "worker", slowShip(started, ended))
		s.send(f)
		<-started
		time.Sleep(lease/3 - time.Millisecond)
		fault.Match.Service = "cosmos"
		rule := f.Arm(fault)
		time.Sleep(outage)
		f.Disarm(rule)
		time.Sleep(lease - outage)
		survived, log = len(ended) == 0, f.Log.String()
	})
	return survived, log
}

// A call survives a Cosmos DB outage for as long as docs/reference/configuration.md states for each lease duration.
func TestLease_SurvivesTheDocumentedOutage(t *testing.T) {
	for _, fault := range []control.Rule{{Do: "silence"}, {Do: "answer", Status: http.StatusServiceUnavailable}} {
		for _, c := range []struct{ lock, lease, outage time.Duration }{
			{15 * time.Second, 9 * time.Second, 2 * time.Second},
			{time.Minute, 54 * time.Second, 15 * time.Second},
			{5 * time.Minute, 5 * time.Minute, 175 * time.Second},
		} {
			if survived, log := callSurvives(t, c.lock, c.lease, c.outage, fault); !survived {
				t.Errorf("lock %v, %s: an outage of %v cancelled the call\n%s", c.lock, fault.Do, c.outage, log)
			}
		}
		if survived, log := callSurvives(t, 15*time.Second, 9*time.Second, 6*time.Second, fault); survived || !strings.Contains(log, "a longer -lease") {
			t.Errorf("%s: want a cancelled call and advice after a longer outage, got\n%s", fault.Do, log)
		}
	}
}

// Constraint H6 restates the worker's check before a call. So the longest -store-timeout that it accepts starts one.
func TestLease_StartsACallWithTheLongestValidStoreTimeout(t *testing.T) {
	for call, rejected := range map[time.Duration]time.Duration{time.Second: 3 * time.Second, time.Minute: 2 * time.Second} {
		fixture.Run(t, fixture.Options{ServiceBus: fixture.Deployed(t)}, func(t *testing.T, f *fixture.Fixture) {
			started := make(chan time.Time, 8)
			h := slowShip(started, make(chan time.Time, 8))
			h.Steps[0].Timeout, h.Steps[1].Timeout = call, call
			services.StartWorker(f, "worker", func(c *workersvc.Config, deps *process.Deps) {
				c.Handlers = []*handler.Handler{h}
				c.Lease, c.OwnerMargin, c.Renewal, c.StoreLimit = 5*time.Second, time.Second, time.Second, rejected
				if _, err := workersvc.New(*c, *deps); err == nil || !strings.Contains(err.Error(), "H6") {
					t.Errorf("a call of %v with -store-timeout=%v: %v, want H6", call, rejected, err)
				}
				c.StoreLimit -= time.Millisecond
			})
			source{sendTo: message.Tasks}.send(f)
			time.Sleep(time.Second)
			if len(started) != 1 {
				t.Errorf("a call of %v has not started:\n%s", call, f.Log)
			}
		})
	}
}
