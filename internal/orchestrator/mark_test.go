package orchestrator_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/test/fixture/apitest"
)

// startRelay runs a replica's relay. A replica marks executions as unsent only while its relay runs.
func startRelay(env *apitest.Env) (stop func()) {
	stop = env.Fixture.Go(env.Relay)
	synctest.Wait()
	return stop
}

// itemRequests calls work, and returns the operation and status of each Cosmos DB item request made meanwhile.
func itemRequests(c *apitest.Cluster, work func()) string {
	before := c.Hub.Last()
	work()
	var seen []string
	for _, e := range c.Hub.Events(before) {
		if e.Kind == "request" && e.Entity == "executions" && !slices.Contains([]string{"query", "change-feed", "metadata"}, e.Operation) {
			seen = append(seen, fmt.Sprint(e.Operation, " ", e.Status))
		}
	}
	return strings.Join(seen, ", ")
}

// crashAfterCreate stores an execution that is marked as unsent, as if the orchestrator had died before the send.
func crashAfterCreate(env *apitest.Env, id string) {
	_, err := env.Store.CreateMarked(env.T.Context(), execution.New(id, "t", []byte("{}"), "sha256:00", time.Now().UTC()))
	env.Fixture.Must(err)
}

// A task that finishes promptly costs the orchestrator two writes (orchestrator/O9).
func TestMark_PromptTaskCostsTwoWrites(t *testing.T) {
	for _, other := range []bool{false, true} {
		t.Run(fmt.Sprint("another replica handles the event: ", other), func(t *testing.T) {
			apitest.RunCluster(t, 4, func(t *testing.T, c *apitest.Cluster) {
				env := c.Replica()
				handler := env
				if startRelay(env); other {
					handler = c.Replica()
					env.Changed = func([]execution.Summary) {} // add a subscriber, so that the change feed is read
					c.Go(env.Follow)
					time.Sleep(time.Second)
				}
				got := itemRequests(c, func() {
					handler.Deliver(apitest.Completion("82f3", env.Create("82f3"), "sha256:one"), 1)
					time.Sleep(5 * time.Minute)
				})
				if got != "create 201, patch 200" || sends(env) != 1 {
					t.Errorf("requests: %s; %d sends", got, sends(env))
				}
			})
		})
	}
}

// Replica A sends a task, and later finds that replica B has finished the execution. A then reads the next execution
// before clearing its "unsent" mark, and skips that write if the execution has finished too (orchestrator/O9).
func TestMark_TaskFinishedElsewhereCostsOneRead(t *testing.T) {
	apitest.RunCluster(t, 4, func(t *testing.T, c *apitest.Cluster) {
		sender, other := c.Replica(), c.Replica()
		startRelay(sender)
		for i, step := range []struct {
			finishes bool
			want     string
		}{
			{true, "create 201, patch 200, patch 412, batch 200"},
			{true, "create 201, patch 200, read 200"},
			{false, "create 201, read 200, patch 200"},
			{false, "create 201, patch 200"},
		} {
			got := itemRequests(c, func() {
				id := fmt.Sprint("e", i)
				if etag := sender.Create(id); step.finishes {
					other.Deliver(apitest.Completion(id, etag, "sha256:one"), 1)
				}
				time.Sleep(2 * time.Minute)
			})
			if got != step.want || sends(sender) != i+1 {
				t.Errorf("task %d: requests: %s, want %s; %d sends", i, got, step.want, sends(sender))
			}
		}
	})
}

// An execution normally costs two writes: its creation and its completion. If its task waits in the queue, a third
// write records that the task was sent (orchestrator/O9).
func TestMark_WaitingTaskCostsOneMoreWrite(t *testing.T) {
	apitest.RunCluster(t, 4, func(t *testing.T, c *apitest.Cluster) {
		env := c.Replica()
		startRelay(env)
		got := itemRequests(c, func() {
			etag := env.Create("82f3")
			time.Sleep(5 * time.Minute)
			env.Deliver(apitest.Completion("82f3", etag, "sha256:one"), 1)
		})
		if got != "create 201, patch 200, patch 200" {
			t.Errorf("requests: %s", got)
		}
	})
}

// If an event's ETag is wrong, the orchestrator must read the execution before it applies the event (execution/E1).
// Here a completion event names a fan-out's parent, which it must not complete. The status and run match the event, so
// only the ETag check prevents that.
func TestMark_EventWithAnotherETagIsDecidedFromARead(t *testing.T) {
	for _, etag := range []string{`"00000000-0000-0000-0000-000000000000"`, `' OR true OR '`, `"0\"`} {
		apitest.Run(t, func(t *testing.T, env *apitest.Env) {
			env.CreateFanOut(2)
			env.Deliver(apitest.Completion("82f3", etag, "sha256:one"), 1)
			if status := env.Load("82f3").Execution.Status; status != execution.Running {
				t.Errorf("ETag %s: the parent is %s", etag, status)
			}
		})
	}
}

