package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"oneeffect/measure"
)

// shortLock declares the task queue with a lock of 15 s, and the topic of its events.
const shortLock = `{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns","Queues":[{"Name":"tasks","Properties":{"LockDuration":"PT15S"}}],
 "Topics":[{"Name":"task-events","Properties":{},"Subscriptions":[]}]}],"Logging":{"Type":"Console"}}}`

const anyCall = `{"service":"downstream"}`

// killAfter lists the operations after which a worker is killed: its downstream call, a lease renewal and a lock
// renewal. Each benchmark round uses one of them.
var killAfter = []string{anyCall, `{"service":"cosmos","operation":"replace","entity":"claims"}`, `{"service":"servicebus","operation":"renew-lock"}`}

// measureResume measures the time from a worker's SIGKILL during a call until another worker repeats the call. The
// workers use their default timing.
func (b *bench) measureResume(ctx context.Context) error {
	library, err := librarySetup("library worker")
	config := filepath.Join(b.work, "short-lock.json")
	if err := errors.Join(err, os.WriteFile(config, []byte(shortLock), 0o600)); err != nil {
		return err
	}
	standalone := setup{name: "standalone worker", program: b.worker, plain: true, flags: []string{"-queue=tasks", "-format=json", "-key=.messageId", "-type=" + taskType}}
	setups := []setup{{name: "worker", program: b.worker}, library, standalone}
	for round := range b.Repeat {
		if err := b.sampleResume(ctx, setups, config, killAfter[round%len(killAfter)]); err != nil {
			return err
		}
	}
	return nil
}

// sampleResume kills one worker of each configuration, and times all the takeovers concurrently.
func (b *bench) sampleResume(ctx context.Context, setups []setup, config, match string) (err error) {
	var waits errgroup.Group
	for _, s := range setups {
		c := &crew{name: s.name}
		if c.site, err = b.newSite(ctx, "resume", "-config", config); err != nil {
			break
		}
		defer func() { err = errors.Join(err, c.close(ctx)) }()
		var resumed func() (time.Duration, error)
		if resumed, err = b.replaceWorker(ctx, c, s, match); err != nil {
			break
		}
		row := b.table.Row(s.name+", 15 s lock: from SIGKILL to the next call", "s", measure.AtMost(17), "")
		waits.Go(func() error {
			took, err := resumed()
			row.Add(took.Seconds())
			return err
		})
	}
	return errors.Join(err, waits.Wait())
}

// replaceWorker starts a task, kills its worker after the first matching operation, and starts another worker. The
// returned function waits for the task's next call, and returns the time since the kill.
func (b *bench) replaceWorker(ctx context.Context, c *crew, s setup, match string) (resumed func() (time.Duration, error), err error) {
	victim, err := b.launch(ctx, c.site, s.program, s.env, s.flags...)
	if err != nil {
		return nil, err
	}
	c.site.plain = s.plain
	if err := errors.Join(c.holdCall(ctx, match), victim.Kill()); err != nil {
		return nil, err
	}
	killed := time.Now()
	called, err := c.expectMatch(ctx, anyCall, 1, "resumed")
	if err != nil {
		return nil, err
	}
	successor, err := b.launch(ctx, c.site, s.program, s.env, s.flags...)
	if err != nil {
		return nil, err
	}
	c.workers = append(c.workers, successor)
	if b.skip > 0 {
		_, err = c.site.server.Ask(ctx, http.MethodPost, "/control/clock", fmt.Sprintf(`{"jump":%q}`, b.skip))
	}
	return func() (time.Duration, error) {
		err := called(ctx)
		return time.Since(killed), err
	}, err
}

// holdCall sends a task whose first downstream call gets no response. It then waits until the emulator sees an
// operation selected by match, which is the JSON of a fault rule's "match" field.
func (c *crew) holdCall(ctx context.Context, match string) error {
	if _, err := c.site.server.Ask(ctx, http.MethodPost, "/control/rules", `{"name":"held","match":`+anyCall+`,"do":"hold","nth":1}`); err != nil {
		return err
	}
	reached := func(ctx context.Context) error {
		_, err := c.site.server.Ask(ctx, http.MethodGet, "/control/rules/held?for=reached&wait=1m", "")
		return err
	}
	var err error
	if match != anyCall {
		reached, err = c.expectMatch(ctx, match, 1, "kill")
	}
	if err := errors.Join(err, c.site.fill(ctx, 1, payload, false)); err != nil {
		return err
	}
	return reached(ctx)
}
