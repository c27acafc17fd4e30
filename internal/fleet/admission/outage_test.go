package admission_test

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

func TestOutage_OneHour(t *testing.T) {
	if testing.Short() {
		t.Skip("takes several seconds")
	}
	const tasks = 300
	inWorld(t, func(t *testing.T, w *world) {
		w.failFor(time.Hour, http.StatusBadGateway)
		w.submit("flaky", "f", tasks)
		deferrals, resent, seen := map[string]int{}, 0, w.emulators.Hub.Last()
		stopCounting := w.emulators.Go(func(ctx context.Context) error {
			for {
				e, err := w.emulators.Hub.WaitEvent(ctx, seen, func(control.Event) bool { return true })
				switch seen++; {
				case ctx.Err() != nil:
					return nil
				case err != nil:
					return err
				case e.Seq != seen:
					return fmt.Errorf("missed event %d", seen)
				case e.Kind == "scheduled":
					deferrals[e.CorrelationID]++
				case e.Kind == "enqueued" && e.Client == "orchestrator" && strings.HasPrefix(e.Key, "f-"):
					resent++
				}
			}
		})
		w.worker(healthy + idempotent)
		for i := range 10 {
			time.Sleep(5 * time.Minute)
			w.submit("healthy", fmt.Sprint("h", i), 10)
			w.wantEffects(time.Second, 10*(i+1))
		}
		w.wantEffects(17*time.Minute, 100+tasks)
		stopCounting()
		calls, most, dead := w.callsBetween(0, time.Hour), slices.Max(slices.Collect(maps.Values(deferrals))), len(w.deadLetters())
		t.Logf("%d tasks: %d calls during the outage, at most %d deferrals per task, %d resent, %d dead letters", tasks, calls, most, resent, dead)
		if calls >= 500 || most >= 25 || resent > 0 || dead > 0 {
			t.Error("want under 500 calls, under 25 deferrals, and no task resent or dead-lettered")
		}
	})
}

func TestOutage_IdempotentTasksWait(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: make test-long runs it")
	}
	for _, c := range []struct{ status, tasks, open int }{{502, 20, 1}, {504, 20, 1}, {401, 100, 1}, {401, 1, 1}, {502, 1, 0}} {
		t.Run(fmt.Sprintf("%d for %d tasks", c.status, c.tasks), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.failFor(30*time.Minute, c.status)
				w.submit("flaky", "f", c.tasks)
				w.worker(idempotent)
				w.wantEffects(29*time.Minute, 0)
				states, err := w.conns.Cosmos.Types().States(t.Context())
				w.must(err)
				if open := int(w.metric("oneeffect.breaker.open")); open != c.open || len(states.Reports) != open || open == 1 && states.Reports[0].State != typestate.Open {
					t.Errorf("%d breakers are open, want %d; reports are %+v", open, c.open, states.Reports)
				}
				w.wantEffects(9*time.Minute, c.tasks)
				if open := w.metric("oneeffect.breaker.open"); open != 0 {
					t.Error("the breaker is still open")
				}
			})
		})
	}
}

func TestOutage_NonIdempotentTasksAreNotStarted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.failFor(4*time.Second, http.StatusServiceUnavailable)
		w.submit("flaky", "f", 100)
		w.worker(nonIdempotent)
		time.Sleep(4 * time.Second)
		dead := len(w.deadLetters())
		if dead < 3 || dead > 8+2 {
			t.Errorf("%d dead letters, want only the calls that started before the third failure", dead)
		}
		w.wantEffects(30*time.Second, 100-dead)
	})
}

func TestOutage_FailsTasksAtTheirDeadline(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.failFor(time.Hour, http.StatusServiceUnavailable)
		sender, err := w.conns.ServiceBus.Sender(message.Tasks)
		w.must(err)
		for i := range 30 {
			id, now := fmt.Sprint("f-", i), time.Now()
			m, err := message.Task{
				ExecutionID: id, Run: 1, Type: "flaky", Payload: []byte(`{}`), ExecutionETag: `"1"`,
				Deadline: now.Add(time.Second), NotAfter: now.Add(time.Hour),
			}.Message(id, now)
			w.must(err)
			w.must(sender.Send(t.Context(), m))
		}
		w.worker(healthy + nonIdempotent)
		// Wait for the postponed tasks to be redelivered, which happens when the circuit breaker's first trial is due.
		time.Sleep(8 * time.Second)
		if dead := w.deadLetters(); len(dead) != 30 || dead[29].Reason != message.DeadlinePassed || w.callsBetween(time.Second, time.Hour) != 1 {
			t.Errorf("%d dead letters after %d calls", len(dead), w.callsBetween(0, time.Hour))
		}
	})
}

