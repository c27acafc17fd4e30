package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"oneeffect/measure"
)

const (
	slots  = 64  // a worker's concurrency, unless a benchmark sets another
	warmUp = 500 // the maximum number of warm-up tasks, which open connections and fill pools

	fewer      = 4         // benchmarks with slow tasks divide -tasks by this
	leastTasks = 2 * fewer // the minimum of -tasks; with less, some benchmark would run no task

	cpuPerTask = "CPU ms per task"
)

// setup is one worker configuration to be measured.
type setup struct {
	name    string
	than    string // the name of the setup to compare with; "" for none
	goal    measure.Goal
	program string
	traced  bool   // the tasks carry a trace context
	logs    string // the value of OTEL_LOGS_EXPORTER; "" turns all telemetry off

	flags, env []string
	plain      bool   // the messages are plain JSON, without the orchestrator's envelope
	bare       bool   // the worker is started without YAML handlers and without -id
	remote     bool   // the worker connects through proxies that add network latency
	taskType   string // the type of the tasks; defaults to the constant taskType
}

// compareSaturated compares CPU-bound workers. The setups alternate in short time slices, because the noise
// between separate runs would exceed the difference that is measured.
func (b *bench) compareSaturated(ctx context.Context, collector *measure.Server, tasks int, setups ...setup) error {
	for range b.Repeat {
		if err := b.sampleSaturated(ctx, collector, setups, tasks); err != nil {
			return err
		}
	}
	for _, s := range setups {
		if s.than != "" {
			s.share(b)
		}
	}
	return nil
}

// sampleSaturated runs the given number of tasks in every setup. Each sample starts new processes, so that random
// differences between processes show in the spread of the results.
func (b *bench) sampleSaturated(ctx context.Context, collector *measure.Server, setups []setup, tasks int) (err error) {
	crews, jobs := make([]*crew, len(setups)), make([]measure.Job, len(setups))
	before := make([]struct{ worker, server float64 }, len(setups))
	used := make([]usage, len(setups))
	for _, i := range rand.Perm(len(setups)) {
		// The workers run in turns, one at a time. Scale the export interval so that each worker exports its metrics once
		// per second of its own running time.
		env := setups[i].environment(collector, time.Duration(len(setups))*time.Second)
		if crews[i], err = setups[i].start(ctx, b, env, min(tasks/fewer+1, warmUp), fmt.Sprint("-slots=", slots)); err != nil {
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
		peak, err2 := c.workers[0].Memory("VmHWM")
		u, err3 := c.usage(ctx)
		if err := errors.Join(err1, err2, err3); err != nil {
			return err
		}
		setups[i].row(b, "throughput", "tasks/s").Add(float64(tasks) / took[i].Seconds())
		setups[i].row(b, "worker", cpuPerTask).Add((worker - before[i].worker) * 1000 / float64(tasks))
		setups[i].row(b, "server", cpuPerTask).Add((server - before[i].server) * 1000 / float64(tasks))
		setups[i].row(b, "peak memory", "MB").Add(peak)
		if u != (usage{}) {
			setups[i].row(b, "allocations", "per task").Add((u.MemStats.Mallocs - used[i].MemStats.Mallocs) / float64(tasks))
			setups[i].row(b, "allocated", "KB per task").Add((u.MemStats.TotalAlloc - used[i].MemStats.TotalAlloc) / 1024 / float64(tasks))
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

// share adds a result row with this setup's throughput in each round, where 100% is the setup named by s.than. The
// table's own ratio column has only two decimals, which is too coarse.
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

// start starts an emulator and one worker, and warms the worker up with the given number of tasks.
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
	var w *measure.Server
	if env, flags = append(env, s.env...), append(flags, s.flags...); s.bare {
		w, err = at.launch(ctx, s.program, env, flags...)
	} else {
		w, err = b.launch(ctx, at, s.program, env, flags...)
	}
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

// job pauses the crew's only worker and fills its queue with tasks. The caller runs the returned job in short time
// slices, alternating with the jobs that it is compared with.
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

// binary returns the path of another binary in the worker's directory.
func (b *bench) binary(name string) string { return filepath.Join(filepath.Dir(b.worker), name) }

// hire starts the worker command, connected to the emulator s.
func (b *bench) hire(ctx context.Context, s *site, flags ...string) (*measure.Server, error) {
	return b.launch(ctx, s, b.worker, nil, flags...)
}

// launch starts a worker binary with the YAML handlers and the additional environment variables env.
func (b *bench) launch(ctx context.Context, s *site, program string, env []string, flags ...string) (*measure.Server, error) {
	file := filepath.Join(b.work, "handlers.yaml")
	if err := os.WriteFile(file, []byte(handlers), 0o600); err != nil {
		return nil, fmt.Errorf("declare the handlers: %w", err)
	}
	return s.launch(ctx, program, env, append([]string{"-id=bench", "-handlers=" + file}, flags...)...)
}

// launch starts a program that connects to this emulator.
func (s *site) launch(ctx context.Context, program string, env []string, flags ...string) (*measure.Server, error) {
	return measure.Launch(ctx, append(s.environment(), env...), program, append(flags, "-cosmos-endpoint="+s.cosmosURL())...)
}
