package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/test/fixture"
)

// running tracks one process of the deployment across its restarts. Its slot is a fixed name, such as "worker-1".
// Its id names the current process, such as "worker-1.3".
type running struct {
	slot       string
	id         string
	generation int
	down       bool // killed or stopped, and not yet replaced
	paused     bool
	stop       func()
	api        http.Handler
}

// player performs the planned actions and faults in virtual time.
type player struct {
	*world
	h            *history
	start        time.Time
	background   sync.WaitGroup
	ctx          context.Context // cancelled when the fault phase ends
	cancelFaults context.CancelFunc

	mu           sync.Mutex
	slots        map[string]*running
	rules        map[string]string        // the kind of fault, by rule name
	ruleFeatures map[string]string        // the feature that armed the rule, by rule name
	clocks       map[string]*atomic.Int64 // the wall clock error of each process
	agenda       []due
	armed        int
	overstaying  atomic.Int32              // how many middleware calls are ignoring their cancelled context
	overstayedAt atomic.Pointer[time.Time] // when a middleware call that ignored its cancelled context last returned
	launch       func(*running)            // starts the process r.id, and sets r.stop
}

// due is a scheduled action.
type due struct {
	at time.Duration
	do func()
}

func (pl *player) reportProblem(text string) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	pl.h.problems = append(pl.h.problems, text)
}

// exited reports a process's exit error as a problem. The only expected error is that of a worker whose middleware
// was still running at shutdown.
func (pl *player) exited(err error) {
	joined := strings.Contains(err.Error(), "\n") // with another error, which is not excused
	abandoned := errors.Is(err, context.DeadlineExceeded) && strings.Contains(err.Error(), "handlers are still running") && !joined
	// The middleware may return after the worker has given up on it, but before the worker exits. In between, the
	// worker takes up to this long to record its circuit breakers and its shutdown.
	const lastWrites = 4 * time.Second
	ended := pl.overstayedAt.Load()
	if !abandoned || pl.overstaying.Load() == 0 && (ended == nil || time.Since(*ended) > lastWrites) {
		pl.reportProblem("a process exited: " + err.Error())
	}
}

// count adds a fault or action to the statistics. Fault rules are counted separately, from the event log.
func (pl *player) count(kind string) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	pl.h.faults[kind]++
}

// note adds one of the simulation's own actions, such as a kill, to the emulators' event log.
func (pl *player) note(kind, key, reason string, status int) {
	pl.hub.Record(control.Event{Service: "sim", Kind: kind, Key: key, Reason: reason, Status: status})
}

// clockOf returns a process's clock, with the plan's skew and drift.
func (pl *player) clockOf(id string) claim.Clock {
	wrong := pl.h.plan.Clocks[slotOf(id)]
	skew := new(atomic.Int64)
	skew.Store(int64(wrong.Skew))
	pl.clocks[id] = skew // pl.mu is already held, because this runs within startNext
	begun := time.Now()
	return func() claim.Reading {
		now := time.Now()
		slow := now.Sub(begun) / 1_000_000 * time.Duration(wrong.Drift)
		return claim.Reading{Monotonic: now.Add(-slow), Wall: now.Round(0).Add(time.Duration(skew.Load()) - slow)}
	}
}

// slotOf returns a process's name without its restart number: "worker-1" for "worker-1.3".
func slotOf(id string) string {
	slot, _, _ := strings.Cut(id, ".")
	return slot
}

// startNext starts the first or a replacement process for r. The caller holds pl.mu.
func (pl *player) startNext(r *running) {
	r.generation++
	r.id, r.down, r.paused = r.slot, false, false
	if r.generation > 1 {
		r.id = fmt.Sprintf("%s.%d", r.slot, r.generation)
	}
	wrong := pl.h.plan.Clocks[r.slot]
	if wrong.Skew != 0 {
		pl.h.faults[skews]++
	}
	if wrong.Drift != 0 {
		pl.h.faults[drifts]++
	}
	pl.launch(r)
}

func (pl *player) startAll() {
	pl.ctx, pl.cancelFaults = context.WithCancel(context.Background())
	for _, slot := range pl.h.plan.processes() {
		pl.slots[slot] = &running{slot: slot}
		pl.startNext(pl.slots[slot])
	}
}

