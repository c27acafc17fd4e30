package infra_test

import (
	"errors"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/infra"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/tasks/overview"
)

// incident is a failure that must fire an alert. Its provoke function causes the failure, and returns a function
// that repairs it as an operator would.
type incident struct {
	alert, name string
	provoke     func(*site) (repair func())
}

var incidents = []incident{
	{"new dead letters", "rejected call", func(s *site) func() {
		defer s.send(1, "ship")
		return s.reject(http.StatusBadRequest, downstream)
	}},
	{"unknown outcomes", "failed call without a key", func(s *site) func() {
		defer s.send(1, "print")
		return s.reject(http.StatusInternalServerError, downstream)
	}},
	{"overdue claims", "purged queue", func(s *site) func() {
		s.send(1, "remind")
		time.Sleep(time.Second)
		s.stopWorker()
		time.Sleep(reminderSleep)
		purge, err := s.ServiceBusSDK("explorer").NewReceiverForQueue("orders", nil)
		s.Must(err)
		timers, err := purge.ReceiveMessages(s.Context(), 1, nil)
		s.Must(err)
		s.Must(errors.Join(purge.CompleteMessage(s.Context(), timers[0], nil), purge.Close(s.Context())))
		time.Sleep(10 * time.Minute)
		s.startWorker("second")
		return func() {
			s.sent-- // resend the lost task: this gives the next message the previous message's key
			s.send(1, "remind")
		}
	}},
	{"circuit breaker open", "downstream unavailable", func(s *site) func() {
		defer s.send(6, "ship")
		return s.reject(http.StatusServiceUnavailable, downstream)
	}},
	{"downstream unauthorized", "expired credential", func(s *site) func() {
		defer s.send(6, "ship")
		return s.reject(http.StatusUnauthorized, downstream)
	}},
	{"outbox age", "orchestrator", func(s *site) func() {
		repair := s.deny(control.Match{Operation: "send", Entity: "tasks"})
		s.submit(s.startOrchestrator())
		return repair
	}},
	{"outbox age", "ProjectAndSend", func(s *site) func() {
		defer s.send(1, "paid")
		return s.deny(control.Match{Operation: "send", Entity: "out"})
	}},
	{"outbox age", "package outbox", func(s *site) func() {
		repair := s.deny(control.Match{Operation: "send", Entity: "out"})
		s.commitToOutbox()
		return repair
	}},
	{"outbox age", "orchestrator that cannot query", func(s *site) func() {
		s.leaveTaskInOutbox()
		return s.reject(http.StatusForbidden, control.Match{Service: "cosmos", Operation: "query", Client: "orchestrator"})
	}},
	{"outbox age", "orchestrator that cannot read executions", func(s *site) func() {
		s.leaveTaskInOutbox()
		return s.reject(http.StatusForbidden, control.Match{Service: "cosmos", Operation: "read", Client: "orchestrator"})
	}},
	{"outbox age", "ProjectAndSend that cannot query", func(s *site) func() {
		repair := s.reject(http.StatusForbidden, control.Match{Service: "cosmos", Operation: "query"})
		allowSends := s.deny(control.Match{Operation: "send", Entity: "out"})
		s.send(1, "paid")
		time.Sleep(time.Minute)
		allowSends()
		return repair
	}},
	{"outbox age", "package outbox that loses its Cosmos DB role", func(s *site) func() {
		allowSends := s.deny(control.Match{Operation: "send", Entity: "out"})
		s.commitToOutbox()
		time.Sleep(2 * time.Minute)
		allowSends()
		return s.revokeCosmos("shop")
	}},
	{"process stalled", "worker without its Cosmos DB role", func(s *site) func() { return s.revokeCosmos("worker") }},
	{"process stalled", "worker without its receiver role", func(s *site) func() {
		repair := s.deny(control.Match{Operation: "attach", Entity: "orders", Client: "second"})
		s.startWorker("second")
		return repair
	}},
	{"process stalled", "worker without its sender role", func(s *site) func() {
		defer s.send(1, "ship")
		return s.deny(control.Match{Operation: "send", Entity: "task-events"})
	}},
	{"process stalled", "worker that can only read claims", func(s *site) func() {
		defer s.send(1, "ship")
		return s.reject(http.StatusForbidden, control.Match{Service: "cosmos", Operation: "create"})
	}},
	{"process stalled", "projection that can only read", func(s *site) func() {
		defer s.send(1, "paid")
		return s.reject(http.StatusForbidden, control.Match{Service: "cosmos", Operation: "batch"})
	}},
	{"process stalled", "worker without its sender role, between retries for the downstream", func(s *site) func() {
		repair := s.deny(control.Match{Operation: "send", Entity: "task-events"})
		s.send(1, "ship")
		time.Sleep(time.Second)
		s.reject(http.StatusInternalServerError, downstream)
		s.send(1, "invoice")
		return repair
	}},
	{"process stalled", "projector that can only read, between duplicates", func(s *site) func() {
		s.startProjector()
		count := s.stockCounter()
		count("applied")
		time.Sleep(time.Second)
		repair := s.reject(http.StatusForbidden, control.Match{Service: "cosmos", Operation: "batch", Client: "projector"})
		count("new")
		s.everyMinute(func() { count("applied") })
		return repair
	}},
	{"process stalled", "orchestrator without its Cosmos DB role", func(s *site) func() {
		s.startOrchestrator()
		s.expectQuiet(frequency)
		return s.revokeCosmos("orchestrator")
	}},
	{"process stalled", "orchestrator that can only read", func(s *site) func() {
		s.submit(s.startOrchestrator())
		defer s.startTaskWorker()
		return s.revokeWrites("orchestrator")
	}},
	{"process stalled", "orchestrator without its receiver role", func(s *site) func() {
		defer s.startOrchestrator()
		return s.deny(control.Match{Operation: "attach", Client: "orchestrator"})
	}},
	{"process stalled", "projector without its Cosmos DB role", func(s *site) func() {
		s.startProjector()
		s.expectQuiet(frequency)
		return s.revokeCosmos("projector")
	}},
	{"process stalled", "projector without its receiver role", func(s *site) func() {
		defer s.startProjector()
		return s.deny(control.Match{Operation: "attach", Client: "projector"})
	}},
	{"schedule misses times", "worker without its sender role", func(s *site) func() {
		defer s.schedule("*/5 * * * *", oneeffect.MissedLatest)
		return s.deny(control.Match{Operation: "send", Entity: "orders"})
	}},
	{"schedule misses times", "no worker for 23 days", func(s *site) func() {
		s.skipTimes(oneeffect.MissedAll)
		return func() {}
	}},
	{"fenced claims", "leases expire during calls", func(s *site) func() {
		slow := s.Arm(control.Rule{Match: downstream, Do: "hold", Times: slots})
		s.send(slots, "ship")
		time.Sleep(time.Second)
		s.startWorker("second")
		s.Hub.Jump(6 * time.Minute)
		time.Sleep(5 * time.Second)
		s.Release(slow, "go")
		return func() {}
	}},
	{"no heartbeat", "no worker", func(s *site) func() {
		s.stopWorker()
		return func() { s.startWorker("second") }
	}},
}

