package sim

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/measure"
)

var (
	stallAfter = flag.Duration("stall", 5*time.Minute, "how long a history may compute, or be blocked in real time, before it counts as stalled")
	stallDemo  = flag.Bool("stall-on-purpose", false, "used by TestWatchdog for its child process")
)

// failIfStalled exits the process if it stalls before the returned function is called.
// Call it outside the synctest bubble. Exiting is the only way to end a stalled bubble.
func failIfStalled(seed uint64, again string) (stop func()) {
	done := make(chan struct{})
	go func() {
		if !stalls(done, *stallAfter, cpuTime) {
			return
		}
		fmt.Fprintf(os.Stderr, "goroutines that keep virtual time from advancing:\n\n%s\n\n", strings.Join(stalling(), "\n\n"))
		fmt.Fprintf(os.Stderr, "seed %d stalled: busy or blocked for %v (-stall). Look for a loop, or a mutex or sync.Once held around I/O or a sleep.\nagain: %s\n", seed, *stallAfter, again)
		os.Exit(1)
	}()
	return func() { close(done) }
}

// stalls reports whether, before done is closed, the process uses limit of CPU time, or almost none for that long.
// Real time alone would blame a history for a busy machine: CI runs the simulation at low priority.
func stalls(done <-chan struct{}, limit time.Duration, used func() time.Duration) bool {
	const samples = 10
	interval := limit / samples
	var busy time.Duration
	for last, idle := used(), 0; busy < limit && idle < samples; {
		select {
		case <-done:
			return false
		case <-time.After(interval):
		}
		now := used()
		busy += min(now-last, interval) // the process's other cores may run other histories
		if idle++; now-last > interval/100 {
			idle = 0
		}
		last = now
	}
	return true
}

func cpuTime() time.Duration {
	seconds, err := measure.OwnCPU()
	if err != nil {
		panic(err)
	}
	return time.Duration(seconds * float64(time.Second))
}

// stalling returns the stacks of the goroutines that may stall a synctest bubble: those that are not durably blocked.
func stalling() (all []string) {
	stacks := make([]byte, 1<<24)
	stacks = stacks[:runtime.Stack(stacks, true)]
	for stack := range strings.SplitSeq(string(stacks), "\n\n") {
		if state := head(stack); strings.Contains(state, "synctest bubble") && !strings.Contains(state, "(durable)") {
			all = append(all, stack)
		}
	}
	return all
}

func TestWatchdog_DistinguishesAStallFromABusyMachine(t *testing.T) {
	const limit, ends = 5 * time.Minute, time.Hour
	for name, c := range map[string]struct {
		cpu  func(elapsed time.Duration) time.Duration
		want time.Duration // when stalls returns
	}{
		"blocked":       {func(d time.Duration) time.Duration { return d / 1000 }, limit},
		"blocked later": {func(d time.Duration) time.Duration { return min(d, time.Minute) }, time.Minute + limit},
		"loop":          {func(d time.Duration) time.Duration { return d }, limit},
		"many cores":    {func(d time.Duration) time.Duration { return 16 * d }, limit},
		"starved loop":  {func(d time.Duration) time.Duration { return d / 10 }, 10 * limit},
		"starved":       {func(d time.Duration) time.Duration { return d / 20 }, ends},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), ends)
				defer cancel()
				start := time.Now()
				stalled := stalls(ctx.Done(), limit, func() time.Duration { return time.Hour + c.cpu(time.Since(start)) })
				if took := time.Since(start); took != c.want || stalled != (c.want < ends) {
					t.Errorf("stalls returns %t after %v, want %t after %v", stalled, took, c.want < ends, c.want)
				}
			})
		})
	}
}

func TestWatchdog_NamesTheSeedAndTheWait(t *testing.T) {
	if *stallDemo {
		go synctest.Test(t, func(*testing.T) {
			read := sync.OnceFunc(func() { time.Sleep(time.Second) })
			go read()
			synctest.Wait()
			read()
		})
		for !strings.Contains(strings.Join(stalling(), ""), "[sync.Mutex.Lock") {
			time.Sleep(10 * time.Millisecond)
		}
		failIfStalled(719, "the command")
		select {} // block until failIfStalled exits the process
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	output, err := exec.CommandContext(t.Context(), self, "-test.run=^"+t.Name()+"$", "-test.timeout=1m", "-stall-on-purpose", "-stall=1ms").CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 {
		t.Errorf("the stalled process ended with %v, want exit status 1", err)
	}
	for _, want := range []string{"seed 719 stalled", "again: the command", "sync.(*Once).doSlow"} {
		if !strings.Contains(string(output), want) {
			t.Errorf("the output lacks %q:\n%s", want, output)
		}
	}
	if strings.Contains(string(output), "time.Sleep") {
		t.Errorf("the output lists a goroutine that is durably blocked:\n%s", output)
	}
}
