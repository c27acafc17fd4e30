package harness

import (
	"context"
	"crypto/rand"
	_ "embed"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"oneeffect/internal/message"
)

// The soak test and the drill shorten the message lock from five minutes to eight seconds, and other durations to
// match. The services validate the settings when they start.
var (
	//go:embed load/handlers.yaml
	loadHandlers []byte
	//go:embed load/servicebus.json
	loadEntities []byte

	loadWorker = []string{
		"-slots=4", "-lock=" + loadLock.String(), "-lease=" + loadLease.String(), "-renewal=1900ms", "-owner-margin=1s",
		"-challenger-margin=" + loadMargin.String(), "-store-timeout=900ms", "-busy-wait=" + loadBusy.String(),
		"-publish-timeout=2500ms", "-settle-timeout=1200ms", "-max-delivery=10", "-max-attempts=8", "-grace=" + loadGrace.String(),
	}
	loadOrchestrator = []string{
		"-lock=" + loadLock.String(), "-settle-timeout=1200ms", "-store-timeout=2500ms", "-grace=12s", "-lease=" + loadLease.String(),
		"-challenger-margin=" + loadMargin.String(), "-send-timeout=4s", "-relay-age=5s", "-relay-period=1s",
	}
)

const (
	loadLock   = 8 * time.Second
	loadLease  = 6 * time.Second
	loadMargin = time.Second // the value of -challenger-margin
	loadBusy   = time.Second
	loadGrace  = 14 * time.Second
)

// settings holds the Service Bus entity configuration and the processes' flags for a run under load.
type settings struct {
	entities                       []byte
	emulator, orchestrator, worker []string
}

// scaledDown returns the settings with the short durations above.
func scaledDown() settings {
	return settings{entities: loadEntities, orchestrator: loadOrchestrator, worker: loadWorker}
}

// crew is a system under load, whose workers are started and stopped during the run.
type crew struct {
	*system
	handlers    string
	workerFlags []string
	log         *controller // reads the emulators' event log; use it only to update tally
	rules       *controller
	tally       *tally
	hired       int
}

// withCrew starts the emulators and the orchestrator, runs the callback, and kills all processes. The logs are
// retained if there is an error.
func withCrew(ctx context.Context, bin string, s settings, work func(*crew) error) error {
	dir, err := logFolder("")
	if err != nil {
		return err
	}
	c, err := muster(ctx, bin, dir, s)
	defer c.leave()
	if err == nil {
		err = work(c)
	}
	if err != nil {
		return fmt.Errorf("%w; logs are in %s", err, dir)
	}
	return os.RemoveAll(dir)
}

// muster starts the emulators and the orchestrator, but no worker.
func muster(ctx context.Context, bin, dir string, s settings) (*crew, error) {
	c := &crew{system: &system{bin: bin, dir: dir}, handlers: filepath.Join(dir, "handlers.yaml"), workerFlags: s.worker, tally: newTally()}
	entities := filepath.Join(dir, "servicebus.json")
	if err := errors.Join(os.WriteFile(entities, s.entities, 0o600), os.WriteFile(c.handlers, loadHandlers, 0o600)); err != nil {
		return c, fmt.Errorf("write the settings: %w", err)
	}
	flags := []string{"-amqp=127.0.0.1:0", "-cosmos=127.0.0.1:0", "-cosmos-partitions=4", "-downstream=127.0.0.1:0", "-control=127.0.0.1:0", "-config=" + entities}
	if err := c.emulator(ctx, append(flags, s.emulator...)...); err != nil {
		return c, err
	}
	c.log, c.rules = &controller{address: c.control}, &controller{address: c.control}
	db, err := c.database(ctx)
	if err != nil {
		return c, err
	}
	db.Close()
	return c, c.orchestrator(ctx, "127.0.0.1:0", append([]string{"-pprof=127.0.0.1:0"}, s.orchestrator...)...)
}

// hire starts another worker with a unique name.
func (c *crew) hire(ctx context.Context, args ...string) (*child, error) {
	c.hired++
	return c.worker(ctx, fmt.Sprintf("w%d", c.hired), c.handlers, slices.Concat(c.workerFlags, args)...)
}

// watched runs the callback while c.tally counts the events in the emulators' log.
func (c *crew) watched(ctx context.Context, play func(context.Context) error) error {
	following, stop := context.WithCancel(ctx)
	defer stop()
	parts, running := errgroup.WithContext(following)
	parts.Go(func() error { return c.tally.follow(running, c.log) })
	parts.Go(func() error {
		defer stop() // ends the goroutine that reads the event log
		return play(running)
	})
	if err := parts.Wait(); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return errors.New("interrupted before the effects were counted")
	}
	return nil
}

// count stops the services, and compares the effects in the event log with the downstream's own record.
func (c *crew) count(ctx context.Context) (sum, error) {
	if err := c.retire(ctx); err != nil {
		return sum{}, err
	}
	counted := c.tally.sum()
	l, err := c.ledger(ctx)
	if err != nil {
		return sum{}, err
	}
	counted.compare(l.Entries)
	return counted, nil
}

// leave kills all processes.
func (c *crew) leave() {
	for _, child := range c.children {
		child.kill()
	}
}

// retire stops the services gracefully, leaves the emulators running, and tallies the remaining events.
func (c *crew) retire(ctx context.Context) error {
	c.stopOthers()
	events, err := c.log.next(ctx, 0)
	for err == nil && len(events) > 0 {
		c.tally.take(events)
		events, err = c.log.next(ctx, 0)
	}
	return err
}

// keyless sets the share of non-idempotent tasks: one in this many.
const keyless = 4

// submit submits one task. It repeats a failed request with the same execution ID until one succeeds, so that
// the execution is known to exist.
func (c *crew) submit(ctx context.Context, number int) error {
	id, kind := fmt.Sprintf("customer-%d", number), "customer.create"
	if number%keyless == 0 {
		id, kind = fmt.Sprintf("letter-%d", number), "letter.print"
	}
	var random [24]byte
	_, _ = rand.Read(random[:]) // rand.Read never fails
	trace := hex.EncodeToString(random[:16])
	c.tally.add(id, trace, kind == "customer.create")
	body := fmt.Sprintf(`{"executionId":%q,"type":%q,"payload":{"name":"Ada Lovelace","number":%d}}`, id, kind, number)
	for {
		err := c.post(ctx, body, "00-"+trace+"-"+hex.EncodeToString(random[16:])+"-01")
		if err == nil {
			return nil
		}
		if message.Pause(ctx, submitAgain) != nil {
			return fmt.Errorf("submit %s: %w", id, err)
		}
	}
}

// submitAgain is the delay before a failed submission is repeated. submitBound is the timeout of one request.
const (
	submitAgain = 200 * time.Millisecond
	submitBound = 10 * time.Second
)

// submitter is the HTTP client that submits tasks. It retains many idle connections, or an overload would exhaust
// the local ports.
var submitter = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: maxOffering, IdleConnTimeout: time.Minute}}

func (c *crew) post(ctx context.Context, body, traceparent string) error {
	ctx, cancel := context.WithTimeout(ctx, submitBound)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.api+"/v1/executions", strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Traceparent", traceparent)
	_, _, err = exchange(submitter, req)
	return err
}
