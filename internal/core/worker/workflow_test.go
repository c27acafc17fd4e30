package worker

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// flowEnv runs workflows that are written as strings, such as "a ~b c". Each word is one operation:
//
//	a    an idempotent step
//	!a   a non-idempotent step
//	*a   a TryStep, whose outcome is added to the result
//	-a   a compensation
//	~a   a sleep of an hour
//	@a   a wait of an hour for a signal, whose value must be true or false
//	#a   like @a, with a timeout of zero
//	?a   step a, only if Patched("a") returns true
//	/a   step a, only if Patched("a") returns false
//	^a   a call of Patched("a"), without a step
//	+a   a step, only if ^a returned true; its name is a, followed by the number of sleeps before it
//	.    return an error
type flowEnv struct {
	*env
	task     message.Task
	called   []string
	outcomes map[string]handler.Outcome // by step, for its next call
	during   func(step string)
	last     delivery.Settlement
}

func withFlow(t *testing.T, program string, test func(*testing.T, *flowEnv)) {
	t.Helper()
	withEnv(t, func(t *testing.T, b *env) {
		f := &flowEnv{env: b, task: taskOfRun(1), outcomes: map[string]handler.Outcome{}, during: func(string) {}}
		f.deploy(program)
		test(t, f)
	})
}

func (f *flowEnv) deploy(program string) {
	step := func(name string, idempotent bool) handler.Step {
		return handler.Step{Name: name, Idempotent: idempotent, KeyWindow: time.Hour, Call: func(context.Context, handler.Call) handler.Outcome {
			f.called = append(f.called, name)
			f.during(name)
			o, scripted := f.outcomes[name]
			if delete(f.outcomes, name); !scripted {
				o.Kind = handler.Applied
			}
			return o
		}}
	}
	workflow := func(ask handler.Ask, _ handler.Call) (o handler.Outcome, err error) {
		o.Kind = handler.Applied
		patched := map[string]bool{}
		for i, word := range strings.Fields(program) {
			name := strings.TrimLeft(word, "!*-~@#?/^+")
			r := handler.Request{Kind: handler.AskStep, Step: step(name, word[0] != '!'), Wait: time.Hour}
			switch word[0] {
			case '.':
				return o, errors.New("declined")
			case '*':
				r.Step.Idempotent, r.Step.Try = false, true
				o.Result.Ref += ask(r).Effect + ";"
				continue
			case '-':
				r.Kind = handler.AskCompensate
			case '~':
				r.Kind = handler.AskSleep
			case '#':
				r.Wait = 0
				fallthrough
			case '@':
				r.Kind, r.Read = handler.AskSignal, func(r message.StepResult) error {
					if text := string(r.Value); text != "true" && text != "false" {
						return errors.New("not a boolean")
					}
					o.Result.Ref += string(r.Value) + ";"
					return nil
				}
			case '^':
				patched[name] = ask(handler.Request{Kind: handler.AskPatched, Step: r.Step}).Patched
				continue
			case '+':
				if r.Step = step(fmt.Sprint(name, strings.Count(strings.Join(strings.Fields(program)[:i], ""), "~")), true); !patched[name] {
					continue
				}
			case '?', '/':
				if ask(handler.Request{Kind: handler.AskPatched, Step: r.Step}).Patched != (word[0] == '?') {
					continue
				}
			}
			switch reply := ask(r); {
			case reply.Rejection != nil:
				return o, reply.Rejection
			case reply.TimedOut:
				o.Result.Ref += "timeout;"
			}
		}
		return o, nil
	}
	f.Handlers = map[string]*handler.Handler{"t": handler.Handler{Type: "t", Workflow: workflow}.WithDefaults()}
}

// receive delivers the task to the worker, with id as the delivery's OriginalID, and returns the settlement.
func (f *flowEnv) receive(id string, change ...func(*delivery.Delivery)) delivery.Settlement {
	d := f.delivery(f.task, 1)
	d.OriginalID = id
	for _, c := range change {
		c(&d)
	}
	f.last = f.Handle(f.t.Context(), d)
	return f.last
}

