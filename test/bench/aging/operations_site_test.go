package aging

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/taskctl/cli"
	"oneeffect/internal/wiring/consolesvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/measure"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// operatedSite has the queues q0, q1 and so on, on the Standard tier and with the usual latencies.
type operatedSite struct {
	*fixture.Fixture
	t     *testing.T
	table *measure.Table
	size  string // names the size in each row

	operator, workers atomic.Int64 // their requests to Cosmos DB
	effects           atomic.Int64
}

func operatedPart(name string, queues func(scale int) int, work func(s *operatedSite, scale int)) measurement {
	return backlogPart(name, func(t *testing.T, table *measure.Table, scale int) {
		o := fixture.Options{Standard: true}
		for i := range queues(scale) {
			o.ServiceBus.Namespace.Queues = append(o.ServiceBus.Namespace.Queues, broker.QueueConfig{Name: fmt.Sprint("q", i), DeadLetterExpired: true})
		}
		fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
			f.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Do: "delay", Delay: control.Duration(cosmosLatency)})
			for _, id := range []string{"worker", "operator"} {
				for _, operation := range []string{"send", "schedule", "complete", "peek"} {
					f.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: operation, Client: id}, Do: "delay", Delay: control.Duration(busLatency)})
				}
			}
			work(&operatedSite{Fixture: f, t: t, table: table}, scale)
		})
	})
}

type countingTransport struct {
	policy.Transporter
	requests *atomic.Int64
}

func (c countingTransport) Do(r *http.Request) (*http.Response, error) {
	c.requests.Add(1)
	return c.Transporter.Do(r)
}

// connect returns what the process "worker" or "operator" needs.
func (s *operatedSite) connect(id string) (process.Settings, process.Deps) {
	at := process.Defaults(id)
	deps := services.Connect(s.Fixture, &at, id)
	deps.CosmosTransport = countingTransport{deps.CosmosTransport, map[string]*atomic.Int64{"worker": &s.workers, "operator": &s.operator}[id]}
	return at, deps
}

func (s *operatedSite) newWorker(id, queue string) *oneeffect.Worker {
	at, deps := s.connect(id)
	return oneeffect.NewWorker(oneeffect.Config{
		ID: id, Queue: queue, Format: oneeffect.FormatJSON, Key: ".messageId", TypeFrom: ".subject", Concurrency: 40, Logger: deps.Log,
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	})
}

// job is a task's payload.
type job struct {
	Account string
	Do      string // a call: "reject" or "stall"; a workflow: "approve", or the duration of a sleep
}

func (s *operatedSite) call(_ context.Context, t oneeffect.Task[job]) (bool, error) {
	time.Sleep(usualCall)
	switch t.Payload.Do {
	case "reject":
		return false, oneeffect.Permanent(errors.New("rejected"))
	case "stall":
		return false, oneeffect.RetryAfter(time.Hour, nil)
	}
	s.effects.Add(1)
	return true, nil
}

func (s *operatedSite) workflow(wf *oneeffect.Workflow[job]) (bool, error) {
	if term, err := time.ParseDuration(wf.Payload.Do); err == nil {
		wf.Sleep("term", term)
	} else if _, err := oneeffect.WaitForSignal[bool](wf, wf.Payload.Do, 72*time.Hour); err != nil {
		return false, err
	}
	return oneeffect.RunStep(wf, "call", oneeffect.Idempotent(24*time.Hour), s.call)
}

// start runs a worker until it is ready. It has the handlers "call" and "change", which is ordered, and the given number of
// workflows QUEUE.0, QUEUE.1 and so on. Each workflow has a handler for each of the versions, or else one.
func (s *operatedSite) start(queue string, workflows int, versions ...oneeffect.Option) (stop func()) {
	w := s.newWorker("worker", queue)
	oneeffect.Handle(w, "call", oneeffect.Idempotent(24*time.Hour), s.call)
	oneeffect.Handle(w, "change", oneeffect.Idempotent(24*time.Hour), s.call, oneeffect.WithOrdered(func(j job) string { return j.Account }))
	for i := range workflows {
		name := fmt.Sprint(queue, ".", i)
		if len(versions) == 0 {
			oneeffect.HandleWorkflow(w, name, s.workflow)
		}
		for _, version := range versions {
			oneeffect.HandleWorkflow(w, name, s.workflow, version)
		}
	}
	stop = s.Go(w.Run)
	s.await(time.Millisecond, func() bool { return w.Ready(s.Context()) == nil })
	return stop
}

