package library_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"oneeffect"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/ui/diagram"
	"oneeffect/oneeffecttest"
	"oneeffect/test/fixture/services"
	"oneeffect/test/support/prose"
)

type tryFunc = func(context.Context, anyTask) error

// statusAPI responds with the status in the request's path, and always asks for an hour's wait. Any other path hangs.
var statusAPI = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	status, err := strconv.Atoi(path.Base(r.URL.Path))
	if err != nil {
		time.Sleep(time.Minute)
		return
	}
	w.Header().Set("Retry-After", "3600")
	w.WriteHeader(status)
})

// posts returns a function that requests each path of statusAPI, and returns the last error.
func posts(paths ...string) tryFunc {
	return func(ctx context.Context, t anyTask) (err error) {
		for _, p := range paths {
			_, err = oneeffect.PostJSON[struct{}](ctx, t, "https://texts.example/"+p, t.Payload)
		}
		return err
	}
}

// tries returns a call that records its order, as brood.act does.
func (b *brood) tries(order string) tryFunc {
	return func(context.Context, anyTask) error {
		_, err := b.act(order)
		return err
	}
}

// triesThenSleeps returns a workflow whose result is what its TryStep has returned after a sleep.
func triesThenSleeps(fn tryFunc, opts ...oneeffect.Option) func(*parentFlow) (string, error) {
	return func(wf *parentFlow) (string, error) {
		effect := oneeffect.TryStep(wf, "text", fn, opts...)
		wf.Sleep("nap", 5*time.Minute)
		return string(effect), nil
	}
}

func countTryFailures(t *testing.T, reader *sdkmetric.ManualReader, outcome oneeffect.Effect) (n int64) {
	var all metricdata.ResourceMetrics
	if err := reader.Collect(t.Context(), &all); err != nil {
		t.Fatal(err)
	}
	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			sum, _ := m.Data.(metricdata.Sum[int64])
			for _, point := range sum.DataPoints {
				if got, _ := point.Attributes.Value("oneeffect.outcome"); m.Name == "oneeffect.worker.try_failures" && got.AsString() == string(outcome) {
					n += point.Value
				}
			}
		}
	}
	return n
}

// A TryStep is called once, and its workflow continues after any outcome (worker/W15).
func TestTryStep_ContinuesAfterAnyOutcome(t *testing.T) {
	const applied, none, unknown = oneeffect.EffectApplied, oneeffect.EffectNone, oneeffect.EffectUnknown
	for name, test := range map[string]struct {
		fn   tryFunc
		want oneeffect.Effect
	}{
		"201":                     {posts("201"), applied},
		"400":                     {posts("400"), none},
		"429":                     {posts("429"), none},
		"500":                     {posts("500"), unknown},
		"400 after 201":           {posts("201", "400"), unknown},
		"timeout":                 {posts("hang"), unknown},
		"Permanent after timeout": {func(ctx context.Context, t anyTask) error { return oneeffect.Permanent(posts("hang")(ctx, t)) }, unknown},
		"plain error":             {func(context.Context, anyTask) error { return errors.New("\xff<b>\n" + strings.Repeat("x", 1<<20)) }, unknown},
		"panic":                   {func(context.Context, anyTask) error { panic("bug") }, unknown},
		"Goexit":                  {func(context.Context, anyTask) error { runtime.Goexit(); return nil }, unknown},
		"ignores its context":     {func(context.Context, anyTask) error { time.Sleep(4 * time.Minute); return nil }, unknown},
		"request not built": {func(_ context.Context, t anyTask) error {
			_, err := oneeffect.Step[json.RawMessage, int]{}.Result(t.WithResult("", "text"))
			return err
		}, none},
	} {
		t.Run(name, func(t *testing.T) {
			var calls atomic.Int32
			reader := sdkmetric.NewManualReader()
			o := oneeffecttest.Options{Config: existingQueue, Downstream: statusAPI, Register: func(w *oneeffect.Worker) {
				oneeffect.HandleWorkflow(w, "t", triesThenSleeps(func(ctx context.Context, t anyTask) error {
					calls.Add(1)
					return test.fn(ctx, t)
				}))
			}}
			o.Config.MeterProvider = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))
			oneeffecttest.Run(t, o, func(t *testing.T, sys *oneeffecttest.System) {
				sys.Send(oneeffecttest.Message{Body: "1"})
				time.Sleep(7 * time.Minute)
				r, failed := sys.Results()[0], test.want != applied
				if r.Ref != string(test.want) || r.Steps[0].Outcome != r.Ref || calls.Load() != 1 || len(sys.DeadLetters()) > 0 {
					t.Errorf("%d calls, the result %+v and dead letters %v; want one call and %s", calls.Load(), r, sys.DeadLetters(), test.want)
				}
				if warned := prose.Names(r.Warning, "text & "+r.Ref); warned != failed || len(r.Warning) > 2*journal.MaxSummary {
					t.Errorf("the warning is %.1000q", r.Warning)
				}
				if n := countTryFailures(t, reader, test.want); (n == 1) != failed {
					t.Errorf("%d failures were counted", n)
				}
			})
		})
	}
}