// retry delivers the scheduled retry of the last delivery, when it is due.
func (f *flowEnv) retry(id string) delivery.Settlement {
	time.Sleep(f.last.Delay)
	return f.receive(id, func(d *delivery.Delivery) {
		d.NotAfter, d.ConsecutiveFailures = f.last.NotAfter, f.last.ConsecutiveFailures
	})
}

func (f *flowEnv) replay() delivery.Settlement {
	f.task.Run++
	return f.receive(fmt.Sprint("run ", f.task.Run))
}

func (f *flowEnv) signal(name, value string) claim.Claim {
	fingerprint, _ := claim.Fingerprint("t", f.task.Payload)
	e := claim.Execution{ID: f.task.ExecutionID, TaskType: "t", Fingerprint: fingerprint, Run: 1, NotAfter: f.task.NotAfter, Now: time.Now()}
	c, err := f.another("orchestrator").Claims.Signal(f.t.Context(), e, journal.Signal{ID: claim.Nonce(), Name: name, Value: value, At: time.Now()})
	if err != nil {
		f.t.Error(err)
		return claim.Claim{}
	}
	return *c
}

// expect checks the last settlement, the claim's state and every call so far.
func (f *flowEnv) expect(want string) {
	f.t.Helper()
	c := f.stored()
	state := c.Effect()
	switch waiting := c.WaitingFor(); {
	case waiting != nil:
		state = waiting.Reason
	case c.Result != nil:
		state = strings.TrimSpace("completed " + c.Result.Ref)
	case c.Failure != nil:
		state = c.Failure.Reason + " " + state
	}
	if got := fmt.Sprintf("%s, %s: %s", f.last.Action, state, strings.Join(f.called, " ")); got != want {
		f.t.Fatalf("%s, want %s\n%+v %+v", got, want, c.Waiting, c.Failure)
	}
}

var (
	refusal   = handler.Outcome{Kind: handler.NotApplied}
	lostReply = handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted}
)

func TestWorkflow_IdempotentStepCostsOneWrite(t *testing.T) {
	withFlow(t, "a b c d e", func(t *testing.T, f *flowEnv) {
		var pending []string
		f.afterWrite(func(c claim.Claim) {
			step, _ := c.PendingStep()
			pending = append(pending, fmt.Sprint(len(c.Workflow.Entries), step.Name))
		})
		f.receive("m")
		f.expect("complete, completed: a b c d e")
		if got := strings.Join(pending, " "); got != "0a 1b 2c 3d 4e 5" {
			t.Errorf("the writes had these entries and pending steps: %s", got)
		}
	})
}

func TestWorkflow_ChangedFunctionMakesNoCall(t *testing.T) {
	for changed, want := range map[string]string{
		"b a ~s c":   `step "a".*position 1.*step "b"`,
		"a b x ~s c": `sleep "s".*position 3.*step "x"`,
		"a b s c":    `sleep "s".*position 3.*step "s"`,
		"a":          `step "b".*position 2.*returns`,
		"a -u .":     `step "b".*position 2.*compensation "u"`,
	} {
		t.Run(changed, func(t *testing.T) {
			withFlow(t, "a b ~s c", func(t *testing.T, f *flowEnv) {
				f.receive("m")
				f.deploy(changed)
				f.retry("m")
				f.expect("copy later, handler-changed: a b")
				if got := f.stored().Waiting.Description; !regexp.MustCompile(want).MatchString(got) {
					t.Errorf("%s, want %s", got, want)
				}
				f.deploy("a b ~s c")
				f.retry("m")
				f.expect("complete, completed: a b c")
			})
		})
	}
}