func (s *operatedSite) await(every time.Duration, done func() bool) {
	s.t.Helper()
	for began := time.Now(); !done(); time.Sleep(every) {
		if time.Since(began) > time.Hour {
			s.t.Fatalf("not done after an hour, with %d effects", s.effects.Load())
		}
	}
}

// send sends the tasks PREFIX0 to PREFIX(n-1), too slowly to be throttled.
func (s *operatedSite) send(queue, prefix string, n int, task func(i int) (taskType string, _ job)) {
	client := s.ServiceBusSDK("producer")
	sender, err := client.NewSender(queue, nil)
	s.Must(err)
	for i := range n {
		taskType, j := task(i)
		body := fmt.Appendf(nil, `{"Account":%q,"Do":%q}`, j.Account, j.Do)
		s.Must(sender.SendMessage(s.Context(), &azservicebus.Message{MessageID: new(fmt.Sprint(prefix, i)), Subject: &taskType, Body: body}, nil))
		time.Sleep(10 * time.Millisecond)
	}
	s.Must(client.Close(s.Context()))
}

// measure records the time of some work, and the requests that the counter has gained.
func (s *operatedSite) measure(name string, requests *atomic.Int64, work func()) {
	time.Sleep(2 * time.Second) // the namespace's credits return
	began, before := time.Now(), requests.Load()
	work()
	s.table.Row(s.size+": "+name+": time", "ms", measure.Goal{}, "").Add(float64(time.Since(began).Milliseconds()))
	s.table.Row(s.size+": "+name+": requests", "requests", measure.Goal{}, "").Add(float64(requests.Load() - before))
}

// taskctl measures a command, whose output must contain want.
func (s *operatedSite) taskctl(name, line, want string) {
	s.t.Helper()
	at, deps := s.connect("operator")
	env := process.Environment{"SERVICEBUS_CONNECTION_STRING=" + at.ConnectionString, "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + at.Endpoint, "COSMOS_KEY=" + at.CosmosKey}
	var out strings.Builder
	s.measure("taskctl "+name, &s.operator, func() {
		if code := cli.RunWith(s.Context(), strings.Fields(line), env, deps, &out, &out); code != 0 || !strings.Contains(out.String(), want) {
			s.t.Errorf("%s: got exit %d, want 0 and %q:\n%.6000s", line, code, want, &out)
		}
	})
}

// viewer has a page open in a console that has had no other viewer.
type viewer struct {
	*operatedSite
	load func() string
	page string // as last loaded
}

func (s *operatedSite) view(path string, work func(*viewer)) {
	at, deps := s.connect("operator")
	conns, err := at.Open(deps, nil)
	s.Must(err)
	defer func() { s.Must(conns.Close(s.Context(), time.Minute)) }()
	server, err := (&consolesvc.Queues{Connections: conns, Registered: true, StoreLimit: time.Minute, Log: deps.Log}).Dashboard()
	s.Must(err)
	defer s.Go(server.Run)()
	work(&viewer{operatedSite: s, load: func() string {
		page := httptest.NewRecorder()
		if server.Handler().ServeHTTP(page, httptest.NewRequestWithContext(s.Context(), http.MethodGet, path, nil)); page.Code != http.StatusOK {
			s.t.Fatalf("%s: got %d:\n%.6000s", path, page.Code, page.Body)
		}
		return page.Body.String()
	}})
}

// counting is in a page that has a reading under way.
const counting = `data-refresh="2000"`

// reloadWhile measures the loads of the page, which it repeats as often as a browser does.
func (v *viewer) reloadWhile(name string, more func() bool) {
	v.measure("console, "+name, &v.operator, func() {
		v.await(0, func() bool {
			if v.page = v.load(); !more() {
				return true
			}
			if time.Sleep(2 * time.Second); !v.shows(counting) {
				time.Sleep(8 * time.Second)
			}
			return false
		})
	})
}

func (v *viewer) shows(text string) bool { return strings.Contains(v.page, text) }

// page measures a page until it has all its figures. It must then contain want.
func (s *operatedSite) page(name, path, want string) {
	s.view(path, func(v *viewer) {
		if v.reloadWhile(name, func() bool { return v.shows(counting) }); !v.shows(want) {
			s.t.Errorf("%s lacks %q:\n%.6000s", path, want, v.page)
		}
	})
}
