package oneeffecttest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

// Scenario describes the worker and its input, which [CrashTest] runs again for each injected fault.
type Scenario struct {
	// These fields are as in [Options].
	Register            func(*oneeffect.Worker)
	Config              oneeffect.Config
	Downstream          http.Handler
	Timeout             time.Duration
	RequiresSession     *bool
	SessionDestinations []string
	ServiceBusTier      string
	MaxMessage          int

	// Deploy and DeployYAML describe the next deployment, in place of Register and Config.HandlersYAML. It must have
	// the changed handlers, and those that they replace as [oneeffect.Previous]. If either is set, the test also replaces
	// the worker with that deployment at every operation after the tasks have started, and they must end as without it.
	Deploy     func(*oneeffect.Worker)
	DeployYAML []byte

	// Type and Payload describe one task. On an existing queue, [oneeffect.Worker.Start] starts it, with Type as its
	// message type. Otherwise it is submitted as an execution. The handlers' schedules never run in a crash test.
	Type    string
	Payload any
	// Signals are sent in order, each once, when the workflow waits for a signal of that name. If the workflow would
	// otherwise continue for ever, the last signal must end it.
	Signals []Signal
	// Messages are sent instead of that task, to a standalone worker or a projection.
	Messages []Message
	// Ordered states that each of the Messages is sent only after the previous one was handled, so
	// that none is reordered. If sessions guarantee the order, set Message.SessionID instead. A workflow is
	// handled to its end, so use Message.During for a message that arrives while it waits.
	Ordered bool

	// SecondPayload with Type, or SecondMessages with Messages, describes a second task. It runs after the first,
	// against the same downstream. Make it as similar to the first as two real tasks can be. It must have an effect
	// of its own, and its lookups must not find the first task's effect.
	SecondPayload  any
	SecondMessages []Message
	// SharedKey states that the handler derives its key from the payload on purpose, so that
	// two tasks with equal payloads have one effect.
	SharedKey bool
	// SkipStatuses lists the HTTP statuses not to inject, because the real API never sends them or gives them
	// another meaning. The injected statuses are 307, 400, 401, 409, 422, 429, 500, 502, 503 and 504.
	SkipStatuses []int

	// Effects returns how many effects the downstream has applied. Projections do not need
	// it, because their stored states are compared.
	Effects func() int
	// WantEffects is the number that Effects must return. It defaults to the number in the run without faults. If a
	// fault fails a TryStep, there may be fewer, and more only if the workflow then runs other steps.
	WantEffects int
	// EffectsByEndpoint and WantEffectsByEndpoint count the effects of each endpoint separately, so that a
	// duplicate at one endpoint cannot hide a missing effect at another. They may replace Effects and WantEffects.
	EffectsByEndpoint     func() map[string]int
	WantEffectsByEndpoint map[string]int

	// WantFailure is the effect with which the run without faults must fail: [Compensated],
	// "partial" or "none". By default it must complete.
	WantFailure string
}

// Signal is a signal in a [Scenario].
type Signal struct {
	Name  string
	Value any
	// After is the time from when the workflow starts to wait for the signal until the signal is sent. The wait may
	// time out first.
	After time.Duration
	// Key is the business key of the task to signal, and requires Scenario.Messages. By default, the signal goes to
	// the first task that waits for it.
	Key string
}

var injectedStatuses = []int{307, 400, 401, 409, 422, 429, 500, 502, 503, 504}

func (s Scenario) check() error {
	switch {
	case (s.Type == "") == (len(s.Messages) == 0):
		return errors.New("set either Scenario.Type or Scenario.Messages")
	case s.Type != "" && slices.ContainsFunc(s.Signals, func(signal Signal) bool { return signal.Key != "" }):
		return errors.New("set Signal.Key only with Scenario.Messages: Scenario.Type describes only one task")
	case s.Type == "" && s.SecondPayload != nil, s.Type != "" && len(s.SecondMessages) > 0:
		return errors.New("set Scenario.SecondPayload with Type, and SecondMessages with Messages")
	case len(s.Messages) > 0 && isHeld(s.Messages[0]), len(s.SecondMessages) > 0 && isHeld(s.SecondMessages[0]):
		return errors.New("the first message cannot set Message.During: list the message that starts the workflow before it")
	case slices.ContainsFunc(s.SkipStatuses, func(status int) bool { return !slices.Contains(injectedStatuses, status) }):
		return fmt.Errorf("list only %v in Scenario.SkipStatuses, not %v: no other status is injected", injectedStatuses, s.SkipStatuses)
	case s.EffectsByEndpoint == nil && s.WantEffectsByEndpoint != nil:
		return errors.New("set Scenario.EffectsByEndpoint, which counts what WantEffectsByEndpoint expects")
	case !slices.Contains([]string{"", Compensated, journal.EffectPartial, journal.EffectNone}, s.WantFailure):
		return fmt.Errorf("set Scenario.WantFailure to compensated, partial or none, not %q", s.WantFailure)
	}
	return nil
}

