package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"oneeffect/measure"
)

// replicas lists the numbers of worker processes that are measured on one queue.
var replicas = [...]int{1, 2, 4, 8}

// callLatency is the downstream's response time when numbers of workers are compared. With instant responses, one
// worker would saturate the machine, and more workers could show no gain.
const callLatency = 50 * time.Millisecond

// crew is a group of workers with their own emulator process.
type crew struct {
	name    string
	site    *site
	workers []*measure.Server
	traced  bool   // the workers' tasks carry a trace context
	entity  string // the entity whose settlements are counted; empty: the task queue
}

// measureReplicas measures how fast one, two, four and eight workers empty a queue. Each group of workers has its
// own emulator, and is idle while another group is measured.
func (b *bench) measureReplicas(ctx context.Context) (err error) {
	var crews []*crew
	for _, n := range replicas {
		c, err := b.assemble(ctx, n)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, c.close(ctx)) }()
		crews = append(crews, c)
		if _, err := c.empty(ctx, n*fewAtOnce, "first"); err != nil {
			return err
		}
	}
	for turn := range b.Repeat {
		for i := range crews {
			if err := b.sampleCrew(ctx, crews[(turn+i)%len(crews)], b.tasks/(2*fewer), fmt.Sprint("turn-", turn)); err != nil {
				return err
			}
		}
	}
	return nil
}

// assemble starts an emulator and its workers.
func (b *bench) assemble(ctx context.Context, n int) (*crew, error) {
	c := &crew{name: fmt.Sprintf("%d worker's programs", n)}
	if n == 1 {
		c.name = "1 worker's program"
	}
	var err error
	if c.site, err = b.newSite(ctx, fmt.Sprint("replicas-", n)); err != nil {
		return nil, err
	}
	err = c.delayCalls(ctx)
	for ; n > 0 && err == nil; n-- {
		var w *measure.Server
		if w, err = b.hire(ctx, c.site, "-log-level=warn"); err == nil {
			c.workers = append(c.workers, w)
		}
	}
	if err != nil {
		return nil, errors.Join(err, c.close(ctx))
	}
	return c, nil
}

// delayCalls makes the downstream take callLatency to respond.
func (c *crew) delayCalls(ctx context.Context) error {
	rule := fmt.Sprintf(`{"name":"latency","match":{"service":"downstream"},"do":"delay","delay":%q}`, callLatency)
	_, err := c.site.server.Ask(ctx, http.MethodPost, "/control/rules", rule)
	return err
}

func (c *crew) close(ctx context.Context) error {
	var errs []error
	for _, w := range c.workers {
		errs = append(errs, w.Stop())
	}
	return errors.Join(append(errs, c.site.close(ctx))...)
}

// empty sends tasks to the queue, and returns the time from the first send until the last task is settled.
func (c *crew) empty(ctx context.Context, tasks int, name string) (time.Duration, error) {
	settled, err := c.expect(ctx, tasks, name)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	if err := c.site.fill(ctx, tasks, payload, c.traced); err != nil {
		return 0, err
	}
	if err := settled(ctx); err != nil {
		return 0, err
	}
	took := time.Since(began)
	_, err = c.site.server.Ask(ctx, http.MethodDelete, "/control/rules/"+name, "")
	return took, err
}

// expect returns a function that waits until the given number of further messages are completed. It counts them
// with a harmless fault rule in the emulator.
func (c *crew) expect(ctx context.Context, tasks int, name string) (settled func(context.Context) error, err error) {
	return c.expectMatch(ctx, fmt.Sprintf(`{"service":"servicebus","operation":"complete","entity":%q}`, cmp.Or(c.entity, "tasks")), tasks, name)
}

// expectMatch returns a function that waits until the emulator has seen nth more operations of a kind. The kind is
// given as the JSON "match" of a fault rule.
func (c *crew) expectMatch(ctx context.Context, match string, nth int, name string) (reached func(context.Context) error, err error) {
	rule := fmt.Sprintf(`{"name":%q,"match":%s,"when":"after","do":"delay","delay":"1ms","nth":%d}`, name, match, nth)
	if _, err := c.site.server.Ask(ctx, http.MethodPost, "/control/rules", rule); err != nil {
		return nil, err
	}
	// Wait up to ten minutes, because a benchmark may keep these workers paused while it measures others.
	return func(ctx context.Context) error {
		if _, err := c.site.server.Ask(ctx, http.MethodGet, "/control/rules/"+name+"?for=reached&wait=10m", ""); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		return nil
	}, nil
}

// spent returns the CPU time that the workers and the emulator have used.
func (c *crew) spent() (workers, server float64, err error) {
	for _, w := range c.workers {
		own, err := w.CPU()
		if err != nil {
			return 0, 0, err
		}
		workers += own
	}
	server, err = c.site.server.CPU()
	return workers, server, err
}

func (b *bench) sampleCrew(ctx context.Context, c *crew, tasks int, name string) error {
	workers, server, err1 := c.spent()
	took, err2 := c.empty(ctx, tasks, name)
	workersAfter, serverAfter, err3 := c.spent()
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	memory := 0.0
	for _, w := range c.workers {
		own, err := w.Memory("VmRSS")
		if err != nil {
			return err
		}
		memory += own
	}
	row := func(what, unit string) *measure.Row {
		than := ""
		if len(c.workers) > replicas[0] {
			than = "1 worker's program: " + what
		}
		return b.table.Row(c.name+": "+what, unit, measure.Goal{}, than)
	}
	per := float64(tasks) / 1000
	row("throughput", "tasks/s").Add(float64(tasks) / took.Seconds())
	row("workers", "CPU s per 1,000 tasks").Add((workersAfter - workers) / per)
	row("server", "CPU s per 1,000 tasks").Add((serverAfter - server) / per)
	row("memory of the workers", "MB").Add(memory)
	return nil
}
