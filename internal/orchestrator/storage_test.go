package orchestrator_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/delivery"
	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

func payloadOfSize(size int) string {
	return `{"price":10.50,"text":"` + strings.Repeat("x", size) + `"}`
}

func taskOfSize(size int) string { return `{"type":"t","payload":` + payloadOfSize(size) + `}` }

func fanOutOf(n, size int) string {
	return `{"executionId":"parent","tasks":[` + strings.Repeat(taskOfSize(size)+",", n-1) + taskOfSize(size) + `]}`
}

func (c *cluster) submit(b *bench, body string) {
	c.t.Helper()
	if w := b.ask(http.MethodPost, "/v1/executions", body); w.Code != http.StatusCreated {
		c.t.Fatalf("%d: %s", w.Code, w.Body)
	}
}

// costOf is the orchestrator's request units from a submission to its completion.
func (c *cluster) costOf(b *bench, body string) float64 {
	b.sent = nil
	units, _ := c.cost(func() {
		c.submit(b, body)
		for _, task := range b.tasks(c.t) {
			b.deliver(c.t, ending(task, ""), 1)
		}
	})
	return units
}

func TestCost_PayloadsAndFanOuts(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		b := c.replica()
		small, medium, large := c.costOf(b, taskOfSize(10)), c.costOf(b, taskOfSize(10_000)), c.costOf(b, taskOfSize(200<<10))
		fanOut := c.costOf(b, fanOutOf(90, 10_000))
		t.Logf("RU: small %.1f, 10 KB %.1f, 200 KB %.1f, fan-out of 90 x 10 KB %.0f", small, medium, large, fanOut)
		const worker = 15 // a claim's create and replace, the same for a child and a single task
		if small > 26.5 || large > 130 || fanOut+90*worker > 1.5*90*(medium+worker) {
			t.Error("want at most 26.5 RU, 130 RU at 200 KB, and 1.5 times the single tasks")
		}
		if status := b.load(t, "parent").Execution.Status; status != execution.Completed {
			t.Errorf("the parent is %s", status)
		}
	})
}

func TestFanOut_StartsChildrenConcurrently(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		b, start := c.replica(), time.Now()
		c.addLatency()
		c.submit(b, fanOutOf(90, 10))
		if took := time.Since(start); sends(b) != 90 || took > 60*time.Millisecond {
			t.Errorf("%d children started in %v", sends(b), took)
		}
	})
}

// Two replicas get every event at once, with stale reads and lost responses. The parent
// must finish without the reconciler, and recover when its failed child completes.
func TestFanOut_GroupsJoinOnceUnderFaults(t *testing.T) { // E1
	for seed := range uint64(8) {
		inCluster(t, 4, func(t *testing.T, c *cluster) {
			a, b, random := c.replica(), c.replica(), rand.New(rand.NewPCG(seed, 0))
			c.submit(a, fanOutOf(23, 500))
			c.addLatency()
			c.must(c.hub.SetLag("executions", control.Lag{Duration: control.Duration(time.Second)}))
			for i, when := range []string{"before", "after"} {
				a.arm(t, control.Rule{Match: control.Match{Operation: "patch"}, When: when, Do: "drop", Probability: 0.15, Seed: 1 + 2*seed + uint64(i)})
			}
			var deliveries sync.WaitGroup
			deliver := func(to *bench, event message.Event) {
				delay := time.Duration(random.IntN(20)) * time.Millisecond
				deliveries.Go(func() {
					for time.Sleep(delay); to.deliver(t, event, 1).Action != delivery.Complete; {
						time.Sleep(time.Second)
					}
				})
			}
			want := func(status execution.Status, notes int) {
				t.Helper()
				deliveries.Wait()
				time.Sleep(2 * time.Second)
				e := a.load(t, "parent").Execution
				for _, n := range e.History {
					if strings.HasPrefix(n.What, "part ") {
						notes--
					}
				}
				if e.Status != status || notes != 0 || e.History[len(e.History)-1].To != status {
					t.Errorf("seed %d: the parent is %s, want %s; %d notes are missing", seed, e.Status, status, notes)
				}
			}
			tasks := a.tasks(t)
			for i := range 23 {
				event := ending(tasks[fmt.Sprint("parent:", i)], map[int]string{15: message.AttemptsExhausted}[i])
				deliver(a, event)
				deliver(b, event)
			}
			want(execution.Failed, 23)
			deliver(b, ending(tasks["parent:15"], ""))
			want(execution.Completed, 24)
		})
	}
}

func TestFanOut_GroupProgressChangesTheETagAndCancelAcceptsIt(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		b := c.replica()
		c.submit(b, fanOutOf(12, 10))
		before := b.ask(http.MethodGet, "/v1/executions/parent", "").Header().Get("ETag")
		b.deliver(t, ending(b.tasks(t)["parent:11"], ""), 1)
		w := b.ask(http.MethodGet, "/v1/executions/parent", "", "If-None-Match", before)
		if p := read[execution.Execution](t, w, http.StatusOK).Tasks[11]; p.Ref != "/letters/parent:11" {
			t.Errorf("child 11: %+v", p)
		}
		read[execution.Execution](t, b.ask(http.MethodPost, "/v1/executions/parent/cancel", `{"reason":"r"}`, "If-Match", w.Header().Get("ETag")), http.StatusOK)
		if p := b.load(t, "parent").Execution.Tasks[10]; p.Status != execution.Cancelled {
			t.Errorf("child 10: %+v", p)
		}
	})
}

func TestPayload_IsExactWhenSentAgain(t *testing.T) {
	for _, size := range []int{10, 20_000} {
		inCluster(t, 4, func(t *testing.T, c *cluster) {
			b := c.replica()
			b.failSends(message.ErrTransient)
			c.submit(b, taskOfSize(size))
			c.submit(b, fanOutOf(2, size))
			b.failSends(nil)
			check := func(by string, want int) {
				t.Helper()
				if sends(b) != want {
					t.Fatalf("%s: %d sends, want %d", by, sends(b), want)
				}
				for id, task := range b.tasks(t) {
					if string(task.Payload) != payloadOfSize(size) {
						t.Errorf("%s sent %s as %.40s", by, id, string(task.Payload))
					}
				}
			}
			b.relayFor(t, time.Minute)
			check("the relay", 3)
			b.reconcileFor(t, 20*time.Minute)
			check("the reconciler", 6)
			for id, task := range b.tasks(t) {
				b.deliver(t, ending(task, message.DownstreamRejected), 1)
				b.ask(http.MethodPost, "/v1/executions/"+id+"/replay", `{"reason":"r"}`)
			}
			check("a replay", 9)
		})
	}
}

func TestGet_OnAnotherReplicaAfterCreate(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		a, b := c.replica(), c.replica()
		c.must(c.hub.SetLag("executions", control.Lag{Commits: 100}))
		for id, suffix := range map[string]string{"plain": "", "waited": "?wait=1s", "drawn": "/timeline"} {
			path := "/v1/executions/" + id + suffix
			for _, want := range []int{http.StatusNotFound, http.StatusOK} {
				if want == http.StatusOK {
					a.create(t, id)
				}
				if w := b.ask(http.MethodGet, path, ""); w.Code != want {
					t.Errorf("GET %s: %d, want %d", path, w.Code, want)
				}
			}
		}
	})
}
