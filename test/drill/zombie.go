package drill

import (
	"cmp"
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"

	"github.com/spf13/cobra"
)

// zombieTimeout limits the drill. It leaves time for a lease to expire and for the other steps, on a busy machine.
const zombieTimeout = 3 * time.Minute

// The drill's worker has a short lease, so that the drill can wait for it to expire. The worker's flags satisfy
// every configuration constraint if the queue's lock duration is at least minLockDuration.
const (
	zombieLease     = 10 * time.Second
	minLockDuration = 15 * time.Second
)

var zombieFlags = []string{
	"-slots=1", "-lease=" + zombieLease.String(), "-renewal=3s", "-owner-margin=1500ms", "-challenger-margin=1s", "-store-timeout=1500ms",
	"-busy-wait=1s", "-publish-timeout=4s", "-settle-timeout=2s", "-max-delivery=10", "-max-attempts=8", "-grace=20s",
}

//go:embed zombie.yaml
var zombieHandlers []byte

type zombieOptions struct{ control, downstream, worker string }

func (a *app) zombie() *cobra.Command {
	var o zombieOptions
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
			ctx, cancel := context.WithTimeout(c.Context(), zombieTimeout)
			defer cancel()
			return a.runZombies(ctx, o)
		},
	}
	program, err := os.Executable()
	a.SetupErr = errors.Join(a.SetupErr, err)
	c.Flags().StringVar(&o.control, "control-url", "http://127.0.0.1:8084", "address of the emulators' control interface")
	c.Flags().StringVar(&o.downstream, "downstream-url", "http://127.0.0.1:8082", "address of the emulators' downstream")
	c.Flags().StringVar(&o.worker, "worker", filepath.Join(filepath.Dir(program), "worker"), "path to the worker binary")
	return c
}

// runZombies runs the drill with an idempotent and a non-idempotent task.
func (a *app) runZombies(ctx context.Context, o zombieOptions) error {
	if err := cmp.Or(command.CheckURL("control-url", o.control), command.CheckURL("downstream-url", o.downstream)); err != nil {
		return command.Usage(err, "use the addresses that make run prints")
	}
	if _, err := os.Stat(o.worker); err != nil {
		return command.Usage(err, "run make build, or set --worker to the worker binary")
	}
	lock, err := a.taskLockDuration(ctx)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "local-zombie-")
	if err != nil {
		return command.FileError(err)
	}
	defer os.RemoveAll(dir)
	zombies := []*zombie{
		{taskType: "customer.create", wantStatus: claim.StatusCompleted},
		{taskType: "letter.print", wantStatus: claim.StatusFailed},
	}
	for _, z := range zombies { // in sequence, so that neither worker receives the other's task
		z.app, z.zombieOptions, z.lock, z.dir = a, o, lock, filepath.Join(dir, z.taskType)
		z.id = "zombie-" + strings.ToLower(rand.Text()[:8])
		if err := z.run(ctx); err != nil {
			return command.Failed(fmt.Errorf("%s: %w", z.taskType, err), "see the emulators' events at "+o.control+"/control/events; if the emulators are not running, start them with make run")
		}
	}
	return a.printZombies(zombies)
}

// taskLockDuration reads the queue's lock duration, for the worker's -lock flag.
func (a *app) taskLockDuration(ctx context.Context) (time.Duration, error) {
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
	if queue.Lock < minLockDuration {
		return 0, command.Usage(fmt.Errorf("the lock duration of queue %s is too short: %v", message.Tasks, queue.Lock), "set the queue's lock duration to at least "+minLockDuration.String())
	}
	return queue.Lock, nil
}

// printZombies prints the observations, and fails if a guarantee was violated.
func (a *app) printZombies(zombies []*zombie) error {
	var rows [][]string
	var reports []zombieReport
	var violations []error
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
		if r.Effects != 1 || !r.Fenced || r.Claim != string(z.wantStatus) {
			violations = append(violations, fmt.Errorf("%s %s: %d effects, fenced %v, claim %s", r.Type, r.Task, r.Effects, r.Fenced, r.Claim))
		}
	}
	if err := a.Print(reports, []string{"TASK", "STEP", "OBSERVED"}, rows); err != nil {
		return err
	}
	line := fmt.Sprintf("zombie: %d tasks, %d effects, %d writes fenced", len(zombies), effects, fenced)
	a.Summarize(line)
	if len(violations) > 0 {
		return command.Failed(command.WithSummary(line, violations), "a guarantee was violated: save the output, the claim (taskctl claims get) and the emulators' events")
	}
	return nil
}

// zombieReport is the result for one task.
type zombieReport struct {
	Type    string       `json:"type"`
	Task    string       `json:"task"`
	Steps   []zombieStep `json:"steps"`
	Claim   string       `json:"claim"`
	Reason  string       `json:"reason,omitzero"` // the failure reason, if the claim is FAILED
	Effects int          `json:"effects"`
	Fenced  bool         `json:"fenced"` // Cosmos DB rejected the frozen worker's late write, and the worker logged that
}

// zombieStep is one observation and its source.
type zombieStep struct {
	What string `json:"what"`
	Seen string `json:"seen"`
}

func (r *zombieReport) addStep(what, format string, args ...any) {
	r.Steps = append(r.Steps, zombieStep{what, fmt.Sprintf(format, args...)})
}
