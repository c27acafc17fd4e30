package oneeffecttest

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/message"
)

// slowCall describes a worker with no timing settings whose one call takes d.
func slowCall(lock, d time.Duration, idempotency oneeffect.Idempotency) Options {
	return Options{
		Config:     oneeffect.Config{LockDuration: lock},
		Downstream: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _ = message.Pause(r.Context(), d) }),
		Register: func(w *oneeffect.Worker) {
			oneeffect.Handle(w, "t", idempotency, post, oneeffect.WithTimeout(15*time.Minute))
		},
	}
}

func TestWorker_ResumesSoonAfterTheLockExpires(t *testing.T) {
	for lock, lease := range map[time.Duration]time.Duration{15 * time.Second: 9 * time.Second, time.Minute: 54 * time.Second, 5 * time.Minute: 5 * time.Minute} {
		// Crash just after the start, a lease renewal or a lock renewal. The wait for the expiry is longest then.
		for _, after := range []time.Duration{10 * time.Millisecond, lease/3 + 10*time.Millisecond, lock/3 + 10*time.Millisecond} {
			t.Run(fmt.Sprint(lock, "/", after), func(t *testing.T) {
				Run(t, slowCall(lock, lock, oneeffect.Idempotent(time.Hour)), func(t *testing.T, s *System) {
					// Cosmos DB timestamps drop the fraction of a second. Start when that error is large: 0.9 s.
					time.Sleep(900 * time.Millisecond)
					id := s.Submit("t", "a")
					time.Sleep(after)
					s.crash(nil)
					crashed := time.Now()
					result, calls := s.Wait(id), s.Calls()
					if result.Status != Completed || len(calls) != 2 {
						t.Fatalf("result %+v after %d calls", result, len(calls))
					}
					if took := calls[1].At.Sub(crashed); took > lease+7*time.Second {
						t.Errorf("resumed after %v", took)
					}
					if got := time.Duration(s.claims()[0].LeaseSeconds) * time.Second; got != lease {
						t.Errorf("lease = %v, want %v", got, lease)
					}
				})
			})
		}
	}
}

func TestWorker_RunsATwelveMinuteCallUnderAShortLock(t *testing.T) {
	Run(t, slowCall(15*time.Second, 12*time.Minute, oneeffect.AtMostOnce()), func(t *testing.T, s *System) {
		s.startWorker()
		if result := s.Wait(s.Submit("t", "a")); result.Status != Completed || len(s.Calls()) != 1 {
			t.Errorf("result %+v after %d calls", result, len(s.Calls()))
		}
		for _, e := range s.hub.Events(0) {
			if e.Kind == "lock-expired" {
				t.Errorf("a lock expired: %+v", e)
			}
		}
	})
}

func TestWorker_UsesOnlyTheConfiguredNames(t *testing.T) {
	var worker *oneeffect.Worker
	Run(t, Options{
		Config: oneeffect.Config{Queue: "b-tasks", EventsTopic: "b-events", Database: "b", ClaimsContainer: "b-claims"},
		Register: func(w *oneeffect.Worker) {
			worker = w
			oneeffect.Handle(w, "t", idempotent, func(context.Context, task) (string, error) { return "done", nil })
		},
	}, func(t *testing.T, s *System) {
		if result := s.Wait(s.Submit("t", "a")); result.Ref != "done" {
			t.Errorf("result = %+v", result)
		}
		s.Drain()
		if err := worker.Ready(t.Context()); err != nil {
			t.Error(err)
		}
		for _, e := range s.hub.Events(0) {
			if e.Entity == "tasks" || e.Entity == "claims" || e.Entity == "task-events" {
				t.Errorf("a default name was used: %+v", e)
			}
		}
	})
}
