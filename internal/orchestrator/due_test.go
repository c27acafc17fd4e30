package orchestrator_test

import (
	"flag"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/test/fixture/apitest"
)

var sleepers = flag.Int("sleepers", 250, "number of waiting executions in TestReconcile_CostOfWaiting")

func sleepsFor(d time.Duration) func(*claim.Claim) {
	return func(c *claim.Claim) {
		until := time.Now().Add(d).UTC()
		c.Plan, c.Workflow, c.Deadline = journal.NoStep(), &journal.Workflow{}, until.Add(message.DefaultDeadline)
		c.Suspend(journal.Timer{Name: "pause", Kind: journal.KindSleep, Until: until}, claim.Policy{Retention: 30 * 24 * time.Hour}, time.Now())
		c.Release(journal.Pause{Suspended: true, Until: until})
	}
}

func seedSleepers(c *apitest.Cluster, env *apitest.Env, prefix string, n int, d time.Duration) {
	c.Seed(env, prefix, n)
	for i := range n {
		env.PutClaim(fmt.Sprint(prefix, i), sleepsFor(d))
	}
}

func seedScheduled(c *apitest.Cluster, env *apitest.Env, prefix string, n int, d time.Duration) {
	for i := range n {
		e := execution.New(fmt.Sprint(prefix, i), "t", []byte("{}"), "sha256:00", time.Now().UTC())
		c.Must(e.Delay(time.Now().Add(d)))
		_, err := env.Store.Create(c.Context(), e)
		c.Must(err)
	}
}

// unitsDuring returns the request units spent during d. It omits the periodic queries that find nothing. It reads the
// event log every ten seconds, so that the log does not overflow.
func unitsDuring(c *apitest.Cluster, d time.Duration) (total float64) {
	for range d / (10 * time.Second) {
		before := c.Hub.Last()
		time.Sleep(10 * time.Second)
		for _, e := range c.Hub.Events(before) {
			if e.Operation != "account" && e.Operation != "metadata" && (e.Operation != "query" || e.Examined > 0) {
				total += e.Charge
			}
		}
	}
	return total
}

func resent(id string, replicas ...*apitest.Env) bool {
	return slices.ContainsFunc(replicas, func(env *apitest.Env) bool {
		return slices.ContainsFunc(env.Sent(), func(m message.Message) bool { return m.CorrelationID == id })
	})
}

func startReplicas(c *apitest.Cluster, n int, change func(*apitest.Env)) (replicas []*apitest.Env) {
	for range n {
		env := c.Replica()
		change(env)
		replicas = append(replicas, env)
	}
	for _, env := range replicas {
		c.Go(env.Reconcile)
	}
	return replicas
}

// The replicas start together once all executions are old enough, so their first sweeps coincide.
// The reconciler must not read an execution again during a long wait (orchestrator/E11).
func TestReconcile_CostOfWaiting(t *testing.T) {
	for name, kind := range map[string]struct {
		seed  func(*apitest.Cluster, *apitest.Env, string, int, time.Duration)
		limit float64
	}{"sleeping": {seedSleepers, 15}, "scheduled": {seedScheduled, 0.1}} {
		for _, replicas := range []int{1, 4} {
			t.Run(fmt.Sprint(name, "/", replicas), func(t *testing.T) {
				apitest.RunCluster(t, 1, func(t *testing.T, c *apitest.Cluster) {
					env := c.Replica()
					kind.seed(c, env, "e", *sleepers, 72*time.Hour)
					time.Sleep(env.ReconcileAge)
					c.AddLatency()
					all := startReplicas(c, replicas, func(*apitest.Env) {})
					first := unitsDuring(c, 10*time.Minute+time.Duration(*sleepers)*50*time.Millisecond) / float64(*sleepers)
					later := unitsDuring(c, 30*time.Minute)
					t.Logf("%.2f RU each at first, and %.2f RU for all in the next half hour", first, later)
					if first > kind.limit || later > 0 || sends(all...) > 0 {
						t.Errorf("want at most %v RU each, then none, and no resend; %d were resent", kind.limit, sends(all...))
					}
				})
			})
		}
	}
}

// delayOf returns how long after now it takes until a task is resent.
func delayOf(id string, limit time.Duration, replicas ...*apitest.Env) time.Duration {
	start := time.Now()
	for !resent(id, replicas...) && time.Since(start) <= limit {
		time.Sleep(10 * time.Second)
	}
	return time.Since(start)
}

