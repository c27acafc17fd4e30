package cli

import (
	"context"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

// startExisting starts the emulators with the queues and topic of an existing application, and a database that has
// only the claims container.
func startExisting(t *testing.T) *system {
	s := startSystem(t, func(c *broker.Config) {
		c.Queues = []broker.QueueConfig{{Name: "orders"}, {Name: "retry"}, {Name: "ordered", RequiresSession: true}, {Name: "moved", ForwardTo: "orders"}}
		c.Topics = []broker.TopicConfig{{Name: "sales", Subscriptions: []broker.SubscriptionConfig{{Name: "shipping"}, {Name: "billing"}}}}
	}, "")
	s.expect(t, "setup --claims-only", command.ExitOK, "claims")
	return s
}

func TestDoctor_ExistingQueue(t *testing.T) {
	s := startExisting(t)
	s.expect(t, "doctor", command.ExitFailed, "standalone & registered", "--queue")
	s.expect(t, "doctor --queue ordered", command.ExitOK, "ordered & registered", "2 entities & 0 broken")
	s.expect(t, "doctor --queue moved", command.ExitFailed, "ForwardTo")
	s.expect(t, "doctor --queue order", command.ExitFailed, "order & missing")
	s.expect(t, "doctor --topic sales", command.ExitUsage, "--topic & --subscription")

	s.register("w1", registry.Setup{Queue: "orders", Format: "json"})
	s.expect(t, "doctor", command.ExitOK, "w1 & live", "DeadLetteringOnMessageExpiration", "2 entities & 0 broken")
	s.expect(t, "preflight --queue ORDERS", command.ExitUsage, "worker & ORDERS")

	s.register("w2", registry.Setup{Topic: "sales", Subscription: "shipping", RetryQueue: "retry", Format: "json", Projections: []registry.Projection{{Container: "balances"}}})
	s.expect(t, "doctor", command.ExitFailed, "balances & missing", "1 broken")
	s.Must(s.OpenCosmos("template").Receipts(receipt.Layout{Container: "balances", KeyField: "account", StateField: "state", Custom: true}).Create(t.Context()))
	s.expect(t, "doctor", command.ExitOK, "5 entities & 0 broken")

	s.register("w3", registry.Setup{Topic: "sales", Subscription: "billing", RetryQueue: "ordered", Format: "json"})
	s.expect(t, "doctor --topic sales --subscription billing", command.ExitFailed, "-retry-queue & sessions")

	s.multipleWriteRegions.Store(true)
	s.expect(t, "doctor --queue orders", command.ExitFailed, "H28", "1 broken")
	s.multipleWriteRegions.Store(false)

	s.env[0] = strings.Replace(s.env[0], "RootManageSharedAccessKey", "NoManage", 1)
	s.expect(t, "doctor --topic sales --subscription shipping", command.ExitOK, "2 entities & 5 not checked & 0 broken")
	s.expect(t, "preflight", command.ExitFailed, "32 probes & 0 hold & 32 not checked")
}

func TestDoctor_NeverAdvisesRecreatingANamedQueue(t *testing.T) {
	s := startExisting(t)
	s.setUp(t)
	if got := taskctl(t, s.env, "doctor", "--queue=orders"); strings.Contains(got.errOut, "recreate") || !strings.Contains(got.errOut, "--standalone") {
		t.Errorf("%+v", got)
	}
	s.expect(t, "doctor --queue orders --standalone", command.ExitOK, "0 broken")
}

func TestDoctor_UnregisteredQueueBesideTheTaskQueue(t *testing.T) {
	s := startSystem(t, func(c *broker.Config) {
		renamed, short := c.Queues[0], c.Queues[0]
		renamed.Name, short.Name, short.MaxDelivery = "renamed", "short", 2
		c.Queues = append(c.Queues, renamed, short, broker.QueueConfig{Name: "orders"})
	}, "")
	s.setUp(t)
	const existing, asTaskQueue = "worker & registered", "RequiresDuplicateDetection & --standalone"
	s.expect(t, "doctor --queue orders", command.ExitOK, existing, "2 entities & 0 broken")

	// In the following cases, the queue's properties, taskctl's settings or a worker's registration suggest a task
	// queue with a custom name. So doctor checks the queue as a task queue.
	s.expectOnly(t, "doctor --queue renamed", command.ExitOK, "task-events", existing)
	s.expectOnly(t, "doctor --queue short", command.ExitFailed, "MaxDeliveryCount | --standalone", existing)
	s.expectOnly(t, "doctor --queue orders --events-topic other", command.ExitFailed, asTaskQueue, existing)
	s.expectOnly(t, "doctor --queue orders --events-subscription other", command.ExitFailed, asTaskQueue, existing)
	runCases(t, append(s.env, "ONEEFFECT_TASKCTL_QUEUE=orders"), []commandCase{{"doctor", command.ExitOK, existing}})
	s.register("w1", registry.Setup{Service: registry.ServiceWorker, Queue: "orders", Format: registry.FormatTask})
	s.expectOnly(t, "doctor --queue orders", command.ExitFailed, asTaskQueue, existing)
}

func TestDoctor_StandaloneDatabaseWithEveryContainer(t *testing.T) {
	s := startExisting(t)
	s.setUp(t)
	s.expect(t, "doctor", command.ExitFailed, "tasks & missing & --standalone")
	s.register("w1", registry.Setup{Queue: "orders", Format: "json"})
	s.expect(t, "doctor", command.ExitOK, "w1 & live", "0 broken")
	s.expect(t, "smoke", command.ExitOK, "w1 & live")
	s.env[0] = strings.Replace(s.env[0], "RootManageSharedAccessKey", "NoManage", 1)
	s.expect(t, "doctor", command.ExitFailed, "--standalone")
}

func TestDoctor_TaskQueueWithoutRegisteredWorkers(t *testing.T) {
	s := startSystem(t, nil, "")
	s.setUp(t)
	s.register("w1", registry.Setup{Queue: "orders", Format: "json"})
	s.expect(t, "doctor", command.ExitOK, "task-events")
}

func TestPreflight_UnusableQueueIsOneError(t *testing.T) {
	s := startExisting(t)
	got := taskctl(t, s.env, "preflight", "--queue=orders")
	if got.code != command.ExitUsage || got.out != "" || got.lines("queue orders") != 1 || strings.Contains(got.errOut, "do not deploy") {
		t.Errorf("%+v", got)
	}
}

func TestSmoke_SessionQueueNamesTheFlag(t *testing.T) {
	s := startExisting(t)
	s.register("w1", registry.Setup{Queue: "ordered", Format: "json", Key: ".body.id", Types: []string{"ship"}})
	s.expect(t, `smoke --subject ship --message {"id":1}`, command.ExitUsage, "ordered & sessions", "--session")
}

func TestSmoke_FindsTheClaimFromBeforeTypeFrom(t *testing.T) {
	s := startExisting(t)
	ship := &countedShip{}
	stop := startShipping(t, s, "w1", ship, func(c *workersvc.Config) { c.Queue = "orders" })
	s.expect(t, `smoke --subject ship --message {"id":200}`, command.ExitOK, "ship & completed")
	stop()
	s.expect(t, "accept --queue=orders --type-from=none --reason=r", command.ExitOK, "accepted & ship")
	startShipping(t, s, "w2", ship, func(c *workersvc.Config) { c.Queue, c.Type, c.TypeFrom = "orders", "ship", "none" })
	for _, body := range []string{`{"id":200}`, `{"id":200,"other":true}`} {
		s.expect(t, "smoke --timeout 5s --subject ship --message "+body, command.ExitUsage, "claim", "taskctl find")
	}
	s.expect(t, `smoke --subject ship --message {"id":201}`, command.ExitOK, "ship & completed")
	if n := ship.calls.Load(); n != 2 {
		t.Errorf("the handler had %d calls, want 2", n)
	}
}

func TestSmoke_AdviceAfterALostAcknowledgementCannotRepeatTheEffect(t *testing.T) {
	s := startExisting(t)
	ship := &countedShip{}
	startShipping(t, s, "w1", ship, func(c *workersvc.Config) { c.Queue, c.Key = "orders", ".messageId" })
	rule := s.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send"}, When: "after", Do: "silence"})
	got := taskctl(t, s.env, "smoke", "--timeout=2s", "--subject=ship", `--message={"id":1}`)
	id := regexp.MustCompile(`--message-id="(.+?)"`).FindStringSubmatch(got.errOut)
	if got.code != command.ExitUnreachable || id == nil {
		t.Fatalf("%+v", got)
	}
	s.Disarm(rule)
	for start := time.Now(); ship.calls.Load() == 0 && time.Since(start) < time.Minute; {
		time.Sleep(20 * time.Millisecond)
	}
	s.expect(t, `smoke --subject=ship --message={"id":1} --message-id=`+id[1], command.ExitUsage, "claim", "taskctl find KEY")
}

func TestChecks_NameThrottling(t *testing.T) {
	for line, rule := range map[string]control.Rule{
		"workers": {Match: control.Match{Service: "cosmos", Entity: "claims"}, Do: "answer", Status: 429, RetryAfter: control.Duration(time.Millisecond)},
		"smoke":   {Match: control.Match{Service: "servicebus", Operation: "peek"}, Do: "answer", Status: 503, Condition: "com.microsoft:server-busy"},
		"doctor":  {Match: control.Match{Service: "servicebus", Operation: "admin-read"}, Do: "answer", Status: 429, RetryAfter: control.Duration(time.Millisecond)},
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			s := startExisting(t)
			s.register("w1", registry.Setup{Queue: "orders", Format: "json", Key: ".body.id", Types: []string{"ship"}})
			s.Arm(rule)
			if got := taskctl(t, s.env, line); got.code == command.ExitOK || !got.names("throttled") {
				t.Errorf("%+v", got)
			}
		})
	}
}

