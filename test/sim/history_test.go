package sim

import (
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/emulator/control"
	cosmosemulator "oneeffect/emulator/cosmos"
	brokeremulator "oneeffect/emulator/servicebus"
	"oneeffect/internal/wiring/embedded/bubble"
	"oneeffect/test/fixture"
)

// history is the record of everything that happened in one simulation.
type history struct {
	plan plan
	*witness
	events   []control.Event
	logLines []logLine // used only for statistics and failure reports, never by a check
	leaked   bool      // goroutines were left running at the end
	lasted   time.Duration
	faults   map[string]int
	gone     map[string]uint64 // for each stopped or killed process, the event log's position at that moment
	lives    map[string]*life  // the lifetime of each worker process; guarded by player.mu
	detaches map[string]bool   // the names of the fault rules that close a link; guarded by player.mu
	problems []string          // errors of the simulation itself, or of a process that exited
}

// life records when a worker process ran, and with which handlers.
type life struct {
	started, ended time.Time // the end is zero until the worker is stopped or killed
	types          map[string]*taskType
}

// spans reports whether the worker ran throughout a period.
func (l *life) spans(from, until time.Time) bool {
	return !l.started.After(from) && (l.ended.IsZero() || l.ended.After(until))
}

// logLine is one line of a process's log.
type logLine struct {
	seq     uint64
	process string
	record  slog.Record
}

// repeatCommand returns the shell command that repeats this simulation until it fails.
func (p plan) repeatCommand() string {
	return fmt.Sprintf("go test ./test/sim -run '^TestOneHistory$' -v -seed=%d -with=%s -without=%s -healthy=%t", p.Seed, *with, *without, *healthy)
}

func newHistory(p plan) *history {
	return &history{plan: p, witness: newWitness(), faults: map[string]int{}, gone: map[string]uint64{}, lives: map[string]*life{}, detaches: map[string]bool{}}
}

// inBubble starts new emulators in a synctest bubble, where time is virtual, and runs f there.
func (h *history) inBubble(t *testing.T, f func(*player), change ...func(*brokeremulator.Config)) {
	defer failIfStalled(h.plan.Seed, h.plan.repeatCommand())()
	leaked := bubble.Run(t, func(t *testing.T) {
		pl := &player{
			world: newWorldAt(t, h.plan.pace(), fixture.Options{Cosmos: cosmosemulator.Options{Committed: h.committed, Partitions: 2}}, change...),
			h:     h, start: time.Now(), slots: map[string]*running{}, rules: map[string]string{}, ruleFeatures: map[string]string{}, clocks: map[string]*atomic.Int64{},
		}
		h.hub, h.specs = pl.hub, h.plan.Specs
		pl.loggers, pl.clock = pl.logger, pl.clockOf
		pl.onError = pl.exited
		f(pl)
	})
	h.leaked = len(leaked) > 0
	for _, g := range leaked {
		if !g.RenewsToken() {
			h.problems = append(h.problems, "leaked goroutine: "+string(g))
		}
	}
}

// head is the first line of a goroutine's stack.
func head(stack string) string {
	line, _, _ := strings.Cut(stack, "\n")
	return line
}
