package bill

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/measure"
)

// These constants set the load under which the cost per task is measured. A higher rate would give a lower result,
// because more tasks would share the fixed cost of background work.
const (
	tasks        = 600
	taskInterval = 250 * time.Millisecond
	loadTime     = 5 * time.Minute // includes the background work that follows the last task
)

// probePeriod is the interval of the readiness probes in the deployment templates. Liveness probes are left out,
// because they call no Azure service.
const probePeriod = 10 * time.Second

type readiness func(context.Context) error

func readyz(h http.Handler) readiness {
	return func(ctx context.Context) error {
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/readyz", nil)); w.Code >= http.StatusMultipleChoices {
			return fmt.Errorf("/readyz: %d %s", w.Code, w.Body)
		}
		return nil
	}
}

// measureIdle measures what each process costs in an hour, alone and with no work but its readiness probes.
func measureIdle(t *testing.T, table *measure.Table) {
	for _, p := range []struct {
		name  string
		start func(site) readiness
	}{
		{"orchestrator", func(s site) readiness { return readyz(s.startOrchestrator("orchestrator").Handler()) }},
		{"worker", func(s site) readiness { return s.startWorker(oneeffect.Config{ID: "worker"}).Ready }},
		{"projector", func(s site) readiness { return readyz(s.startProjector().Handler()) }},
		{"init project", func(s site) readiness { return s.startInitWorker("worker", idempotent, initSlots(t)).Ready }},
	} {
		withSite(t, func(s site) {
			ready := p.start(s)
			time.Sleep(startupTime)
			u := s.meter(func() {
				for range time.Hour / probePeriod {
					s.Must(ready(s.Context()))
					time.Sleep(probePeriod)
				}
			})
			table.Row("idle "+p.name+": request units", "per hour", measure.Goal{}, "").Add(u.units)
			table.Row("idle "+p.name+": Service Bus credits", "per hour", measure.Goal{}, "").Add(float64(u.credits))
		})
	}
}

// measureTasks measures the cost per task: everything that a deployment spends under load, divided by the number of
// tasks.
func measureTasks(t *testing.T, table *measure.Table) {
	withSite(t, func(s site) {
		s.startInitWorker("worker", idempotent, initSlots(t))
		time.Sleep(startupTime)
		u := s.meter(func() {
			s.send(tasks, taskInterval)
			time.Sleep(loadTime - tasks*taskInterval)
		})
		if u.completed != tasks {
			t.Errorf("the init project completed %d of %d tasks", u.completed, tasks)
		}
		table.Row("a task, init project: request units", "per task", measure.Goal{}, "").Add(u.units / tasks)
		table.Row("a task, init project: Service Bus credits", "per task", measure.Goal{}, "").Add(float64(u.credits) / tasks)
	})
	for _, kind := range []struct {
		name   string
		queued bool
	}{{"a task", false}, {"a task in a backlog", true}} {
		one, three := priceTasks(t, 1, kind.queued), priceTasks(t, 3, kind.queued)
		table.Row(kind.name+", 1 orchestrator: request units", "per task", measure.Goal{}, "").Add(one.units / tasks)
		table.Row(kind.name+", 1 orchestrator: Service Bus credits", "per task", measure.Goal{}, "").Add(float64(one.credits) / tasks)
		table.Row(kind.name+", 3 orchestrators: request units", "per task", measure.Goal{}, "").Add(three.units / tasks)
		table.Row(kind.name+": request units with 3 orchestrators ÷ with 1", "ratio", measure.AtMost(1.05), "").Add(three.units / one.units)
	}
}

// priceTasks submits tasks evenly to the orchestrators, and returns the usage. That excludes the cost of listing
// executions. If "queued" is true, the worker starts two minutes after the last submission, so that the tasks wait in
// the queue.
func priceTasks(t *testing.T, orchestrators int, queued bool) (u usage) {
	withSite(t, func(s site) {
		var apis []http.Handler
		for i := range orchestrators {
			apis = append(apis, s.startOrchestrator(fmt.Sprint("orchestrator-", i)).Handler())
		}
		if !queued {
			s.startWorker(oneeffect.Config{ID: "worker"})
		}
		time.Sleep(startupTime)
		u = s.meter(func() {
			for i := range tasks {
				r := httptest.NewRequest(http.MethodPost, "/v1/executions", strings.NewReader(`{"type":"`+idempotent+`","payload":`+payload+`}`))
				r.Header.Set("Content-Type", "application/json")
				r.Header.Set("Idempotency-Key", fmt.Sprint("order-", i))
				w := httptest.NewRecorder()
				if apis[i%orchestrators].ServeHTTP(w, r); w.Code != http.StatusCreated {
					t.Fatalf("submit: %d %s", w.Code, w.Body)
				}
				time.Sleep(taskInterval)
			}
			if time.Sleep(2 * time.Minute); queued {
				s.startWorker(oneeffect.Config{ID: "worker"})
			}
			time.Sleep(loadTime - tasks*taskInterval - 2*time.Minute)
		})
		if u.completed != 2*tasks {
			t.Errorf("%d messages were completed, want a task and an event for each of %d", u.completed, tasks)
		}
	})
	return u
}
