package main

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	quickTime    = 2 * time.Second
	quickRuns    = 100
	slowRuns     = 5
	runsPerRound = 10 // for a quick test; a slow one runs once per round
)

// A test is one top-level test and its results so far.
type test struct {
	*binary
	name         string
	quick        bool // in at least one process, the test took less than quickTime per run
	runs         int
	failures     int
	firstFailure string
	skipped      bool
	hung         bool
}

// due returns how many times to run the test in the next round. If count is positive, it is the total to reach.
func (t *test) due(count int) int {
	wanted, perRound := slowRuns, 1
	if t.quick {
		wanted, perRound = quickRuns, runsPerRound
	}
	if count > 0 {
		wanted = count
	}
	if t.skipped || t.hung {
		return 0
	}
	return min(perRound, wanted-t.runs)
}

// repeat runs the tests in rounds, until each has had all its runs, the time limit has passed or ctx is cancelled.
// At the time limit, running tests may finish, so that they stop the processes that they started.
func repeat(ctx context.Context, tests []*test, o options, out io.Writer) {
	start := time.Now()
	stopped := func() bool { return ctx.Err() != nil || o.limit > 0 && time.Since(start) > o.limit }
	// The first round measures which tests are quick. Load would distort that, so it runs at most one job per CPU.
	jobs := min(o.jobs, runtime.NumCPU())
	for round := 1; !stopped(); round++ {
		due := slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return t.due(o.count) == 0 })
		if len(due) == 0 {
			return
		}
		underLoad(jobs, due, func(t *test) {
			goal := t.runs + t.due(o.count)
			for t.runs < goal && !t.skipped && !t.hung && !stopped() {
				t.runProcess(ctx, goal-t.runs, o.timeout)
			}
		})
		jobs = o.jobs
		fmt.Fprintf(out, "round %d: %d tests, after %v\n", round, len(due), time.Since(start).Round(time.Second))
		for _, t := range tests {
			if t.failures > 0 {
				fmt.Fprintf(out, "  %s\n", t.headline())
			}
		}
	}
}

// underLoad calls f for each test, on the given number of goroutines. A goroutine with no test left keeps a CPU busy
// until the others finish, so that the last tests run under load too.
func underLoad(jobs int, tests []*test, f func(*test)) {
	queue := make(chan *test, len(tests))
	for _, t := range tests {
		queue <- t
	}
	close(queue)
	var finished atomic.Int64
	var wg sync.WaitGroup
	for range jobs {
		wg.Go(func() {
			for t := range queue {
				f(t)
				finished.Add(1)
			}
			for finished.Load() < int64(len(tests)) {
				runtime.Gosched()
			}
		})
	}
	wg.Wait()
}

// runProcess runs the test up to count times in one process. A panic ends the process early, and an example runs only once.
func (t *test) runProcess(ctx context.Context, count int, timeout time.Duration) {
	// The test binary reports its own timeout with a stack dump. This deadline is a minute later, and catches a
	// hang in TestMain.
	deadline, cancel := context.WithTimeout(ctx, timeout+time.Minute)
	defer cancel()
	start := time.Now()
	out, err := t.command(deadline, "-test.v=test2json", "-test.run=^"+t.name+"$", "-test.count="+strconv.Itoa(count), "-test.timeout="+timeout.String()).CombinedOutput()
	elapsed := time.Since(start)
	if ctx.Err() != nil {
		return // discard the results, because the cancellation may have made the test fail
	}
	runs, failures := t.runs, t.failures
	t.record(string(out))
	if t.runs == runs && !t.skipped || err != nil && t.failures == failures {
		// The process failed outside any run, for example in TestMain.
		t.runs = max(t.runs, runs+1)
		t.fail(fmt.Sprintf("%s\nthe test process ended with: %v", out, err))
	}
	t.hung = err != nil && elapsed >= timeout
	if t.runs > runs && elapsed-t.startup < time.Duration(t.runs-runs)*quickTime {
		t.quick = true
	}
}

// marker starts the lines that package testing itself prints under -test.v=test2json.
const marker = "\x16"

// errorMarkers removes the characters that enclose an error's text under that flag.
var errorMarkers = strings.NewReplacer("\x0f", "", "\x0e", "")

// record counts the runs in the output of one process. A run that started and neither passed nor was skipped has failed.
func (t *test) record(out string) {
	for _, text := range strings.Split(out, marker+"=== RUN   "+t.name+"\n")[1:] {
		switch {
		case strings.Contains(text, marker+"--- PASS: "+t.name+" ("):
			t.runs++
		case strings.Contains(text, marker+"--- SKIP: "+t.name+" ("):
			t.skipped = true
		default:
			t.runs++
			t.fail(text)
		}
	}
}

func (t *test) fail(text string) {
	if t.failures == 0 {
		t.firstFailure = excerpt(errorMarkers.Replace(text))
	}
	t.failures++
}
