package admission

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

// DefaultPoll is how often a worker reads the operators' pauses and the recorded downstream outages. A pause then
// takes effect within 10 seconds, even if one read fails.
const DefaultPoll = 4 * time.Second

const (
	// startWait is how long Start waits for the first read of the pauses.
	startWait = 2 * time.Second

	reportRefresh = time.Minute
	// reportLife is how long a worker's report that it is holding back a task type stays valid. It exceeds
	// maxDeferral, so the report lasts until the postponed tasks are delivered again, even if the worker restarts.
	reportLife = maxDeferral + reportRefresh
	// quiet is the longest that a task can be postponed, except in a large backlog. If no task has arrived for this long,
	// none is still postponed.
	quiet = maxThrottle + maxDeferral
)

// Store shares the pauses and downstream outages of task types between processes.
type Store interface {
	// Share reads the pauses and the outages, and passes them to the callback. If the callback returns different
	// outages, Share stores them with a conditional write. After a conflict, it calls the callback again.
	Share(ctx context.Context, change func(typestate.Shared) []typestate.Outage) (typestate.Shared, error)
	// Report replaces one worker's reports of the task types that it is holding back.
	Report(ctx context.Context, worker string, reports []typestate.Report) error
}

// Start reads which task types are paused. Until stop is called, it then polls for changes, stores which types
// this worker is holding back, and exports the gauges. If the Store fails, the last known pauses apply.
func (c *Controller) Start(ctx context.Context) (stop func(), err error) {
	gauges, err := c.options.Meter.RegisterCallback(c.observeGauges, c.instruments.open, c.instruments.paused)
	if err != nil {
		return nil, fmt.Errorf("register admission metrics: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	for _, t := range c.types {
		t.warnOfUnlimitedTenants(ctx)
		if t.tokens != nil {
			polling.Go(func() { t.reserve(ctx) })
		}
	}
	reportTypes, reportBacklogs := c.reporter(), c.backlogReporter()
	report := func(ctx context.Context) error { return errors.Join(reportTypes(ctx), reportBacklogs(ctx)) }
	if c.options.Store != nil {
		polling.Go(func() { c.poll(ctx, "report circuit breakers", report, nil) })
		polling.Go(func() { c.poll(ctx, "count workers", c.reviewWaiting, nil) })
	}
	if c.options.Store != nil && !c.options.IgnorePauses {
		polling.Go(func() {
			c.poll(ctx, "read paused types", func(ctx context.Context) error { return c.share(ctx, func(*outageList) {}) }, c.unstored)
		})
		first, cancel := context.WithTimeout(ctx, startWait)
		defer cancel()
		select {
		case <-c.loaded:
		case <-first.Done():
		}
	}
	return func() {
		cancel()
		polling.Wait()
		c.storeLast(ctx, report)
		_ = gauges.Unregister() // fails only if the provider has shut down
	}, nil
}

// poll runs the callback periodically until ctx is cancelled. Of several failures in a row, it logs only the
// first. A value on the channel "early" starts the next run at once.
func (c *Controller) poll(ctx context.Context, operation string, do func(context.Context) error, early <-chan struct{}) {
	for failing := false; ; {
		err, wait := do(ctx), c.options.Poll
		if err != nil && !failing && ctx.Err() == nil {
			c.options.Log.LogAttrs(ctx, slog.LevelWarn, "type state unavailable", slog.String("operation", operation), slog.Any("err", err))
		}
		if failing = err != nil; failing {
			wait = min(wait, DefaultPoll)
		}
		select {
		case <-time.After(spread(wait)):
		case <-early:
		case <-ctx.Done():
			return
		}
	}
}

// shareSoon makes the polling goroutine read and store the outages now, instead of at its next poll.
func (c *Controller) shareSoon() { signal(c.unstored) }

// signal sends to a channel with a buffer of one, without blocking. It does nothing if the channel is full or nil.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// storeLast runs when the worker stops. It stores any unsaved changes to the outages, and withdraws the worker's
// reports of open breakers. For a healthy worker it writes nothing.
func (c *Controller) storeLast(ctx context.Context, report func(context.Context) error) {
	if c.options.Store == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startWait)
	defer cancel()
	if len(c.unstored) > 0 && !c.options.IgnorePauses {
		// Store the unsaved changes to the downstream outages. If this fails, the other workers learn the downstream's state
		// from their own calls.
		_ = c.share(ctx, func(*outageList) {})
	}
	c.mu.Lock()
	c.stopped = true
	c.mu.Unlock()
	_ = report(ctx) // if this fails, the stored reports expire anyway
}