func TestWorkflow_StepInDoubtKeepsItsDeclaration(t *testing.T) {
	withFlow(t, "a", func(_ *testing.T, f *flowEnv) {
		f.outcomes["a"] = lostReply
		f.receive("m")
		for _, changed := range []string{"!a", "x", ""} {
			f.deploy(changed)
			f.retry("m")
			f.expect("copy later, handler-changed: a")
		}
		f.Handlers["t"] = f.handler
		f.retry("m")
		f.expect("copy later, handler-changed: a")
		f.deploy("x")
		time.Sleep(30 * time.Minute)
		f.task.Deadline = time.Now()
		f.retry("m")
		f.expect("dead-letter, HandlerChanged unknown: a")
		f.deploy("a")
		f.replay()
		f.expect("complete, completed: a a")
	})
}

func TestWorkflow_EachStepHasItsOwnKeyWindow(t *testing.T) {
	withFlow(t, "a ~s ~s b c", func(_ *testing.T, f *flowEnv) {
		f.outcomes["b"], f.outcomes["c"] = lostReply, lostReply
		f.receive("m")
		for range 3 {
			f.retry("m")
		}
		f.expect("copy later, retrying: a b b c")
		time.Sleep(time.Hour)
		f.retry("m")
		f.expect("dead-letter, KeyWindowPassed unknown: a b b c")
	})
}

func TestWorkflow_PatchedSeparatesOldAndNewTasks(t *testing.T) {
	withFlow(t, "a ~s b ~s", func(_ *testing.T, f *flowEnv) {
		f.receive("m")
		f.deploy("?early a ?late ~s ?new b ~s")
		f.retry("m")
		f.expect("copy later, sleeping: a new b")
		f.deploy("a ~s new b ~s") // this release has removed the call of Patched
		f.retry("m")
		f.expect("complete, completed: a new b")
	})
}

func TestWorkflow_PatchedFollowsTheBranchThatAReplayTook(t *testing.T) {
	const patched = "a ?new b ~s"
	for replayedOn, calls := range map[string]string{"a b ~s": "a new b", "a new b ~s": "a new new b", patched: "a new new b"} {
		withFlow(t, patched, func(_ *testing.T, f *flowEnv) {
			f.outcomes["new"] = refusal
			f.receive("m")
			f.expect("dead-letter, DownstreamRejected partial: a new")
			f.deploy(replayedOn)
			f.replay()
			f.deploy(patched)
			f.retry("run 2")
			f.expect("complete, completed: " + calls)
		})
	}
}

// Invariant worker/W10: a workflow function that guards a change with Patched can continue any journal, even one
// that the old and the new function wrote in alternation.
func TestWorkflow_PatchedSurvivesAnyAlternationOfCode(t *testing.T) {
	releases := []string{"a ~1 ~2 b ~3 ~4 c", "^p a ~1 +p ~2 b ~3 ~4 c", "^p ^q a ~1 +p ~2 +q b ~3 +q ~4 c"}
	const deployments = 4
	for order := range 81 { // 3⁴ sequences: each of the four deployments is one of the three releases
		withFlow(t, "", func(t *testing.T, f *flowEnv) {
			for n, rest := 0, order; f.last.Action != delivery.Complete; n, rest = n+1, rest/len(releases) {
				if f.deploy(releases[rest%len(releases)]); n >= deployments {
					f.deploy(releases[len(releases)-1])
				}
				if f.retry("m"); f.last.Action == delivery.DeadLetter || n >= deployments && f.stored().Workflow.ChangedAt != (time.Time{}) {
					t.Fatalf("order %d is stranded after %v: %+v", order, f.called, f.stored().Waiting)
				}
			}
			if calls := slices.Sorted(slices.Values(f.called)); len(slices.Compact(calls)) != len(f.called) || f.called[len(f.called)-1] != "c" {
				t.Errorf("order %d: calls %v", order, f.called)
			}
		})
	}
}