// A TryStep's failures reach no circuit breaker, tenant or Retry-After, but the rate limits count it (worker/W15).
func TestTryStep_HoldsNothingBack(t *testing.T) {
	const tasks = 12
	for _, status := range []string{"401", "429", "503"} {
		for name, limit := range map[string]oneeffect.Option{
			"rate": oneeffect.WithRate(1, time.Second), "fleet rate": oneeffect.WithFleetRate(1, time.Second),
		} {
			t.Run(status+"/"+name, func(t *testing.T) {
				var mu sync.Mutex
				var times []time.Time
				o := oneeffecttest.Options{Config: existingQueue, Downstream: statusAPI, Register: func(w *oneeffect.Worker) {
					oneeffect.HandleWorkflow(w, "t", func(wf *parentFlow) (oneeffect.Effect, error) {
						return oneeffect.TryStep(wf, "text", func(ctx context.Context, t anyTask) error {
							mu.Lock()
							times = append(times, time.Now())
							mu.Unlock()
							return posts(status)(ctx, t)
						}), nil
					}, limit, oneeffect.WithTenant(func(json.RawMessage) string { return "clinic" }, 4),
						oneeffect.WithHealthCheck(func(context.Context) error { return errors.New("a TryStep has no health check") }))
				}}
				oneeffecttest.Run(t, o, func(t *testing.T, sys *oneeffecttest.System) {
					for n := range tasks {
						sys.Send(oneeffecttest.Message{Body: fmt.Sprint(n)})
					}
					sys.Drain()
					mu.Lock()
					defer mu.Unlock()
					if took := times[len(times)-1].Sub(times[0]); len(times) != tasks || took < tasks*time.Second*2/3 || took > 2*tasks*time.Second {
						t.Errorf("%d calls in %v, want %d at about one a second", len(times), took, tasks)
					}
					if letters := sys.DeadLetters(); len(letters) > 0 {
						t.Errorf("dead letters: %v", letters)
					}
				})
			})
		}
	}
}

func TestTryStep_PassesTheOpenBreakerOfItsName(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.deploy(func(wf *parentFlow) (string, error) {
			if string(wf.Payload) == "1" {
				return string(oneeffect.TryStep(wf, "text:try", h.tries("sent"))), nil
			}
			down := oneeffect.WithHealthCheck(func(context.Context) error { return errors.New("down") })
			return oneeffect.RunStep(wf, "text:once", oneeffect.AtMostOnce(), h.mailer("held back"), down)
		})
		h.produce("8", "2")
		time.Sleep(time.Second)
		h.produce("7", "1")
		h.expect(time.Second, "sent", "applied", "")
	})
}

func TestTryStep_WaitsForAPause(t *testing.T) {
	inHousehold(t, func(h *household) {
		pause := func(paused bool) {
			h.Must(h.OpenCosmos("operator").Types().SetPause(h.Context(), typestate.Pause{Type: "t", Paused: paused}))
		}
		h.deploy(func(wf *parentFlow) (string, error) {
			oneeffect.TryStep(wf, "slow", h.tries("1m"), oneeffect.WithTimeout(time.Hour))
			return string(oneeffect.TryStep(wf, "text", h.tries("sent"))), nil
		})
		h.produce("7", "1")
		time.Sleep(time.Second)
		pause(true)
		h.expect(5*time.Minute, "1m", "retrying", "")
		pause(false)
		h.expect(10*time.Minute, "1m sent", "applied", "")
	})
}

func TestTryStep_IsNoneIfAMiddlewareGivesUp(t *testing.T) {
	for _, err := range []error{errors.New("no token"), oneeffect.Permanent(errors.New("no account"))} {
		inHousehold(t, func(h *household) {
			h.deployHandlers(func(w *oneeffect.Worker) {
				w.Use(func(context.Context, oneeffect.Call, func(context.Context) error) error { return err })
				oneeffect.HandleWorkflow(w, "t", triesThenSleeps(h.tries("sent")))
			})
			h.produce("7", "1")
			h.expect(15*time.Minute, "", "none", "")
		})
	}
}

