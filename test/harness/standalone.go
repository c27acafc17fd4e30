package harness

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"oneeffect/internal/azure/cosmos"
)

// The numbers of messages, orders and kills with which standalone mode is tested, for each message format.
const (
	checkMessages = 1000
	checkOrders   = checkMessages * 4 / 5
	checkKills    = 4
)

// standaloneCheck builds examples/orders as a module of its own and runs it on messages
// from the JavaScript SDK. Locks expire in real time, so the formats run concurrently,
// each with its own emulators.
func standaloneCheck(ctx context.Context, bin string, args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("local standalone", flag.ContinueOnError)
	flags.SetOutput(stderr)
	checkout := flags.String("checkout", ".", "root directory of the repository")
	if err := flags.Parse(args); err != nil {
		return err
	}
	module, err := logFolder("")
	if err != nil {
		return err
	}
	if err := buildOutside(ctx, *checkout, module); err != nil {
		return errors.Join(err, os.RemoveAll(module))
	}
	ctx, cancel := context.WithTimeout(ctx, 6*time.Minute)
	defer cancel()
	formats := []string{"json", "cloudevents", "eventgrid", "masstransit", "nservicebus"}
	fmt.Fprintln(stdout, "consuming; the killed workers' locks take a minute to expire")
	lines := make([]string, len(formats))
	group, ctx := errgroup.WithContext(ctx)
	for i, format := range formats {
		group.Go(func() (err error) {
			c := &formatCheck{
				system: &system{bin: bin, dir: filepath.Join(module, format)}, module: module, format: format,
				keys: map[string]bool{}, effects: map[string]int{}, victims: make(chan string, checkKills),
			}
			if lines[i], err = c.run(ctx); err != nil {
				return fmt.Errorf("%s: %w (logs are in %s)", format, err, c.dir)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "%s\nstandalone-check: %d formats, one effect per key, nothing lost\n", strings.Join(lines, "\n"), len(formats))
	return os.RemoveAll(module)
}

// buildOutside builds examples/orders as a separate Go module in the given directory, and installs the JavaScript
// producer there.
func buildOutside(ctx context.Context, checkout, module string) error {
	checkout, err := filepath.Abs(checkout)
	if err != nil {
		return err
	}
	for _, name := range []string{
		"examples/orders/main.go", "go.sum", "emulator/conformance/js/package.json", "emulator/conformance/js/package-lock.json",
		"test/harness/standalone/produce.mjs", "test/harness/standalone/servicebus.json",
	} {
		text, err := os.ReadFile(filepath.Join(checkout, name))
		if err != nil {
			return fmt.Errorf("%w (set -checkout)", err)
		}
		if err := os.WriteFile(filepath.Join(module, filepath.Base(name)), text, 0o600); err != nil {
			return err
		}
	}
	for _, command := range [][]string{
		{"go", "mod", "init", "example.com/orders"},
		{"go", "mod", "edit", "-require=oneeffect@v0.0.0", "-replace=oneeffect=" + checkout},
		{"go", "build", "-mod=mod", "-o", "orders", "."},
		{"npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error"},
	} {
		if err := runIn(ctx, module, nil, command...); err != nil {
			return err
		}
	}
	return nil
}

func runIn(ctx context.Context, dir string, env []string, command ...string) error {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), env...)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(command, " "), err, output)
	}
	return nil
}

// formatCheck tests a worker with one message format. It also serves as that worker's downstream API.
type formatCheck struct {
	*system
	module, format string
	victims        chan string // the workers to kill while they wait for the downstream's response

	mu      sync.Mutex
	calls   int
	keys    map[string]bool
	effects map[string]int // the number of shipments, by order id
}

