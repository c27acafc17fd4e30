package aging

import (
	"fmt"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/measure"
)

var ordered = []oneeffect.Option{oneeffect.WithOrdered(func(c change) string { return c.Account })}

func TestOrdered(t *testing.T) {
	run(t, "", fixedPart("alone", measureOrderedAlone), fixedPart("line", measureLine), fixedPart("fleet", measureOrderedFleet))
}

func measureOrderedAlone(t *testing.T, table *measure.Table) {
	const tasks = 20
	requests := func(opts []oneeffect.Option) (n float64) {
		withAccounts(t, opts, func(s *accountSite) {
			for i := range tasks {
				s.queue(1, change{Account: fmt.Sprint(i % 3), Call: usualCall})
				s.pass(time.Second)
			}
			s.finish(tasks)
			n = float64(s.requests)
		})
		return n
	}
	table.Row("no contention: requests to Cosmos DB ÷ WithExclusive", "ratio", measure.AtMost(1), "").Add(requests(ordered) / requests(exclusive))
}

func measureLine(t *testing.T, table *measure.Table) {
	for _, tasks := range []int{100, 1500} {
		took := func(opts []oneeffect.Option) (seconds, units float64) {
			withAccounts(t, opts, func(s *accountSite) {
				began := s.queue(tasks, change{Account: "busy", Call: usualCall})
				seconds, units = s.finish(tasks).Sub(began).Seconds(), s.units
			})
			return seconds, units
		}
		seconds, units := took(ordered)
		baseSeconds, baseUnits := took(exclusive)
		name := fmt.Sprint(tasks, " tasks on one key: ")
		table.Row(name+"time ÷ WithExclusive", "ratio", measure.AtMost(1.2), "").Add(seconds / baseSeconds)
		table.Row(name+"request units ÷ WithExclusive", "ratio", measure.Goal{}, "").Add(units / baseUnits)
	}
}

// measureOrderedFleet starts ten workers on a backlog, while a producer sends 20 messages a second.
func measureOrderedFleet(t *testing.T, table *measure.Table) {
	const backlog = 2000
	withAccounts(t, ordered, func(s *accountSite) {
		for _, stop := range s.stops {
			stop()
		}
		send := func() { s.queue(1, change{Account: fmt.Sprint(s.sent), Call: usualCall}) }
		for range backlog {
			send()
		}
		s.pass(2 * time.Second)
		throttled, began := 0, time.Now()
		s.observe = func(e control.Event) {
			if e.Kind == "throttled" && e.Operation == "send" {
				throttled++
			}
		}
		for i := range 10 {
			s.start(fmt.Sprint("fleet-", i), ordered)
		}
		for s.effects.Load() < backlog && time.Since(began) < 10*time.Minute {
			send()
			s.pass(50 * time.Millisecond)
		}
		table.Row("ten workers drain 2,000 tasks: time", "s", measure.Goal{}, "").Add(time.Since(began).Seconds())
		table.Row("ten workers drain 2,000 tasks: throttled sends", "sends", measure.AtMost(0), "").Add(float64(throttled))
	})
}
