package harness

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	usualRate = 10 // tasks per second

	// taskCredits is the cost of a task in Service Bus throttling credits. Its message is sent and received, and its
	// event is sent, evaluated by one filter and received.
	taskCredits = 5

	maxOffering = 512 // requests in flight during an overload
)

func (p soakPlan) overloaded() bool { return p.overload > 0 }

// capacity returns how many tasks per second the Service Bus namespace can carry before it throttles.
func (p soakPlan) capacity() float64 { return float64(p.credits) / taskCredits }

// settings returns the entity configuration and flags for the soak test. An overload run uses the default timeouts
// and one-minute locks, because a throttled request takes seconds. Its concurrency is so high that the namespace's
// credits limit the throughput.
func (p soakPlan) settings() settings {
	s := scaledDown()
	if p.overloaded() {
		flags := []string{"-lock=1m", "-slots=64"}
		s = settings{entities: bytes.ReplaceAll(loadEntities, []byte("PT8S"), []byte("PT1M")), orchestrator: flags, worker: flags}
	}
	s.emulator = []string{fmt.Sprint("-credits=", p.credits)}
	return s
}

// probability scales a fault's probability so that an overload run has as many faults per second as a normal
// soak test. Otherwise faults would drop every AMQP link within a second.
func (p soakPlan) probability(f fault) float64 {
	if !p.overloaded() || f.kind == slow {
		return f.Probability
	}
	return f.Probability * min(1, usualRate/p.capacity())
}

// backlogTime returns the extra time that the backlog gets to drain after the load stops. It is enough even if tasks
// finish at only a third of the namespace's capacity.
func (s *soaking) backlogTime() time.Duration {
	return time.Duration(3*float64(s.backlog)/s.capacity()) * time.Second
}

// offerAll offers tasks at a constant rate, whatever the backlog. A task is not submitted if
// maxOffering requests are waiting for the orchestrator.
func (s *soaking) offerAll(load, ctx context.Context) error {
	requests, running := errgroup.WithContext(ctx)
	requests.SetLimit(maxOffering)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for start := time.Now(); ; {
		select {
		case <-tick.C:
		case <-running.Done():
			return requests.Wait()
		case <-load.Done():
			return requests.Wait()
		}
		for due := int(time.Since(start).Seconds() * s.rate); s.offered < due; {
			s.offered++
			number := s.offered
			requests.TryGo(func() error { return s.submit(running, number) })
		}
	}
}

func (s *soaking) overloadReport() string {
	accepted := len(s.tally.jobs)
	load := func(tasks int) float64 { return float64(tasks) / s.load.Seconds() / s.capacity() }
	return fmt.Sprintf("%d tasks offered (%.2f of the capacity) and %d accepted (%.2f); %d operations found no credit; a backlog of %d drained in %v, with no process restarted",
		s.offered, load(s.offered), accepted, load(accepted), s.tally.throttled, s.backlog, s.drain.Round(time.Second))
}