// crashDuring starts the task, and cuts its worker off during the call "5s".
func (h *household) crashDuring(parent func(*parentFlow) (string, error)) {
	h.deploy(parent)
	h.produce("7", "1")
	time.Sleep(time.Second)
	h.Hub.Isolate(h.id())
}

// The workflow function gets a TryStep's outcome only once it is stored (worker/W15).
func TestTryStep_ReturnsTheSameAfterACrash(t *testing.T) {
	inHousehold(t, func(h *household) {
		parent := func(wf *parentFlow) (string, error) {
			return h.act(string(oneeffect.TryStep(wf, "text", h.tries("5s"))))
		}
		h.crashDuring(parent)
		time.Sleep(10 * time.Second) // the call succeeds
		h.deploy(parent)
		h.expect(10*time.Minute, "5s unknown", "unknown", "")
		if logs := h.Log.String(); !prose.Names(logs, "WARN & TryStep & text & unknown") {
			h.t.Errorf("no warning in %s", logs)
		}
	})
}

// Changing a step between AtMostOnce and TryStep repeats no call, wherever a task is.
func TestTryStep_ReplacesAtMostOnceAndBack(t *testing.T) {
	type version func(*household, string) func(*parentFlow) (string, error)
	var try version = func(h *household, order string) func(*parentFlow) (string, error) {
		return triesThenSleeps(h.tries(order))
	}
	var once version = func(h *household, order string) func(*parentFlow) (string, error) {
		return func(wf *parentFlow) (string, error) {
			_, err := oneeffect.RunStep(wf, "text", oneeffect.AtMostOnce(), func(ctx context.Context, t anyTask) (struct{}, error) {
				return struct{}{}, h.tries(order)(ctx, t)
			})
			wf.Sleep("nap", 5*time.Minute)
			return fmt.Sprint("rejected:", err != nil), nil
		}
	}
	var withResult version = func(h *household, order string) func(*parentFlow) (string, error) {
		return func(wf *parentFlow) (string, error) {
			sent, err := oneeffect.RunStep(wf, "text", oneeffect.AtMostOnce(), func(context.Context, anyTask) (struct{ ID string }, error) {
				id, err := h.act(order)
				return struct{ ID string }{id}, err
			})
			wf.Sleep("nap", 5*time.Minute)
			return sent.ID, err
		}
	}
	for name, test := range map[string]struct {
		was, is            version
		order, state, dead string
	}{
		"applied":              {once, try, "sent", "applied", ""},
		"applied with a value": {withResult, try, "sent", "applied", ""},
		"rejected":             {once, try, "refuse", "none", ""},
		"in doubt":             {once, try, "5s", "FAILED", "OutcomeUnknown"},
		"back, applied":        {try, once, "sent", "rejected:false", ""},
		"back, unknown":        {try, once, "lose", "rejected:false", ""},
		"back, in doubt":       {try, once, "5s", "FAILED", "OutcomeUnknown"},
		"back, needs a value":  {try, withResult, "sent", "handler-changed", ""},
	} {
		t.Run(name, func(t *testing.T) {
			inHousehold(t, func(h *household) {
				h.crashDuring(test.was(h, test.order))
				h.deploy(test.is(h, "again"))
				h.expect(10*time.Minute, test.order, test.state, test.dead)
			})
		})
	}
}

func TestTryStep_RejectionOfEarlierCodeIsNotReplayed(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.deploy(func(wf *parentFlow) (string, error) {
			_, _ = oneeffect.RunStep(wf, "text", oneeffect.AtMostOnce(), h.mailer("refuse"))
			panic("bug")
		})
		h.produce("7", "1")
		h.expect(time.Minute, "refuse", "FAILED", "WorkflowStopped")
		h.deploy(func(wf *parentFlow) (string, error) {
			return "", errors.New(string(oneeffect.TryStep(wf, "text", h.tries("again"))))
		})
		for range 2 {
			h.resubmit("1")
			h.expect(time.Minute, "refuse", "FAILED", "WorkflowFailed & none")
		}
	})
}

func TestTryStep_FailedStepIsNotCompensatedByLaterCode(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.crashDuring(triesThenSleeps(h.tries("lose")))
		h.deploy(func(wf *parentFlow) (string, error) {
			_, _ = oneeffect.RunStep(wf, "text", oneeffect.AtMostOnce(), func(context.Context, anyTask) (none struct{}, _ error) { return none, nil })
			wf.Compensate("undo", oneeffect.AtMostOnce(), h.tries("undo"))
			wf.Sleep("nap", 5*time.Minute)
			return "", errors.New("called off")
		})
		h.expect(10*time.Minute, "lose", "FAILED", "WorkflowFailed")
	})
}

