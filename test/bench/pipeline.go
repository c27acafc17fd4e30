package main

import (
	"context"
	"errors"
	"fmt"

	"oneeffect/measure"
)

const pipelineRow = "submit to COMPLETED"

// pipeline is an emulator, a worker and an orchestrator of one version.
type pipeline struct {
	*crew
	api *office
}

// measurePipeline measures executions from submission to COMPLETED, CPU-bound.
func (b *bench) measurePipeline(ctx context.Context) error {
	versions, err := b.versions(ctx)
	if err != nil {
		return err
	}
	for range b.Repeat {
		if err := b.samplePipelines(ctx, versions); err != nil {
			return err
		}
	}
	return nil
}

// samplePipelines runs both versions in alternating time slices, with new processes.
func (b *bench) samplePipelines(ctx context.Context, versions [2]version) (err error) {
	var jobs [2]measure.Job
	var before [2][]float64
	for i, v := range versions {
		var p *pipeline
		if p, err = b.startPipeline(ctx, v); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, p.api.close(), p.close(ctx)) }()
		if err := p.complete(ctx, min(b.tasks, warmUp), "warm-up"); err != nil {
			return err
		}
		jobs[i] = measure.Job{
			Processes: []*measure.Server{p.site.server, p.workers[0], p.api.server},
			Wait:      func(ctx context.Context) error { return p.complete(ctx, b.tasks, "measured") },
		}
		if before[i], err = cpuSeconds(jobs[i].Processes); err != nil {
			return err
		}
	}
	took, err := measure.Interleave(ctx, jobs[:])
	if err != nil {
		return err
	}
	for i, v := range versions {
		after, err := cpuSeconds(jobs[i].Processes)
		if err != nil {
			return err
		}
		name := pipelineRow + ": " + v.name
		b.table.Row(name, "executions/s", measure.Goal{}, "").Add(float64(b.tasks) / took[i].Seconds())
		for j, process := range []string{"emulator", "worker", "orchestrator"} {
			b.table.Row(name+", "+process, "CPU s per 1,000", measure.Goal{}, "").Add((after[j] - before[i][j]) * 1000 / float64(b.tasks))
		}
	}
	b.table.Row(pipelineRow+": speed-up", "", measure.AtLeast(1.3), "").Add(took[0].Seconds() / took[1].Seconds())
	return nil
}

func (b *bench) startPipeline(ctx context.Context, v version) (*pipeline, error) {
	concurrency := fmt.Sprint("-slots=", slots)
	c, err := setup{name: "pipeline-" + v.name, program: v.worker}.start(ctx, b, nil, 0, concurrency, "-log-level=warn")
	if err != nil {
		return nil, err
	}
	c.entity = subscription // the orchestrator settles an event after it has stored COMPLETED
	api, err := openOrchestrator(ctx, c.site, v.orchestrator, concurrency)
	if err != nil {
		return nil, errors.Join(err, c.close(ctx))
	}
	return &pipeline{c, api}, nil
}

// complete submits n executions and waits until all are COMPLETED.
func (p *pipeline) complete(ctx context.Context, n int, rule string) error {
	completed, err := p.expect(ctx, n, rule)
	if err != nil {
		return err
	}
	if _, err := p.api.create(ctx, n, manyAtOnce, requestFor(taskType, payload)); err != nil {
		return err
	}
	return completed(ctx)
}

func cpuSeconds(processes []*measure.Server) (seconds []float64, err error) {
	seconds = make([]float64, len(processes))
	for i, p := range processes {
		if seconds[i], err = p.CPU(); err != nil {
			return nil, err
		}
	}
	return seconds, nil
}
