package sim

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/workersvc"
)

// approvals is a test fixture for a workflow that waits for a number of signals, and then ships the order "a".
type approvals struct {
	*world
	source  decoder.Source
	op      *queues.Source
	waits   int
	timeout time.Duration

	mu      sync.Mutex
	rejects bool
	calls   []string // for each call, the signal values that the workflow had received
}

func inApprovals(t *testing.T, source decoder.Source, test func(t *testing.T, a *approvals)) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		op := &queues.Source{From: source, Actor: "ada", Bus: w.bus, Claims: w.db.Claims(), Records: w.db.Finder(), Timeout: storeTimeout}
		test(t, &approvals{world: w, source: source, op: op, waits: 1, timeout: 50 * time.Minute})
	})
}

func (a *approvals) workflow(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
	var seen []string
	for range a.waits {
		ask(handler.Request{Kind: handler.AskSignal, Wait: a.timeout, Step: handler.Step{Name: "approval", Expects: shape.Example{JSON: "0"}}, Read: func(r message.StepResult) error {
			seen = append(seen, string(r.Value))
			return nil
		}})
	}
	ship := handler.Step{Name: "ship", Call: func(context.Context, handler.Call) handler.Outcome {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.calls = append(a.calls, strings.Join(seen, ",")); a.rejects {
			return handler.Outcome{Kind: handler.NotApplied, Retry: handler.Final}
		}
		return handler.Outcome{Kind: handler.Applied}
	}}
	if r := ask(handler.Request{Kind: handler.AskStep, Step: ship}).Rejection; r != nil {
		return handler.Outcome{}, r
	}
	return handler.Outcome{Kind: handler.Applied}, nil
}

func (a *approvals) worker(id string, flags ...string) (stop func()) {
	args, env, deps := a.commandLine(id)
	s := a.source
	args = append(args, "-probes=", "-handlers=", "-pause-poll=10m", "-format=json", "-key=.body.for", "-queue", s.Queue, "-topic", s.Topic, "-subscription", s.Subscription, "-retry-queue", s.RetryQueue)
	cfg, err := workersvc.Parse(append(args, flags...), env, io.Discard)
	a.Must(err)
	a.Deploying(s.Consumer(), cfg.Format, cfg.Key, cfg.TypeFrom)
	cfg.Handlers = []*handler.Handler{{Type: "order", StepTimeout: time.Second, Workflow: a.workflow}}
	return a.run(workersvc.New(cfg, deps))
}

// order sends the order, or sends it again, and lets a worker handle it.
func (a *approvals) order() {
	a.produce(a.source, foreign(decoder.FormatJSON, "order", "a"))
	time.Sleep(time.Minute)
}

func (a *approvals) id() string { return decoder.ClaimID(a.source.Consumer(), "order", "a") }

func (a *approvals) trySignal(key, value string) error {
	_, err := a.op.Signal(a.t.Context(), tasks.Ref{ID: a.id()}, tasks.SignalRequest{Name: "approval", Key: key, Value: []byte(value)})
	return err
}

func (a *approvals) signal(key, value string) {
	a.t.Helper()
	a.Must(a.trySignal(key, value))
	time.Sleep(10 * time.Second)
}

func (a *approvals) reject(rejects bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.rejects = rejects
}

func (a *approvals) want(status claim.Status, calls string) {
	a.t.Helper()
	got := a.claim(a.id()).Status
	a.mu.Lock()
	defer a.mu.Unlock()
	if made := strings.Join(a.calls, " "); got != status || made != calls {
		a.t.Fatalf("the claim is %s after the calls %q, want %s after %q", got, made, status, calls)
	}
}

// wantLetters waits until the workflow's timeouts have passed, checks that there are n dead letters, and returns them.
func (a *approvals) wantLetters(n int) []deadletter.Message {
	a.t.Helper()
	time.Sleep(a.timeout + time.Minute)
	letters := a.inspectDead(a.source.Entity())
	if a.source.RetryQueue != "" {
		letters = append(letters, a.inspectDead(a.source.RetryQueue)...)
	}
	if len(letters) != n {
		a.t.Fatalf("%d dead letters, want %d: %+v", len(letters), n, letters)
	}
	return letters
}

func storesMessage(e control.Event) bool {
	return e.Kind == "request" && e.Operation == "upsert" && strings.HasPrefix(e.Key, "~message:")
}