// startShipping starts a worker, and waits until it has registered.
func startShipping(t *testing.T, s *system, id string, ship *countedShip, configure func(*workersvc.Config)) (stop func()) {
	t.Helper()
	_, stop = services.StartWorker(s.Fixture, id, func(c *workersvc.Config, _ *process.Deps) {
		c.Format, c.Key, c.HandlersFile, c.Handlers = "json", ".body.id", "", []*handler.Handler{ship.handler()}
		configure(c)
	})
	s.await(t, "doctor", id+" & live")
	return stop
}

// countedShip counts its calls, and rejects the order "bad".
type countedShip struct{ calls atomic.Int32 }

func (h *countedShip) handler() *handler.Handler {
	return &handler.Handler{Type: "ship", Steps: []handler.Step{{Call: h.call}}}
}

func (h *countedShip) call(_ context.Context, c handler.Call) handler.Outcome {
	h.calls.Add(1)
	if strings.Contains(string(c.Payload), "bad") {
		return handler.Outcome{Kind: handler.NotApplied, Report: handler.Report{Description: "no such address"}}
	}
	return handler.Outcome{Kind: handler.Applied}
}

func TestSmoke_SendsPropertiesAndCorrelationID(t *testing.T) {
	t.Parallel()
	s, ship := startExisting(t), &countedShip{}
	defer startShipping(t, s, "w1", ship, func(c *workersvc.Config) { c.Queue, c.Key, c.TypeFrom = "orders", ".correlationId", ".properties.kind" })()
	const smoke = "smoke --message {} --correlation-id 7"
	s.expect(t, smoke, command.ExitUsage, "--property")
	s.expect(t, smoke+" --property kind", command.ExitUsage, "NAME=TEXT")
	s.expect(t, smoke+" --property kind=ship --property shop=north", command.ExitOK, `ship & completed & "7"`)
	if calls := ship.calls.Load(); calls != 1 {
		t.Errorf("%d calls, want 1", calls)
	}
}