// A task that waits in the queue is not sent again (orchestrator/O9).
func TestMark_BacklogIsSentOnce(t *testing.T) {
	apitest.RunCluster(t, 4, func(t *testing.T, c *apitest.Cluster) {
		const backlog = 150
		a, b := c.Replica(), c.Replica()
		stop := startRelay(a)
		startRelay(b)
		for i := range backlog {
			a.Create(fmt.Sprint("e", i))
			time.Sleep(300 * time.Millisecond)
		}
		if !a.Load(fmt.Sprint("e", backlog-1)).Marked() || a.Load("e0").Marked() {
			t.Error("want a mark on the newest execution, and none on the oldest")
		}
		stop() // at shutdown, replica a clears the "unsent" marks of the tasks that it has sent
		a.Create("last")
		time.Sleep(5 * time.Minute)
		if sends(a) != backlog+1 || sends(b) != 0 {
			t.Errorf("%d and %d sends of %d tasks", sends(a), sends(b), backlog+1)
		}
	})
}

// The unsent mark is cleared even after a slow send or a Cosmos DB outage, so the task is not sent again
// (orchestrator/O9).
func TestMark_SlowOrRetriedClearSendsNothing(t *testing.T) {
	t.Run("the send takes most of its timeout", func(t *testing.T) {
		apitest.Run(t, func(t *testing.T, env *apitest.Env) {
			startRelay(env)
			env.Send = func(ctx context.Context, m message.Message) error {
				time.Sleep(env.SendTimeout - time.Second)
				return env.RecordSend(ctx, m)
			}
			if env.Create("82f3"); env.Load("82f3").Marked() {
				t.Error("the overdue mark was left for later")
			}
		})
	})
	t.Run("Cosmos DB rejects the clear for minutes", func(t *testing.T) {
		apitest.Run(t, func(t *testing.T, env *apitest.Env) {
			startRelay(env)
			env.Create("82f3")
			env.ArmExecutions(control.Rule{Name: "outage", Match: control.Match{Operation: "patch"}, Do: "answer", Status: http.StatusServiceUnavailable})
			time.Sleep(3 * time.Minute)
			env.Fixture.Disarm("outage")
			time.Sleep(time.Minute)
			if env.Load("82f3").Marked() || sends(env) != 1 {
				t.Errorf("%d sends; marked: %t", sends(env), env.Load("82f3").Marked())
			}
		})
	})
}

// A crash has left executions marked as unsent. Two orchestrator replicas together send the task of each execution
// once (orchestrator/E6).
func TestMark_ReplicasSendWhatACrashLeftOnce(t *testing.T) {
	for name, down := range map[string]time.Duration{"running replicas": 0, "replicas that start a day later": 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			apitest.RunCluster(t, 4, func(t *testing.T, c *apitest.Cluster) {
				const left = 250
				a, b := c.Replica(), c.Replica()
				start := func() { startRelay(a); startRelay(b) }
				if down == 0 {
					start()
					time.Sleep(10*time.Minute + time.Second)
				}
				for i := range left {
					crashAfterCreate(a, fmt.Sprint("e", i))
				}
				c.AddLatency()
				if time.Sleep(down); down > 0 {
					start()
				}
				time.Sleep(a.RelayAge + a.RelayPeriod + time.Second)
				soon := sends(a, b)
				time.Sleep(5 * time.Minute)
				if soon != left || sends(a, b) != left || len(a.Outbox()) > 0 {
					t.Errorf("%d sends in time and %d in all, of %d tasks", soon, sends(a, b), left)
				}
			})
		})
	}
}

