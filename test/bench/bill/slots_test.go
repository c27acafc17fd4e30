package bill

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/measure"
)

const (
	callLatency    = 200 * time.Millisecond
	networkLatency = 5 * time.Millisecond // the latency of a Cosmos DB write or a settlement
)

func (s site) addLatency() {
	s.delay(control.Match{Service: "downstream"}, callLatency)
	for _, operation := range []string{"create", "replace", "patch"} {
		s.delay(control.Match{Service: "cosmos", Operation: operation}, networkLatency)
	}
	s.delay(control.Match{Service: "servicebus", Operation: "complete"}, networkLatency)
}

// measureThroughput measures how fast one worker processes a backlog. It runs in virtual time, so CPU time does not
// count.
func measureThroughput(t *testing.T, table *measure.Table) {
	const warmUp, window, backlog = 2 * time.Second, 4 * time.Second, 1400
	rate := func(slots int) (perSecond float64) {
		withSite(t, func(s site) {
			s.send(backlog, 2*time.Millisecond)
			s.addLatency()
			s.startInitWorker("worker", idempotent, slots)
			time.Sleep(warmUp)
			perSecond = float64(s.meter(func() { time.Sleep(window) }).completed) / window.Seconds()
		})
		return perSecond
	}
	released, raised := rate(0), rate(initSlots(t))
	table.Row("200 ms calls, default slots: throughput", "tasks/s", measure.Goal{}, "").Add(released)
	table.Row("200 ms calls, init project: throughput", "tasks/s", measure.AtLeast(160), "200 ms calls, default slots: throughput").Add(raised)
	table.Row("200 ms calls, init project: time", "ms per task", measure.Goal{}, "").Add(1000 / raised)
}

// measureOutage counts the non-idempotent tasks that are dead-lettered in the first minute of an outage.
// The downstream responds with 503, after its usual latency.
func measureOutage(t *testing.T, table *measure.Table) {
	for _, load := range []struct {
		name     string
		interval time.Duration
	}{{"20 tasks/s", 50 * time.Millisecond}, {"a backlog", 0}} {
		for _, slots := range []struct {
			name string
			n    int
		}{{"default slots", 0}, {"init project", initSlots(t)}} {
			withSite(t, func(s site) {
				s.startInitWorker("worker", atMostOnce, slots.n)
				time.Sleep(time.Second)
				s.addLatency()
				s.Arm(control.Rule{Match: control.Match{Service: "downstream"}, When: "after", Do: "answer", Status: http.StatusServiceUnavailable})
				u := s.meter(func() {
					s.send(100, load.interval)
					time.Sleep(time.Minute)
				})
				table.Row(fmt.Sprintf("outage with %s, %s: dead letters", load.name, slots.name), "tasks", measure.Goal{}, "").Add(float64(u.deadLetters))
			})
		}
	}
}
