package preflight_test

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"net/http"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus/admin"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/emulator/control"
	"oneeffect/emulator/inprocess"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/outbox"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// probedKinds runs the probes, and returns the kinds of request that they sent. It omits cleanup requests, because
// the probes ignore their responses.
func probedKinds(t *testing.T) map[string]string {
	var probed kinds
	inWorld(t, func(_ *testing.T, w *world) {
		store, bus := &w.options.Store, &w.options.Broker
		bus.NewConn, bus.Management = probed.dial(bus.NewConn), probed.management(bus.Management)
		direct, recorded := store.Transport, probed.cosmos(store.Transport)
		store.Transport = transportFunc(func(r *http.Request) (*http.Response, error) {
			// Do not record cleanup requests. Recognise them by their timeout of ten seconds; a probe's timeout is a
			// minute.
			if deadline, ok := r.Context().Deadline(); ok && time.Until(deadline) <= 10*time.Second {
				return direct.Do(r)
			}
			return recorded.Do(r)
		})
		w.run()
	})
	return probed.seen
}

// Invariant preflight/F5: every kind of request that the services and the operator's tools make is probed.
func TestProbes_CoverTheRequestsOfAWorkload(t *testing.T) {
	var made kinds
	namespace := fixture.Deployed(t)
	namespace.Namespace.Queues = append(namespace.Namespace.Queues,
		broker.QueueConfig{Name: "orders"}, broker.QueueConfig{Name: "ordered", RequiresSession: true}, broker.QueueConfig{Name: "shipments"})
	fixture.Run(t, fixture.Options{ServiceBus: namespace}, func(t *testing.T, f *fixture.Fixture) {
		w := workload{f, t, &made}
		w.orchestrate()
		w.consume("orders")
		w.consume("ordered")
		w.commit()
		time.Sleep(21 * time.Minute) // lets the relays, the sweeps and the reconciler run
		w.operate()
	})
	for _, kind := range []string{ // checks that the workload still makes these kinds of request
		"patch: condition with c._etag", "patch: condition with IS_NULL", "batch Patch: condition with WHERE", "batch Replace: If-Match", "batch Delete",
		"batch: content in the response", "patch: If-Match on a missing item", "query across partitions with scans",
		"query across partitions: ARRAY_CONTAINS", "GET /dbs/*/colls/*/docs: A-Im",
		"com.microsoft:renew-session-lock", "com.microsoft:renew-lock", "com.microsoft:update-disposition: abandoned", "send: x-opt-scheduled-enqueue-time",
	} {
		if _, ok := made.seen[kind]; !ok {
			t.Errorf("the workload made no request of the kind %q", kind)
		}
	}
	probed := probedKinds(t)
	for _, kind := range slices.Sorted(maps.Keys(made.seen)) {
		if _, ok := probed[kind]; !ok {
			t.Errorf("no probe makes a request of the kind %q: %s", kind, made.seen[kind])
		}
	}
	t.Logf("%d kinds of request", len(made.seen))
}

