package admission_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/admission"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/workersvc"
)

const checked = nonIdempotent + "  health: http://api.example/health\n"

// replicas starts n workers, whose numbers start at the given one.
func (w *world) replicas(first, n int, handlers string) (stops []func()) {
	for i := range n {
		stops = append(stops, w.replica(fmt.Sprint("worker-", first+i), handlers))
	}
	return stops
}

func TestFleet_MakesOneTrialPerInterval(t *testing.T) {
	// Seven trial calls are allowed: 5, 10, 20, 40, 80, 160 and 320 s after the breaker has opened. A worker whose
	// own calls have not failed yet may make an eighth ahead of time.
	for name, c := range map[string]struct {
		handlers string
		trials   int
	}{"no health check": {nonIdempotent, 7 + 1}, "health check": {checked, 0}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.failFor(0, 0)
				stops := w.replicas(0, 4, c.handlers)
				w.submit("flaky", "before", 20)
				w.wantEffects(10*time.Second, 20)
				w.failFor(10*time.Minute, http.StatusGatewayTimeout)
				w.submit("flaky", "f", 200)
				time.Sleep(admission.DefaultPoll)
				shared := len(w.deadLetters())
				for i := range 16 {
					time.Sleep(20 * time.Second)
					stops = append(stops, w.replicas(4+i, 1, c.handlers)...)
					if i%2 == 0 {
						stops[i/2]()
					}
				}
				time.Sleep(10*time.Minute - time.Since(w.began))
				dead := len(w.deadLetters())
				if t.Logf("%d dead letters before the breaker was shared, %d later", shared, dead-shared); dead-shared > c.trials {
					t.Errorf("want at most %d later", c.trials)
				}
				w.wantEffects(7*time.Minute, 220-dead)
			})
		})
	}
}

func TestFleet_SpacesIdempotentTrials(t *testing.T) {
	calls := map[int]int{}
	for _, workers := range []int{1, 10} {
		inWorld(t, func(_ *testing.T, w *world) {
			w.failFor(10*time.Minute, http.StatusBadGateway)
			w.submit("flaky", "f", 100)
			w.replicas(0, workers, idempotent)
			w.wantEffects(17*time.Minute, 100)
			calls[workers] = w.callsBetween(5*time.Second, 10*time.Minute)
		})
	}
	if t.Logf("trials by number of workers: %v", calls); calls[10] > 2*calls[1] {
		t.Error("ten workers made over twice the trials of one")
	}
}

func TestFleet_IdleWorkerAdoptsTheBreaker(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.failFor(time.Hour, http.StatusGatewayTimeout)
		w.submit("flaky", "f", 8)
		stop := w.replica("worker-0", nonIdempotent)
		time.Sleep(time.Second)
		stop()
		w.replica("worker-1", nonIdempotent)
		time.Sleep(10 * time.Second)
		before := w.callsBetween(0, time.Hour)
		w.submit("flaky", "g", 30)
		time.Sleep(2 * time.Second)
		if n := w.callsBetween(0, time.Hour) - before; n > 1 || w.metric("oneeffect.breaker.open") != 1 {
			t.Errorf("%d calls, want at most one trial and an open breaker", n)
		}
	})
}

func TestFleet_DoesNotReportAdoptedBreakers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.failFor(time.Hour, http.StatusGatewayTimeout)
		w.submit("flaky", "f", 3)
		w.replica("worker-0", nonIdempotent)
		time.Sleep(time.Second)
		w.replica("worker-1", nonIdempotent)
		time.Sleep(time.Minute)
		states, err := w.conns.Cosmos.Types().States(t.Context())
		w.must(err)
		open := slices.DeleteFunc(slices.Clone(states.Reports), func(r typestate.Report) bool { return r.State != typestate.Open })
		if len(open) != 1 || open[0].Worker != "worker-0" || len(states.Of("another-queue").Reports) > 0 {
			t.Errorf("open breakers are %+v", open)
		}
	})
}

