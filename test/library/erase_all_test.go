package library_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture/services"
)

var ofAda = map[string]string{"account": ada}

// openLabelled starts a worker whose type "t" has a label, and "free" has none. In addition to what a script can do,
// "kid:TYPE:ACCOUNT:ACTION" runs a child first. A task's result is its account, many times if its script has "large".
func (b *branch) openLabelled(options ...oneeffect.Option) {
	visit := func(wf *oneeffect.Workflow[script]) (string, error) {
		account := wf.Payload.account()
		for i, action := range strings.Fields(string(wf.Payload)) {
			var err error
			if spec := strings.SplitN(action, ":", 4); spec[0] == "kid" {
				err = oneeffect.RunChildren[string](wf, fmt.Sprint("kid", i), []oneeffect.Child{{Name: spec[2], Type: spec[1], Payload: spec[2] + " " + spec[3]}})[0].Err
			} else if action == "large" {
				_, err = oneeffect.RunStep(wf, "large", oneeffect.ReadOnly(), func(context.Context, oneeffect.Task[script]) (string, error) {
					return strings.Repeat(account, 3000), nil
				})
			}
			if err != nil {
				return "", err
			}
		}
		_, err := b.play(wf)
		return account, err
	}
	b.deployHandlers(func(w *oneeffect.Worker) {
		b.worker = w
		oneeffect.HandleWorkflow(w, "t", visit, append(options, byAccount, oneeffect.WithBackoff(10*time.Minute, 10*time.Minute))...)
		oneeffect.HandleWorkflow(w, "free", visit)
	})
}

// eraser returns a Worker without handlers, which logs at every level.
func (b *branch) eraser(id string) *oneeffect.Worker {
	var at process.Settings
	deps := services.Connect(b.Fixture, &at, id)
	return oneeffect.NewWorker(oneeffect.Config{
		ID: id, Queue: "in", Format: oneeffect.FormatJSON, Key: ".messageId", Logger: b.Log.Logger(slog.LevelDebug),
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	})
}

// eraseAda erases ada's tasks, and checks their number and the ids of those that are left.
func (b *branch) eraseAda(wantErased int, wantLeft ...string) []oneeffect.TaskInfo {
	b.t.Helper()
	erased, left, err := b.worker.EraseAll(b.Context(), ofAda)
	var ids []string
	for _, task := range left {
		ids = append(ids, task.ID)
	}
	if slices.Sort(ids); err != nil || erased != wantErased || !slices.Equal(ids, slices.Sorted(slices.Values(wantLeft))) {
		b.t.Fatalf("erased %d and left %+v (%v), want %d and %q", erased, left, err, wantErased, wantLeft)
	}
	return left
}

func (b *branch) wantAdaGone() {
	b.t.Helper()
	for _, found := range b.Search(ada, "in") {
		b.t.Errorf("%q remains in %s", ada, found)
	}
}

// A crash before any request, and a repeat, leave nothing of the person (claim/C44).
func TestEraseAll_RepeatFinishesAfterACrashAtAnyRequest(t *testing.T) {
	// Tasks are erased in parallel, so the nth request differs between runs, and a count of all requests can skip a rare
	// one. Each kind of search and write is therefore also counted by itself.
	for _, operation := range []string{"", "query", "batch", "replace", "delete", "peek", "cancel-scheduled", "complete"} {
		crashes := crashEraseBeforeEach(t, operation)
		if t.Logf("%d crashes before %q", crashes, operation); crashes == 0 && !t.Failed() {
			t.Errorf("no crash came before a request %q", operation)
		}
	}
}

// crashEraseBeforeEach checks a crash and a repeat for each request of an operation, or of any if it is "".
func crashEraseBeforeEach(t *testing.T, operation string) (crashes int) {
	for n, crashed := 1, true; crashed && !t.Failed(); n++ {
		inHousehold(t, func(h *household) {
			b := &branch{household: h}
			b.openLabelled()
			b.submit(ada+"-parent", ada+" large kid:free:"+ada+":kid:t:"+ada+":call")
			b.submit(ada+"-failed", ada+" kid:free:"+ada+":refuse")
			b.submit(ada+"-waits", ada+" signal")
			b.submit(ada+"-retries", ada+" keyed:lose")
			b.submit(grace, grace+" refuse")
			b.Must(b.worker.Signal(b.Context(), oneeffect.Signal{Key: ada + "-waits", MessageType: "t", Name: "unread", Value: ada}))
			b.pass(30 * time.Second)
			b.Must(errors.Join(b.worker.Cancel(b.Context(), b.ref(ada+"-waits")), b.worker.Cancel(b.Context(), b.ref(ada+"-retries"))))
			others, calls := len(b.Search(grace, "in")), b.called()
			if timers, dead := len(b.peek("in", 0)), len(b.peek("in", azservicebus.SubQueueDeadLetter)); timers < 2 || dead != 2 {
				b.t.Fatalf("the queue has only %d scheduled messages and %d dead letters", timers, dead)
			}

			var at control.Op
			if at, crashed = b.crashEraseAt(operation, n); crashed {
				crashes++
				b.pass(6 * time.Minute) // the locks of the crashed process expire
				_, left, err := b.eraser("repeat").EraseAll(b.Context(), ofAda)
				if err != nil || len(left) > 0 {
					b.t.Errorf("the repeat left %+v: %v", left, err)
				}
			}
			if b.wantAdaGone(); len(b.Search(grace, "in")) != others || b.called() != calls || b.t.Failed() {
				b.t.Fatalf("after a crash at request %d (%s %s), with the calls %q", n, at.Operation, at.Key, b.called())
			}
		})
	}
	return crashes
}