// This test scans the source code, so it also finds a new query or SDK call that no test run executes.
// Invariant preflight/F5: every kind of request that the services and the operator's tools make is probed.
func TestProbes_CoverTheRequestsInTheSource(t *testing.T) {
	probed := map[string]bool{}
	for kind := range probedKinds(t) {
		probed[kind[strings.LastIndex(kind, " ")+1:]] = true
	}
	sql := regexp.MustCompile(`^SELECT |FROM c\b|(^|[ (])c\.\w+ [=<>!]|^ (AND|OR) |[A-Z_]{4}\(`)
	keyword := regexp.MustCompile(`^[A-Z]\w+$|^c\._`)
	calls, literals := parseSource(t, "../cosmos", "../outgoing", "../servicebus", "../servicebus/safesdk", "../../../outbox")
	for literal, at := range literals {
		for _, construct := range constructs(literal) {
			if sql.MatchString(literal) && keyword.MatchString(construct) && !probed[construct] {
				t.Errorf("%s: no probe uses %s", at, construct)
			}
		}
	}

	called, _ := parseSource(t, ".")
	others := []string{
		"CreateDatabase", "NewDatabase", "CreateContainer", // only for setup
		"CreateQueue", "CreateTopic", "CreateSubscription", "GetQueue", "GetTopic", "GetSubscription", // probed through servicebus.Manager
		// Each method on the next line sends the same request as another SDK method that a probe calls.
		"AcceptNextSessionForQueue", "AcceptSessionForQueue", "SendAMQPAnnotatedMessage",
		"Delete", "Replace", "ID", "Endpoint", "LockedUntil", // these send no request, or only share a name with an SDK method
	}
	for _, sdk := range []reflect.Type{
		reflect.TypeFor[*azcosmos.Client](), reflect.TypeFor[*azcosmos.DatabaseClient](), reflect.TypeFor[*azcosmos.ContainerClient](),
		reflect.TypeFor[*azcosmos.TransactionalBatch](), reflect.TypeFor[*azcosmos.PatchOperations](), reflect.TypeFor[*admin.Client](),
		reflect.TypeFor[*azservicebus.Client](), reflect.TypeFor[*azservicebus.Sender](), reflect.TypeFor[*azservicebus.SessionReceiver](), reflect.TypeFor[*azservicebus.Receiver](),
	} {
		for method := range sdk.Methods() {
			if at := calls[method.Name]; at != "" && called[method.Name] == "" && !slices.Contains(others, method.Name) {
				t.Errorf("%s: no probe calls %s of %v", at, method.Name, sdk)
			}
		}
	}
}

// parseSource returns the selector names (Name in x.Name) and the string literals in the Go files of dirs. Each maps
// to its position in the source.
func parseSource(t *testing.T, dirs ...string) (selected, literals map[string]string) {
	selected, literals = map[string]string{}, map[string]string{}
	positions := token.NewFileSet()
	for _, dir := range dirs {
		names, _ := filepath.Glob(dir + "/*.go") // the pattern is valid
		if len(names) == 0 {
			t.Fatalf("%s has no source", dir)
		}
		for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
			file, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				switch n := node.(type) {
				case *ast.SelectorExpr:
					selected[n.Sel.Name] = positions.Position(n.Pos()).String()
				case *ast.BasicLit:
					if text, err := strconv.Unquote(n.Value); err == nil {
						literals[text] = positions.Position(n.Pos()).String()
					}
				}
			}
		}
	}
	return selected, literals
}

// workload runs the product, and records its requests.
type workload struct {
	*fixture.Fixture
	t    *testing.T
	made *kinds
}

func (w workload) tap(deps *process.Deps) {
	deps.Dial, deps.CosmosTransport = w.made.dial(deps.Dial), w.made.cosmos(deps.CosmosTransport)
}

func (w workload) newWorker(id string, cfg oneeffect.Config) *oneeffect.Worker {
	var at process.Settings
	deps := services.Connect(w.Fixture, &at, id)
	w.tap(&deps)
	cfg.ID, cfg.ServiceBusConnectionString, cfg.CosmosEndpoint, cfg.CosmosKey = id, at.ConnectionString, at.Endpoint, at.CosmosKey
	cfg.ServiceBusDialer, cfg.CosmosTransport, cfg.Logger = deps.Dial, deps.CosmosTransport, deps.Log
	return oneeffect.NewWorker(cfg)
}

// perform is a handler that fails, retries, runs slowly or succeeds, depending on its payload.
func perform(_ context.Context, task oneeffect.Task[string]) (string, error) {
	switch {
	case task.Payload == "fail":
		return "", oneeffect.Permanent(errors.New("rejected"))
	case task.Payload == "retry" && task.Attempt == 1:
		return "", errors.New("timed out")
	case task.Payload == "slow":
		time.Sleep(50 * time.Second) // long enough for the message's lock to be renewed
	}
	return "done", nil
}