func TestFleet_ShowsAnAdoptedBreakerOnceItsWorkerHasGone(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.failFor(time.Hour, http.StatusGatewayTimeout)
		w.submit("flaky", "f", 40)
		// Lengthen the wait between trial calls before the worker "last" starts. Each of these workers makes a trial
		// call that fails, and each failure makes the wait longer.
		for n := range 6 {
			stop := w.replica(fmt.Sprint("worker-", n), nonIdempotent)
			time.Sleep(time.Minute)
			stop()
		}
		w.replica("last", nonIdempotent)
		w.submit("flaky", "g", 1)
		time.Sleep(10 * time.Second)
		states, err := w.conns.Cosmos.Types().States(t.Context())
		w.must(err)
		if open := states.Breakers("flaky"); len(open) != 1 || open[0].Worker != "last" || open[0].State != typestate.Open || !open[0].Adopted {
			t.Errorf("the breakers are %+v, of the reports %+v", open, states.Reports)
		}
	})
}

func TestFleet_NewWorkerGetsATaskBeforeTheBrokenOneFailsAgain(t *testing.T) {
	// With a second type, the broken worker keeps receiving during the outage.
	const handlers = nonIdempotent + "- type: other\n  request: {url: http://api.example/other}\n  idempotency: {honoured: false}\n"
	inWorld(t, func(t *testing.T, w *world) {
		failed := make(chan struct{})
		w.respond = func(_ http.ResponseWriter, r *http.Request, _ string) int {
			if r.Header.Get("Worker") != "worker-0" {
				return http.StatusOK
			}
			select {
			case failed <- struct{}{}:
			default:
			}
			return http.StatusUnauthorized
		}
		w.replica("worker-0", handlers)
		w.submit("flaky", "f", 60)
		time.Sleep(20 * time.Minute)
		<-failed // worker-0's next trial call is now minutes away
		time.Sleep(10 * time.Second)
		w.replica("worker-1", handlers)
		time.Sleep(2 * time.Minute)
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.effects) == 0 {
			t.Error("the new worker has run no task")
		}
	})
}

func TestFleet_BrokenWorkerStopsNoOther(t *testing.T) {
	for name, handlers := range map[string]string{"idempotent": idempotent, "non-idempotent": nonIdempotent, "health check": checked} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.respond = func(_ http.ResponseWriter, r *http.Request, _ string) int {
					if r.Header.Get("Worker") == "worker-0" {
						return http.StatusUnauthorized
					}
					return http.StatusOK
				}
				w.replica("worker-0", handlers)
				w.submit("flaky", "f", 60)
				time.Sleep(20 * time.Minute) // worker-0's trial calls are now minutes apart
				w.replicas(1, 3, handlers)
				time.Sleep(6 * time.Minute)
				// The healthy workers must run tasks although worker-0 reports an outage. Submit tasks 30 s apart. With
				// shorter gaps the test would prove nothing, because a worker ignores such reports just after a successful call.
				for i := range 20 {
					w.submit("flaky", fmt.Sprint("g", i), 3)
					time.Sleep(30 * time.Second)
					w.mu.Lock()
					done := 0
					for n := range 3 {
						done += w.effects[fmt.Sprintf("g%d-%d", i, n)]
					}
					w.mu.Unlock()
					if done < 2 { // the broken worker may have used one task for its trial call
						t.Fatalf("round %d: %d of 3 tasks ran", i, done)
					}
				}
				time.Sleep(6 * time.Minute)
				w.wantEffects(0, 120-len(w.deadLetters()))
			})
		})
	}
}

func TestFleet_BusyWorkerIgnoresABrokenOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.respond = func(out http.ResponseWriter, r *http.Request, _ string) int {
			if r.Header.Get("Worker") == "worker-0" {
				out.Header().Set("Retry-After", "600")
				return http.StatusTooManyRequests
			}
			time.Sleep(time.Second)
			return http.StatusOK
		}
		w.submit("flaky", "f", 200)
		w.replica("worker-1", nonIdempotent)
		time.Sleep(5 * time.Second)
		w.replica("worker-0", nonIdempotent)
		time.Sleep(21 * time.Second) // with 8 concurrent handlers, worker-1 needs 25 s for all tasks
		// Allow for 8 missing calls: the broken worker-0 has failed or postponed the tasks that it received.
		if n := w.callsBetween(0, time.Hour); n < 200-8 {
			t.Errorf("%d calls: the healthy worker has waited", n)
		}
	})
}

