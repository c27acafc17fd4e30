package aging

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/wiring/process"
	"oneeffect/measure"
	"oneeffect/test/fixture/services"
)

// meteredCase is a workflow of three steps under a fleet rate, of which one calls the vendor.
type meteredCase struct {
	rate    int           // calls per second
	vendor  int           // the position of the vendor's step, from 1
	own     time.Duration // the mean time of each other step
	metered bool          // the other steps lack Unmetered
}

func TestUnmetered(t *testing.T) {
	run(t, "unmetered.json", backlogPart("rate", measureUnmetered))
}

func measureUnmetered(t *testing.T, table *measure.Table, scale int) {
	const brief, slow = 10 * time.Millisecond, 500 * time.Millisecond
	for _, c := range []meteredCase{{40, 1, brief, false}, {40, 2, brief, false}, {40, 3, brief, false}, {40, 1, slow, false}, {40, 3, slow, false}, {2, 3, slow, false}, {40, 2, brief, true}} {
		n, goal := 20*c.rate*scale, measure.AtMost(1/0.8)
		name := fmt.Sprintf("%d tasks at %d/s, vendor at step %d, others of %v", n, c.rate, c.vendor, c.own)
		if c.metered {
			name, goal = name+" without Unmetered", measure.Goal{}
		}
		calls := c.vendorCalls(t, n)
		shortest := float64(n-1) / float64(c.rate)
		table.Row(name+": time ÷ shortest", "ratio", goal, "").Add(calls[n-1].Sub(calls[0]).Seconds() / shortest)
		busiest, allowed := busiestSecond(calls), c.rate*12/10+1 // see WithFleetRate
		table.Row(name+": busiest second", "calls", measure.AtMost(float64(allowed)), "").Add(float64(busiest))
		if busiest > allowed {
			t.Errorf("%s: the vendor got %d calls in a second, want at most %d", name, busiest, allowed)
		}
	}
}

func busiestSecond(calls []time.Time) (most int) {
	first := 0
	for i, at := range calls {
		for at.Sub(calls[first]) >= time.Second {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}

// vendorCalls runs a backlog of n tasks on two workers, and returns the times of the vendor's calls in order.
func (c meteredCase) vendorCalls(t *testing.T, n int) (calls []time.Time) {
	type none = struct{}
	var mu sync.Mutex
	vendor := func(context.Context, oneeffect.Task[none]) (none, error) {
		mu.Lock()
		calls = append(calls, time.Now())
		mu.Unlock()
		time.Sleep(usualCall)
		return none{}, nil
	}
	own := func(context.Context, oneeffect.Task[none]) (none, error) {
		time.Sleep(c.own/2 + rand.N(c.own))
		return none{}, nil
	}
	withBacklogSite(t, func(s *backlogSite) {
		s.send("visit", n)
		s.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Do: "delay", Delay: control.Duration(cosmosLatency)})
		for _, id := range []string{"worker-1", "worker-2"} {
			var at process.Settings
			deps := services.Connect(s.Fixture, &at, id)
			w := oneeffect.NewWorker(oneeffect.Config{
				ID: id, Queue: backlogQueue, Format: oneeffect.FormatJSON, Key: ".messageId", Concurrency: 40, Logger: deps.Log,
				ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
				ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
			})
			oneeffect.HandleWorkflow(w, "visit", func(wf *oneeffect.Workflow[none]) (none, error) {
				for step := 1; step <= 3; step++ {
					fn, opts := own, []oneeffect.Option{oneeffect.Unmetered()}
					if step == c.vendor {
						fn = vendor
					}
					if step == c.vendor || c.metered {
						opts = nil
					}
					if _, err := oneeffect.RunStep(wf, fmt.Sprint("step-", step), oneeffect.Idempotent(24*time.Hour), fn, opts...); err != nil {
						return none{}, err
					}
				}
				s.effects.Add(1)
				return none{}, nil
			}, oneeffect.WithFleetRate(c.rate, time.Second))
			s.Go(w.Run)
		}
		s.untilEffects(n)
	})
	return calls
}
