package sql_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/emulator/inprocess"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/sqltx"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
	"oneeffect/test/support/generated"
)

// This file generates the table of features by source. It is in this module because some features need a SQL driver.

// source is where a worker's messages come from.
type source struct {
	column, name               string // sources that share a column must have the same features
	queue, subscription, retry string // all are empty for the orchestrator
	cause                      string // a pattern that each refusal must match; empty if the source has every feature
}

var sources = []source{
	{column: "Queue", name: "queue", queue: "in"},
	{column: "Subscription with a retry queue", name: "retry-queue", subscription: "plain", retry: "retry"},
	{column: "Subscription without one", name: "subscription", subscription: "plain", cause: "retry.queue"},
	{column: "Sessions", name: "session-queue", queue: "ordered", cause: "session"},
	{column: "Sessions", name: "session-subscription", subscription: "ordered", retry: "retry", cause: "session"},
	{column: "Orchestrator", name: "orchestrator", cause: "orchestrator's task|task queue"},
}

// feature is a row of the table.
type feature struct {
	name, refusal string
	// use fails the test unless the feature has its effect, or the product refuses it. It returns the refusal.
	use   func(*trial) error
	calls string // the calls that the handlers record if the feature works; a refused one must make none
}

var features = []feature{
	{"Exclusive keys", "The worker exits at start", useKey(oneeffect.WithExclusive), "a b"},
	{"Ordered keys", "The worker exits at start", useKey(oneeffect.WithOrdered), "a b"},
	{"Schedules", "The worker exits at start", useSchedule, "tick"},
	{"`Start`", "It returns an error", useStart, "a"},
	{"Starts of `sqltx`", "It returns an error, or its row is rejected", useStoredStart, "a"},
	{"Children", "The parent fails as `WorkflowStopped`", useChildren, "child"},
	{"Waits over an hour", "The task fails as `WorkflowStopped`", useLongWait, "a"},
	{"Signals", "", useSignal, "yes"},
	{"Search by label", "`List` returns an error", useLabelSearch, ""},
	{"`EraseAll`", "It returns an error", useEraseAll, ""},
	{"Steps of `sqltx`", "", useSQLStep, "a"},
	{"`TryStep`", "", useTryStep, "a unknown"},
	{"Progress", "", useProgress, `"half"`},
}

func TestFeatures_PageHasWhatEachSourceDoes(t *testing.T) {
	works := make([][]string, len(features))
	t.Run("cells", func(t *testing.T) {
		for i, f := range features {
			works[i] = make([]string, len(sources))
			for j, s := range sources {
				t.Run(f.name+"/"+s.name, func(t *testing.T) {
					t.Parallel()
					fixture.InVirtualTime(t, func(t *testing.T) { works[i][j] = f.try(t, s) })
				})
			}
		}
	})
	if t.Failed() {
		return
	}
	var titles []string
	for _, s := range sources {
		titles = append(titles, s.column)
	}
	header := byColumn(t, "Feature", titles, "A refusal")
	table := header + strings.Repeat("|---", strings.Count(header, "|")-1) + "|\n"
	for i, f := range features {
		table += byColumn(t, f.name, works[i], f.refusal)
	}
	generated.Check(t, "../../docs/reference/features.md", "sources", "go -C test/sql test -run TestFeatures", table)
}

// byColumn returns a row of the table, given a cell for each source.
func byColumn(t *testing.T, first string, cells []string, last string) string {
	row := "| " + first
	for i, cell := range cells {
		switch {
		case cell == "":
			t.Skip("-run has left out cells, so the table is incomplete")
		case i == 0 || sources[i].column != sources[i-1].column:
			row += " | " + cell
		case cell != cells[i-1]:
			t.Fatalf("%s: %s and %s differ, and need a column each", first, sources[i-1].name, sources[i].name)
		}
	}
	return row + " | " + last + " |\n"
}

// try returns the feature's cell for a source.
func (f feature) try(t *testing.T, s source) string {
	p := newTrial(t, s)
	err := f.use(p)
	if err == nil {
		p.want(f.calls, 0)
		return "yes"
	}
	if s.cause == "" || f.refusal == "" || !regexp.MustCompile(s.cause).MatchString(err.Error()) {
		t.Fatalf("the error is no refusal that names %q: %v", s.cause, err)
	}
	p.pass(5 * time.Second)
	p.want("", p.rows("error is not null"))
	return "no"
}

// trial is one use of a feature on a source.
type trial struct {
	*depot
	from         source
	orchestrator *client.Client // nil on an existing queue or subscription
	worker       *oneeffect.Worker
	db           *sqltx.DB
	stop         func()
}