// CrashTest runs a scenario once without faults and records the worker's operations. It
// then repeats the scenario, as one subtest each, with a crash, a lost response, a duplicate
// message and a stalled worker at every operation. Downstream calls also time out, break off,
// get error statuses and are retried at the end of their key window. Several messages are also
// reordered, except within a session or a key of [oneeffect.WithOrdered], and keys and lookups are compared with those of a second task.
//
// A run fails if:
//
//   - an effect is lost, or is repeated by a step that is not [oneeffect.AtLeastOnce];
//   - an ordered task starts before an earlier one with its key;
//   - the task's status misstates its effect;
//   - an idempotent or at-least-once task does not complete;
//   - one key is sent with different requests;
//   - an effect happens outside any step, or one step has several effects;
//   - the worker's HTTP client has to block a request that the handler repeats; or
//   - the handler returns [oneeffect.Permanent], and the HTTP client has to overrule it because
//     a request may have been applied.
//
// A task is allowed to fail with an unknown outcome at an at-most-once step, or at a step that the
// downstream rejects. No compensation may run after such a failure. If a failed task is safe to replay,
// CrashTest replays it, and it must then end as it did without the fault. The sleeps of workflows are skipped.
//
// A [oneeffect.TryStep] that a fault makes fail may have no effect or one, and its workflow may then take another path.
// No request, such as a refund, may then have more effects than without the fault, or than one if it is new.
//
// The first subtest that fails prints its full report, and each later one a line. Select one with -run for its report.
//
// scenario is called for every run and must return a downstream with no earlier effects.
func CrashTest(t *testing.T, scenario func(*testing.T) Scenario) {
	t.Helper()
	crashTest{scenario: scenario, report: fail}.run(t)
}

// CrashTestRealTime is [CrashTest] for handlers that use real sockets. It waits for real
// timeouts, backoffs and sleeps. Faults reach only the calls made through Worker.HTTPClient; other
// calls are tested by the crashes before and after them.
func CrashTestRealTime(t *testing.T, scenario func(*testing.T) Scenario) {
	t.Helper()
	crashTest{scenario: scenario, report: fail, realTime: true}.run(t)
}

func fail(t *testing.T, report string) { t.Error(report) }

type crashTest struct {
	scenario func(*testing.T) Scenario
	report   func(*testing.T, string)
	realTime bool
	brief    bool // a case has failed, so each further failure gets one line
}

// observation records everything that happened in one run of a scenario.
type observation struct {
	scenario  Scenario
	fault     fault
	realTime  bool
	sqlOutbox bool // the worker may send rows, whose writes to a claim race with those of its task
	serial    bool // the scenario's workers run one task at a time

	finished     bool
	broken       *finding // a problem that was found during the run, before it is judged
	goWorkflow   bool
	unsent       []Signal
	held         heldMessages
	effects      int
	sent         int   // how many messages the workflows and projections sent
	laterEffects int   // effects that were applied after the work had finished
	commits      int32 // how many transactions of package sqltx reached their commit
	byEndpoint   map[string]int
	calls        []Call
	requests     []request
	endings      []ending
	lookups      []ending
	failedTries  []failedTry
	claims       []claim.Claim
	states       []string
	dead         []DeadLetter
	events       []control.Event
	logs         string

	afterReplay  *observation // what was observed after the failed tasks were replayed; nil if none were
	replayed     bool
	deduplicates bool // a separate run showed that the downstream deduplicates a request that is retried promptly
}