func TestFleet_SharesRetryAfter(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.respond = func(out http.ResponseWriter, _ *http.Request, _ string) int {
			if time.Since(w.began) < time.Minute {
				out.Header().Set("Retry-After", "60")
				return http.StatusTooManyRequests
			}
			return http.StatusOK
		}
		w.submit("flaky", "f", 50)
		stop := w.replica("worker-0", idempotent)
		time.Sleep(time.Second)
		stop()
		w.replicas(1, 5, idempotent)
		w.wantEffects(90*time.Second, 50)
		if n := w.callsBetween(time.Second, time.Minute); n > 0 {
			t.Errorf("%d calls during the Retry-After", n)
		}
	})
}

func TestFleet_KeepsItsOwnStateIfSharingFails(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.failFor(time.Minute, http.StatusGatewayTimeout)
		w.submit("flaky", "f", 40)
		w.replicas(0, 2, nonIdempotent)
		time.Sleep(2 * time.Second)
		w.emulators.Arm(control.Rule{Match: control.Match{Service: "cosmos", Key: "~paused"}, Do: "answer", Status: http.StatusServiceUnavailable})
		time.Sleep(5 * time.Minute)
		dead := len(w.deadLetters())
		if w.wantEffects(0, 40-dead); dead >= 40 {
			t.Error("no breaker held the tasks back")
		}
	})
}

func TestFleet_FollowsAPauseWhileItCannotStoreItsBreaker(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		// Pauses and open breakers share the Cosmos DB item "~paused". Create that item by pausing an unrelated type.
		// The worker then needs a replace to store its breaker, and the rule below makes every such replace fail.
		w.must(w.conns.Cosmos.Types().SetPause(t.Context(), typestate.Pause{Type: "other", Paused: true}))
		w.emulators.Arm(control.Rule{
			Match: control.Match{Service: "cosmos", Key: "~paused", Operation: "replace", Client: "worker"}, Do: "answer", Status: http.StatusServiceUnavailable,
		})
		w.failFor(time.Hour, http.StatusGatewayTimeout)
		w.submit("flaky", "f", 10)
		w.worker(healthy + idempotent)
		time.Sleep(10 * time.Second)
		w.must(w.conns.Cosmos.Types().SetPause(t.Context(), typestate.Pause{Type: "healthy", Paused: true}))
		time.Sleep(20 * time.Second)
		w.submit("healthy", "h", 1)
		w.wantEffects(time.Minute, 0)
	})
}

func TestHealthCheck_ReportsARejectedCredential(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.failFor(time.Hour, http.StatusUnauthorized)
		w.submit("flaky", "f", 1)
		w.worker(checked)
		time.Sleep(10 * time.Second)
		states, err := w.conns.Cosmos.Types().States(t.Context())
		if w.must(err); len(states.Reports) != 1 || states.Reports[0].Cause != message.FailureUnauthorized {
			t.Errorf("reports = %+v, want one with the cause %s", states.Reports, message.FailureUnauthorized)
		}
	})
}

func TestHealthCheck_PrecedesTheFirstCall(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.failFor(time.Minute, http.StatusServiceUnavailable)
		w.submit("flaky", "f", 30)
		w.worker(checked)
		w.wantEffects(7*time.Minute, 30) // a postponed task is redelivered within five minutes
		if n := w.callsBetween(0, time.Minute); n > 0 {
			t.Errorf("%d calls while the health check failed", n)
		}
	})
}