// Invariant worker/W10: a guard that is added after its change continues the tasks that ran on the unguarded change.
func TestWorkflow_PatchedContinuesTasksOfTheUnguardedChange(t *testing.T) {
	const older, many = "^1 ^2 ^3 ^4 ^5 ^6 ^7 ^8 ^9 ", "1 2 3 4 5 6 7 8 9 10"
	for name, test := range map[string]struct{ unguarded, guarded, calls string }{
		"added step":          {"a x ~s b", "a ?x ~s b", "a x b"},
		"removed step":        {"a ~s b", "a /x ~s b", "a b"},
		"two changes":         {"a x b y ~s c", "a ?x b ?y ~s c", "a x b y c"},
		"one of two changes":  {"a b y ~s c", "a ?x b ?y ~s c", "a b y c"},
		"after older patches": {older + "x a y ~s b", older + "?x a ?y ~s b", "x a y b"},
		"many changes":        {many + " ~s b", "?" + strings.ReplaceAll(many, " ", " ?") + " ~s b", many + " b"},
		"before many patches": {older + "x0 ~s b", "^x " + older + "+x ~s b", "x0 b"},
	} {
		t.Run(name, func(t *testing.T) {
			withFlow(t, test.unguarded, func(_ *testing.T, f *flowEnv) {
				f.receive("m")
				f.deploy(test.guarded)
				f.retry("m")
				f.expect("complete, completed: " + test.calls)
			})
		})
	}
}

func TestWorkflow_PatchedRetriesAnUnguardedStepInDoubt(t *testing.T) {
	withFlow(t, "a x b", func(_ *testing.T, f *flowEnv) {
		f.outcomes["x"] = lostReply
		f.receive("m")
		f.deploy("a ?x b")
		f.retry("m")
		f.expect("complete, completed: a x x b")
	})
}

func TestWorkflow_CodeWithoutAPatchIsNotAdvisedToAddOne(t *testing.T) {
	withFlow(t, "?new ~s", func(t *testing.T, f *flowEnv) {
		f.receive("m")
		f.deploy("~s")
		f.retry("m")
		f.expect("copy later, handler-changed: new")
		if advice := f.stored().Waiting.Description; !strings.Contains(advice, `patch "new"`) || strings.Contains(advice, "Patched") {
			t.Error(advice)
		}
	})
}

func TestWorkflow_ReplayRetriesARejectionOnlyBeforeCompensations(t *testing.T) {
	withFlow(t, "a !b -undoB c -undoC d", func(_ *testing.T, f *flowEnv) {
		f.outcomes["b"], f.outcomes["d"], f.outcomes["undoB"] = refusal, refusal, refusal
		f.receive("m")
		f.expect("dead-letter, DownstreamRejected partial: a b")
		f.replay()
		f.expect("dead-letter, DownstreamRejected partial: a b b c d undoC undoB")
		f.replay()
		// Now undoB succeeds. The effect stays partial, because step a has no compensation.
		f.expect("dead-letter, DownstreamRejected partial: a b b c d undoC undoB undoB")
		f.replay()
		f.expect("dead-letter, DownstreamRejected partial: a b b c d undoC undoB undoB")
	})
}

func TestWorkflow_RejectionAfterALostReplyIsNotCompensated(t *testing.T) {
	withFlow(t, "a -undo b", func(_ *testing.T, f *flowEnv) {
		f.outcomes["b"] = lostReply
		f.receive("m")
		f.outcomes["b"] = refusal
		f.retry("m")
		f.expect("dead-letter, DownstreamRejected unknown: a b b")
	})
}

func TestWorkflow_SignalsAreConsumedOnceAndInOrder(t *testing.T) {
	withFlow(t, "@x a @x @x @x", func(t *testing.T, f *flowEnv) {
		f.signal("x", "true") // before the claim exists
		f.during = func(string) { f.signal("x", `"malformed"`) }
		f.receive("m")
		f.expect("copy later, signal: a")
		timer := f.last
		if c := f.signal("x", "false"); !c.NeedsWakeUp() {
			t.Fatal("the signal needs no wake-up")
		}
		time.Sleep(time.Minute)
		f.receive("wake-up")
		second := f.last
		f.last = timer
		f.last.Delay -= time.Minute
		f.retry("m")
		// That message was the second wait's timeout. A signal has already ended that wait, so the message is dropped.
		f.expect("complete, signal: a")
		time.Sleep(2 * time.Minute)
		f.signal("x", "true") // too late for the third wait
		f.last, f.last.Delay = second, 0
		f.retry("wake-up")
		f.expect("complete, completed true;false;timeout;true;: a")
	})
}

