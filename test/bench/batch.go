package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"oneeffect/measure"
)

// withOrchestrator starts an orchestrator, with or without network latency, and passes it to the callback.
func (b *bench) withOrchestrator(ctx context.Context, name string, remote bool, do func(*office) error) (err error) {
	s, err := b.newSite(ctx, name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close(ctx)) }()
	if remote {
		if err := s.addLatency(ctx, busTrip); err != nil {
			return err
		}
	}
	o, err := b.open(ctx, s)
	if err != nil {
		return err
	}
	return errors.Join(do(o), o.close())
}

// submissions returns n submissions whose ids start with prefix.
func submissions(prefix string, n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprintf(`{"executionId":"%s-%d","type":%q,"payload":%s}`, prefix, i, taskType, payload)
	}
	return all
}

// batch submits one batch, all of whose executions must be new.
func (o *office) batch(ctx context.Context, requests []string) error {
	response, err := o.ask(ctx, http.MethodPost, "/v1/batches", `{"executions":[`+strings.Join(requests, ",")+`]}`, http.StatusOK)
	if n := bytes.Count(response, []byte(`"status":201`)); err == nil && n != len(requests) {
		return fmt.Errorf("the batch created %d of %d executions: %.300s", n, len(requests), response)
	}
	return err
}

// measureBatch compares submitting tasks in one batch request with submitting them one by one, under network latency.
func (b *bench) measureBatch(ctx context.Context) error {
	size := min(b.tasks, 1000)
	return b.withOrchestrator(ctx, "batch", true, func(o *office) error {
		for round := range b.Repeat {
			single, err := o.create(ctx, min(size, 50), 1, requestFor(taskType, payload))
			if err != nil {
				return err
			}
			requests := submissions(fmt.Sprint("batch-", round), size)
			began := time.Now()
			if err := o.batch(ctx, requests); err != nil {
				return err
			}
			batched, sequential := float64(size)/time.Since(began).Seconds(), 1/quantile(single, 50).Seconds()
			b.table.Row("batch: sequential requests", "executions/s", measure.Goal{}, "").Add(sequential)
			b.table.Row("batch: one request", "executions/s", measure.Goal{}, "").Add(batched)
			b.table.Row("batch: speed-up", "", measure.AtLeast(10), "").Add(batched / sequential)
		}
		return nil
	})
}