func TestLogAlerts_EachHasAnIncident(t *testing.T) {
	for name := range logAlerts(t) {
		if !slices.ContainsFunc(incidents, func(i incident) bool { return i.alert == name }) {
			t.Errorf("no incident provokes the alert %q", name)
		}
	}
}

var alertName = regexp.MustCompile(`(?m)^ +name: '([a-z ]+?)(?: in \$\{.*\})?\$\{nameSuffix\}'$`)

// An operator who follows an alert must find it in the overview and in taskctl doctor.
func TestAlerts_EachHasACondition(t *testing.T) {
	file, err := infra.Project.ReadFile("modules/alerts.bicep")
	if err != nil {
		t.Fatal(err)
	}
	var metricAlerts, covered []string
	for _, m := range alertName.FindAllStringSubmatch(string(file), -1) {
		metricAlerts = append(metricAlerts, m[1])
	}
	if want := strings.Count(string(file), "Microsoft.Insights/metricAlerts@"); len(metricAlerts) != want {
		t.Fatalf("found the metric alerts %q, want %d", metricAlerts, want)
	}
	manual, err := os.ReadFile("../docs/reference/console.md")
	for _, c := range overview.Conditions {
		covered = append(covered, c.Alerts...)
		row := regexp.MustCompile("(?m)^\\| `" + c.ID + "` \\|.*\\| *" + strings.Join(c.Alerts, ", ") + " \\|$")
		if !row.Match(manual) {
			t.Errorf("the manual has no row for the condition %s with the alerts %q: %v", c.ID, c.Alerts, err)
		}
	}
	alerts := slices.Sorted(slices.Values(slices.AppendSeq(metricAlerts, maps.Keys(logAlerts(t)))))
	if covered = slices.Compact(slices.Sorted(slices.Values(covered))); !slices.Equal(alerts, covered) {
		t.Errorf("the templates have the alerts\n%q\nbut overview.Conditions names\n%q", alerts, covered)
	}
}

