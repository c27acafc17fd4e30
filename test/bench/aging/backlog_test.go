package aging

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/measure"
)

var outageTasks = flag.Int("outage-tasks", 0, "measure only an outage, with a backlog of this size")

func TestBacklogs(t *testing.T) {
	if *outageTasks > 0 {
		run(t, "", func(t *testing.T, table *measure.Table, scale int) { measureOutageOf(t, table, *outageTasks*scale) })
		return
	}
	run(t, "backlog.json", backlogPart("detach", measureDetach), backlogPart("outage", measureOutage),
		backlogPart("limit", measureLimit), backlogPart("starts", measureStarts))
}

// backlogPart runs a measurement as a subtest, so that -run can select it.
func backlogPart(name string, m measurement) measurement {
	return func(t *testing.T, table *measure.Table, scale int) {
		t.Run(fmt.Sprint(name, "-x", scale), func(t *testing.T) { m(t, table, scale) })
	}
}

// measureDetach detaches a link just before many workflows go to sleep, and queues a task behind them. It measures the time
// from then until the task has run and every workflow has its timer.
func measureDetach(t *testing.T, table *measure.Table, scale int) {
	for range 20 {
		if tryDetach(t, table, 1300*scale) {
			return
		}
	}
	t.Error("no detach interrupted the scheduling of timers")
}

// tryDetach measures only if the detach fails a completion at once. That depends on a race in the SDK, and in the other
// case the scheduling of timers is not interrupted.
func tryDetach(t *testing.T, table *measure.Table, n int) (interrupted bool) {
	withBacklogSite(t, func(s *backlogSite) {
		s.startWorker("worker")
		s.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "complete"}, Do: "detach", Condition: "amqp:link:detach-forced", Times: 1})
		s.send("daily", 1)
		s.pass(time.Second)
		if interrupted = s.Log.Count("retrying in place") > 0; !interrupted {
			return
		}
		s.send("daily", n)
		s.send("task", 1)
		took := s.until(func() bool { return s.effects.Load() == 1 && s.total.scheduled > n })
		table.Row(fmt.Sprintf("%d workflows go to sleep after a detach: delay", n), "s", measure.AtMost(60), "").Add(took.Seconds())
	})
	return interrupted
}

// measureOutage measures the second hour of an outage, from which on every hour costs the same, and the recovery.
func measureOutage(t *testing.T, table *measure.Table, scale int) {
	measureOutageOf(t, table, 200*scale)
}

func measureOutageOf(t *testing.T, table *measure.Table, n int) {
	for _, kind := range []string{"task", "workflow"} {
		withBacklogSite(t, func(s *backlogSite) {
			s.down.Store(true)
			s.send(kind, n)
			s.startWorker("worker")
			s.pass(time.Hour)
			before, credits, warnings := s.total, s.ServiceBus.CreditsSpent(), s.Log.Count("level=WARN")
			s.pass(time.Hour)
			add := func(what, unit string, goal measure.Goal, v float64) {
				table.Row(fmt.Sprintf("%d %ss in an outage: %s", n, kind, what), unit, goal, "").Add(v)
			}
			add("Service Bus credits", "per second", measure.AtMost(200), float64(s.ServiceBus.CreditsSpent()-credits)/time.Hour.Seconds())
			add("request units", "per hour", measure.Goal{}, s.total.units-before.units)
			add("claim writes", "per hour", measure.Goal{}, float64(s.total.claimWrites-before.claimWrites))
			add("warnings", "per hour", measure.Goal{}, float64(s.Log.Count("level=WARN")-warnings))
			s.down.Store(false)
			add("recovery", "min", measure.AtMost(25), s.untilEffects(n).Minutes())
			if s.Log.Count("overdue claims", "count=") > 0 {
				t.Errorf("%d %ss: held-back claims were reported as overdue", n, kind)
			}
		})
	}
}

// measureLimit compares the time to drain a backlog with the shortest that its concurrency limit allows.
func measureLimit(t *testing.T, table *measure.Table, scale int) {
	for _, workers := range []int{1, 2} {
		n := 1000 * scale * workers
		withBacklogSite(t, func(s *backlogSite) {
			s.send("limited", n)
			for i := range workers {
				s.startWorker(fmt.Sprint("worker-", i))
			}
			shortest := backlogCall.Seconds() * float64(n) / float64(backlogLimit*workers)
			name := fmt.Sprintf("%d tasks under %d × WithConcurrency: ", n, workers)
			table.Row(name+"time ÷ shortest", "ratio", measure.AtMost(1/0.9), "").Add(s.untilEffects(n).Seconds() / shortest)
			table.Row(name+"deliveries", "per task", measure.Goal{}, "").Add(float64(s.total.deliveries) / float64(n))
		})
	}
}

// measureStarts counts the deliveries of an endless workflow on day 31, after many attempts to start it.
func measureStarts(t *testing.T, table *measure.Table, scale int) {
	n := 20 * scale
	for _, check := range []bool{true, false} {
		withBacklogSite(t, func(s *backlogSite) {
			stop := s.startWorker("worker")
			for range n {
				if !check || !s.hasTask("daily", "daily-0") {
					s.send("daily", 1)
				}
				s.pass(time.Second)
			}
			s.Must(s.producer.Close(s.Context()))
			var before backlogCounts
			for range 31 {
				stop() // an idle day of polling is slow to simulate
				time.Sleep(24 * time.Hour)
				before, stop = s.total, s.startWorker("worker")
				s.pass(30 * time.Second)
			}
			name, goal := fmt.Sprintf("%d unchecked starts of an endless workflow", n), measure.Goal{}
			if check {
				name, goal = fmt.Sprintf("%d starts of an endless workflow, unless it is found", n), measure.AtMost(1)
			}
			table.Row(name+": deliveries", "on day 31", goal, "").Add(float64(s.total.deliveries - before.deliveries))
		})
	}
}
