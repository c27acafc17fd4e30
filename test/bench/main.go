// Command bench measures the services against the emulators, which share the machine's CPUs.
// It requires Linux, for /proc. docs/internals/benchmarks.md has the method and the results.
//
//	bin/bench -run library,slots -repeat 9  # some parts, with more rounds
//	perf record -g bin/bench -run library   # CPU profiles of all its processes
//	bin/bench -samples FILE                 # every sample, for benchstat
//
// # The guard
//
// make bench-guard compares the benchmarks library, telemetry, cost and outbox-cost with recorded.json.
// Counts have no tolerance. Request units may rise by 1 %, allocation ratios by 3 to 5 % and the CPU
// ratio by 30 %. A ratio fails only if all six rounds exceed its limit, so a busy machine does not
// fail the guard. If an increase is intended, record the new value and the reason.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"oneeffect/internal/wiring/process"
	"oneeffect/measure"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	do := run
	switch {
	case os.Getenv(libraryVariable) != "":
		do = runLibrary // the library worker keeps Go's default GC settings, like a user's binary
	default:
		process.TuneGC(os.Environ()) // use the services' GC settings, because some of their code is measured here
	}
	if slices.Equal(os.Args[1:], []string{collectCommand}) {
		do = func(ctx context.Context, _ []string, stdout, _ io.Writer) error { return collect(ctx, stdout) }
	}
	if err := do(ctx, os.Args[1:], os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// bench is one run of this program.
type bench struct {
	measure.Settings
	emulator, worker, orchestrator string // paths of the binaries
	tasks                          int    // tasks per repetition

	skip time.Duration // how much of the wait for a killed worker's lock to skip

	table measure.Table
	work  string // a temporary directory
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) (err error) {
	b, err := parse(args, stdout)
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	if b.work, err = os.MkdirTemp("", "bench-"); err != nil {
		return fmt.Errorf("create a temporary directory: %w", err)
	}
	defer os.RemoveAll(b.work)
	return b.Run(ctx, &b.table, b.parts(), stdout, stderr)
}

// parts returns the benchmarks that -run can select, in the order in which their results are printed.
func (b *bench) parts() []measure.Part {
	return []measure.Part{
		{Name: "library", Measure: b.measureLibrary},
		{Name: "slots", Measure: b.measureSlots},
		{Name: "template-gc", Measure: b.measureTemplateGC},
		{Name: "telemetry", Measure: b.measureTelemetry},
		{Name: "overhead", Measure: b.measureOverhead},
		{Name: "cost", Measure: b.measureCost},
		{Name: "replicas", Measure: b.measureReplicas},
		{Name: "pipeline", Measure: b.measurePipeline},
		{Name: "workflow", Measure: b.measureWorkflow},
		{Name: "values", Measure: b.measureValues},
		{Name: "outbox-cost", Measure: b.measureOutboxCost},
		{Name: "outbox", Measure: b.measureOutbox},
		{Name: "batch", Measure: b.measureBatch},
		{Name: "file", Measure: b.measureFile},
		{Name: "letters", Measure: b.measureLetters},
		{Name: "task-letters", Measure: b.measureTaskLetters},
		{Name: "resume", Measure: b.measureResume},
	}
}

func parse(args []string, stdout io.Writer) (b *bench, err error) {
	b = &bench{}
	var names []string
	for _, p := range b.parts() {
		names = append(names, p.Name)
	}
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.StringVar(&b.emulator, "emulator", "bin/emulator", "path of the emulator `binary`")
	flags.StringVar(&b.worker, "worker", "bin/worker", "path of the worker `binary`; taskctl, sdkloop and libworker must be in the same directory")
	flags.StringVar(&b.orchestrator, "orchestrator", "bin/orchestrator", "path of the orchestrator `binary`")
	for _, released := range []string{"executions", "backlog"} {
		flags.Int(released, 0, "ignored; accepted for older scripts")
	}
	flags.DurationVar(&b.skip, "skip", 0, "time by which the resume benchmark advances the emulator's clock after a kill, to test the benchmark quickly")
	flags.IntVar(&b.tasks, "tasks", 4000, "number of tasks per round")
	b.Settings, err = measure.Parse(flags, args, names, stdout)
	if err == nil && b.tasks < leastTasks {
		err = fmt.Errorf("-tasks must be at least %d", leastTasks)
	}
	return b, err
}

// start starts an emulator process and waits until it is ready. The name becomes part of its CPU profile's file name.
func (b *bench) start(ctx context.Context, name string, more ...string) (*measure.Server, error) {
	flags := []string{"-amqp", "127.0.0.1:0", "-cosmos", "127.0.0.1:0", "-downstream", "127.0.0.1:0", "-control", "127.0.0.1:0"}
	if b.Profile != "" {
		flags = append(flags, "-cpuprofile", filepath.Join(b.Profile, name+"-server.pprof"))
	}
	return measure.Launch(ctx, nil, b.emulator, append(flags, more...)...)
}
