// Command flakes repeats tests under CPU load and reports those that fail. `make flakes` runs it.
//
// It builds each test binary once and runs each test in processes of its own, so a panic or a hang
// affects no other test. The first round runs every test once, to time it. Each later round runs a
// quick test ten more times and a slow test once more, so a time limit shortens all tests evenly.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"
)

type options struct {
	packages []string
	run      string
	count    int // runs per test; if 0, quickRuns or slowRuns applies
	limit    time.Duration
	timeout  time.Duration
	jobs     int
}

func main() {
	var o options
	packages := flag.String("pkg", "./...", "package patterns, separated by spaces")
	flag.StringVar(&o.run, "run", ".", "regular expression for the names of the top-level tests to repeat")
	flag.IntVar(&o.count, "count", 0, fmt.Sprintf("runs of each test; 0: %d if it takes under %v, otherwise %d", quickRuns, quickTime, slowRuns))
	flag.DurationVar(&o.limit, "for", 0, "time after the build at which no more tests start; 0: no limit")
	flag.DurationVar(&o.timeout, "timeout", 10*time.Minute, "time after which a test process counts as hung")
	flag.IntVar(&o.jobs, "jobs", 2*runtime.NumCPU(), "test processes that run at once; more than there are CPUs create the load")
	flag.Parse()
	o.packages = strings.Fields(*packages)

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	passed, err := run(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "flakes:", err)
	}
	if !passed {
		os.Exit(1)
	}
}

// run builds and repeats the selected tests. It reports whether at least one ran and none failed.
func run(ctx context.Context, o options, out io.Writer) (bool, error) {
	if o.count < 0 || o.jobs < 1 || o.timeout <= 0 {
		return false, fmt.Errorf("-count=%d -jobs=%d -timeout=%v: give positive values", o.count, o.jobs, o.timeout)
	}
	dir, err := os.MkdirTemp("", "oneeffect-flakes-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(dir)
	tests, err := buildTests(ctx, dir, o)
	if err != nil {
		return false, err
	}
	if len(tests) == 0 {
		return false, fmt.Errorf("no test in %v matches %q: check PKG and RUN", o.packages, o.run)
	}
	repeat(ctx, tests, o, out)
	return report(tests, out), nil
}