// playSteps performs each planned action or fault at its time, and then ends all faults.
func (pl *player) playSteps(do func(step)) {
	for _, s := range pl.h.plan.Steps {
		pl.at(s.At, func() { do(s) })
	}
	for {
		pl.mu.Lock()
		if len(pl.agenda) == 0 || pl.agenda[0].at > faultPhase {
			pl.mu.Unlock()
			break
		}
		next := pl.agenda[0]
		pl.mu.Unlock()
		if wait := time.Until(pl.start.Add(next.at)); wait > 0 {
			time.Sleep(min(wait, second)) // check every second, because an earlier action may be added meanwhile
			continue
		}
		pl.mu.Lock()
		next, pl.agenda = pl.agenda[0], pl.agenda[1:]
		pl.mu.Unlock()
		next.do()
	}
	time.Sleep(time.Until(pl.start.Add(faultPhase)))
	pl.endFaults()
}

// at schedules an action. Actions after the fault phase never run; endFaults cleans up instead.
func (pl *player) at(when time.Duration, do func()) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	i := len(pl.agenda)
	for i > 0 && pl.agenda[i-1].at > when {
		i--
	}
	pl.agenda = slices.Insert(pl.agenda, i, due{when, do})
}

func (pl *player) in(d time.Duration, do func()) { pl.at(time.Since(pl.start)+d, do) }

// endFaults removes every fault and restarts every stopped process.
func (pl *player) endFaults() {
	pl.cancelFaults()
	for _, r := range pl.hub.Rules() {
		if !fixture.RejectsForm(r.Rule) {
			_ = pl.hub.Disarm(r.Rule.Name)
		}
	}
	for _, l := range pl.hub.Lags() {
		pl.hub.EndLag(l.Container)
	}
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for _, slot := range pl.h.plan.processes() {
		r := pl.slots[slot]
		if r.paused {
			r.paused = false
			pl.hub.Rejoin(r.id)
		}
		if r.down {
			pl.startNext(r)
		}
	}
	pl.note("peace", "", "", 0)
}

// keepEvents copies new entries of the emulators' event log to pl.h.events. The emulators' log has a size limit,
// which a long, throttled simulation can exceed.
func (pl *player) keepEvents() {
	if pl.h.sealed.Load() {
		return
	}
	pl.h.events = append(pl.h.events, pl.hub.Events(uint64(len(pl.h.events)))...)
}

// stopping records that a process is stopped or killed.
func (pl *player) stopping(r *running) {
	pl.h.gone[r.id] = cmp.Or(pl.h.gone[r.id], pl.hub.Last())
	if l := pl.h.lives[r.id]; l != nil && l.ended.IsZero() {
		l.ended = time.Now()
	}
}

// finish records the final state and stops everything.
func (pl *player) finish() {
	pl.h.lasted = cmp.Or(pl.h.lasted, time.Since(pl.start))
	for _, r := range pl.slots {
		pl.stopping(r)
	}
	pl.Close()
	if pl.keepEvents(); len(pl.h.events) > 0 && pl.h.events[len(pl.h.events)-1].Seq != uint64(len(pl.h.events)) {
		pl.reportProblem("the history is longer than the event log")
	}
	for _, e := range pl.h.events {
		if kind, ok := pl.rules[e.Rule]; ok && e.Kind == "rule-reached" {
			pl.h.faults[kind]++
		}
	}
	pl.h.problems = append(pl.h.problems, pl.h.decodeErrors...)
}

// logger returns a logger that saves a process's output with the simulation's other records.
func (pl *player) logger(id string) *slog.Logger {
	return slog.New(&logRecorder{h: pl.h, process: id, hub: pl.hub})
}

type logRecorder struct {
	h       *history
	hub     *control.Hub
	process string
	with    []slog.Attr
}

func (s *logRecorder) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }

func (s *logRecorder) Handle(_ context.Context, r slog.Record) error {
	r = r.Clone()
	r.AddAttrs(s.with...)
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	s.h.logLines = append(s.h.logLines, logLine{s.hub.Last(), s.process, r})
	return nil
}

func (s *logRecorder) WithAttrs(attrs []slog.Attr) slog.Handler {
	next := *s
	next.with = append(slices.Clip(s.with), attrs...)
	return &next
}

func (s *logRecorder) WithGroup(string) slog.Handler { return s }