func (c crashTest) run(t *testing.T) {
	t.Helper()
	// The run without faults is not a subtest, so that it also runs if -run selects a single fault.
	clean, passed := c.trial(t, fault{}, nil)
	if !passed {
		return
	}
	if len(clean.claims) > 0 && len(clean.requests) == 0 && clean.sent == 0 && clean.commits == 0 {
		t.Log("oneeffecttest: the handler sent nothing through Task.HTTPClient, so its calls get no faults and its keys are not checked")
	}
	for _, f := range faults(clean) {
		if !t.Run(f.name, func(t *testing.T) { c.trial(t, f, clean) }) {
			c.brief = true
		}
	}
}

// trial runs the scenario with one fault, and checks the result. The argument "clean" is the result of the run
// without faults, or nil during that run.
func (c crashTest) trial(t *testing.T, f fault, clean *observation) (o *observation, passed bool) {
	t.Helper()
	if f.lateStep != nil {
		o = c.performLate(t, f, clean)
	} else {
		o = c.perform(t, f, clean)
	}
	shown, found := o, o.judge(clean)
	if found == nil && o.afterReplay != nil {
		if shown, found = o.afterReplay, o.afterReplay.judge(clean); found != nil {
			found.problem = "after the replay that an operator is advised to make, " + found.problem
		}
	}
	if found == nil || f.status() == http.StatusConflict && c.repeatsGet409(t, f, clean) {
		return o, true
	}
	c.report(t, shown.describe(t, found, f, c.brief))
	return o, false
}

// repeatsGet409 reports whether the downstream responds 409 to a repeated request. It tests that with the request that
// fault f targets. For such a downstream, 409 means that the effect exists, so a handler may treat it as a success.
func (c crashTest) repeatsGet409(t *testing.T, f fault, clean *observation) bool {
	t.Helper()
	return slices.ContainsFunc(c.withLostResponse(t, f, clean).calls, func(c Call) bool { return c.Status == http.StatusConflict })
}

// withLostResponse reruns the scenario. The request that fault f targets loses its response instead of getting f.
func (c crashTest) withLostResponse(t *testing.T, f fault, clean *observation) *observation {
	t.Helper()
	lost := lostResponse
	lost.rule.Match, lost.rule.Nth = f.rule.Match, f.rule.Nth
	return c.perform(t, lost, clean)
}

// perform runs the scenario with one fault, in a system of its own.
func (c crashTest) perform(t *testing.T, f fault, clean *observation) (o *observation) {
	t.Helper()
	if f.inspect != nil {
		return &observation{fault: f, broken: f.inspect(t.Context(), c.scenario(t))}
	}
	leak := withClock(t, c.realTime, func(t *testing.T, hub *control.Hub) {
		time.Sleep(f.startAfter)
		scenario := c.scenario(t)
		if err := scenario.check(); err != nil {
			t.Fatal("oneeffecttest:", err)
		}
		serial := scenario.Config.Concurrency == 1
		scenario.Config.Concurrency = 1 // makes the order of operations repeatable
		if f.twin && scenario.Type == "" {
			// Under another consumer name, the same messages get other task IDs, and so act as a second task.
			scenario.Config.Consumer += "twin"
		}
		s := start(t, hub, c.realTime, Options{
			Register: scenario.Register, Config: scenario.Config, Downstream: scenario.Downstream, Timeout: scenario.Timeout,
			RequiresSession: new(scenario.sessions()), SessionDestinations: scenario.SessionDestinations,
			ServiceBusTier: scenario.ServiceBusTier, MaxMessage: scenario.MaxMessage,
		})
		defer s.stop()
		s.scenarioType, s.brief = scenario.Type, c.brief
		s.downstream.crashTest, s.downstream.effects, s.downstream.breakage = true, scenario.counter(), f.breakage
		if clean == nil {
			defer s.downstream.steps.warnings.log(t)
			s.purity = &purity{}
		}
		if f.prepare != nil {
			f.prepare(s)
		}
		finished := s.play(scenario, f)
		var found *finding
		if finished && f.then != nil {
			found = f.then(s, scenario)
		}
		o = s.observe(scenario, f)
		o.serial = serial
		o.finished, o.broken = finished, cmp.Or(found, s.checkWorkflows(clean == nil))
		if clean == nil {
			s.awaitStragglers(o)
			o.broken = cmp.Or(o.broken, o.strayEffect(), s.checkPurity())
		} else if f.judge == nil && o.judge(clean) == nil && !o.diverted(clean) && o.failedBesideWait(clean) == nil && !o.lostTry(clean) {
			o.afterReplay = s.replayAsAdvised(o, clean)
		}
	})
	o.broken = cmp.Or(o.broken, leak)
	return o
}

