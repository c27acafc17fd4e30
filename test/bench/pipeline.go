package main

import (
	"context"
	"errors"
	"fmt"

	"oneeffect/measure"
)

const pipelineRow = "submit to COMPLETED"

// pipeline is an emulator, a worker and an orchestrator.
type pipeline struct {
	*crew
	api *office
}

// measurePipeline measures the CPU time of the worker command and the orchestrator, from a
// task's submission to COMPLETED.
func (b *bench) measurePipeline(ctx context.Context) (err error) {
	concurrency := fmt.Sprint("-slots=", slots)
	c, err := setup{name: "pipeline", program: b.worker}.start(ctx, b, nil, 0, concurrency)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close(ctx)) }()
	// Count finished tasks by the messages completed on the orchestrator's subscription, not on the task queue. The
	// orchestrator completes a task's event there only after it has stored the execution as COMPLETED.
	c.entity = subscription
	api, err := openOrchestrator(ctx, c.site, b.orchestrator, concurrency)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, api.close()) }()
	p, processes := &pipeline{c, api}, []*measure.Server{c.workers[0], api.server}
	if err := p.complete(ctx, min(b.tasks, warmUp), "warm-up"); err != nil {
		return err
	}
	for round := range b.Repeat {
		before, err1 := cpuSeconds(processes)
		err2 := p.complete(ctx, b.tasks, fmt.Sprint("round-", round))
		after, err3 := cpuSeconds(processes)
		if err := errors.Join(err1, err2, err3); err != nil {
			return err
		}
		for i, name := range []string{"worker", "orchestrator"} {
			b.table.Row(pipelineRow+": "+name, cpuPerTask, measure.Goal{}, "").Add((after[i] - before[i]) * 1000 / float64(b.tasks))
		}
	}
	return nil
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