func (w workload) orchestrate() {
	ctx := w.Context()
	worker := w.newWorker("worker", oneeffect.Config{})
	oneeffect.Handle(worker, "task", oneeffect.Idempotent(30*24*time.Hour), perform)
	oneeffect.HandleWorkflow(worker, "workflow", func(wf *oneeffect.Workflow[string]) (string, error) {
		wf.Sleep("timer", time.Minute)
		if err := wf.Send("ship", "shipments", &azservicebus.Message{}); err != nil {
			return "", err
		}
		return oneeffect.WaitForSignal[string](wf, "approval", 60*24*time.Hour)
	})
	w.Go(worker.Run)
	service, _ := services.StartOrchestrator(w.Fixture, "orchestrator", func(_ *orchestratorsvc.Config, deps *process.Deps) { w.tap(deps) })
	transport := inprocess.Transport(service.Handler())
	w.OnClose(transport.Close)
	api, err := client.New("http://localhost", client.Options{Transport: transport})
	w.Must(err)
	must := func(_ client.Execution, err error) { w.t.Helper(); w.Must(err) }
	submit := func(id, taskType, payload string) {
		must(api.Submit(ctx, client.Submission{ExecutionID: id, IdempotencyKey: id, Type: taskType, Payload: []byte(strconv.Quote(payload))}))
	}
	time.Sleep(time.Second)

	outage := w.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send", Client: "orchestrator"}, Do: "answer", Condition: "com.microsoft:entity-disabled"})
	submit("unsent", "task", "")
	time.Sleep(time.Minute)
	w.Disarm(outage)
	time.Sleep(time.Minute)
	for _, payload := range []string{"plain", "fail", "retry"} {
		submit(payload, "task", payload)
	}
	submit("large", "task", strings.Repeat("x", 20<<10))
	submit("signalled", "workflow", "")
	submit("cancelled", "workflow", "")
	must(api.Submit(ctx, client.Submission{ExecutionID: "fan-out", Tasks: slices.Repeat([]client.Task{{Type: "task", Payload: []byte(`""`)}}, execution.GroupSize+1)}))
	time.Sleep(25 * time.Minute)

	// Make Cosmos DB reject requests such as conditional patches, so that their simpler fallbacks are recorded too.
	w.RejectForms(http.StatusBadRequest)
	_, err = api.Signal(ctx, "signalled", client.Signal{Name: "approval", Value: "yes"})
	w.Must(err)
	must(api.Cancel(ctx, "cancelled", "test"))
	must(api.Replay(ctx, "fail", client.ReplayOptions{Reason: "test", NewKey: true, Payload: []byte(`"repaired"`)}))
	_, err = api.PauseEarly(ctx, "other", "test")
	w.Must(err)
	_, err = api.Timeline(ctx, "fan-out")
	w.Must(err)
	for _, o := range []client.ListOptions{{}, {Status: "COMPLETED", Type: "task"}, {Key: "plain"}} {
		for _, err := range api.List(ctx, o) {
			w.Must(err)
		}
	}
	if _, err := api.Get(ctx, "missing"); !errors.Is(err, client.ErrNotFound) {
		w.t.Errorf("get a missing execution: %v", err)
	}
	time.Sleep(time.Minute)
	for _, id := range []string{"unsent", "fail", "fan-out", "signalled"} {
		if e, err := api.Get(ctx, id); err != nil || e.Status != "COMPLETED" {
			w.t.Errorf("execution %s is %s: %v", id, e.Status, err)
		}
	}
}

