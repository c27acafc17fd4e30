// Package sweeper finds the claims of existing queues to which -keep or -forget applies, and passes them to
// claim.Manager.Upkeep. Every write of that is conditional, so sweeps may overlap or be interrupted.
//
//	S1  A worker that starts begins on the overdue claims of the whole database within a minute, unless another worker
//	    is doing that. A sweep holds one page of claims at a time.
//	S2  A sweep slows down whenever Cosmos DB throttles any request of its process.
package sweeper

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/message"
)

const (
	// Interval is the time between two sweeps for overdue claims.
	Interval = time.Hour

	startDelay = 10 * time.Second // leaves a starting worker to its tasks
	heartbeat  = 10 * time.Second // how often a worker records that it is still sweeping
	lapse      = 3 * heartbeat    // after this long without a record, another worker takes over
	requests   = 8                // how many claims are handled at once
)

var failureBackoff = backoff.Policy{Min: lapse, Max: Interval}

// Store searches the claims, and records who sweeps. [oneeffect/internal/azure/cosmos.Finder] implements it.
type Store interface {
	EachForUpkeep(ctx context.Context, search claim.Search, consumer string, forget time.Duration, visit func([]claim.Stored) error) error
	RecordSweep(ctx context.Context, name string, done bool, allowed func(age time.Duration, done bool) bool) (bool, error)
	Throttles() int64
}

// Sweeper is one worker's part in the sweeps.
type Sweeper struct {
	Store  Store
	Claims claim.Store
	// Consumer is empty for a worker of the orchestrator, which only helps with the overdue claims of others.
	Consumer     string
	Keep, Forget time.Duration
	Process      string        // see claim.Manager
	Timeout      time.Duration // limits one request
	Log          *slog.Logger
	// TidyKeys, if set, removes the items of exclusive keys that no task uses. It calls pace before each.
	TidyKeys func(context.Context, claim.Pace) error

	pace pace
}

// A job is a search that one worker at a time repeats.
type job struct {
	name    string
	search  claim.Search
	every   time.Duration
	atStart bool // a starting worker does it, however recently it was finished
}

// Run sweeps until ctx is cancelled.
func (s *Sweeper) Run(ctx context.Context) {
	const day = 24 * time.Hour
	s.pace.throttles = s.Store.Throttles
	jobs := []job{{"due", claim.SearchDue, Interval, true}}
	if s.Consumer != "" {
		// The search for running claims loads every waiting task, and that for -forget every marker.
		jobs = append(jobs, job{"ended " + s.Consumer, claim.SearchEnded, Interval, true}, job{"running " + s.Consumer, claim.SearchRunning, day, false})
	}
	if s.Consumer != "" && s.Forget > 0 {
		jobs = append(jobs, job{fmt.Sprint("forget ", s.Forget, " ", s.Consumer), claim.SearchUnforgetting, 7 * day, false})
	}
	if s.TidyKeys != nil {
		jobs = append(jobs, job{name: keysJob + s.Consumer, every: day})
	}
	var running sync.WaitGroup
	for _, j := range jobs {
		running.Go(func() { s.repeat(ctx, j) })
	}
	running.Wait()
}

func (s *Sweeper) repeat(ctx context.Context, j job) {
	run := s.sweep
	if j.name == keysJob+s.Consumer {
		run = s.tidy
	}
	for delay, failures := startDelay, 0; message.Pause(ctx, delay) == nil; j.atStart = false {
		delay = Interval
		mine, err := s.Store.RecordSweep(ctx, j.name, false, func(age time.Duration, done bool) bool {
			if !done && age < lapse {
				delay = lapse // that worker may have been killed
			}
			return done && (j.atStart || age >= j.every-time.Minute) || !done && age >= lapse
		})
		if mine {
			err = run(ctx, j)
		}
		if err == nil || ctx.Err() != nil {
			failures = 0
			continue
		}
		delay, failures = failureBackoff.Delay(failures), failures+1
		s.Log.LogAttrs(ctx, slog.LevelWarn, "-keep not applied to every claim, or unused keys not removed; the worker tries again", slog.Any("err", err))
	}
}

const keysJob = "keys "

func (s *Sweeper) tidy(ctx context.Context, j job) error {
	stop := s.beat(ctx, j)
	err := s.TidyKeys(ctx, s.pace.wait)
	if stop(); err == nil {
		_, err = s.Store.RecordSweep(ctx, j.name, true, always)
	}
	return err
}

func always(time.Duration, bool) bool { return true }

// sweep continues after a claim that fails, and returns the first such error.
func (s *Sweeper) sweep(ctx context.Context, j job) (failed error) {
	manager := &claim.Manager{Store: s.Claims, Process: s.Process, Timeout: s.Timeout}
	if j.search != claim.SearchDue {
		manager.Retention, manager.Forget = s.Keep, s.Forget
	}
	stop := s.beat(ctx, j)
	var mu sync.Mutex
	done := map[claim.Chore]int{}
	err := s.Store.EachForUpkeep(ctx, j.search, s.Consumer, s.Forget, func(page []claim.Stored) error {
		_ = concurrency.ForEach(len(page), requests, func(i int) error { // errors are collected in failed
			chore, err := manager.Upkeep(ctx, page[i], s.pace.wait)
			mu.Lock()
			defer mu.Unlock()
			if done[chore]++; failed == nil {
				failed = err
			}
			return nil
		})
		return s.pace.wait(ctx)
	})
	stop()
	if delete(done, claim.ChoreNone); len(done) > 0 {
		s.Log.LogAttrs(ctx, slog.LevelInfo, "-keep applied", slog.Int("replaced", done[claim.ChoreReplace]), slog.Int("deleted", done[claim.ChoreDelete]), slog.Int("extended", done[claim.ChoreExtend]))
	}
	if err == nil && failed == nil {
		_, err = s.Store.RecordSweep(ctx, j.name, true, always)
	}
	return cmp.Or(err, failed)
}

// beat records that this worker is sweeping, until stop is called.
func (s *Sweeper) beat(ctx context.Context, j job) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for message.Pause(ctx, heartbeat) == nil {
			_, _ = s.Store.RecordSweep(ctx, j.name, false, always) // at worst, another worker sweeps too
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