func newTrial(t *testing.T, s source) *trial {
	var o fixture.Options
	o.ServiceBus.Namespace = broker.Config{
		Queues: []broker.QueueConfig{{Name: "in"}, {Name: "retry"}, {Name: "ordered", RequiresSession: true}, {Name: "tasks", DetectDuplicates: true, DuplicateWindow: 5 * time.Minute}},
		Topics: []broker.TopicConfig{
			{Name: "shop", Subscriptions: []broker.SubscriptionConfig{{Name: "plain"}, {Name: "ordered", RequiresSession: true}}},
			{Name: "task-events", Subscriptions: []broker.SubscriptionConfig{{Name: "orchestrator"}}},
		},
	}
	p := &trial{depot: &depot{t: t, d: sqlite, pool: sqlite.open(t)}, from: s}
	p.Fixture = fixture.New(t, o)
	if s.queue == "" && s.subscription == "" {
		service, _ := services.StartOrchestrator(p.Fixture, "orchestrator", func(*orchestratorsvc.Config, *process.Deps) {})
		var err error
		p.orchestrator, err = client.New("http://localhost", client.Options{Transport: inprocess.Transport(service.Handler())})
		p.Must(err)
	}
	return p
}

// run starts a worker with the handlers that register declares. It returns the error with which that exits at start.
func (p *trial) run(register func(*oneeffect.Worker)) error {
	p.worker = p.bare("worker", func(c *oneeffect.Config) {
		c.Queue, c.Subscription, c.RetryQueue = p.from.queue, p.from.subscription, p.from.retry
		if c.Subscription != "" {
			c.Topic = "shop"
		}
		if p.orchestrator != nil {
			c.Format, c.Key = "", ""
		}
	})
	register(p.worker)
	exit, w := make(chan error, 1), p.worker
	p.stop = p.Go(func(ctx context.Context) error {
		exit <- w.Run(ctx)
		return nil
	})
	p.t.Cleanup(p.stop) // before the pool is closed
	p.pass(2 * time.Second)
	if len(exit) > 0 {
		return <-exit
	}
	return nil
}

// send sends a task of the type "job" for each key, which is also its payload.
func (p *trial) send(keys ...string) {
	for _, key := range keys {
		body := json.RawMessage(`"` + key + `"`)
		if p.orchestrator != nil {
			_, err := p.orchestrator.Submit(p.Context(), client.Submission{ExecutionID: key, Type: "job", Payload: body})
			p.Must(err)
			continue
		}
		entity, bus := p.from.queue, p.ServiceBusSDK("shop")
		if entity == "" {
			entity = "shop"
		}
		m := &azservicebus.Message{MessageID: &key, Subject: new("job"), Body: body}
		if p.from.queue == "ordered" || p.from.subscription == "ordered" {
			m.SessionID = &key
		}
		sender, err := bus.NewSender(entity, nil)
		p.Must(err)
		p.Must(errors.Join(sender.SendMessage(p.Context(), m, nil), bus.Close(p.Context())))
	}
	p.pass(10 * time.Second)
}

var jobA = oneeffect.Ref{Key: "a", MessageType: "job"}

// inspect returns the progress of the task "a", and its failure if it has stopped as WorkflowStopped.
func (p *trial) inspect() (progress string, stopped error) {
	var failure oneeffect.TaskFailure
	if p.orchestrator != nil {
		e, err := p.orchestrator.Get(p.Context(), "a")
		p.Must(err)
		progress, failure.Reason, failure.Description = string(e.Progress), e.Failure.Reason, e.Failure.Description
	} else {
		info, err := p.worker.Get(p.Context(), jobA)
		p.Must(err)
		if progress = string(info.Progress); info.Failure != nil {
			failure = *info.Failure
		}
	}
	if failure.Reason == "WorkflowStopped" {
		stopped = errors.New(failure.Description)
	}
	return progress, stopped
}

type flow = oneeffect.Workflow[string]

// runFlow sends the task "a" to a workflow, and returns the failure that has stopped it, if any.
func (p *trial) runFlow(fn func(*flow) (string, error), opts ...oneeffect.Option) error {
	p.Must(p.run(func(w *oneeffect.Worker) {
		p.db = sqltx.New(w, p.pool, sqltx.SQLite)
		p.handle(w, "child")
		oneeffect.HandleWorkflow(w, "job", fn, opts...)
	}))
	p.send("a")
	_, stopped := p.inspect()
	return stopped
}

func (p *trial) step(wf *flow, call string) (string, error) {
	return oneeffect.RunStep(wf, "record", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[string]) (string, error) { return p.record(call) })
}

func useKey(option func(func(string) string) oneeffect.Option) func(*trial) error {
	return func(p *trial) error {
		account := make(chan struct{}, 1)
		err := p.run(func(w *oneeffect.Worker) {
			oneeffect.Handle(w, "job", oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[string]) (string, error) {
				select {
				case account <- struct{}{}:
					defer func() { <-account }()
				default:
					return p.record("overlap")
				}
				time.Sleep(2 * time.Second)
				return p.record(t.Payload)
			}, option(func(string) string { return "account" }))
		})
		p.send("a", "b")
		return err
	}
}

func useSchedule(p *trial) error {
	err := p.run(func(w *oneeffect.Worker) {
		oneeffect.Handle(w, "job", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[oneeffect.Occurrence]) (string, error) {
			return p.record("tick")
		}, oneeffect.WithSchedule("* * * * *", "", oneeffect.MissedAll))
	})
	p.pass(70 * time.Second)
	return err
}