func TestHealthCheck_RunsOnceAndDefersNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.respond = func(http.ResponseWriter, *http.Request, string) int {
			time.Sleep(100 * time.Millisecond)
			return http.StatusOK
		}
		w.submit("flaky", "f", 30)
		w.worker(checked)
		w.wantEffects(time.Second, 30)
		if checks, deferrals := w.checks.Load(), w.metric("oneeffect.worker.deferrals"); checks != 1 || deferrals > 0 {
			t.Errorf("%d health checks and %d deferrals", checks, deferrals)
		}
		for _, e := range w.requests("~") {
			if e.Key == "~paused" && e.Operation != "read" || e.Key == "~breakers" || strings.HasPrefix(e.Key, "~rate") {
				t.Errorf("a healthy worker made the request %+v", e)
			}
		}
	})
}

func TestHandOn_TaskReachesTheWorkerThatHasItsType(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.replica("worker-0", healthy)
		w.replica("worker-1", idempotent)
		time.Sleep(time.Second)
		w.submit("healthy", "h", 20)
		w.submit("flaky", "f", 20)
		time.Sleep(6 * time.Second)
		w.mu.Lock()
		done := len(w.effects)
		w.mu.Unlock()
		// A few tasks may be late: by chance, one in 64 is delivered six times to the worker that lacks its handler.
		if done < 36 {
			t.Errorf("%d of 40 tasks ran within five hops", done)
		}
		w.wantEffects(10*time.Minute, 40)
		for _, e := range w.requests("f-") {
			if e.Client == "worker-0" {
				t.Fatalf("the worker without the handler touched a claim: %+v", e)
			}
		}
	})
}

func TestHandOn_BurstReachesTheOnlyWorkerOfItsType(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.respond = func(http.ResponseWriter, *http.Request, string) int {
			time.Sleep(200 * time.Millisecond)
			return http.StatusOK
		}
		w.replicas(0, 3, healthy)
		w.replica("worker-3", idempotent)
		time.Sleep(time.Second)
		w.submit("flaky", "f", 100)
		w.wantEffects(10*time.Second, 100)
	})
}

func TestFleet_ReportsNoBreakerAfterRecoveryOrExit(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		open := func() int {
			states, err := w.conns.Cosmos.Types().States(t.Context())
			w.must(err)
			return len(slices.DeleteFunc(states.Reports, func(r typestate.Report) bool { return r.State != typestate.Open }))
		}
		w.failFor(time.Minute, http.StatusServiceUnavailable)
		stops := w.replicas(0, 4, checked)
		w.submit("flaky", "f", 2)
		time.Sleep(50 * time.Second)
		before := open()
		if stops[0](); before < 2 || open() != before-1 {
			t.Errorf("%d open breakers, and %d after a worker has exited", before, open())
		}
		if w.wantEffects(2*time.Minute, 2); open() > 0 {
			t.Errorf("%d open breakers after the recovery", open())
		}
	})
}

func TestHandOn_RareTypesReachTheirWorkersUnderTraffic(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const rounds = 20
		w.replicas(0, 4, healthy)
		w.replica("worker-4", idempotent)
		w.replica("worker-5", strings.ReplaceAll(healthy, "type: healthy", "type: rare"))
		time.Sleep(time.Second)
		for n := range rounds {
			w.submit("healthy", fmt.Sprint("h", n), 5)
			w.submit("flaky", fmt.Sprint("f", n), 2)
			w.submit("rare", fmt.Sprint("r", n), 1)
			time.Sleep(time.Second)
		}
		time.Sleep(30 * time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		// A few tasks may be late. A worker that lacks a task's handler returns the task to the queue, and Service
		// Bus may then deliver it to another worker that lacks the handler.
		if t.Logf("%d of %d", len(w.effects), 8*rounds); len(w.effects) < 8*rounds-6 {
			t.Error("too many tasks wait for a backoff")
		}
	})
}

func TestPause_LengthensNoLaterDeferral(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		types := w.conns.Cosmos.Types()
		w.respond = func(http.ResponseWriter, *http.Request, string) int {
			if time.Since(w.began) < 20*time.Second {
				return http.StatusServiceUnavailable
			}
			time.Sleep(3 * time.Second) // postponed tasks are redelivered while this trial call is running
			return http.StatusOK
		}
		w.submit("flaky", "f", 40)
		w.replicas(0, 2, healthy+idempotent)
		time.Sleep(time.Second)
		w.must(types.SetPause(t.Context(), typestate.Pause{Type: "flaky", Paused: true}))
		time.Sleep(time.Minute)
		w.must(types.SetPause(t.Context(), typestate.Pause{Type: "flaky"}))
		w.wantEffects(90*time.Second, 40)
	})
}

