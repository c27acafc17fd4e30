package aging

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/measure"
)

func TestStart(t *testing.T) {
	run(t, "start.json", fixedPart("cost", measureStartCost), fixedPart("handlers", measureManyHandlers),
		fixedPart("wait", measureWait), fixedPart("both", measureStartAndWait), fixedPart("waiting", measureWaitCost),
		fixedPart("due", measureOccurrences), fixedPart("idle", measureIdleSchedule))
}

// measureStartCost compares each Start with a Get of the same new key. The medians omit a worker's background requests.
func measureStartCost(t *testing.T, table *measure.Table) {
	const calls = 100
	withCallers(t, func(time.Time) {}, func(s *startSite, id string, w *oneeffect.Worker) {
		name, own := "Start on a "+id+": ", func(e control.Event) bool { return e.Client == id }
		var connections float64
		for i := range calls {
			key := fmt.Sprint(i)
			get := s.meter(own, func() {
				if info, err := w.Get(s.Context(), oneeffect.Ref{Key: key}); !errors.Is(err, oneeffect.ErrTaskNotFound) {
					s.t.Fatalf("Get returned %+v, %v", info, err)
				}
			})
			var start requests
			whole := s.meter(func(control.Event) bool { return true }, func() {
				start = s.meter(own, func() { s.startJob(w, key) })
				s.pass(200 * time.Millisecond)
			})
			connections += get.connections + start.connections
			table.Row(name+"reads", "per call", measure.Goal{}, "").Add(start.reads)
			table.Row(name+"reads ÷ those of Get", "ratio", measure.AtMost(1), "").Add(start.reads / get.reads)
			table.Row(name+"writes", "per call", measure.AtMost(1), "").Add(start.writes)
			table.Row(name+"sends", "per call", measure.AtMost(1), "").Add(start.sends)
			table.Row(name+"request units", "per call", measure.Goal{}, "").Add(start.units)
			table.Row(name+"request units with its task", "per call", measure.Goal{}, "").Add(whole.units)
		}
		if s.untilEffects(calls); id == "server" {
			table.Row(name+"AMQP connections", fmt.Sprint("in ", calls, " calls"), measure.AtMost(1), "").Add(connections)
		}
	})
}

// measureManyHandlers starts each of 30 handlers under its own message type, and then measures further starts. A round
// is a time at which reads complete: concurrent reads have the same latency.
func measureManyHandlers(t *testing.T, table *measure.Table) {
	const handlers = 30
	routed := func(c *oneeffect.Config) { c.Type, c.TypeFrom = "", "" }
	withStartSite(t, func(s *startSite) {
		worker := s.newWorker("worker", routed)
		for i := range handlers {
			oneeffect.Handle(worker, fmt.Sprint("job-", i), oneeffect.Idempotent(24*time.Hour), func(context.Context, oneeffect.Task[int]) (int, error) { return 0, nil })
		}
		s.Go(worker.Run)
		s.pass(5 * time.Second)
		start := func(w *oneeffect.Worker, handler int, key string) {
			_, err := w.Start(s.Context(), oneeffect.Start{Type: fmt.Sprint("job-", handler), Key: key, Payload: 0})
			s.Must(err)
		}
		for i := range handlers {
			start(worker, i, "first")
		}
		callers := map[string]*oneeffect.Worker{"worker": worker, "server": s.connect("server", routed)}
		for _, id := range []string{"worker", "server"} {
			for i := range handlers {
				s.pass(time.Second)
				var sent bool // the later requests are the claim's creation, and those of the task
				rounds := map[time.Time]bool{}
				cost := s.meter(func(e control.Event) bool {
					sent = sent || e.Kind == "enqueued"
					read := e.Client == id && e.Kind == "request" && !sent
					if read {
						rounds[e.At] = true
					}
					return read
				}, func() { start(callers[id], i, id) })
				name := fmt.Sprintf("Start on a %s, with %d handlers: ", id, handlers)
				table.Row(name+"reads", "per call", measure.Goal{}, "").Add(cost.reads)
				table.Row(name+"rounds of reads", "per call", measure.Goal{}, "").Add(float64(len(rounds)))
			}
		}
	})
}

// measureWait calls Wait at each millisecond of the task's call, so that some poll just misses its end.
func measureWait(t *testing.T, table *measure.Table) {
	var ended atomic.Pointer[time.Time]
	job := func(time.Time) {
		time.Sleep(usualCall)
		ended.Store(new(time.Now()))
	}
	withCallers(t, job, func(s *startSite, id string, w *oneeffect.Worker) {
		var longest time.Duration
		for delay := time.Duration(0); delay <= usualCall; delay += time.Millisecond {
			ref := s.startJob(w, delay.String())
			time.Sleep(delay)
			info, err := w.Wait(s.Context(), ref)
			if err != nil || info.Status != oneeffect.StatusCompleted {
				s.t.Fatalf("Wait returned %+v, %v", info, err)
			}
			longest = max(longest, time.Since(*ended.Load()))
			s.pass(time.Second)
		}
		table.Row("Wait on a "+id+": longest time after the handler", "ms", measure.AtMost(100), "").Add(longest.Seconds() * 1000)
	})
}