var startOfA = oneeffect.Start{Type: "job", Key: "a", Payload: "a"}

func useStart(p *trial) error {
	p.Must(p.run(func(w *oneeffect.Worker) { p.handle(w, "job") }))
	_, err := p.worker.Start(p.Context(), startOfA)
	p.pass(5 * time.Second)
	return err
}

func useStoredStart(p *trial) (err error) {
	p.Must(p.run(func(w *oneeffect.Worker) {
		p.db = sqltx.New(w, p.pool, sqltx.SQLite)
		p.handle(w, "job")
	}))
	p.commit(p.pool, func(tx *sql.Tx) error {
		err = p.db.Start(p.Context(), tx, startOfA)
		return nil
	})
	if p.pass(5 * time.Second); p.rows("true") > 0 {
		var refusal string
		p.Must(p.pool.QueryRowContext(p.Context(), "select error from oneeffect_outbox").Scan(&refusal))
		return errors.New(refusal)
	}
	return err
}

func useChildren(p *trial) error {
	return p.runFlow(func(wf *flow) (string, error) {
		return "", oneeffect.RunChildren[string](wf, "all", []oneeffect.Child{{Name: "1", Type: "child", Payload: "child"}})[0].Err
	})
}

func useLongWait(p *trial) error {
	nap := func(wf *flow) (string, error) {
		wf.Sleep("nap", 61*time.Minute)
		return p.step(wf, wf.Payload)
	}
	if err := p.runFlow(nap); err != nil {
		return err
	}
	p.stop() // an hour without a worker takes less real time
	p.want("", 0)
	p.pass(62 * time.Minute)
	return p.run(func(w *oneeffect.Worker) { oneeffect.HandleWorkflow(w, "job", nap) })
}

func useSignal(p *trial) (err error) {
	p.Must(p.runFlow(func(wf *flow) (string, error) {
		answer, err := oneeffect.WaitForSignal[string](wf, "answer", 10*time.Minute)
		if err != nil {
			return "", err
		}
		return p.step(wf, answer)
	}))
	if p.orchestrator != nil {
		_, err = p.orchestrator.Signal(p.Context(), "a", client.Signal{Name: "answer", Value: "yes"})
	} else {
		err = p.worker.Signal(p.Context(), oneeffect.Signal{Key: "a", MessageType: "job", Name: "answer", Value: "yes"})
	}
	p.pass(10 * time.Second)
	return err
}

// runLabelled runs the tasks "a" and "b", and returns the label that only "a" has.
func (p *trial) runLabelled() map[string]string {
	labels := func(account string) map[string]string { return map[string]string{"account": account} }
	p.Must(p.runFlow(func(*flow) (string, error) { return "", nil }, oneeffect.WithLabels(labels)))
	p.send("b")
	return labels("a")
}

func useLabelSearch(p *trial) error {
	filter := oneeffect.TaskFilter{Labels: p.runLabelled()}
	var found []oneeffect.Ref
	for info, err := range p.worker.List(p.Context(), filter) {
		if err != nil {
			return err
		}
		found = append(found, info.Ref)
	}
	if len(found) != 1 || found[0] != jobA {
		p.t.Errorf("found %+v, want only %+v", found, jobA)
	}
	return nil
}

func useEraseAll(p *trial) error {
	label := p.runLabelled()
	erased, left, err := p.worker.EraseAll(p.Context(), label)
	if err != nil {
		return err
	}
	if info, err := p.worker.Get(p.Context(), jobA); erased != 1 || len(left) > 0 || !info.Erased {
		p.t.Errorf("erased %d and left %+v; the task is %+v, %v", erased, left, info, err)
	}
	return nil
}

func useSQLStep(p *trial) error {
	exec(p.t, p.pool, "create table jobs (name text)")
	err := p.runFlow(func(wf *flow) (string, error) {
		return sqltx.RunStep(wf, p.db, "save", func(ctx context.Context, tx *sql.Tx, t oneeffect.Task[string]) (string, error) {
			if _, err := tx.ExecContext(ctx, "insert into jobs values ($1)", t.Payload); err != nil {
				return "", err
			}
			return p.record(t.Payload)
		})
	})
	if rows := queryInt(p.t, p.pool, "select count(*) from jobs"); rows != 1 {
		p.t.Errorf("%d rows, want 1", rows)
	}
	return err
}

func useTryStep(p *trial) error {
	return p.runFlow(func(wf *flow) (string, error) {
		return p.step(wf, string(oneeffect.TryStep(wf, "text", func(_ context.Context, t oneeffect.Task[string]) error {
			_, _ = p.record(t.Payload)
			return errors.New("no response")
		})))
	})
}

func useProgress(p *trial) error {
	p.Must(p.runFlow(func(wf *flow) (string, error) {
		wf.SetProgress("half")
		wf.Sleep("nap", time.Minute)
		return "", nil
	}))
	progress, _ := p.inspect()
	_, err := p.record(progress)
	return err
}