// Only worker-2 has the handler. While it is busy, the idle workers keep receiving its tasks and sending them back to
// the queue, up to the limit on such hops. The tasks must still reach worker-2 soon.
func TestHandOn_BacklogOfABusyWorkerReturnsSoon(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.respond = func(http.ResponseWriter, *http.Request, string) int {
			time.Sleep(4 * time.Second)
			return http.StatusOK
		}
		w.replicas(0, 2, healthy)
		w.replica("worker-2", idempotent)
		time.Sleep(time.Second)
		w.submit("flaky", "f", 80)
		w.wantEffects(80*time.Second, 80) // twice the time that worker-2 would need alone
	})
}

func TestHandOn_TwoWorkersDoNotStayInStep(t *testing.T) {
	for offset := 100 * time.Millisecond; offset < 1500*time.Millisecond; offset += 200 * time.Millisecond {
		inWorld(t, func(_ *testing.T, w *world) {
			w.replica("worker-0", healthy)
			time.Sleep(time.Second)
			w.replica("worker-1", idempotent)
			time.Sleep(20 * time.Second)
			w.submit("flaky", "f", 1)
			time.Sleep(offset)
			w.submit("healthy", "h", 1)
			w.wantEffects(5*time.Second, 2)
		})
	}
}

// Each worker first receives the other's task. If they then took one message each in turn, they would always get the
// same task again.
func TestHandOn_WorkersWithOneSlotSwapTheirTasks(t *testing.T) {
	oneSlot := func(cfg *workersvc.Config) { cfg.Slots = 1 }
	for offset := 100 * time.Millisecond; offset < time.Second; offset += 200 * time.Millisecond {
		inWorld(t, func(_ *testing.T, w *world) {
			w.replica("worker-0", healthy, oneSlot)
			time.Sleep(time.Second)
			w.replica("worker-1", idempotent, oneSlot)
			time.Sleep(20 * time.Second)
			w.submit("flaky", "f", 1)
			time.Sleep(offset)
			w.submit("healthy", "h", 1)
			w.wantEffects(6*time.Second, 2)
		})
	}
}

func TestHandOn_SingleTasksTakeAboutASecond(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.replica("worker-0", healthy)
		w.replica("worker-1", idempotent)
		// Alternate the task types, because the emulator keeps delivering to one receiver while it has link credit.
		for i := range 10 {
			time.Sleep(5 * time.Second)
			w.submit([]string{"healthy", "flaky"}[i%2], fmt.Sprint("t", i), 1)
			w.wantEffects(1100*time.Millisecond, i+1)
		}
	})
}

func TestHandOn_BacksOffIfTheLiveWorkerHasCrashed(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.replica("worker-1", idempotent)
		time.Sleep(time.Second)
		w.emulators.Hub.Isolate("worker-1")
		w.replica("worker-0", healthy)
		w.submit("flaky", "f", 1)
		time.Sleep(135 * time.Second) // worker-1's registration still counts as live during this time
		retries := slices.DeleteFunc(w.emulators.Hub.Events(0), func(e control.Event) bool { return e.Kind != "scheduled" })
		if len(retries) < 4*(5+1) {
			t.Fatalf("%d scheduled retries, want at least four rounds of five hops and a backoff", len(retries))
		}
		backoff := 2 * time.Second
		for n := 1; n < len(retries); n++ {
			// Allow up to 3 s, because the worker may stop receiving briefly after it has sent a task back to the
			// queue.
			least, most := time.Second, 3*time.Second
			if n%(5+1) == 0 {
				least, most, backoff = backoff*3/4, backoff*5/4+time.Second/2, 3*backoff
			}
			if gap := retries[n].At.Sub(retries[n-1].At); gap < least-time.Millisecond || gap > most {
				t.Errorf("retry %d follows after %v, want %v to %v", n, gap, least, most)
			}
		}
	})
}