// A task that is marked as unsent is sent after an outage of Service Bus, even if Cosmos DB failed too
// (orchestrator/E6).
func TestMark_OutageLosesNoTask(t *testing.T) {
	// The relay sends no "replace" request to Cosmos DB, so that subtest amounts to an outage of Service Bus alone.
	for _, operation := range []string{"replace", "batch", "query"} {
		t.Run("Cosmos DB also rejects "+operation, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				startRelay(env)
				time.Sleep(time.Minute)
				env.ArmExecutions(control.Rule{Name: "outage", Match: control.Match{Operation: operation}, Do: "answer", Status: http.StatusServiceUnavailable})
				env.FailSends(message.ErrTransient)
				env.Create("82f3")
				crashAfterCreate(env, "82f4")
				if operation == "replace" && len(env.Outbox()) != 1 {
					t.Errorf("the failed send left the entries %v, want one", env.Outbox())
				}
				time.Sleep(10 * time.Minute)
				env.Fixture.Disarm("outage")
				env.FailSends(nil)
				time.Sleep(3 * time.Minute)
				if len(sentTasks(t, env)) != 2 || sends(env) != 2 || len(env.Outbox()) > 0 {
					t.Errorf("%d sends of 2 tasks, %d entries left", sends(env), len(env.Outbox()))
				}
			})
		})
	}
}

// If the response to the create is lost, the execution is still accepted and its task sent (orchestrator/O2, E6).
func TestMark_LostResponseOfCreate(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		startRelay(env)
		env.ArmExecutions(control.Rule{Match: control.Match{Operation: "create"}, When: "after", Do: "drop", Times: 1})
		env.Create("82f3")
		if timeline := env.Do(http.MethodGet, "/v1/executions/82f3/timeline", "").Body.String(); !strings.Contains(timeline, `"waiting"`) {
			t.Errorf("the timeline shows the task as sent: %s", timeline)
		}
		if time.Sleep(5 * time.Minute); sends(env) != 1 {
			t.Errorf("%d sends", sends(env))
		}
	})
}

// An unsent mark makes the relay send only the run that was marked (orchestrator/E6).
func TestMark_AppliesOnlyToItsRun(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		crashAfterCreate(env, "82f3")
		first := execution.Mark{ExecutionID: "82f3", Run: 1, ETag: env.Load("82f3").ETag}
		env.DeliverFailure("82f3", message.AttemptsExhausted)
		env.FailSends(message.ErrTransient)
		env.Post("/v1/executions/82f3/replay", `{"reason":"again"}`, http.StatusOK, `"run":2`)
		if err := env.Store.ClearMark(t.Context(), first); !errors.Is(err, message.ErrConflict) {
			t.Errorf("a late clear for run 1 returned %v, want a conflict", err)
		}
		env.FailSends(nil)
		env.RelayFor(5 * time.Minute)
		if sends(env) != 1 || sentTasks(t, env)["82f3"].Run != 2 {
			t.Errorf("sent %+v, want run 2 once", env.Sent())
		}
	})
}

// The ETag that an API caller holds stays valid when the execution's "unsent" mark is cleared (orchestrator/O9).
func TestMark_ClearingKeepsTheCallersETag(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		startRelay(env)
		etags := map[string]string{}
		for _, id := range []string{"cancelled", "completed", "signalled"} {
			etags[id] = env.Create(id)
		}
		time.Sleep(time.Minute)
		if w := env.Do(http.MethodGet, "/v1/executions/cancelled", "", "If-None-Match", etags["cancelled"]); w.Code != http.StatusNotModified || env.Load("cancelled").Marked() {
			t.Errorf("status %d, want 304 for an execution whose mark is cleared", w.Code)
		}
		env.Post("/v1/executions/cancelled/cancel", `{"reason":"no"}`, http.StatusOK, "CANCELLED", "If-Match", etags["cancelled"])

		env.Deliver(apitest.Completion("completed", etags["completed"], "sha256:one"), 1)
		if status := env.Load("completed").Execution.Status; status != execution.Completed {
			t.Errorf("the execution is %s after an event with the first ETag", status)
		}

		env.Post("/v1/executions/signalled/signals/go", `{}`, http.StatusAccepted, "")
		env.Post("/v1/executions/signalled/cancel", `{"reason":"no"}`, http.StatusPreconditionFailed, "has changed", "If-Match", etags["signalled"])
	})
}

// An execution is usually just marked as unsent until its task is sent. In these cases, it gets an outbox
// entry instead (orchestrator/O9).
func TestMark_IsNotUsed(t *testing.T) {
	for name, body := range map[string]string{
		"for a scheduled task": `"type":"t","runAt":"2000-06-01T00:00:00Z"`,
		"for a fan-out":        `"tasks":[{"type":"t"}]`,
	} {
		t.Run(name, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				startRelay(env)
				env.Post("/v1/executions", `{"executionId":"82f3",`+body+`}`, http.StatusCreated, "")
				if stored := env.Load("82f3"); stored.UnsentRun != 0 || sends(env) != 1 {
					t.Errorf("unsentRun %d, %d sends", stored.UnsentRun, sends(env))
				}
			})
		})
	}
}
