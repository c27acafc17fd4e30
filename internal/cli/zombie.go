package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/message"
	"oneeffect/internal/servicebus"

	"github.com/spf13/cobra"
)

// zombieBound is how long the whole drill may take: a lease, and what goes before and
// after it on a machine with much else to do.
const zombieBound = 3 * time.Minute

// The terms of the worker that is to become a zombie: every relation kept, with a lease
// that can be waited for. shortestLock is the shortest lock of a queue they go with.
const (
	zombieLease  = 10 * time.Second
	shortestLock = 15 * time.Second
)

var zombieTerms = []string{
	"-slots=1", "-lease=" + zombieLease.String(), "-renewal=3s", "-owner-margin=1500ms", "-challenger-margin=1s", "-store-timeout=1500ms",
	"-busy-wait=1s", "-publish-timeout=4s", "-settle-timeout=2s", "-max-delivery=10", "-max-attempts=8", "-grace=20s",
}

//go:embed zombie.yaml
var zombieHandlers []byte

func (a *app) drill() *cobra.Command {
	return command.Group("drill", "Run a failure drill against a running system", a.zombie())
}

// ground is where a drill takes place.
type ground struct{ control, downstream, worker string }

func (a *app) zombie() *cobra.Command {
	var g ground
	c := &cobra.Command{
		Use: "zombie", Short: "Pause a worker past its lease and verify that its write is fenced", Args: cobra.NoArgs,
		Long: `Start an extra worker in the sample system ("make run") and pause it with SIGSTOP once
its downstream call is applied. After its lease expires and another worker finishes
the task, resume it with SIGCONT. Cosmos DB rejects its write, so it logs "fenced" and
settles the message according to the stored claim.

The drill runs one idempotent and one non-idempotent task. The latter is called only
once and is dead-lettered as OutcomeUnknown. The downstream counts the effects. All
results come from the emulators or the claim, except "fenced" from the worker's log.

The drill takes about 30 seconds. It injects faults, so it requires the emulators.`,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), zombieBound)
			defer cancel()
			return a.raise(ctx, g)
		},
	}
	program, err := os.Executable()
	a.SetupErr = errors.Join(a.SetupErr, err)
	c.Flags().StringVar(&g.control, "control-url", "http://127.0.0.1:8084", "address of the emulators' control interface")
	c.Flags().StringVar(&g.downstream, "downstream-url", "http://127.0.0.1:8082", "address of the emulators' downstream")
	c.Flags().StringVar(&g.worker, "worker", filepath.Join(filepath.Dir(program), "worker"), "path to the worker binary")
	return c
}

// raise plays the drill with either kind of task, and tells.
func (a *app) raise(ctx context.Context, g ground) error {
	for name, at := range map[string]string{"control-url": g.control, "downstream-url": g.downstream} {
		if u, err := url.Parse(at); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			return command.Usage(fmt.Errorf("--%s %q: expected http://host:port", name, at), "use the addresses that make run prints")
		}
	}
	if _, err := os.Stat(g.worker); err != nil {
		return command.Usage(err, "run make build, or set --worker to the worker binary")
	}
	lock, err := a.lockOfTasks(ctx)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "taskctl-zombie-")
	if err != nil {
		return command.FileError(err)
	}
	defer os.RemoveAll(dir)
	zombies := []*zombie{
		{taskType: "customer.create", end: claim.StatusCompleted},
		{taskType: "letter.print", end: claim.StatusFailed},
	}
	for _, z := range zombies { // one after the other: neither may take the other's task
		z.app, z.ground, z.lock, z.dir = a, g, lock, filepath.Join(dir, z.taskType)
		z.id = "zombie-" + strings.ToLower(rand.Text()[:8])
		if err := z.play(ctx); err != nil {
			return command.Failed(fmt.Errorf("%s: %w", z.taskType, err), "see the emulators' events at "+g.control+"/control/events; if the emulators are not running, start them with make run")
		}
	}
	return a.tellZombies(zombies)
}

// lockOfTasks is the lock of the queue, which a worker has to be told.
func (a *app) lockOfTasks(ctx context.Context) (time.Duration, error) {
	o, err := a.BrokerOptions()
	if err != nil {
		return 0, command.Usage(err, "set SERVICEBUS_CONNECTION_STRING")
	}
	manager, err := servicebus.Manage(o)
	if err != nil {
		return 0, command.Usage(err, "correct SERVICEBUS_CONNECTION_STRING")
	}
	queue, err := manager.Queue(ctx, message.Tasks)
	if err != nil {
		return 0, command.EndpointError(a.BrokerHost(), err)
	}
	if queue.Lock < shortestLock {
		return 0, command.Usage(fmt.Errorf("the lock duration of queue %s is too short: %v", message.Tasks, queue.Lock), "set the queue's lock duration to at least "+shortestLock.String())
	}
	return queue.Lock, nil
}

// tellZombies prints what was seen, and what it comes to.
func (a *app) tellZombies(zombies []*zombie) error {
	var rows [][]string
	var reports []zombieReport
	var wrong []error
	effects, fenced := 0, 0
	for _, z := range zombies {
		r := z.report
		reports = append(reports, r)
		for _, s := range r.Steps {
			rows = append(rows, []string{r.Task, s.What, s.Seen})
		}
		effects += r.Effects
		if r.Fenced {
			fenced++
		}
		if r.Effects != 1 || !r.Fenced || r.Claim != string(z.end) {
			wrong = append(wrong, fmt.Errorf("%s %s: %d effects, fenced %v, claim %s", r.Type, r.Task, r.Effects, r.Fenced, r.Claim))
		}
	}
	if err := a.Print(reports, []string{"TASK", "STEP", "OBSERVED"}, rows); err != nil {
		return err
	}
	line := fmt.Sprintf("zombie: %d tasks, %d effects, %d writes fenced", len(zombies), effects, fenced)
	if a.Output != command.JSON {
		fmt.Fprintln(a.Stdout, line)
	}
	if len(wrong) > 0 {
		return command.Failed(errors.Join(append([]error{errors.New(line)}, wrong...)...), "a guarantee was violated: save the output, the claim (taskctl claims get) and the emulators' events")
	}
	return nil
}

// zombieReport is what came of one task.
type zombieReport struct {
	Type    string       `json:"type"`
	Task    string       `json:"task"`
	Steps   []zombieStep `json:"steps"`
	Claim   string       `json:"claim"`
	Reason  string       `json:"reason,omitzero"` // of a claim that is FAILED
	Effects int          `json:"effects"`
	Fenced  bool         `json:"fenced"` // by the store, and known to the worker
}

// zombieStep is something that was seen, and who saw it.
type zombieStep struct {
	What string `json:"what"`
	Seen string `json:"seen"`
}

func (r *zombieReport) saw(what, format string, args ...any) {
	r.Steps = append(r.Steps, zombieStep{what, fmt.Sprintf(format, args...)})
}

// whyFailed is why a claim failed, if it did.
func whyFailed(c claim.Claim) string {
	return cmp.Or(c.Failure, &claim.Failure{}).Reason
}