// measureStartAndWait varies the call around its usual length, so that the result does not depend on where one poll falls.
func measureStartAndWait(t *testing.T, table *measure.Table) {
	const spread = 10 * time.Millisecond
	var call atomic.Int64
	withCallers(t, func(time.Time) { time.Sleep(time.Duration(call.Load())) }, func(s *startSite, id string, w *oneeffect.Worker) {
		for d := usualCall - spread; d <= usualCall+spread; d += time.Millisecond {
			call.Store(int64(d))
			began := time.Now()
			info, err := w.Wait(s.Context(), s.startJob(w, d.String()))
			if err != nil || info.Status != oneeffect.StatusCompleted {
				s.t.Fatalf("Wait returned %+v, %v", info, err)
			}
			table.Row("Start and Wait on a "+id, "ms", measure.AtMost(100), "").Add(time.Since(began).Seconds() * 1000)
			s.pass(time.Second)
		}
	})
}

// measureWaitCost waits for a task that outlasts the wait. The worker is another process, so every request is the server's.
func measureWaitCost(t *testing.T, table *measure.Table) {
	for _, wait := range []struct {
		length time.Duration
		units  float64
	}{{5 * time.Second, 30}, {time.Minute, 80}} {
		withStartSite(t, func(s *startSite) {
			s.runWorker("worker", func(time.Time) { time.Sleep(wait.length + time.Second) }, oneeffect.WithTimeout(70*time.Second))
			s.pass(5 * time.Second)
			w := s.connect("server")
			ref := s.startJob(w, "1")
			ctx, cancel := context.WithTimeout(s.Context(), wait.length)
			defer cancel()
			cost := s.meter(func(e control.Event) bool { return e.Client == "server" }, func() {
				if info, err := w.Wait(ctx, ref); !errors.Is(err, context.DeadlineExceeded) || info.Status != oneeffect.StatusRunning {
					s.t.Fatalf("Wait returned %+v, %v", info, err)
				}
			})
			table.Row(fmt.Sprintf("Wait for %v on a server", wait.length), "request units", measure.AtMost(wait.units), "").Add(cost.units)
			s.untilEffects(1)
		})
	}
}

// measureOccurrences times each call by the clock of Cosmos DB. Its responses have only whole seconds, so the fraction
// of a second at which a worker reads matters. That moves with each occurrence.
func measureOccurrences(t *testing.T, table *measure.Table) {
	const occurrences = 20
	for _, workers := range []int{1, 3} {
		var mu sync.Mutex
		var delays []time.Duration
		for _, skew := range []time.Duration{0, 200300 * time.Millisecond, -200300 * time.Millisecond} {
			withStartSite(t, func(s *startSite) {
				s.Hub.Jump(skew)
				for i := range workers {
					s.pass(930 * time.Millisecond)
					s.runWorker(fmt.Sprint("worker-", i), func(due time.Time) {
						mu.Lock()
						defer mu.Unlock()
						delays = append(delays, s.Hub.Now().Sub(due))
					}, oneeffect.WithSchedule("* * * * *", "UTC", oneeffect.MissedAll))
				}
				s.untilEffects(occurrences)
			})
		}
		if earliest := slices.Min(delays); earliest < 0 {
			t.Errorf("an occurrence started %v early", -earliest)
		}
		table.Row(fmt.Sprintf("occurrences, workers = %d: longest delay", workers), "s", measure.AtMost(2), "").Add(slices.Max(delays).Seconds())
	}
}

// measureIdleSchedule subtracts the requests of workers without a schedule. It omits two items that every worker
// polls at random intervals.
func measureIdleSchedule(t *testing.T, table *measure.Table) {
	const workers, minutes = 3, 30
	idle := func(opts ...oneeffect.Option) (r requests) {
		withStartSite(t, func(s *startSite) {
			for i := range workers {
				s.runWorker(fmt.Sprint("worker-", i), func(time.Time) {}, opts...)
			}
			s.pass(90 * time.Second)
			r = s.meter(func(e control.Event) bool { return e.Key != "~paused" && e.Key != "~overdue" }, func() { s.pass(minutes * time.Minute) })
		})
		return r
	}
	with, without := idle(oneeffect.WithSchedule("@daily", "UTC", oneeffect.MissedAll)), idle()
	more := with.reads + with.writes + with.sends - without.reads - without.writes - without.sends
	table.Row("an idle schedule: more requests", "per worker and minute", measure.AtMost(1), "").Add(more / workers / minutes)
}