// crashEraseAt runs EraseAll in a process that dies before its nth request of an operation, if it makes that many.
func (b *branch) crashEraseAt(operation string, n int) (at control.Op, crashed bool) {
	rule := b.Arm(control.Rule{Match: control.Match{Client: "crashing", Operation: operation}, Nth: n, Do: "hold"})
	ctx, end := context.WithCancel(b.Context())
	result := make(chan error, 1)
	go func() {
		_, _, err := b.eraser("crashing").EraseAll(ctx, ofAda)
		result <- err
		end()
	}()
	firing, err := b.Hub.WaitReached(ctx, rule)
	if err != nil {
		b.Must(<-result)
		return at, false
	}
	b.Hub.Isolate("crashing")
	end()
	<-result //nolint:errcheck // the crash may have failed the call
	return firing.Op, true
}

func TestEraseAll_LeavesRunningAndHalfDoneTasks(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.openLabelled()
		for key, actions := range map[string]script{
			"completed": "call", "none": "refuse", "compensated": "call undo:back refuse", "partial": "call refuse", "unknown": "lose", "running": "signal",
		} {
			b.submit(key, ada+" "+actions)
		}
		b.submit(grace, grace+" call")
		left := b.eraseAda(3, branchID("partial"), branchID("unknown"), branchID("running"))
		for _, task := range left {
			if info := b.wantAccount(task.Ref, ada); info.Erased || info.Status == oneeffect.StatusCancelled || len(task.Warnings) != len(info.Warnings)+1 {
				b.t.Errorf("got %+v and then %+v, want an unchanged task with a cause", task, info)
			}
		}
		if dead := len(b.peek("in", azservicebus.SubQueueDeadLetter)); dead != 2 {
			b.t.Errorf("%d dead letters, want those of the two failed tasks that are left", dead)
		}
		for _, task := range left {
			b.Must(b.worker.Cancel(b.Context(), task.Ref))
		}
		if erased, _, err := b.eraser("support").EraseAll(b.Context(), ofAda); erased != 3 || err != nil {
			b.t.Errorf("erased %d of the 3 cancelled tasks: %v", erased, err)
		}
		b.eraseAda(0)
		b.wantAdaGone()
		b.wantAccount(b.ref(grace), grace)
		if b.Log.Count(ada) > 0 || b.Log.Count("task erased") != 3 {
			b.t.Errorf("want three erased tasks in the log, and not their label:\n%s", b.Log)
		}
	})
}

// The write that cancels checks the labels and the effect again (claim/C44).
func TestEraseAll_SparesATaskThatChangesBeforeTheWrite(t *testing.T) {
	for payload, wantLeft := range map[string]oneeffect.Status{
		ada + " call refuse": oneeffect.StatusFailed, ada + " signal": oneeffect.StatusRunning, grace + " refuse": "",
	} {
		t.Run(payload, func(t *testing.T) {
			inBranch(t, func(b *branch) {
				b.openLabelled()
				b.submit("1", ada+" refuse")
				rule := b.Arm(control.Rule{Match: control.Match{Client: "support", Operation: "replace", Body: map[string]any{"/status": "CANCELLED"}}, Times: 1, Do: "hold"})
				repaired := make(chan struct{})
				go func() {
					defer close(repaired)
					b.WaitReached(rule)
					b.resubmit(`"` + payload + `"`)
					time.Sleep(time.Second)
					b.Release(rule, "go")
				}()
				erased, left, err := b.eraser("support").EraseAll(b.Context(), ofAda)
				<-repaired
				if erased != 0 || err != nil || (len(left) == 1) != (wantLeft != "") || len(left) == 1 && left[0].Status != wantLeft {
					b.t.Errorf("erased %d and left %+v (%v), want to leave %q", erased, left, err, wantLeft)
				}
				if c := b.read(branchID("1")); c.Run != 2 || c.Stopped() || c.Erasure != nil {
					b.t.Errorf("got %+v, want the repaired task", c)
				}
			})
		})
	}
}