// consume runs a handler and a projection on an existing queue.
func (w workload) consume(queue string) {
	worker := w.newWorker(queue, oneeffect.Config{Queue: queue, Format: oneeffect.FormatJSON, Key: ".messageId"})
	oneeffect.Handle(worker, "task", oneeffect.Idempotent(30*24*time.Hour), perform, oneeffect.WithTimeout(time.Minute))
	oneeffect.ProjectAndSend(worker, oneeffect.Projection[string]{
		Type: "event", Container: "inventory", PartitionKeyPath: "/sku", PartitionKey: func(string) string { return queue }, EventKey: func(e string) string { return e },
	}, func(n int, _ string) (int, []oneeffect.Outgoing, error) {
		return n + 1, []oneeffect.Outgoing{{Entity: "shipments", Message: &azservicebus.Message{}}}, nil
	})
	w.Go(worker.Run)
	sender, err := w.ServiceBusSDK("producer").NewSender(queue, nil)
	w.Must(err)
	for _, m := range [][2]string{{"task", "fail"}, {"task", "retry"}, {"task", "slow"}, {"event", "1"}, {"event", "2"}, {"event", "2"}, {"unknown", "3"}} {
		w.Must(sender.SendMessage(w.Context(), &azservicebus.Message{MessageID: &m[1], Subject: &m[0], SessionID: &queue, Body: []byte(strconv.Quote(m[1]))}, nil))
	}
}

// commit writes batches with package outbox. One entry cannot be sent, so it stays for the relay.
func (w workload) commit() {
	db := w.open().Cosmos
	items, err := db.Webhooks().Container(w.Context())
	w.Must(err)
	bus, err := azservicebus.NewClientFromConnectionString(fixture.ConnectionString, &azservicebus.ClientOptions{
		NewWebSocketConn: servicebus.Options{NewConn: w.made.dial(w.Dial)}.OpenConn,
	})
	w.Must(err)
	w.CloseClient(bus)
	box := outbox.New(items, bus, outbox.Options{Logger: w.Log.Logger(0)})
	w.Go(box.Run)
	var increment azcosmos.PatchOperations
	increment.AppendIncrement("/n", 1)
	// The queue "ordered" rejects a message without a session ID, so the second batch leaves an entry for the relay.
	for _, entities := range [][]string{{"shipments", "shipments"}, {"ordered"}} {
		b := box.NewBatch("customer")
		b.UpsertItem([]byte(`{"id":"1","resource":"customer","n":0}`), nil)
		b.PatchItem("1", increment, nil)
		for _, entity := range entities {
			b.Send(entity, &azservicebus.Message{})
		}
		w.Must(b.Commit(w.Context()))
	}
}

func (w workload) open() process.Connections {
	s := process.Defaults("taskctl")
	deps := services.Connect(w.Fixture, &s, "taskctl")
	w.tap(&deps)
	conns, err := s.Open(deps, nil)
	w.Must(err)
	w.OnClose(conns.Cosmos.Close)
	w.CloseClient(conns.ServiceBus)
	return conns
}

// operate makes the calls of taskctl's searches and dead-letter tools.
func (w workload) operate() {
	ctx, conns := w.Context(), w.open()
	db := conns.Cosmos
	_, err := db.Claims().CreatedBy(ctx, []string{"fail"})
	w.Must(err)
	_, err = db.Finder().Receipts(ctx, "inventory", []string{"1", "2"}, 10)
	w.Must(err)
	_, _, err = db.Executions().Older(ctx, time.Now(), execution.Filter{Since: time.Unix(0, 0), Types: []string{"a", "b"}, ExceptTypes: []string{"c"}, DueBy: time.Now()}, "", 1)
	w.Must(err)
	bus, err := servicebus.Dial(servicebus.Options{ConnectionString: fixture.ConnectionString, NewConn: w.made.dial(w.Dial), Management: w.made.management(w.Management())})
	w.Must(err)
	w.CloseClient(bus)
	for _, entity := range []string{"task-events/subscriptions/orchestrator", "orders"} {
		_, err = bus.Oldest(ctx, entity)
		w.Must(err)
		_, err = bus.FindDeadLetters(ctx, entity, "")
		w.Must(err)
	}
	letters := bus.DeadLetters("orders")
	found, err := letters.Browse(ctx, 0, 10)
	if w.Must(err); len(found) != 2 {
		w.t.Fatalf("%d dead letters, want 2", len(found))
	}
	w.Must(bus.Resubmit(ctx, "orders", found[1]))
	_, err = letters.Remove(ctx, []delivery.Ref{found[1].Ref()})
	w.Must(err)
}