func TestWorkflow_SignalDuringTheReleaseContinues(t *testing.T) {
	withFlow(t, "a @x b", func(_ *testing.T, f *flowEnv) {
		f.during = func(step string) {
			if step == "a" {
				f.signal("x", "true") // the running worker's copy of the claim lacks this signal
			}
		}
		f.receive("m")
		f.expect("complete, completed true;: a b")
	})
}

func TestWorkflow_TimerWithoutAClaimIsDeadLettered(t *testing.T) {
	withFlow(t, "a ~s b", func(t *testing.T, f *flowEnv) {
		f.last.NotAfter = time.Now().Add(time.Hour)
		if s := f.retry("m"); s.Reason != message.ClaimMissing || len(f.called) > 0 {
			t.Errorf("%+v after calls of %q", s, f.called)
		}
	})
}

func TestWorkflow_SleepInPlaceIsLimited(t *testing.T) {
	withFlow(t, "", func(t *testing.T, f *flowEnv) {
		f.Handlers["t"].Workflow = func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
			ask(handler.Request{Kind: handler.AskSleep, Step: handler.Step{Name: "days"}, Wait: 48 * time.Hour})
			return handler.Outcome{Kind: handler.Applied}, nil
		}
		if s := f.receive("m", func(d *delivery.Delivery) { d.InPlace = true }); s.Reason != message.WorkflowStopped || !strings.Contains(s.Description, "-retry-queue") {
			t.Errorf("%+v", s)
		}
		f.task.Run++
		if s := f.receive("m", func(d *delivery.Delivery) { d.InPlace, d.InSession = true, true }); !strings.Contains(s.Description, "Do not resend") {
			t.Errorf("in a session: %+v", s)
		}
		f.replay()
		f.retry("run 3")
		f.expect("complete, completed: ")
	})
}

func TestWorkflow_ExpiryEndsOnlyOneThatHasNotWaited(t *testing.T) {
	withFlow(t, "~s a", func(_ *testing.T, f *flowEnv) {
		f.Decode = func(ctx context.Context, d delivery.Delivery) (Task, error) {
			task, err := DecodeTask(ctx, d)
			task.Source, task.Origin = claim.ExistingQueue, &claim.Origin{Key: "k"}
			return task, err
		}
		expired := func(d *delivery.Delivery) { d.ExpiresAt = time.Now().Add(-time.Second) }
		f.receive("m", expired)
		f.expect("dead-letter, retrying: ")
		f.receive("resend")
		time.Sleep(time.Minute)
		f.receive("m", expired)
		f.expect("copy later, sleeping: ")
		time.Sleep(time.Hour)
		f.receive("resend", expired)
		f.expect("complete, completed: a")
	})
}

func TestWorkflow_TimerLongAfterTheEndPublishesNothing(t *testing.T) {
	withFlow(t, "@x", func(t *testing.T, f *flowEnv) {
		timer := f.receive("m")
		f.signal("x", "true")
		f.receive("wake-up")
		f.last, f.last.Delay = timer, 22*24*time.Hour
		f.retry("m")
		if f.expect("complete, completed true;: "); len(f.published) != 1 {
			t.Errorf("%d events, want 1", len(f.published))
		}
	})
}

func TestWorkflow_ResolveAllRecordsThePendingStep(t *testing.T) {
	withFlow(t, "a !b c", func(t *testing.T, f *flowEnv) {
		f.outcomes["b"] = lostReply
		f.receive("m")
		c, err := f.Claims.Resolve(t.Context(), f.task.ExecutionID, claim.ResolveRequest{Run: 1, All: true, Ref: "done", Now: time.Now()})
		if err != nil || c.Status != claim.StatusCompleted || len(c.Workflow.Entries) != 2 || c.Workflow.Entries[1].Name != "b" {
			t.Errorf("%s with %+v: %v", c.Status, c.Workflow, err)
		}
	})
}
