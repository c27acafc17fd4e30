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
	"oneeffect/internal/claim"
	"oneeffect/internal/journal"
)

// Scenario is the work that [CrashTest] repeats.
type Scenario struct {
	// These fields are as in [Options].
	Register   func(*oneeffect.Worker)
	Config     oneeffect.Config
	Downstream http.Handler
	Timeout    time.Duration

	// Type and Payload are submitted as one execution.
	Type    string
	Payload any
	// Signals are sent to that execution in order, each once, when its workflow waits for it.
	Signals []Signal
	// Messages are sent instead, to a standalone worker or a projection.
	Messages []Message
	// Ordered states that Messages always arrive in order, as they do within a session.
	// Each is then sent after the previous one was handled, and none is reordered.
	Ordered bool

	// Effects returns how many effects the downstream has applied. Projections do not need
	// it, because their stored states are compared.
	Effects func() int
	// WantEffects is the correct number. The default is that of the run without faults.
	WantEffects int
	// EffectsByEndpoint and WantEffectsByEndpoint count each kind of effect separately, so that
	// a second refund cannot make up for a lost release. They may replace the two fields above.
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
	After time.Duration // from when the workflow starts to wait for it; earlier timeouts pass
}

func (s Scenario) check() error {
	switch {
	case (s.Type == "") == (len(s.Messages) == 0):
		return errors.New("set either Scenario.Type or Scenario.Messages")
	case s.Type == "" && len(s.Signals) > 0:
		return errors.New("signals need the orchestrator: set Scenario.Type instead of Scenario.Messages")
	case s.EffectsByEndpoint == nil && s.WantEffectsByEndpoint != nil:
		return errors.New("set Scenario.EffectsByEndpoint, which counts what WantEffectsByEndpoint expects")
	case !slices.Contains([]string{"", Compensated, journal.EffectPartial, journal.EffectNone}, s.WantFailure):
		return fmt.Errorf("set Scenario.WantFailure to compensated, partial or none, not %q", s.WantFailure)
	}
	return nil
}

// CrashTest runs a scenario once without faults and records the worker's operations. It
// then repeats the scenario, as one subtest each, with a crash, a lost response, a duplicate
// message and a stalled worker at every operation. Downstream calls also time out, and
// several messages are also reordered.
//
// A run fails if an effect is repeated or lost, the task's status misstates its effect, an
// idempotent task does not complete, or one key is sent with different requests. An
// at-most-once step may fail its task with an unknown outcome, and so may a step that the
// downstream rejects. Nothing may be compensated after that. The sleeps of workflows are skipped.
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
}

// observation is the record of one run.
type observation struct {
	scenario   Scenario
	finished   bool
	broken     *brokenRule
	readOnly   []string // the requests of read-only steps
	unsent     []Signal
	effects    int
	byEndpoint map[string]int
	calls      []Call
	claims     []claim.Claim
	states     []string
	dead       []DeadLetter
	events     []control.Event
}

func (c crashTest) run(t *testing.T) {
	t.Helper()
	// The clean run is not a subtest, so that -run can select a single fault.
	clean, passed := c.trial(t, fault{}, nil)
	if !passed {
		return
	}
	for _, f := range faults(clean) {
		t.Run(f.name, func(t *testing.T) { c.trial(t, f, clean) })
	}
}

// trial runs the scenario with one fault. clean is nil for the run without faults.
func (c crashTest) trial(t *testing.T, f fault, clean *observation) (o *observation, passed bool) {
	t.Helper()
	withClock(t, c.realTime, func(t *testing.T, hub *control.Hub) {
		scenario := c.scenario(t)
		if err := scenario.check(); err != nil {
			t.Fatal("oneeffecttest:", err)
		}
		scenario.Config.Concurrency = 1 // makes the order of operations repeatable
		s := start(t, hub, c.realTime, Options{Register: scenario.Register, Config: scenario.Config, Downstream: scenario.Downstream, Timeout: scenario.Timeout})
		defer s.stop()
		s.scenarioType = scenario.Type
		o = &observation{scenario: scenario, finished: s.play(scenario, f)}
		o.events, o.calls, o.states = hub.Events(0), s.Calls(), s.documents.states()
		o.claims, o.dead = s.claims(), s.DeadLetters()
		o.unsent = s.signals
		o.readOnly, _ = s.downstream.senders()
		o.countEffects()
		o.broken = s.checkWorkflows(clean == nil)
		problem, cause := o.judge(clean)
		if passed = problem == ""; !passed {
			c.report(t, fmt.Sprintf("%s\nLikely cause: %s\n\n%s\nRepeat with: go test -run '%s'", problem, cause, draw(o, f), runPattern(t.Name())))
		}
	})
	return o, passed
}

func (o *observation) countEffects() {
	if count := o.scenario.EffectsByEndpoint; count != nil {
		o.byEndpoint = maps.Clone(count())
		for _, n := range o.byEndpoint {
			o.effects += n
		}
	}
	if count := o.scenario.Effects; count != nil {
		o.effects = count()
	}
}

// play sends the scenario's work, injects the fault, and reports whether the work finished.
func (s *System) play(scenario Scenario, f fault) (finished bool) {
	s.t.Helper()
	messages := slices.Clone(scenario.Messages)
	for i := range messages {
		messages[i].MessageID = cmp.Or(messages[i].MessageID, fmt.Sprint("message-", i+1))
	}
	if f.reorder != nil {
		f.reorder(messages)
	}
	batches := [][]Message{messages}
	if scenario.Ordered && len(messages) > 0 {
		batches = slices.Collect(slices.Chunk(messages, 1))
	}
	pending := f.rule.Do != ""
	if pending {
		_, err := s.hub.Arm(f.rule)
		s.must(err)
	}
	fired := func() bool { return pending && s.hub.Rules()[0].Fired > 0 }
	for i, batch := range batches {
		if scenario.Type != "" {
			id := s.Submit(scenario.Type, scenario.Payload)
			s.signals = scenario.Signals
			batch = []Message{{Body: string(s.peek(s.entities[0], 0, 1)[0].Body), CorrelationID: id}}
		} else {
			s.Send(batch...)
		}
		if i == 0 {
			s.startWorker()
		}
		finished = s.await(func() bool { return fired() || s.drained() })
		if pending && !fired() {
			s.pause(time.Millisecond) // a rule on the last settlement fires after the queue is empty
		}
		if fired() {
			pending = false
			if f.react != nil {
				f.react(s, batch)
			}
			finished = s.await(s.drained)
		}
		if !finished {
			return false
		}
	}
	if pending {
		s.t.Fatal("oneeffecttest: the fault was not injected, because this run made fewer operations than the first: the scenario must not keep state between runs")
	}
	return true
}

// sendDueSignal sends the scenario's next signal, or sets the alarm for it.
func (s *System) sendDueSignal() {
	s.t.Helper()
	if len(s.signals) == 0 {
		return
	}
	next, claims := s.signals[0], s.claims()
	if len(claims) == 0 || claims[0].Status != claim.StatusInProgress {
		return
	}
	if s.alarm.IsZero() && waitsAt(claims[0], next.Name) {
		s.alarm = s.hub.Now().Add(next.After)
	}
	if !s.alarm.IsZero() && !s.hub.Now().Before(s.alarm) {
		s.signals, s.alarm = s.signals[1:], time.Time{}
		s.Signal(claims[0].ID, next.Name, next.Value)
	}
}

// runPattern returns the -run argument that selects exactly one test.
func runPattern(name string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
}
