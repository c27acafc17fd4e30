package main

import (
	"context"
	"errors"
	"time"

	"oneeffect/measure"
)

// measureOverhead measures what telemetry costs the worker command.
func (b *bench) measureOverhead(ctx context.Context) (err error) {
	collector, err := startCollector(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, collector.Stop()) }()
	const off = "telemetry off"
	err = b.compareSaturated(ctx, collector, 2*b.tasks,
		setup{name: off, program: b.worker},
		setup{name: "traces and metrics", than: off, program: b.worker, traced: true, logs: "none"},
		setup{name: "telemetry on", than: off, goal: measure.AtLeast(88), program: b.worker, traced: true, logs: "otlp"},
	)
	if err != nil {
		return err
	}
	if err := collected(ctx, collector); err != nil {
		return err
	}
	return b.compareWaiting(ctx, collector)
}

// compareWaiting measures the cost of telemetry for workers that have the default concurrency and a slow downstream.
// It measures one worker after the other. Unlike compareSaturated, it does not pause workers to alternate between
// them: the downstream would keep working during a pause, so its calls would look faster than they are.
func (b *bench) compareWaiting(ctx context.Context, collector *measure.Server) (err error) {
	off := "calls of " + callLatency.String() + ", telemetry off"
	setups := []setup{
		{name: off, program: b.worker},
		{name: "calls of " + callLatency.String() + ", telemetry on", than: off, goal: measure.AtLeast(98), program: b.worker, traced: true, logs: "otlp"},
	}
	tasks := b.tasks / (2 * fewer)
	crews := make([]*crew, len(setups))
	for i, s := range setups {
		if crews[i], err = s.start(ctx, b, s.environment(collector, time.Second), min(tasks, warmUp)); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, crews[i].close(ctx)) }()
		if err := crews[i].delayCalls(ctx); err != nil {
			return err
		}
	}
	for turn := range b.Repeat {
		for next := range setups {
			i := (turn + next) % len(setups)
			took, err := crews[i].empty(ctx, tasks, "turn")
			if err != nil {
				return err
			}
			setups[i].row(b, "throughput", "tasks/s").Add(float64(tasks) / took.Seconds())
		}
	}
	setups[1].share(b)
	return nil
}
