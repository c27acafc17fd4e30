package sim

import (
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
)

var (
	stallAfter = flag.Duration("stall", 5*time.Minute, "real time after which a history counts as stalled")
	stallDemo  = flag.Bool("stall-on-purpose", false, "used by TestWatchdog for its child process")
)

// failIfStalled exits the process unless the returned function is called within the real time that -stall allows.
// Call it outside the synctest bubble. Exiting is the only way to end a stalled bubble.
func failIfStalled(seed uint64, again string) (stop func()) {
	watchdog := time.AfterFunc(*stallAfter, func() {
		fmt.Fprintf(os.Stderr, "goroutines that keep virtual time from advancing:\n\n%s\n\n", strings.Join(stalling(), "\n\n"))
		fmt.Fprintf(os.Stderr, "seed %d stalled: not finished after %v (-stall). Look for a mutex or sync.Once held around I/O or a sleep.\nagain: %s\n", seed, *stallAfter, again)
		os.Exit(1)
	})
	return func() { watchdog.Stop() }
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