// A workflow consumes each signal once, on every kind of queue and subscription (claim/C17).
func TestQueueSignal_FinishesTheWaitOnEverySource(t *testing.T) {
	// stored is how often a worker saves the task's message in Cosmos DB. Normally it does so once, at the first wait.
	// If it waits in place, it instead saves the message for each of the two signals that it consumes (claim/C31).
	for source, stored := range map[decoder.Source]int{ordersQueue: 1, shipping: 1, billing: 2, sessionQueue: 2, sessionsOfTopic: 2} {
		t.Run(source.Entity(), func(t *testing.T) {
			inApprovals(t, source, func(t *testing.T, a *approvals) {
				a.waits = 2
				a.worker("worker-1")
				a.worker("worker-2")
				a.order()
				a.signal("first", "1")
				a.signal("first", "1")
				a.want(claim.StatusInProgress, "")
				a.signal("second", "2")
				a.want(claim.StatusCompleted, "1,2")

				finished := a.claim(a.id())
				a.signal("second", "2")
				if err := a.trySignal("third", "3"); err == nil || !strings.Contains(err.Error(), "COMPLETED") {
					t.Errorf("a signal for a finished task: %v", err)
				}
				a.wantLetters(0)
				a.drain(source)
				if last := a.claim(a.id()); last.Nonce != finished.Nonce || len(last.Signals) != 2 {
					t.Errorf("the finished claim has changed: %+v", last)
				}
				a.wantCount(stored, "stored messages", storesMessage)
			})
		})
	}
}

// A signal's wake-up message replaces the workflow's other messages, so a failure leaves one dead letter
// (claim/C27).
func TestQueueSignal_LeavesOneDeadLetterThatCanBeReplayed(t *testing.T) {
	inApprovals(t, shipping, func(_ *testing.T, a *approvals) {
		a.waits, a.rejects = 2, true
		stop := a.worker("worker-1")
		a.order()
		stop()
		a.signal("first", "1")
		a.signal("first", "1") // the repeat sends a second wake-up, because no worker has handled the first
		a.worker("worker-2")
		time.Sleep(time.Minute)
		a.signal("second", "2")
		a.want(claim.StatusFailed, "1,2")
		letter := a.wantLetters(1)[0]
		a.reject(false)
		a.resubmit(a.source, letter, deadletter.ReplayOptions{})
		time.Sleep(time.Minute)
		a.want(claim.StatusCompleted, "1,2 1,2")
	})
}

// After a repair, the workflow does not receive the signals for the replaced payload (claim/C20, claim/C27).
func TestQueueSignal_IsWithheldFromARepairedPayload(t *testing.T) {
	inApprovals(t, ordersQueue, func(t *testing.T, a *approvals) {
		a.rejects = true
		a.worker("worker-1")
		a.order()
		a.signal("first", "1")
		a.resubmit(a.source, a.inspectDead("orders")[0], deadletter.ReplayOptions{Body: []byte(`{"for":"a","street":"B"}`), ForgetSignals: true})
		time.Sleep(time.Minute)
		a.want(claim.StatusInProgress, "1")
		if w := tasks.OfClaim(claim.Stored{Claim: a.claim(a.id())}, time.Time{}).Warnings; len(w) != 1 || !strings.Contains(w[0], "send it again") {
			t.Errorf("warnings after the repair: %q", w)
		}
		if err := a.trySignal("first", "1"); err == nil || !strings.Contains(err.Error(), "before the payload was repaired") {
			t.Errorf("a repeat after the repair: %v", err)
		}
		a.signal("second", "2")
		a.want(claim.StatusFailed, "1 2")
		a.wantLetters(2) // one dead letter for each run
	})
}

func TestQueueSignal_IsFinishedByARepeat(t *testing.T) {
	for name, rule := range map[string]control.Rule{
		"claim":   {Match: control.Match{Service: "cosmos", Operation: "replace", Client: "test"}, Do: "answer", Status: http.StatusForbidden},
		"wake-up": {Match: control.Match{Service: "servicebus", Operation: "send", Client: "test"}, Do: "answer", Condition: "amqp:unauthorized-access"},
	} {
		t.Run(name, func(t *testing.T) {
			inApprovals(t, ordersQueue, func(t *testing.T, a *approvals) {
				a.worker("worker-1")
				a.order()
				rule.Name = "outage"
				a.Arm(rule)
				if e := tasks.ErrorOf(a.trySignal("first", "1")); e.Kind != tasks.Incomplete {
					t.Fatalf("got %+v, want an incomplete signal", e)
				}
				a.Must(a.hub.Disarm(rule.Name))
				a.want(claim.StatusInProgress, "")
				a.signal("first", "1")
				a.want(claim.StatusCompleted, "1")
			})
		})
	}
}