func TestEraseAll_CoversMoreThanAPage(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.openLabelled()
		for i := range 130 {
			b.produce(fmt.Sprint(i), `"`+ada+`"`)
		}
		b.pass(time.Minute)
		b.eraseAda(130)
		b.wantAdaGone()
	})
}

func TestEraseAll_LeavesAChildUntilItsParentHasContinued(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.openLabelled()
		b.submit("copied", grace+" kid:t:"+ada+":call")
		b.submit("needed", grace+" kid:t:"+ada+":refuse") // a replay of the parent would run the child again
		b.pass(time.Minute)
		b.eraseAda(1, claim.ChildID(branchID("needed"), 1))
		if b.Log.Count("may remain", branchID("copied"), "copy") != 1 || b.read(branchID("copied")).Erasure != nil {
			b.t.Errorf("want one warning of the parent's copy:\n%s", b.Log)
		}
		b.Must(b.worker.Cancel(b.Context(), b.ref("needed")))
		b.eraseAda(1)
	})
}

func TestEraseAll_CoversASuccessorAndItsPredecessor(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.openLabelled()
		b.submit("1", grace+" kid:t:"+ada+":refuse")
		b.pass(time.Minute)
		b.resubmit(`"` + grace + " kid:t:" + ada + `:refuse"`)
		b.pass(time.Minute)
		b.Must(b.worker.Cancel(b.Context(), b.ref("1")))
		b.eraseAda(2)
		if n := b.Log.Count("own erase"); n > 0 {
			b.t.Errorf("%d warnings of a child that is erased too:\n%s", n, b.Log)
		}
	})
}

// An erased task retains its labels while it has a message, and any later erase removes them (claim/C44).
func TestEraseAll_RetainsTheLabelsWhileAMessageIsQueued(t *testing.T) {
	for name, finish := range map[string]func(*branch){
		"repeat": func(b *branch) { b.eraseAda(2) },
		"erase of the tasks and parents": func(b *branch) {
			b.Must(errors.Join(b.worker.Erase(b.Context(), b.ref("1")), b.worker.Erase(b.Context(), b.ref("parent"))))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBranch(t, func(b *branch) {
				b.openLabelled()
				b.submit("1", ada+" call")
				b.submit("parent", grace+" kid:t:"+ada+":call")
				b.pass(time.Minute)
				b.stop()
				b.submit("1", ada+" call")
				_, _, err := b.worker.EraseAll(b.Context(), ofAda)
				if c := b.read(branchID("1")); err == nil || errors.Is(err, oneeffect.ErrEraseRejected) || c.Erasure == nil || !maps.Equal(c.Labels, ofAda) {
					b.t.Fatalf("got %v and %+v, want an error and an erased claim with its labels", err, c)
				}
				b.openLabelled()
				finish(b)
				b.eraseAda(0)
				b.Must(b.worker.Erase(b.Context(), b.ref("parent")))
				b.wantAdaGone()
			})
		})
	}
}

func TestEraseAll_FreesAnExclusiveKeyOnlyAsACancelDoes(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.openLabelled(oneeffect.WithExclusive(func(script) string { return "shared" }), oneeffect.WithDeadline(2*time.Hour))
		b.submit("1", ada+" lose")
		b.submit("2", grace+" next")
		b.eraseAda(0, branchID("1"))
		b.Must(b.worker.Cancel(b.Context(), b.ref("1")))
		b.eraseAda(1)
		b.pass(10 * time.Minute)
		b.want("lose", string(claim.StatusCancelled), claim.WaitExclusive)
		b.pass(20 * time.Minute)
		b.want("lose next", string(claim.StatusCancelled), done)
	})
}

func TestEraseAll_RejectsMissingOrInvalidLabels(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.openLabelled()
		b.submit("1", ada+" call")
		for _, labels := range []map[string]string{nil, {}, {"Account": ada}, {"account": strings.Repeat(ada, 20)}} {
			if _, _, err := b.worker.EraseAll(b.Context(), labels); !errors.Is(err, oneeffect.ErrEraseRejected) || strings.Contains(err.Error(), ada) {
				b.t.Errorf("%v: got %v, want a rejection without the value", labels, err)
			}
		}
		if erased, _, err := b.worker.EraseAll(b.Context(), map[string]string{"account": ada, "shop": "other"}); erased != 0 || err != nil {
			b.t.Errorf("erased %d tasks that have only one of two labels: %v", erased, err)
		}
		b.wantAccount(b.ref("1"), ada)
	})
}