// A TryStep counts as applied whatever it returns, but does not keep a task from being compensated (worker/W15).
func TestTryStep_EffectOfAFailedWorkflow(t *testing.T) {
	for steps, want := range map[string]string{
		"try":             journal.EffectPartial,
		"try undone":      journal.EffectCompensated,
		"undone try":      journal.EffectCompensated,
		"undone try kept": journal.EffectPartial,
	} {
		for _, order := range []string{"sent", "refuse", "lose"} {
			inHousehold(t, func(h *household) {
				h.deploy(func(wf *parentFlow) (string, error) {
					for name := range strings.FieldsSeq(steps) {
						if name == "try" {
							oneeffect.TryStep(wf, name, h.tries(order))
						} else if _, _ = oneeffect.RunStep(wf, name, idempotent, func(context.Context, anyTask) (int, error) { return 1, nil }); name == "undone" {
							wf.Compensate("undo", idempotent, func(context.Context, anyTask) error { return nil })
						}
					}
					return "", errors.New("called off")
				})
				h.produce("7", "1")
				h.expect(time.Minute, order, "FAILED", "WorkflowFailed")
				c := h.read(parentID)
				if complete := deadletter.CompensationOf(&c).Complete; c.Effect() != want || c.Repairable() == nil || complete != (want == journal.EffectCompensated) {
					h.t.Errorf("%s, %s: effect %s, complete %t, repair: %v; want %s and no repair", steps, order, c.Effect(), complete, c.Repairable(), want)
				}
				h.resubmit("1")
				time.Sleep(time.Minute)
				if h.called() != order {
					h.t.Errorf("%s: the calls after a replay are %q", steps, h.called())
				}
			})
		}
	}
}

func TestTryStep_ChildGetsNoSuccessor(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.deployHandlers(func(w *oneeffect.Worker) {
			oneeffect.HandleWorkflow(w, "t", func(wf *parentFlow) (string, error) {
				return "", oneeffect.RunChildren[string](wf, "all", childList("visit:a"))[0].Err
			})
			oneeffect.HandleWorkflow(w, "visit", func(wf *parentFlow) (string, error) {
				oneeffect.TryStep(wf, "text", h.tries("refuse"))
				_, _ = oneeffect.RunStep(wf, "book", oneeffect.AtMostOnce(), h.mailer("booked"))
				wf.Compensate("undo", oneeffect.AtMostOnce(), h.tries("undo"))
				return "", errors.New("called off")
			})
		})
		h.produce("7", "1")
		h.expect(time.Minute, "booked refuse undo", "FAILED", "DownstreamRejected")
		h.resubmit("1")
		time.Sleep(time.Minute)
		if c := h.read(parentID); h.called() != "booked refuse undo" || c.Effect() != journal.EffectCompensated {
			h.t.Errorf("calls %q and effect %s after a replay", h.called(), c.Effect())
		}
	})
}

// An exclusive task that is rejected after only TrySteps frees its key, and is final (worker/W22).
func TestTryStep_ExclusiveTaskFreesItsKey(t *testing.T) {
	const undone, halfDone = "DownstreamRejected/compensated", "DownstreamRejected/partial"
	for s, want := range map[script][3]string{
		"a try:sent refuse":          {"sent refuse next", undone, done},
		"a try:lose refuse":          {"lose refuse next", undone, done},
		"a try:sent debit refuse":    {"sent debit refuse", halfDone, waits},
		"a try:sent continue:refuse": {"sent refuse", halfDone, waits},
	} {
		t.Run(string(s), func(t *testing.T) {
			inBranch(t, func(b *branch) {
				b.open(perAccount)
				b.submit("1", s)
				b.pass(time.Minute)
				b.submit("2", "a next")
				if b.want(want[0], want[1], want[2]); want[1] == undone {
					b.resubmit(strconv.Quote(string(s)))
					b.pass(time.Minute)
					b.want(want[0], undone, done)
				}
			})
		})
	}
}

// A child that is rejected after only TrySteps gives its parent an error (worker/W22).
func TestTryStep_RejectedChildGivesItsParentAnError(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.deployHandlers(func(w *oneeffect.Worker) {
			oneeffect.HandleWorkflow(w, "t", gathers(childList("visit:a")))
			oneeffect.HandleWorkflow(w, "visit", func(wf *parentFlow) (string, error) {
				oneeffect.TryStep(wf, "text", h.tries("sent"))
				return oneeffect.RunStep(wf, "book", idempotent, h.mailer("refuse"))
			})
		})
		h.produce("7", "1")
		h.expect(time.Minute, "key refuse sent", "[(compensated)]", "")
	})
}

