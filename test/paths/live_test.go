package paths

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

var (
	live      = flag.Bool("live", false, "run TestLive on the namespace and account that taskctl's variables name")
	liveOnly  = flag.String("only", "", "with -live: regular expression for the group/scenario/path to run")
	liveLimit = flag.Duration("limit", 90*time.Second, "with -live: leave out scenarios that take longer, at most 30m")
	liveLanes = flag.Int("lanes", 8, "with -live: scenarios that run at once, each with two containers")
)

func TestLive(t *testing.T) {
	if !*live {
		t.Skip("make test-live runs it")
	}
	only, err := regexp.Compile(*liveOnly)
	if err != nil || *liveLanes < 1 || *liveLimit > liveTTL/2 {
		t.Fatalf("ONLY must be a regular expression, LANES at least 1, and LIMIT at most %v", liveTTL/2)
	}
	r, err := newRemote(os.Environ())
	if err != nil {
		t.Fatal(err)
	}
	fmt.Printf("Service Bus: %s\nCosmos DB: %s\nEverything that this run creates is named %s...\n", r.BrokerHost(), r.Endpoint, r.Database)
	run := &liveRun{remote: r, limit: *liveLimit, start: time.Now()}
	finish := sync.OnceFunc(func() {
		if err := r.remove(); err != nil {
			t.Error(err)
			fmt.Println(err)
		}
		fmt.Print(run.report())
	})
	t.Cleanup(finish)

	// A sleeping scenario cannot be cancelled, so an interrupt exits the process.
	interrupted := make(chan os.Signal, 1)
	signal.Notify(interrupted, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	go func() {
		<-interrupted
		fmt.Println("Interrupted. Removing the entities and the database.")
		finish()
		os.Exit(130)
	}()
	run.run(t, only, *liveLanes)
}

// cell is one scenario with one way of using oneeffect, such as YAML handlers on an existing queue.
type cell struct {
	scenario
	path path
	id   string

	state, why string
	took       time.Duration // how long the scenario took in virtual time (see rehearse); the live run overwrites it
}

const passed, broken, leftOut, notRun = "passed", "FAILED", "left out", "not run"

// liveRun runs the scenarios on a remote namespace and account.
type liveRun struct {
	remote *remote
	limit  time.Duration
	start  time.Time

	mu    sync.Mutex
	cells []*cell
}

func (l *liveRun) run(t *testing.T, only *regexp.Regexp, lanes int) {
	cells := selectCells(t, only)
	lanes = min(lanes, len(cells))
	l.mu.Lock()
	l.cells = slices.Clone(cells)
	l.mu.Unlock()
	if err := l.remote.prepare(t.Context(), lanes); err != nil {
		t.Fatal(err)
	}
	fmt.Printf("Rehearsing %d scenarios in virtual time.\n", len(cells))
	cells = slices.DeleteFunc(cells, func(c *cell) bool { return !l.rehearse(t, c) })
	if len(cells) == 0 {
		t.Fatal("no scenario can run: change ONLY or raise LIMIT")
	}
	// Start the longest scenarios first, so that the parallel runners finish at about the same time.
	slices.SortStableFunc(cells, func(a, b *cell) int { return cmp.Compare(b.took, a.took) })
	fmt.Printf("Running %d scenarios, %d at a time.\n", len(cells), lanes)
	next := make(chan *cell, len(cells))
	for _, c := range cells {
		next <- c
	}
	close(next)
	var running sync.WaitGroup
	for lane := range lanes {
		running.Go(func() {
			for c := range next {
				l.play(t, c, lane)
			}
		})
	}
	running.Wait()
}

func selectCells(t *testing.T, only *regexp.Regexp) (cells []*cell) {
	for _, group := range slices.Sorted(maps.Keys(table)) {
		for _, sc := range table[group] {
			for _, p := range paths {
				lacks := slices.ContainsFunc(sc.needs, func(f *feature) bool { return !f.has(p) })
				if id := group + "/" + sc.name + "/" + p.name; !lacks && only.MatchString(id) {
					cells = append(cells, &cell{scenario: sc, path: p, id: id, state: notRun})
				}
			}
		}
	}
	if len(cells) == 0 {
		t.Fatalf("no group/scenario/path matches %q", only)
	}
	return cells
}

// rehearse runs a scenario in virtual time, which shows how long it takes and whether it needs our emulators. It
// reports whether the scenario can also run on Azure.
func (l *liveRun) rehearse(t *testing.T, c *cell) bool {
	var took time.Duration
	var why string
	ok := t.Run("rehearsal/"+c.id, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			at, start := emulated(t), time.Now()
			c.run(t, at, c.path)
			took, why = time.Since(start), at.needsEmulators
		})
	})
	switch {
	case !ok:
		l.record(c, broken, "in virtual time, on our emulators", took)
	case why != "":
		l.record(c, leftOut, why, took)
	case took > l.limit:
		l.record(c, leftOut, fmt.Sprint("takes ", took.Round(time.Second)), took)
	default:
		l.record(c, notRun, "", took)
		return true
	}
	return false
}

func (l *liveRun) play(t *testing.T, c *cell, lane int) {
	state, start := passed, time.Now()
	if !t.Run(c.id, func(t *testing.T) { c.run(t, l.remote.site(t, lane, c.path, l.limit+2*time.Minute), c.path) }) {
		state = broken
	}
	if !l.remote.removed.Load() { // after an interrupt the queue is deleted, so the result means nothing
		l.record(c, state, "", time.Since(start))
	}
}

func (l *liveRun) record(c *cell, state, why string, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.state, c.why, c.took = state, why, took
}

// report lists the result of every scenario, failures last.
func (l *liveRun) report() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var text strings.Builder
	count := map[string]int{}
	for _, state := range []string{leftOut, notRun, passed, broken} {
		for _, c := range l.cells {
			if c.state == state {
				count[state]++
				detail := c.why
				if detail == "" && state != notRun {
					detail = c.took.Round(100 * time.Millisecond).String()
				}
				fmt.Fprintf(&text, "%-8s  %s\n", state, strings.TrimSuffix(c.id+": "+detail, ": "))
			}
		}
	}
	fmt.Fprintf(&text, "test-live: %d passed, %d failed, %d left out (limit %v), %d not run, in %v\n",
		count[passed], count[broken], count[leftOut], l.limit, count[notRun], time.Since(l.start).Round(time.Second))
	return text.String()
}
