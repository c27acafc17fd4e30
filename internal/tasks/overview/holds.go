package overview

import (
	"context"
	"slices"
	"sync"
	"time"

	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks/queues"
)

// Held has the pauses, circuit breakers and Retry-After waits that keep workers from starting tasks.
type Held struct {
	Pauses   []shownPause
	Breakers []typestate.Report
	HeldBack []string // the task types that Breakers hold back
}

type shownPause struct {
	typestate.Pause
	Warnings []string
}

// HeldOf returns what holds back the task types that shown accepts.
func HeldOf(states typestate.States, fleet registry.Fleet, shown func(taskType string) bool) (h Held) {
	for _, pause := range states.Pauses {
		if pause.Paused && shown(pause.Type) {
			h.Pauses = append(h.Pauses, shownPause{pause, fleet.PauseWarnings(pause)})
		}
	}
	for _, report := range states.Reports {
		if report.State != typestate.Deferring && shown(report.Type) {
			h.Breakers, h.HeldBack = append(h.Breakers, report), append(h.HeldBack, report.Type)
		}
	}
	h.HeldBack = slices.Compact(slices.Sorted(slices.Values(h.HeldBack)))
	return h
}

// heldIn returns what holds back the task types of a source.
func heldIn(source *queues.Source, states typestate.States) Held {
	return HeldOf(states.Of(source.Name()), source.Fleet, func(taskType string) bool { return slices.Contains(source.Types(), taskType) })
}

// Alarms are the warnings at the top of every page. No verdict depends on them.
type Alarms struct {
	Unserved []registry.Alarm    // work without a worker
	Stalled  *registry.WorkerRow // the first stalled worker
}

// banner holds the alarms that every page shows. All viewers share them.
type banner struct {
	mu      sync.Mutex
	alarms  Alarms
	checked time.Time
}

func (b *banner) set(report registry.Report) Alarms {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.alarms, b.checked = Alarms{Unserved: report.Unserved}, time.Now()
	if i := slices.IndexFunc(report.Workers, func(w registry.WorkerRow) bool { return w.State == registry.StateStalled }); i >= 0 {
		b.alarms.Stalled = &report.Workers[i]
	}
	return b.alarms
}

// get returns the cached alarms. If outdated is true, the caller must read them again.
func (b *banner) get() (_ Alarms, outdated bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if outdated = time.Since(b.checked) >= bannerTTL; outdated {
		b.checked = time.Now()
	}
	return b.alarms, outdated
}

// Alarms returns the alarms to show in a page's banner. A banner shows no failure to read the list of workers,
// because the workers page reports that failure.
func (b *Board) Alarms(ctx context.Context) Alarms {
	cached, outdated := b.banner.get()
	if !outdated || b.workers == nil {
		return cached
	}
	// Other viewers share the cached result, so this request's cancellation must not stop the read.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), bannerTimeout)
	defer cancel()
	report, _ := b.workers(ctx)
	return b.banner.set(report)
}

const (
	bannerTTL     = 5 * time.Second
	bannerTimeout = 2 * time.Second // the longest that a page waits for the worker status that its banner shows
)

// SetWorkers replaces the alarms with those of a newer report.
func (b *Board) SetWorkers(report registry.Report) { b.banner.set(report) }