// share synchronises this worker with the pauses and outages in Cosmos DB. It reads and applies them, and then
// stores this worker's changes to the outages, including any that edit makes. edit runs with c.mu held, and runs
// again after a write conflict.
func (c *Controller) share(ctx context.Context, edit func(*outageList)) error {
	select {
	case c.storing <- struct{}{}:
		defer func() { <-c.storing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	var stored []func()
	shared, err := c.options.Store.Share(untraced(ctx), func(read typestate.Shared) []typestate.Outage {
		c.mu.Lock()
		defer c.mu.Unlock()
		read.Outages = slices.DeleteFunc(read.Outages, func(o typestate.Outage) bool { return !read.Now.Before(o.Until) })
		c.apply(ctx, read) // act on the pauses and outages now, because the write that follows may be slow or fail
		list := &outageList{c: c, now: read.Now, entries: read.Outages}
		stored = nil
		for _, t := range c.types {
			stored = append(stored, list.merge(t, time.Now())...)
		}
		edit(list)
		return list.entries
	})
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, done := range stored {
		done()
	}
	c.apply(ctx, shared)
	return nil
}

// apply updates every task type from the stored pauses and outages. The caller holds c.mu.
func (c *Controller) apply(ctx context.Context, shared typestate.Shared) {
	for _, t := range c.types {
		t.receive(shared, time.Now())
		t.pause = typestate.States{Pauses: shared.Pauses}.Pause(t.name)
		switch paused := t.pause.Paused; {
		case paused && t.pausedAt.IsZero():
			t.pausedAt = time.Now()
			c.options.Log.LogAttrs(ctx, slog.LevelInfo, "task type paused", slog.String("type", t.name))
		case !paused && !t.pausedAt.IsZero():
			t.pausedAt, t.heldAt = time.Time{}, time.Now()
			c.options.Log.LogAttrs(ctx, slog.LevelInfo, "task type resumed", slog.String("type", t.name))
		}
		warning := t.pause.KeyWarning(t.keyWindow, shared.Now)
		if warning != "" && warning != t.keyWarning {
			c.options.Log.LogAttrs(ctx, slog.LevelWarn, "paused tasks are about to expire", slog.String("type", t.name), slog.String("detail", warning))
		}
		t.keyWarning = warning
	}
	if !c.known {
		c.known = true
		close(c.loaded)
	}
	c.notify()
}

// reporter returns a function that reports in Cosmos DB which task types this worker is holding back. The
// function writes only if the reports have changed or need a refresh, so a healthy worker writes nothing.
func (c *Controller) reporter() func(context.Context) error {
	var stored []typestate.Report
	var storedAt time.Time
	return func(ctx context.Context) error {
		now := time.Now()
		reports := c.reports(now)
		if slices.Equal(reports, stored) && (len(reports) == 0 || now.Sub(storedAt) < reportRefresh) {
			return nil
		}
		stamped := slices.Clone(reports)
		for i := range stamped {
			stamped[i].Worker, stamped[i].Source = c.options.Worker, c.options.Source
			stamped[i].ExpiresAt = now.Add(reportLife + c.options.Poll).UTC()
		}
		if err := c.options.Store.Report(untraced(ctx), c.options.Worker, stamped); err != nil {
			return err
		}
		stored, storedAt = reports, now
		return nil
	}
}

// backlogReporter returns a function that reports large backlogs until their last task has returned, so that no task is
// resent or listed as overdue meanwhile. These reports are never withdrawn. They are stored under the name of the
// process, because a restarted worker replaces those under its own.
func (c *Controller) backlogReporter() func(context.Context) error {
	name := c.options.Worker + "/" + c.process
	covered := map[string]typestate.Report{}
	return func(ctx context.Context) error {
		var reports []typestate.Report
		outdated := false
		c.mu.Lock()
		for _, t := range c.types {
			if last := t.backlog.lastReturn; time.Since(last) < reportLife {
				only, _ := t.backlog.delayed.review(time.Now())
				reports = append(reports, typestate.Report{Worker: name, Source: c.options.Source, Type: t.name, State: typestate.Deferring, Only: only, ExpiresAt: last.Add(reportLife).UTC()})
				outdated = outdated || last.Add(reportRefresh).After(covered[t.name].ExpiresAt) || only != covered[t.name].Only
			}
		}
		c.mu.Unlock()
		if !outdated {
			return nil
		}
		if err := c.options.Store.Report(untraced(ctx), name, reports); err != nil {
			return err
		}
		for _, r := range reports {
			covered[r.Type] = r
		}
		return nil
	}
}

func (c *Controller) reports(now time.Time) (reports []typestate.Report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.types {
		before, deferring := len(reports), typestate.Report{Type: t.name, State: typestate.Deferring}
		for _, b := range t.breakers {
			switch {
			case (b.adopted || c.stopped) && t.reportsOpen(now, b):
				// This worker has stopped, or knows of the outage only from other workers. It therefore reports only
				// that tasks are postponed, not that the breaker is open.
				t.heldAt = now
				if !c.stopped {
					deferring.Step, deferring.Cause = b.step.Name, b.cause
				}
			case t.reportsOpen(now, b):
				reports = append(reports, typestate.Report{Type: t.name, Step: b.step.Name, State: typestate.Open, Cause: b.cause, Since: b.openedAt.UTC()})
			}
		}
		if now.Before(t.throttle.until) && !c.stopped {
			reports = append(reports, typestate.Report{Type: t.name, State: typestate.Throttled, Cause: message.FailureThrottled, Since: t.throttle.since.UTC()})
		}
		failing := t.tenants.review(now, &t.delayedTenants)
		if !c.stopped {
			deferring.Tenants, deferring.Unauthorized = failing, slices.ContainsFunc(t.breakers, t.tenants.unauthorized)
		}
		only, tenantsLate := t.delayedTenants.review(now)
		allLate := now.Sub(t.heldAt) < quiet || len(t.queue) > 0 || now.Before(message.Latest(t.throttle.until, t.adoptedUntil))
		if !allLate {
			deferring.Only = only
		}
		if failing > 0 || len(reports) == before && (allLate || tenantsLate) {
			reports = append(reports, deferring)
		}
	}
	return reports
}

// reportsOpen reports whether operators should see circuit breaker b as open: it is open, and is holding tasks back.
//
// A breaker closes after a task's trial call succeeds. If no tasks arrive, it stays open and its alert would never
// clear. So an open breaker is reported only if tasks are running, tasks may still be postponed, or its next trial is
// not due yet. In the last case tasks may be waiting in the Service Bus queue, because Controller.Gate may have stopped
// the worker from receiving.
func (t *taskType) reportsOpen(now time.Time, b *breaker) bool {
	return b.open() && !b.outdated && (t.running > 0 || now.Sub(t.seenAt) < quiet || now.Before(t.backlog.lastReturn) || t.fleetWait(b, "", now) > 0)
}