func (s *System) observe(scenario Scenario, f fault) *observation {
	s.t.Helper()
	o := &observation{
		scenario: scenario, fault: f, realTime: s.realTime, goWorkflow: s.paths.recorded(), unsent: s.signals, held: s.held,
		events: s.hub.Events(0), calls: s.Calls(), endings: s.downstream.steps.endings.all(),
		states: s.documents.states(), claims: s.claims(), dead: s.DeadLetters(), logs: s.logs.String(), sent: s.countSent(),
	}
	o.lookups, o.commits = s.downstream.steps.lookups.all(), s.downstream.steps.commits.Load()
	o.sqlOutbox = s.sql.newest.Load() != nil
	o.failedTries = s.downstream.steps.failedTries.all()
	o.requests, _ = s.downstream.sent()
	o.effects = s.downstream.countEffects(true)
	if count := scenario.EffectsByEndpoint; count != nil {
		o.byEndpoint = maps.Clone(count())
	}
	return o
}

// awaitStragglers stops the services and waits a virtual hour, to count the effects of goroutines that handlers
// have left running.
func (s *System) awaitStragglers(o *observation) {
	if s.realTime {
		return
	}
	s.suspend()
	time.Sleep(time.Hour)
	o.requests, _ = s.downstream.sent()
	o.laterEffects = s.downstream.countEffects(true) - o.effects
}

// counter returns the function that counts all effects in the downstream, or nil if the scenario counts none.
func (s Scenario) counter() func() int {
	if s.Effects != nil || s.EffectsByEndpoint == nil {
		return s.Effects
	}
	return func() (total int) {
		for _, n := range s.EffectsByEndpoint() {
			total += n
		}
		return total
	}
}

// numbered returns a copy of the messages, each with an ID.
func (s Scenario) numbered() []Message {
	messages := slices.Clone(s.Messages)
	for i := range messages {
		messages[i].MessageID = cmp.Or(messages[i].MessageID, fmt.Sprint("message-", i+1))
	}
	return messages
}

// play sends the scenario's work, injects the fault, and reports whether the work finished.
func (s *System) play(scenario Scenario, f fault) (finished bool) {
	s.t.Helper()
	id, messages := firstID, scenario.numbered()
	s.signals = scenario.Signals
	if f.twin {
		id, s.signals = twinID, scenario.signalsForAnyKey()
		for i := range messages {
			messages[i].MessageID += "twin"
		}
	}
	pending := f.rule.Do != ""
	if pending {
		_, err := s.hub.Arm(f.rule)
		s.must(err)
	}
	fired := func() bool { return pending && s.hub.Rules()[0].Fired > 0 }
	for i, batch := range scenario.batches(messages) {
		if batch = s.hold(batch); f.reorder != nil { // messages that can be reordered are in one batch
			f.reorder(batch)
		}
		if scenario.Type != "" {
			s.startTask(id, scenario.Type, scenario.Payload)
			batch = []Message{s.firstMessage(id)}
		} else {
			s.Send(batch...)
		}
		if i == 0 {
			s.startWorker()
		}
		finished = s.await(func() bool { return fired() || s.drained() })
		if pending && !fired() {
			// A fault in the last settlement may fire just after the queue has become empty, so wait for it.
			s.pause(time.Millisecond)
		}
		if fired() {
			pending = false
			if f.deploysAfter != nil {
				s.deploy(scenario, f.deploysAfter)
			}
			if f.react != nil {
				f.react(s, slices.Concat(batch, s.held.sent))
			}
			finished = s.await(s.drained)
		}
		if !finished {
			return false
		}
	}
	if pending && !f.optional && f.startAfter == 0 { // performLate repeats a run that started at another time
		s.t.Fatal("oneeffecttest: the fault was not injected, because this run made fewer operations than the first: the scenario must not keep state between runs")
	}
	return true
}

// runPattern returns the -run argument that selects exactly one test.
func runPattern(name string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
}