func TestQueueSignal_ContinuesADiscardedTask(t *testing.T) {
	inApprovals(t, ordersQueue, func(t *testing.T, a *approvals) {
		a.worker("worker-1")
		a.order()
		a.Must(a.op.RecordDiscard(t.Context(), new(a.claim(a.id()))))
		a.signal("first", "1")
		a.want(claim.StatusCompleted, "1")
	})
}

// A signal finds a claim that was created before -type-from changed the claim ids (worker/W8).
func TestQueueSignal_ReachesAClaimUnderItsFormerID(t *testing.T) {
	inApprovals(t, ordersQueue, func(t *testing.T, a *approvals) {
		stop := a.worker("worker-1")
		a.order()
		stop()
		a.worker("worker-2", "-type=order", "-type-from=none")
		time.Sleep(time.Minute)
		fleet, err := a.db.Fleet(t.Context())
		a.Must(err)
		if found, err := queues.Find(t.Context(), a.db.Finder(), fleet.Setups(), "a"); err != nil || len(found) != 1 || found[0].Claim.Claim.ID != a.id() {
			t.Fatalf("found %+v, %v", found, err)
		}
		a.signal("first", "1")
		a.want(claim.StatusCompleted, "1")
		a.wantLetters(0)
	})
}

func TestQueueSignal_IsPolledForIfTheMessageCannotBeStored(t *testing.T) {
	inApprovals(t, ordersQueue, func(_ *testing.T, a *approvals) {
		a.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "upsert", Client: "worker-1"}, Do: "answer", Status: http.StatusRequestEntityTooLarge})
		a.timeout = 2 * time.Hour // during a shorter wait, the worker might just keep the message locked
		a.worker("worker-1")
		a.order()
		a.signal("first", "1")
		a.want(claim.StatusInProgress, "")
		time.Sleep(5 * time.Minute)
		a.want(claim.StatusCompleted, "1")
	})
}

func TestQueueSignal_IsNoticedSoonAfterTheSubscriptionGetsARetryQueue(t *testing.T) {
	inPlace := shipping
	inPlace.RetryQueue = ""
	inApprovals(t, inPlace, func(_ *testing.T, a *approvals) {
		stop := a.worker("worker-1")
		a.order()
		stop()
		a.source, a.op.From = shipping, shipping
		a.worker("worker-2")
		time.Sleep(2 * time.Minute)
		a.signal("first", "1")
		time.Sleep(10 * time.Second)
		a.want(claim.StatusCompleted, "1")
		a.wantLetters(0)
	})
}

// A signal with another key is a second one, even if it has the same value.
func TestQueueSignal_WarnsOfASecondSignal(t *testing.T) {
	inApprovals(t, ordersQueue, func(t *testing.T, a *approvals) {
		stop := a.worker("worker-1")
		a.order()
		stop()
		a.signal("first", "1")
		for _, value := range []string{"1", "2"} {
			r, err := a.op.Signal(t.Context(), tasks.Ref{ID: a.id()}, tasks.SignalRequest{Name: "approval", Value: []byte(value)})
			if err != nil || !strings.Contains(r.Warning, "this wait will not read") {
				t.Errorf("the value %s after 1: warning %q, %v", value, r.Warning, err)
			}
		}
		a.worker("worker-2")
		time.Sleep(time.Minute)
		a.want(claim.StatusCompleted, "1")
		if err := a.trySignal("late", "1"); err == nil || !strings.Contains(err.Error(), "COMPLETED") || !strings.Contains(err.Error(), "check the id") {
			t.Errorf("a signal for a finished task: %v", err)
		}
	})
}

func TestQueueSignal_WakesAWorkflowWhoseMessageIsOlderThanATasksLifetime(t *testing.T) {
	inApprovals(t, ordersQueue, func(_ *testing.T, a *approvals) {
		a.waits, a.timeout = 2, 60*24*time.Hour
		for _, key := range []string{"1", "2"} {
			stop := a.worker("worker-" + key)
			if time.Sleep(time.Minute); key == "1" {
				a.order()
			}
			stop()
			a.sleepDisconnected(59 * 24 * time.Hour)
			a.op.Bus, a.op.Claims = a.bus, a.db.Claims()
			a.signal(key, key)
		}
		a.worker("worker-3")
		time.Sleep(time.Minute)
		a.want(claim.StatusCompleted, "1,2")
		a.wantCount(2, "stored messages", storesMessage)
	})
}
