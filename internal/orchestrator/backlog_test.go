package orchestrator_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"oneeffect/internal/delivery"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/typestate"
)

func TestRelay_ReplicasShareABacklog(t *testing.T) { // E6
	inCluster(t, 10, func(t *testing.T, c *cluster) {
		const backlog, clients = 600, 64
		a, b := c.replica(), c.replica()
		a.failSends(message.ErrTransient)
		b.failSends(message.ErrTransient)
		for i := range backlog {
			a.create(t, fmt.Sprint("e", i))
		}
		c.addLatency()
		c.start(a.Relay)
		c.start(b.Relay)
		if _, requests := c.cost(func() { time.Sleep(59 * time.Second) }); requests > 450 {
			t.Errorf("a round during the outage made %d requests, want one page per replica", requests)
		}
		a.failSends(nil)
		b.failSends(nil)
		submitting := backlog * 20 * time.Millisecond / clients // a batch, a send and a delete each
		time.Sleep(time.Second + 2*submitting)
		distinct := a.tasks(t)
		maps.Copy(distinct, b.tasks(t))
		time.Sleep(2 * time.Minute)
		if len(distinct) != backlog || sends(a, b) != backlog || len(a.unsent(t)) > 0 {
			t.Errorf("%d of %d tasks within %v; %d and %d sends in all", len(distinct), backlog, 2*submitting, sends(a), sends(b))
		}
	})
}

func TestReconcile_FinishesABacklogWithinItsBudget(t *testing.T) { // E5
	inCluster(t, 10, func(t *testing.T, c *cluster) {
		const backlog = 650
		b := c.replica()
		b.ReconcileRU = 100
		c.seed(b, "e", backlog)
		time.Sleep(b.ReconcileAge)
		c.start(b.Reconcile)
		for range 4 { // a burst is one second's budget and one page of a query
			if units, _ := c.cost(func() { time.Sleep(20 * time.Second) }); units > 20*100+200 {
				t.Errorf("%.0f RU in 20 seconds", units)
			}
		}
		if sends(b) != backlog {
			t.Errorf("%d of %d lost tasks were sent again", sends(b), backlog)
		}
	})
}

func TestReconcile_ReachesDeepAndLateDeadLetters(t *testing.T) { // E4
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		b := c.replica()
		b.ReconcileAge = 24 * time.Hour
		for _, id := range []string{"late", "deep", "restored"} {
			b.runs(t, id, 1)
		}
		b.bury(t, "late", 1, "TTLExpiredException")
		for range 5 {
			b.bury(t, "restored", 5, "TTLExpiredException")
		}
		for len(b.dead.all) < 7000 {
			b.dead.all = append(b.dead.all, delivery.Dead{Sequence: int64(len(b.dead.all) + 1), Reason: message.InvalidMessage})
		}
		b.bury(t, "deep", 1, "TTLExpiredException")
		all := slices.Clone(b.dead.all)
		b.dead.all = all[1:]
		c.start(b.Reconcile)
		time.Sleep(time.Minute)
		if status := b.load(t, "deep").Execution.Status; status != execution.Failed {
			t.Errorf("the execution of dead letter 7001 is %s", status)
		}
		b.dead.mu.Lock()
		b.dead.all = all
		b.dead.mu.Unlock()
		time.Sleep(b.ReconcilePeriod)
		if status := b.load(t, "late").Execution.Status; status != execution.Failed {
			t.Errorf("the execution of a late dead letter is %s", status)
		}
	})
}

func TestReconcile_LeavesWaitingTasksAlone(t *testing.T) { // E5
	const day = 24 * time.Hour
	for name, test := range map[string]struct {
		states      typestate.States
		runAt       time.Duration
		resentLater int
	}{
		"scheduled": {runAt: day - 15*time.Minute, resentLater: 1},
		"deferred":  {states: typestate.States{Reports: []typestate.Report{{Type: "t"}}}, resentLater: 1},
		"paused":    {states: typestate.States{Pauses: []typestate.Pause{{Type: "t", Paused: true}}}},
	} {
		inCluster(t, 4, func(t *testing.T, c *cluster) {
			b := c.replica()
			b.TypeStates = func(context.Context) (typestate.States, error) { return test.states, nil }
			e := execution.New("e", "t", []byte("{}"), "sha256:00", time.Now().UTC())
			e.RunAt = e.CreatedAt.Add(test.runAt)
			_, err := b.Store.Create(t.Context(), e)
			c.must(err)
			time.Sleep(day - time.Minute)
			for _, want := range []int{0, test.resentLater} {
				if b.reconcileFor(t, 2*time.Minute); sends(b) != want {
					t.Errorf("%s: sent again %d times after %v, want %d", name, sends(b), time.Since(e.CreatedAt), want)
				}
			}
		})
	}
}