// The reconciler checks each workflow once when it starts to sleep. A backlog of these checks must not delay the resend
// of a task that becomes due later (orchestrator/E5, E11). The test checks 2,000 workflows at 10 RU/s, which takes as
// long as 100,000 at the default rate.
func TestReconcile_NewSleepersDelayNoLaterTask(t *testing.T) {
	const budget, due = 10, 27 * time.Minute
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			apitest.RunCluster(t, 1, func(t *testing.T, c *apitest.Cluster) {
				env := c.Replica()
				seedSleepers(c, env, "burst", 2000, 72*time.Hour)
				time.Sleep(due - env.ReconcileAge)
				c.Seed(env, "lost", 1)
				seedScheduled(c, env, "scheduled", 1, time.Second)
				seedSleepers(c, env, "timer", 1, time.Second)
				c.Must(env.Store.Extend(c.Context(), "timer0", execution.Extension{IdleUntil: time.Now().Add(env.ReconcileAge)}, env.Load("timer0").ETag))
				time.Sleep(3 * time.Minute)
				all := startReplicas(c, replicas, func(env *apitest.Env) { env.ReconcileRU = budget })
				time.Sleep(env.ReconcileAge - 3*time.Minute)
				for _, id := range []string{"lost0", "scheduled0", "timer0"} {
					if delay := delayOf(id, env.ReconcilePeriod, all...); delay > env.ReconcilePeriod {
						t.Errorf("%s is not resent within a period of becoming due", id)
					}
				}
				if !env.Load("burst1999").IdleUntil.IsZero() {
					t.Error("the backlog has ended too soon to delay anything")
				}
			})
		})
	}
}

// The reconciler resends a lost task that has a runAt only after that time (orchestrator/E5, O7).
func TestReconcile_ResendsAScheduledTaskOnceItIsOverdue(t *testing.T) {
	apitest.RunCluster(t, 1, func(t *testing.T, c *apitest.Cluster) {
		env := c.Replica()
		seedScheduled(c, env, "e", 1, time.Hour+time.Millisecond)
		env.Post("/v1/executions/e0/signals/approval", "", http.StatusAccepted, "")
		c.Go(env.Reconcile)
		if delay := delayOf("e0", 2*time.Hour, env) - time.Hour - env.ReconcileAge; delay < 0 || delay > env.ReconcilePeriod+10*time.Second {
			t.Errorf("it is resent %v after it is overdue", delay)
		}
	})
}

// After a replay, the reconciler checks a workflow that it had been skipping (orchestrator/E7, E11).
func TestReconcile_ChecksAReplayOfAnIdleWorkflow(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		env.PutClaim("82f3", sleeps)
		env.ReconcileFor(30 * time.Minute)
		env.DeliverFailure("82f3", message.AttemptsExhausted)
		failed := env.Load("82f3")
		change, _, err := execution.Replay(failed.Execution, execution.Operator{Name: "ada"}, false, 0, time.Now())
		env.Fixture.Must(err)
		_, err = env.Store.Reopen(t.Context(), "82f3", change, execution.OutboxEntry("82f3", message.TaskMessageID("82f3", 2), 2), failed.ETag)
		env.Fixture.Must(err)
		time.Sleep(env.ReconcileAge)
		if ids, _, err := env.Store.Due(t.Context(), env.ReconcileAge, execution.NewlyDue{}, ""); failed.IdleUntil.IsZero() || len(ids) != 1 || err != nil {
			t.Errorf("it was idle until %v, and after the replay %v are due: %v", failed.IdleUntil, ids, err)
		}
	})
}

// A replica's reconciler stops checking executions because another replica is checking them too. That other
// replica then exits. The remaining executions must still be checked (orchestrator/E5).
func TestReconcile_ResumesAPassThatItLeftToAnother(t *testing.T) {
	apitest.RunCluster(t, 1, func(t *testing.T, c *apitest.Cluster) {
		first, second := c.Replica(), c.Replica()
		seedSleepers(c, first, "e", 50, 72*time.Hour)
		c.Seed(first, "lost", 1)
		time.Sleep(first.ReconcileAge)
		c.AddLatency()
		stop := c.Go(first.Reconcile)
		time.Sleep(7 * time.Millisecond)
		c.Go(second.Reconcile)
		time.Sleep(300 * time.Millisecond)
		stop()
		if time.Sleep(time.Minute); resent("lost0", first, second) {
			t.Fatal("the second replica has not left the pass to the first")
		}
		if time.Sleep(second.ReconcilePeriod); !resent("lost0", second) {
			t.Error("the task is not resent in the next period")
		}
	})
}