func TestSmoke_ExistingSubscription(t *testing.T) {
	s := startExisting(t)
	s.expect(t, "smoke --queue orders --message {}", command.ExitFailed, "orders & registered")
	ship := &countedShip{}
	stop := startShipping(t, s, "w1", ship, func(c *workersvc.Config) { c.Topic, c.Subscription, c.RetryQueue = "sales", "shipping", "retry" })
	s.expect(t, "smoke", command.ExitOK, "w1 & live", "3 checks & 1 not checked & 0 broken")
	s.env = append(s.env, "ONEEFFECT_TASKCTL_ORCHESTRATOR_URL="+s.ListenHTTP(http.NotFoundHandler()))
	s.expect(t, "smoke", command.ExitOK, "w1 & live")
	s.env = s.env[:len(s.env)-1]
	s.expect(t, `smoke --subject ship --message {}`, command.ExitUsage, ".body.id")
	s.expect(t, `smoke --subject pack --message {"id":1}`, command.ExitUsage, "handler & pack")
	s.expect(t, `smoke --subject ship --message {"id":1}`, command.ExitOK, "ship & completed", "3 checks & 0 broken")
	s.expect(t, `smoke --subject ship --message {"id":1}`, command.ExitUsage, "claim", "taskctl find")
	s.expect(t, `smoke --subject ship --message {"id":"bad"}`, command.ExitFailed, "handler & failed")
	stop()
	s.expect(t, "smoke", command.ExitFailed, "shipping & live")

	s.register("w2", registry.Setup{Topic: "sales", Subscription: "billing", Format: "json", Key: ".body.id", Types: []string{"ship"}})
	s.expect(t, `smoke --topic sales --subscription billing --subject ship --message {"id":2}`, command.ExitUsage, "retry queue & subscriber")
	var sentTo []string
	for _, e := range s.Hub.Events(0) {
		if e.Kind == "enqueued" {
			sentTo = append(sentTo, e.Entity)
		}
	}
	if got := strings.Join(sentTo, " "); got != "retry retry" || ship.calls.Load() != 2 {
		t.Errorf("messages went to %q, and the handler had %d calls", got, ship.calls.Load())
	}
}