func TestRetryAfter_PausesThenRampsUp(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.respond = func(out http.ResponseWriter, _ *http.Request, _ string) int {
			if time.Since(w.began) < 10*time.Second {
				out.Header().Set("Retry-After", "10")
				return http.StatusTooManyRequests
			}
			time.Sleep(100 * time.Millisecond)
			return http.StatusOK
		}
		w.submit("flaky", "f", 200)
		w.worker(idempotent)
		w.wantEffects(20*time.Second, 200)
		during, first, third := w.callsBetween(0, 10*time.Second), w.callsBetween(10*time.Second, 11*time.Second), w.callsBetween(12*time.Second, 13*time.Second)
		if during > 8 || first > 10 || third < 30 {
			t.Errorf("%d calls during the pause, %d in the first second after it, %d in the third", during, first, third)
		}
		if n := w.metric("oneeffect.worker.deferrals"); n > 32 {
			t.Errorf("%d deferrals: the worker kept receiving", n)
		}
	})
}

func TestHangingType_DoesNotBlockOthers(t *testing.T) {
	for limits, within := range map[string]time.Duration{"": 21 * time.Second, "  limits: {concurrency: 4}\n": time.Second} {
		inWorld(t, func(_ *testing.T, w *world) {
			w.respond = func(_ http.ResponseWriter, r *http.Request, _ string) int {
				<-r.Context().Done()
				return http.StatusGatewayTimeout
			}
			w.submit("flaky", "f", 150)
			w.submit("healthy", "h", 1)
			w.worker(healthy + idempotent + limits)
			w.wantEffects(within, 1)
		})
	}
}

func TestLimits_AreUsedFullyAndNotExceeded(t *testing.T) {
	for _, limit := range []string{"rate: 20/s", "concurrency: 2"} {
		inWorld(t, func(t *testing.T, w *world) {
			w.respond = func(http.ResponseWriter, *http.Request, string) int {
				time.Sleep(100 * time.Millisecond)
				return http.StatusOK
			}
			w.submit("flaky", "f", 200)
			w.worker(idempotent + "  limits: {" + limit + "}\n")
			w.wantEffects(10500*time.Millisecond, 200)
			for at := time.Duration(0); at < 10*time.Second; at += time.Second {
				if n := w.callsBetween(at, at+time.Second); n > 20 {
					t.Errorf("%s: %d calls in one second", limit, n)
				}
			}
			if n := w.metric("oneeffect.worker.deferrals"); n > 0 {
				t.Errorf("%s: %d deferrals", limit, n)
			}
		})
	}
}

func TestPoisonTasks_DoNotBlockTheirType(t *testing.T) {
	for _, poison := range []int{1, 3} {
		inWorld(t, func(t *testing.T, w *world) {
			w.respond = func(_ http.ResponseWriter, _ *http.Request, task string) int {
				if strings.HasPrefix(task, "poison") {
					return http.StatusBadGateway
				}
				return http.StatusOK
			}
			w.submit("flaky", "poison", poison)
			w.worker(idempotent)
			for i := range 60 { // outlasts the default tries
				time.Sleep(5 * time.Minute)
				w.submit("flaky", fmt.Sprint("f", i), 1)
				w.wantEffects(3*time.Second, i+1)
			}
			if dead := w.deadLetters(); len(dead) != poison || dead[0].Reason != message.AttemptsExhausted {
				t.Errorf("%d of %d poison tasks were dead-lettered", len(dead), poison)
			}
		})
	}
}

func TestPause_SurvivesRestartAndResumesQuickly(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		types := w.conns.Cosmos.Types()
		stop := w.worker(healthy + idempotent)
		time.Sleep(time.Second)
		w.must(types.SetPause(t.Context(), typestate.Pause{Type: "flaky", Paused: true}))
		time.Sleep(5 * time.Second)
		w.submit("flaky", "f", 20)
		w.submit("healthy", "h", 50)
		w.wantEffects(20*time.Second, 50)
		stop()
		w.worker(healthy + idempotent)
		w.wantEffects(20*time.Second, 50)
		reads := 0
		for _, e := range w.emulators.Hub.Events(0) {
			if e.Entity == "claims" && strings.HasPrefix(e.Key, "f-") {
				t.Fatalf("a paused task touched its claim: %+v", e)
			}
			if e.Client == "worker" && e.Key == "~paused" {
				reads++
			}
		}
		if reads < 10 || reads > 17 {
			t.Errorf("the pauses were read %d times in 46 s", reads)
		}
		w.must(types.SetPause(t.Context(), typestate.Pause{Type: "flaky"}))
		w.wantEffects(10*time.Second, 70)
	})
}
