package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/inventory"
	"oneeffect/measure"
	"oneeffect/test/latency"
)

// Round trips within one Azure region, as the benchmarks assume them.
const (
	cosmosTrip = 5 * time.Millisecond
	busTrip    = 10 * time.Millisecond
	// taskLatency is two claim writes, the call, the event and the settlement.
	taskLatency = 2*cosmosTrip + callLatency + 2*busTrip
)

// network is the proxies in front of a site's emulators.
type network struct {
	cosmos, bus latency.Line
	stops       []func()
}

// addLatency routes services that start later through proxies. The site's own client,
// which fills the queues, stays on loopback.
func (s *site) addLatency(ctx context.Context, bus time.Duration) error {
	s.network.cosmos.Set(cosmosTrip)
	s.network.bus.Set(bus)
	for address, line := range map[*string]*latency.Line{&s.server.Cosmos: &s.network.cosmos, &s.server.AMQP: &s.network.bus} {
		proxy, stop, err := line.Proxy(ctx, *address)
		if err != nil {
			return err
		}
		*address, s.network.stops = proxy, append(s.network.stops, stop)
	}
	return nil
}

// measureNetwork compares the worker with the first release under network latency.
func (b *bench) measureNetwork(ctx context.Context) error {
	if _, err := b.compareRemote(ctx, 512, b.tasks, measure.AtLeast(1.25)); err != nil {
		return err
	}
	name, err := b.compareRemote(ctx, slots, b.tasks/2, measure.Goal{})
	if err != nil {
		return err
	}
	row := b.table.Row(name+": share of slots ÷ latency", "%", measure.AtLeast(95), "")
	for round := range b.Repeat {
		row.Add(100 * b.table.Find(name+": current").Sample(round) * taskLatency.Seconds() / slots)
	}
	return nil
}

func (b *bench) compareRemote(ctx context.Context, concurrency, tasks int, goal measure.Goal) (name string, err error) {
	name = fmt.Sprintf("network, %d slots", concurrency)
	versions, err := b.versions(ctx)
	if err != nil {
		return "", err
	}
	var crews [2]*crew
	for i, v := range versions {
		s := setup{name: "network-" + v.name, program: v.worker, remote: true}
		if crews[i], err = s.start(ctx, b, nil, min(tasks, 2*concurrency), fmt.Sprint("-slots=", concurrency)); err != nil {
			return "", err
		}
		defer func() { err = errors.Join(err, crews[i].close(ctx)) }()
	}
	err = b.compareVersions(name, "tasks/s", goal, b.Repeat, func(i int) (float64, error) { return crews[i].steadyRate(ctx, tasks) })
	for i, v := range versions {
		b.table.Row(name+": Cosmos DB connections, "+v.name, "opened", measure.Goal{}, "").Add(float64(crews[i].site.network.cosmos.Accepted()))
	}
	return name, err
}

// steadyRate returns the tasks per second after the first quarter, when all slots are in use.
func (c *crew) steadyRate(ctx context.Context, tasks int) (float64, error) {
	first := max(tasks/4, 1)
	started, err1 := c.expect(ctx, first, fmt.Sprint("started-", c.site.sent))
	finished, err2 := c.expect(ctx, tasks, fmt.Sprint("finished-", c.site.sent))
	// The worker is paused, so that filling the queue does not overlap the measurement.
	if err := errors.Join(err1, err2, c.workers[0].Pause(), c.site.fill(ctx, tasks, payload, false), c.workers[0].Resume()); err != nil {
		return 0, err
	}
	if err := started(ctx); err != nil {
		return 0, err
	}
	began := time.Now()
	err := finished(ctx)
	return float64(tasks-first) / time.Since(began).Seconds(), err
}

// measureSessions measures the projector on sessions of one message each. It runs one
// round, since round trips and not the machine determine the result.
func (b *bench) measureSessions(ctx context.Context) error {
	versions, err := b.versions(ctx)
	if err != nil {
		return err
	}
	sessions := max(b.tasks/20, 2)
	return b.compareVersions("sessions at a 20 ms round trip", "sessions/s", measure.AtLeast(10), 1, func(i int) (float64, error) {
		return b.sampleSessions(ctx, versions[i], sessions)
	})
}

func (b *bench) sampleSessions(ctx context.Context, v version, sessions int) (rate float64, err error) {
	s := &stream{skus: sessions, bySession: true}
	if err := b.openStream(ctx, s); err != nil {
		return 0, err
	}
	c := &crew{name: "sessions", site: s.site, entity: inventory.Topic + "/subscriptions/" + inventory.Subscription}
	defer func() { err = errors.Join(err, c.close(ctx)) }()
	settled, err := c.expect(ctx, sessions, "last")
	if err := errors.Join(err, s.fill(ctx, sessions), s.site.addLatency(ctx, 20*time.Millisecond)); err != nil {
		return 0, err
	}
	projector, err := measure.Launch(ctx, s.site.environment(), v.projector,
		"-id=bench", "-listen=127.0.0.1:0", "-cosmos-endpoint="+s.site.cosmosURL(), fmt.Sprint("-slots=", slots))
	if err != nil {
		return 0, err
	}
	c.workers = append(c.workers, projector)
	began := time.Now()
	err = settled(ctx)
	return float64(sessions) / time.Since(began).Seconds(), err
}