// playIncidents plays either the first incident of each alert, or all the others.
func playIncidents(t *testing.T, first bool) {
	t.Parallel()
	for n, i := range incidents {
		if (slices.IndexFunc(incidents, func(other incident) bool { return other.alert == i.alert }) == n) != first {
			continue
		}
		t.Run(i.alert+": "+i.name, func(t *testing.T) {
			t.Parallel()
			withSite(t, func(s *site) {
				repair := i.provoke(s)
				s.await(i.alert, true, 20*time.Minute)
				if strings.Contains(i.name, "can only read") {
					// A stalled process must keep reporting the stall between its retries, which are up to ten minutes apart.
					s.expectStalled(true, 20*time.Minute)
				}
				repair()
				s.await(i.alert, false, 30*time.Minute)
			})
		})
	}
}

func TestLogAlerts_FireAndResolve(t *testing.T) { playIncidents(t, true) }

func TestLogAlerts_CoverFurtherCauses(t *testing.T) { playIncidents(t, false) }

func TestStalled_HoldsAfterAFailedRegistration(t *testing.T) {
	t.Parallel()
	withSite(t, func(s *site) {
		s.deny(control.Match{Operation: "send", Entity: "task-events"})
		s.send(1, "ship")
		s.await("process stalled", true, 20*time.Minute)
		s.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "patch", Client: "worker"}, Do: "answer", Status: http.StatusForbidden, Times: 1})
		s.expectStalled(true, 10*time.Minute)
	})
}

func TestStalled_EndsWithoutAnotherDelivery(t *testing.T) {
	for name, c := range map[string]struct {
		fault  func(*site) (repair func())
		within time.Duration
	}{
		"Cosmos DB role": {func(s *site) func() { return s.revokeWrites("worker") }, 2 * time.Minute},
		"sender role": {func(s *site) func() {
			return s.deny(control.Match{Operation: "send", Entity: "task-events", Client: "worker"})
		}, 11 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withSite(t, func(s *site) {
				repair := c.fault(s)
				s.send(1, "ship")
				s.await("process stalled", true, 20*time.Minute)
				s.takeRetry()
				repair()
				time.Sleep(c.within)
				s.expectStalled(false, 5*time.Minute)
			})
		})
	}
}

func TestStalled_IgnoresOccasionalErrorsWhileNothingFinishes(t *testing.T) {
	for name, deliver := range map[string]func(*site){
		"duplicate tasks":  func(s *site) { s.resend(1, "ship") },
		"duplicate events": func(s *site) { s.resend(2, "paid") },
		"sleeps":           func(s *site) { s.send(1, "remind") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withSite(t, func(s *site) {
				s.send(1, "ship")
				s.send(1, "paid")
				s.expectQuiet(frequency)
				for range 5 {
					repair := s.revokeCosmos("worker")
					deliver(s)
					time.Sleep(time.Second)
					repair()
					s.expectStalled(false, 3*time.Minute)
				}
			})
		})
	}
}

func TestLogAlerts_IgnoreSleepsPausesAndShortOutages(t *testing.T) {
	t.Parallel()
	withSite(t, func(s *site) {
		s.Must(s.OpenCosmos("operator").Types().SetPause(s.Context(), typestate.Pause{Type: "print", Paused: true}))
		s.expectQuiet(frequency)
		for _, subject := range []string{"remind", "print", "paid"} {
			s.send(1, subject)
		}
		repair := s.revokeCosmos("worker")
		s.send(1, "ship")
		time.Sleep(3 * time.Minute)
		repair()
		s.expectQuiet(reminderSleep)
		if ledger := s.Downstream.Ledger(); len(ledger.Entries) != 1 {
			t.Errorf("want only the call of ship: %+v", ledger)
		}
	})
}

func TestLogAlerts_IgnoreSkipsOfMissedLatestAndADelayedStart(t *testing.T) {
	t.Parallel()
	withSite(t, func(s *site) {
		repair := s.deny(control.Match{Operation: "send", Entity: "orders"})
		s.skipTimes(oneeffect.MissedLatest)
		time.Sleep(2 * time.Minute)
		repair()
		s.expectQuiet(2 * frequency)
		if s.Log.Count("WARN", "count=22") != 1 || s.Log.Count("WARN", "type=bill", "unauthorized") == 0 {
			t.Errorf("want warnings of 22 skipped times and of a failed start:\n%s", s.Log)
		}
	})
}