// Any other task that is rejected after only TrySteps can be replayed, and needs no cancel before an erase (worker/W22).
func TestTryStep_OtherTaskIsReplayedOrErased(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open()
		b.submit("1", "a try:sent refuse")
		b.resubmit(`"a try:sent refuse"`)
		b.pass(time.Minute)
		b.submit("2", "a try:sent debit refuse")
		b.want("sent refuse refuse sent debit refuse", "DownstreamRejected/partial", "DownstreamRejected/partial")
		b.Must(b.worker.Erase(b.Context(), b.ref("1")))
		if err := b.worker.Erase(b.Context(), b.ref("2")); !errors.Is(err, oneeffect.ErrEraseRejected) {
			b.t.Errorf("the erase of a task with another step: %v", err)
		}
	})
}

func TestTryStep_RejectsBadArguments(t *testing.T) {
	with := func(opts ...oneeffect.Option) func(*household, *parentFlow) {
		return func(h *household, wf *parentFlow) { oneeffect.TryStep(wf, "text", h.tries("sent"), opts...) }
	}
	for facts, step := range map[string]func(*household, *parentFlow){
		"text & WithLookup":        with(oneeffect.WithLookup(func(context.Context, anyTask) (struct{}, bool, error) { return struct{}{}, true, nil })),
		"text & WithHealthCheck":   with(oneeffect.WithHealthCheck(func(context.Context) error { return nil })),
		"text & RetryIfNotApplied": with(oneeffect.RetryIfNotApplied()),
		"text & HandleWorkflow":    with(oneeffect.WithAttempts(3)),
		"text & WithTimeout":       with(oneeffect.WithTimeout(0)),
		"text & nil":               func(_ *household, wf *parentFlow) { oneeffect.TryStep(wf, "text", nil) },
		"undo & text & TryStep": func(h *household, wf *parentFlow) {
			oneeffect.TryStep(wf, "text", func(context.Context, anyTask) error { return nil })
			wf.Compensate("undo", idempotent, h.tries("undo"))
		},
	} {
		inHousehold(t, func(h *household) {
			h.deploy(func(wf *parentFlow) (string, error) { step(h, wf); return "", errors.New("called off") })
			h.produce("7", "1")
			h.expect(time.Minute, "", "FAILED", "WorkflowStopped & "+facts)
		})
	}
}

func TestTryStep_OperatorSeesEachOutcome(t *testing.T) {
	showWorkflow(t, func(wf *flow) (string, error) {
		for _, status := range []string{"201", "400", "500"} {
			oneeffect.TryStep(wf, "text:"+status, func(ctx context.Context, t oneeffect.Task[string]) error {
				_, err := oneeffect.PostJSON[string](ctx, t, "https://texts.example/"+status, t.Payload)
				return err
			})
		}
		return "", nil
	}, func(s shownWorkflow) {
		e := s.expect("step text:201 applied", "step text:400 none", "step text:500 unknown")
		for _, entry := range e.Workflow.Entries {
			if status := strings.TrimPrefix(entry.Name, "text:"); !entry.Try || strings.Contains(entry.Error, status) != (status != "201") {
				s.t.Errorf("entry %+v", entry)
			}
		}
		if row := diagram.Rows(e.Workflow)[2]; row.Outcome != "unknown" || !prose.Names(row.Note, "TryStep & 500") {
			s.t.Errorf("the row in taskctl and the console is %+v", row)
		}
		s.expectDiagram(3)
	})
}

func TestTryStep_ConsoleShowsWhatACompensatedTaskLeaves(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.deploy(func(wf *parentFlow) (string, error) {
			_, _ = oneeffect.RunStep(wf, "book", oneeffect.AtMostOnce(), h.mailer("booked"))
			wf.Compensate("undo", oneeffect.AtMostOnce(), h.tries("undo"))
			oneeffect.TryStep(wf, "text", func(context.Context, anyTask) error { return errors.New("<b>lost") })
			return "", errors.New("called off")
		})
		h.produce("7", "1")
		h.expect(time.Minute, "booked undo", "FAILED", "WorkflowFailed")
		console := tours{t: h.t, Fixture: h.Fixture, conns: services.Open(h.Fixture, "console")}
		console.expectPage("7", "possibly “text”", "&lt;b&gt;lost", "!<b>lost", "!Nothing remains", "except any TryStep")
	})
}
