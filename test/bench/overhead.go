package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"oneeffect/measure"
)

// setup is one way to run the worker's program. All have the default log level.
type setup struct {
	name    string
	than    string // the setup that it is a share of; "" for none
	goal    measure.Goal
	program string
	traced  bool   // its tasks come with a trace context
	logs    string // OTEL_LOGS_EXPORTER, beside traces and metrics; "": telemetry is off

	flags, env []string
	plain      bool   // its messages have no envelope
	remote     bool   // with network latency
	taskType   string // "": taskType
}

// measureOverhead says what telemetry costs the worker's program, on and off.
func (b *bench) measureOverhead(ctx context.Context) (err error) {
	collector, err := startCollector(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, collector.Stop()) }()
	if err := b.compareSaturated(ctx, collector); err != nil {
		return err
	}
	if err := collected(ctx, collector); err != nil {
		return err
	}
	return b.compareWaiting(ctx, collector)
}

// compareSaturated compares workers that wait for nothing but processors. Turns of seconds differ by more than what is
// looked for, so these take turns of milliseconds; and one setup runs twice, which shows what difference is none.
func (b *bench) compareSaturated(ctx context.Context, collector *measure.Server) error {
	plain, err := b.uninstrumented(ctx)
	if err != nil {
		return err
	}
	const none, off = "uninstrumented", "telemetry off"
	setups := []setup{
		{name: none, program: plain},
		{name: off, than: none, goal: measure.AtLeast(99), program: b.worker},
		{name: off + " again", than: off, program: b.worker},
		{name: "trace context alone", than: off, program: b.worker, traced: true},
		{name: "traces and metrics", than: off, program: b.worker, traced: true, logs: "none"},
		{name: "telemetry on", than: off, goal: measure.AtLeast(88), program: b.worker, traced: true, logs: "otlp"},
	}
	for range b.Repeat {
		if err := b.sampleSaturated(ctx, collector, setups, 2*b.tasks); err != nil {
			return err
		}
	}
	for _, s := range setups[1:] {
		s.share(b)
	}
	return nil
}

// compareWaiting compares workers that have their default slots and wait for a downstream. They take whole turns: a
// wait would go on while its process is paused.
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

// sampleSaturated has every setup do so many tasks, with new processes: what one has by luck is then a part of the spread.
func (b *bench) sampleSaturated(ctx context.Context, collector *measure.Server, setups []setup, tasks int) (err error) {
	crews, jobs := make([]*crew, len(setups)), make([]measure.Job, len(setups))
	before := make([]struct{ worker, server float64 }, len(setups))
	used := make([]usage, len(setups))
	for _, i := range rand.Perm(len(setups)) {
		env := setups[i].environment(collector, time.Duration(len(setups))*time.Second) // a second of its own time
		if crews[i], err = setups[i].start(ctx, b, env, min(tasks, warmUp), fmt.Sprint("-slots=", slots)); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, crews[i].close(ctx)) }()
		if used[i], err = crews[i].usage(ctx); err != nil {
			return err
		}
		if jobs[i], err = crews[i].job(ctx, tasks); err != nil {
			return err
		}
		if before[i].worker, before[i].server, err = crews[i].spent(); err != nil {
			return err
		}
	}
	took, err := measure.Interleave(ctx, jobs)
	if err != nil {
		return err
	}
	for i, c := range crews {
		worker, server, err1 := c.spent()
		u, err2 := c.usage(ctx)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		setups[i].row(b, "throughput", "tasks/s").Add(float64(tasks) / took[i].Seconds())
		setups[i].row(b, "worker", "CPU s per 1,000 tasks").Add((worker - before[i].worker) * 1000 / float64(tasks))
		setups[i].row(b, "server", "CPU s per 1,000 tasks").Add((server - before[i].server) * 1000 / float64(tasks))
		if u != (usage{}) {
			setups[i].row(b, "allocations", "per task").Add((u.Allocations - used[i].Allocations) / float64(tasks))
			setups[i].row(b, "allocated", "KB per task").Add((u.Allocated - used[i].Allocated) / 1024 / float64(tasks))
		}
	}
	return nil
}

func (s setup) row(b *bench, what, unit string) *measure.Row {
	than := ""
	if s.than != "" {
		than = s.than + ": " + what
	}
	return b.table.Row(s.name+": "+what, unit, measure.Goal{}, than)
}

// share adds the row that compares throughputs turn by turn, in per cent: two decimals of a ratio are too few here.
func (s setup) share(b *bench) {
	row := b.table.Row(s.name+", share of "+s.than, "%", s.goal, "")
	for turn := range b.Repeat {
		row.Add(100 * b.table.Find(s.name+": throughput").Sample(turn) / b.table.Find(s.than+": throughput").Sample(turn))
	}
}

func (s setup) environment(collector *measure.Server, metrics time.Duration) []string {
	if s.logs == "" {
		return []string{"OTEL_TRACES_EXPORTER=none", "OTEL_METRICS_EXPORTER=none", "OTEL_LOGS_EXPORTER=none"}
	}
	return exporting(collector, s.logs, metrics)
}

// start returns a crew of one worker, which has done its first tasks.
func (s setup) start(ctx context.Context, b *bench, env []string, first int, flags ...string) (*crew, error) {
	at, err := b.newSite(ctx, s.name)
	if err != nil {
		return nil, err
	}
	c := &crew{name: s.name, site: at, traced: s.traced}
	at.plain, at.taskType = s.plain, s.taskType
	if s.remote {
		if err := errors.Join(at.addLatency(ctx, busTrip), c.delayCalls(ctx)); err != nil {
			return nil, errors.Join(err, c.close(ctx))
		}
	}
	w, err := b.launch(ctx, at, s.program, append(env, s.env...), append(flags, s.flags...)...)
	if err == nil {
		c.workers = append(c.workers, w)
	}
	if err == nil && first > 0 {
		_, err = c.empty(ctx, first, "first")
	}
	if err != nil {
		return nil, errors.Join(err, c.close(ctx))
	}
	return c, nil
}

// job leaves the one worker of a crew paused before a queue of so many tasks.
func (c *crew) job(ctx context.Context, tasks int) (measure.Job, error) {
	w := c.workers[0]
	if err := w.Pause(); err != nil {
		return measure.Job{}, err
	}
	settled, err := c.expect(ctx, tasks, "last")
	if err != nil {
		return measure.Job{}, err
	}
	return measure.Job{Processes: []*measure.Server{c.site.server, w}, Wait: settled}, c.site.fill(ctx, tasks, payload, c.traced)
}