// ServeHTTP ships an order once per idempotency key. After some shipments it sends no response, and has the
// calling worker killed.
func (c *formatCheck) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var order struct{ OrderID string }
	body, err := io.ReadAll(r.Body)
	if err != nil || json.Unmarshal(body, &order) != nil {
		http.Error(w, "invalid order", http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	c.calls++
	key, kill := r.Header.Get("Idempotency-Key"), false
	if !c.keys[key] {
		c.keys[key] = true
		c.effects[order.OrderID]++
		kill = len(c.keys)%(checkOrders/(checkKills+1)) == 0 && len(c.keys) < checkOrders
	}
	c.mu.Unlock()
	if kill {
		c.victims <- strings.Split(r.URL.Path, "/")[1]
		<-r.Context().Done()
	}
}

func (c *formatCheck) run(ctx context.Context) (string, error) {
	defer c.stop()
	if err := os.Mkdir(c.dir, 0o700); err != nil {
		return "", err
	}
	err := c.emulator(ctx, "-amqp=127.0.0.1:0", "-cosmos=127.0.0.1:0", "-downstream=127.0.0.1:0", "-control=127.0.0.1:0", "-config="+filepath.Join(c.module, "servicebus.json"))
	if err != nil {
		return "", err
	}
	db, err := c.database(ctx)
	if err != nil {
		return "", err
	}
	defer db.Close()
	if err := c.join(ctx, db); err != nil {
		return "", err
	}
	if err := runIn(ctx, c.module, c.environment(), "node", "produce.mjs", c.format, strconv.Itoa(checkMessages)); err != nil {
		return "", err
	}
	kills, err := c.consume(ctx)
	if err != nil {
		return "", err
	}
	for n := range checkOrders {
		if order := fmt.Sprint("order-", n); c.effects[order] != 1 {
			return "", fmt.Errorf("%s has %d effects", order, c.effects[order])
		}
	}
	line := fmt.Sprintf("%-12s %d messages, %d kills, %d calls, %d effects", c.format, checkMessages, kills, c.calls, len(c.keys))
	if kills != checkKills || c.calls < checkOrders+checkKills || len(c.keys) != checkOrders {
		return "", fmt.Errorf("want %d effects and %d kills that each repeat a call: %s", checkOrders, checkKills, line)
	}
	return line, nil
}

// join runs a worker until it has recorded the consumer. A kill during an older backlog would leave messages that a
// previous consumer may have received, and those are dead letters (worker/W23).
func (c *formatCheck) join(ctx context.Context, db *cosmos.Database) error {
	group, ctx := errgroup.WithContext(ctx)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group.Go(func() error { return c.runWorker(ctx, "worker-0", "http://127.0.0.1") }) // the queue is empty, so it makes no call
	group.Go(func() error {
		defer stop()
		for {
			if id, err := db.Finder().Identity(ctx, "orders"); err != nil || id.Account != "" {
				return err
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
	return group.Wait()
}

// consume keeps two workers running until the queue is empty.
func (c *formatCheck) consume(ctx context.Context) (kills int, err error) {
	carrier := httptest.NewServer(c)
	defer carrier.Close()
	group, ctx := errgroup.WithContext(ctx)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group.Go(func() error {
		defer stop()
		return c.awaitEmpty(ctx)
	})
	workers := map[string]context.CancelFunc{}
	launch := func() {
		id := fmt.Sprint("worker-", len(workers)+1)
		life, kill := context.WithCancel(ctx)
		workers[id] = kill
		group.Go(func() error { return c.runWorker(life, id, carrier.URL) })
	}
	launch()
	for {
		launch()
		select {
		case id := <-c.victims:
			workers[id]()
			kills++
		case <-ctx.Done():
			return kills, group.Wait()
		}
	}
}

// runWorker runs the consumer, with no timing flags, and sends SIGKILL when ctx is cancelled.
func (c *formatCheck) runWorker(ctx context.Context, id, carrier string) error {
	log, err := os.Create(filepath.Join(c.dir, id+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	args := append(c.endpoints(), "-id", id, "-queue=orders", "-format", c.format)
	if c.format == "json" {
		args = append(args, "-key=.body.orderId")
	}
	cmd := exec.CommandContext(ctx, filepath.Join(c.module, "orders"), args...)
	cmd.Env, cmd.Stderr = append(c.environment(), "CARRIER_URL="+carrier+"/"+id), log
	inGroupOfItsOwn(cmd)
	if err := cmd.Run(); ctx.Err() == nil {
		return errors.Join(fmt.Errorf("%s exited by itself", id), err)
	}
	return nil
}

// awaitEmpty waits until every message and every scheduled retry is completed.
func (c *formatCheck) awaitEmpty(ctx context.Context) error {
	log := &controller{address: c.control}
	for sent, completed := 0, 0; sent < checkMessages || completed < sent; {
		events, err := log.next(ctx, waitForMore)
		if err != nil {
			return fmt.Errorf("%d of %d messages are completed: %w", completed, sent, err)
		}
		for _, e := range events {
			switch {
			case e.Kind == "enqueued", e.Kind == "scheduled":
				sent++
			case e.Kind == "settled" && e.Disposition == "completed":
				completed++
			case e.Kind == "dead-lettered":
				return fmt.Errorf("message %s was dead-lettered as %s", e.Key, e.Reason)
			}
		}
	}
	return nil
}
