package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"oneeffect/measure"
	"oneeffect/test/released"
)

// templated makes the call of the plain handler with expressions in the URL, a header,
// the body and the response.
const templated = `
- type: ` + taskType + `
  request:
    url: "${CRM_URL}/customers?country={{ .payload.address.country }}"
    headers: { X-Reference: "{{ .id }}" }
    json: '.payload | {name, email, address, consents, creditLimit, notes}'
  idempotency: { honoured: true, header: Idempotency-Key, form: bare, window: 24h }
  response: { success: '.body.id != null' }
  result: /id
`

// version is one build of the services.
type version struct{ name, worker, orchestrator, projector string }

// versions returns the first release and the current build, in that order.
func (b *bench) versions(ctx context.Context) ([2]version, error) {
	dir, err := released.Build(ctx, released.First)
	old := func(name string) string { return filepath.Join(dir, "bin", name) }
	return [2]version{
		{released.First, old("worker"), old("orchestrator"), old("projector")},
		{"current", b.worker, b.orchestrator, b.binary("projector")},
	}, err
}

// binary returns the path of another binary in the worker's directory.
func (b *bench) binary(name string) string { return filepath.Join(filepath.Dir(b.worker), name) }

// compareVersions samples both versions alternately, and adds their rates and the ratio.
func (b *bench) compareVersions(name, unit string, goal measure.Goal, rounds int, sample func(version int) (float64, error)) error {
	for round := range rounds {
		var rates [2]float64
		for _, i := range []int{round % 2, 1 - round%2} {
			var err error
			if rates[i], err = sample(i); err != nil {
				return err
			}
		}
		b.table.Row(name+": "+released.First, unit, measure.Goal{}, "").Add(rates[0])
		b.table.Row(name+": current", unit, measure.Goal{}, "").Add(rates[1])
		b.table.Row(name+": speed-up", "", goal, "").Add(rates[1] / rates[0])
	}
	return nil
}

// measureModes compares the ways to run a worker with the first release, CPU-bound.
func (b *bench) measureModes(ctx context.Context) error {
	versions, err1 := b.versions(ctx)
	library, err2 := librarySetup("library worker")
	file := filepath.Join(b.work, "templated.yaml")
	if err := errors.Join(err1, err2, os.WriteFile(file, []byte(templated), 0o600)); err != nil {
		return err
	}
	const old, plain = released.First + " worker", "YAML worker"
	library.than, library.goal = old, measure.AtLeast(95)
	standalone := setup{
		name: "standalone worker", than: old, goal: measure.AtLeast(95), program: b.worker, plain: true,
		flags: []string{"-queue=tasks", "-format=json", "-key=.messageId", "-type=" + taskType},
	}
	setups := []setup{
		{name: old, program: versions[0].worker},
		{name: plain, than: old, program: b.worker},
		library,
		standalone,
		{name: "templated handler", than: plain, goal: measure.AtLeast(90), program: b.worker, flags: []string{"-handlers=" + file}},
	}
	for range b.Repeat {
		if err := b.sampleSaturated(ctx, nil, setups, b.tasks/2); err != nil {
			return err
		}
	}
	for _, s := range setups[1:] {
		s.share(b)
	}
	return b.countStandalone(ctx, standalone)
}

// countStandalone counts a standalone worker's operations in the emulator's event log.
func (b *bench) countStandalone(ctx context.Context, s setup) (err error) {
	c, err := s.start(ctx, b, s.environment(nil, 0), priced)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close(ctx)) }()
	events, err := c.site.server.Events(ctx, 0)
	if err != nil {
		return err
	}
	var writes, reads, sends float64
	for _, e := range events {
		switch {
		case forTask(e) && e.Operation == "read":
			reads++
		case forTask(e):
			writes++
		case (e.Kind == "enqueued" || e.Kind == "scheduled") && e.Client == "bench":
			sends++
		}
	}
	b.table.Row(s.name+": Cosmos DB writes", "per task", measure.AtMost(2), "").Add(writes / priced)
	b.table.Row(s.name+": Cosmos DB reads", "per task", measure.AtMost(0), "").Add(reads / priced)
	b.table.Row(s.name+": sends", "per task", measure.AtMost(0), "").Add(sends / priced)
	return nil
}

// measureStartup measures how long "oneeffect dev" takes to become ready.
func (b *bench) measureStartup(ctx context.Context) error {
	for range b.Repeat {
		began := time.Now()
		dev, err := measure.Launch(ctx, nil, b.binary("oneeffect"), "dev",
			"-api=127.0.0.1:0", "-amqp=127.0.0.1:0", "-cosmos=127.0.0.1:0", "-downstream=127.0.0.1:0", "-projector=127.0.0.1:0")
		if err != nil {
			return err
		}
		b.table.Row("oneeffect dev: ready after", "ms", measure.AtMost(1000), "").Add(milliseconds(time.Since(began)))
		if err := dev.Stop(); err != nil {
			return err
		}
	}
	return nil
}
