package schedule

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/cron"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

const (
	// Interval is the longest time between two reads of the item, and how long a named time is left to its worker.
	Interval = time.Minute
	// startTimeout limits the start of a task and its record, which a shutdown does not interrupt.
	startTimeout = 10 * time.Second

	whyNotNamed = "they are over 21 days late, or only the latest missed time runs"
	whyCovered  = "its day, week or month has had a run under the former expression, so do not run it"
)

// Stored is an item as it was read or written.
type Stored struct {
	Item
	ETag claim.ETag // empty if there is no item
	Now  time.Time  // the time of the response by the clock of Cosmos DB, rounded down to a second
}

// Store holds one item per task type. Its errors wrap those of package message.
type Store interface {
	Read(ctx context.Context, taskType string) (Stored, error)
	// Write replaces the version with s.ETag, or creates the item if that is empty.
	Write(ctx context.Context, taskType string, s Stored) (Stored, error)
	// All returns the items of a consumer, by type. They may be stale.
	All(ctx context.Context, consumer string) (map[string]Item, error)
	// Live returns the schedules that live workers have for the type. The worker that started last comes first.
	Live(ctx context.Context, taskType string) ([]Owner, error)
	// Deployments returns the registered configurations of a consumer's workers.
	Deployments(ctx context.Context, consumer string) ([]Deployment, error)
}

// ErrRejected is wrapped by the error of a start that can never succeed.
var ErrRejected = errors.New("rejected")

// Runner runs one task type's schedule in one worker.
type Runner struct {
	Type   string
	Own    Owner // this worker's consumer and schedule
	Store  Store
	Claims *claim.Manager
	Pauses func(context.Context) ([]typestate.Pause, error)
	// Start starts a task unless it has been started, and returns the id of its claim.
	Start func(ctx context.Context, taskType, key string, payload []byte) (string, error)
	// ClaimID returns the id that Start returns.
	ClaimID   func(taskType, key string) string
	Schedules map[string]message.Schedule // all of this worker's, by type
	Source    string                      // the flags with which taskctl selects this worker's source
	Log       *slog.Logger                // has the attribute "type"

	item     Stored
	times    cron.Times // of item
	named    time.Time  // the time that this worker has named last, or may have
	yielded  time.Time  // when this worker first read the item, or last left the schedule to a live worker
	standsBy bool       // another consumer has the schedule
}

var retryAfter = backoff.Policy{Min: time.Second, Max: Interval}

// Run starts the schedule's tasks until ctx is cancelled.
func (r *Runner) Run(ctx context.Context) {
	for failures := 0; ctx.Err() == nil; {
		wait, err := r.step(ctx)
		switch {
		case err == nil || ctx.Err() != nil:
			failures = 0
		case overtaken(err):
			wait = time.Second
		default:
			r.Log.LogAttrs(ctx, slog.LevelWarn, "schedule cannot start its tasks yet", slog.Any("err", err))
			wait, failures = retryAfter.Delay(failures), failures+1
		}
		_ = message.Pause(ctx, wait) // the loop checks ctx
	}
}

// overtaken reports whether a write has failed because another worker's came first.
func overtaken(err error) bool {
	return errors.Is(err, message.ErrConflict) || errors.Is(err, message.ErrExists)
}

// step reads the item, does what is due, and returns how long to wait before the next step.
func (r *Runner) step(ctx context.Context) (time.Duration, error) {
	err := r.use(r.Store.Read(ctx, r.Type))
	r.yielded = cmp.Or(r.yielded, r.item.Now)
	ours := r.item.Consumer == r.Own.Consumer
	if ours {
		err = r.reviewHold(ctx)
	}
	switch {
	case err != nil:
		return 0, err
	case r.item.ETag == "":
		return r.create(ctx)
	case ours && r.item.Held(): // T7, T10
		r.warnHeld(ctx)
		return Interval, nil
	case r.item.Owner != r.Own:
		return r.contest(ctx)
	}
	return r.advance(ctx)
}

// contest is step for an item with another schedule or consumer than this worker's.
func (r *Runner) contest(ctx context.Context) (wait time.Duration, _ error) {
	live, err := r.Store.Live(ctx, r.Type)
	if err != nil {
		return 0, err
	}
	newest := slices.IndexFunc(live, func(o Owner) bool { return o.Consumer == r.item.Consumer })
	decides := newest < 0 || live[newest] == r.Own // T5
	if !decides {
		r.yielded = r.item.Now
	}
	stoodBy := r.standsBy
	if r.standsBy = newest >= 0 && r.item.Consumer != r.Own.Consumer; r.standsBy { // T6
		if !stoodBy {
			r.Log.LogAttrs(ctx, slog.LevelWarn, "schedule belongs to another consumer, so this worker starts none of its tasks", slog.String("consumer", r.item.Consumer),
				slog.String("remedy", "if both consumers should run it, give their handlers different names"))
		}
		return Interval, nil
	}
	if !decides || slices.Contains(live, r.item.Owner) {
		// A time of the stored schedule may be due just now, and a rolling deployment must not lose it.
		if wait, err = r.advance(ctx); !decides || err != nil {
			return wait, err
		}
	}
	next, err := r.adopt(ctx)
	if err != nil {
		return 0, err
	}
	return r.replace(ctx, next)
}

// replace stores an item with this worker's schedule.
func (r *Runner) replace(ctx context.Context, next Item) (time.Duration, error) {
	err := r.write(ctx, next, "the schedule has changed")
	if err != nil || next.Held() {
		return 0, err
	}
	r.Log.LogAttrs(ctx, slog.LevelInfo, "schedule set", slog.String("cron", next.Expression()), slog.String("zone", next.Zone),
		slog.String("missed", next.Missed), slog.Time("next", next.Next(r.times, next.Through)))
	return r.advance(ctx)
}

// advance starts at most one task of the stored schedule.
func (r *Runner) advance(ctx context.Context) (time.Duration, error) {
	now, last := r.item.Now, r.item.Last
	if last.Unrecorded() {
		if left := Interval - now.Sub(last.NamedAt); left > 0 && !last.Due.Equal(r.named) {
			return min(left, r.pollAfter(last.NamedAt)), nil
		}
		return r.start(ctx)
	}
	if covered, found := r.item.nextCovered(r.times); found && !now.Before(covered) {
		passed := r.item.Item
		passed.skip(covered, now)
		passed.Through = covered
		return 0, r.write(ctx, passed, whyCovered)
	}
	next := r.item.Next(r.times, r.item.Through)
	if now.Before(next) { // T2
		return r.untilNext(), nil
	}
	ready, err := r.ready(ctx, next)
	if !ready {
		return r.pollAfter(message.Latest(next, last.NamedAt)), err
	}
	named := r.item.name(r.times, now)
	r.named = named.Last.Due
	err = r.write(ctx, named, whyNotNamed) // T1
	if overtaken(err) {
		r.named = time.Time{}
	}
	if err != nil || !named.Last.Unrecorded() {
		return time.Second, err
	}
	return r.start(ctx)
}

// ready reports whether a time that has passed may start (T3).
func (r *Runner) ready(ctx context.Context, due time.Time) (bool, error) {
	pauses, err := r.Pauses(ctx)
	pause := typestate.States{Pauses: pauses}.Pause(r.Type)
	var previous *claim.Claim
	if err == nil && !pause.Paused && r.item.Last.Claim != "" {
		previous, err = r.Claims.ReadPrimary(ctx, r.item.Last.Claim)
	}
	wait := r.item.Wait(due, pause, previous)
	if err != nil || !wait.Over(r.item.Now) {
		return false, err
	}
	if wait.Running {
		r.Log.LogAttrs(ctx, slog.LevelWarn, "the next task of a schedule starts although the previous one has not ended", slog.String("task", previous.ID),
			slog.String("key", r.item.Last.Key(r.Type)), slog.String("remedy", "check the previous task with taskctl get"))
	}
	return true, nil
}

// start starts the task of the named time, and records that.
func (r *Runner) start(ctx context.Context) (_ time.Duration, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
	defer cancel()
	next, due := r.item.Item, r.item.Last.Due
	if r.item.Now.Sub(due) > MaxLate { // T4; the claim of an earlier start may have expired
		return time.Second, r.write(ctx, next.abandon(r.item.Now), "a start was interrupted over 21 days ago, so its task may have run")
	}
	next.Last.Claim, err = r.Start(ctx, cmp.Or(next.Last.Type, r.Type), next.Last.Key(r.Type), Payload(due))
	if errors.Is(err, ErrRejected) {
		return time.Second, r.write(ctx, next.abandon(r.item.Now), err.Error())
	}
	if err == nil {
		err = r.write(ctx, next, "")
	}
	if err != nil {
		return 0, err
	}
	r.Log.LogAttrs(ctx, slog.LevelInfo, "scheduled task started", slog.String("task", next.Last.Claim), slog.String("key", next.Last.Key(r.Type)))
	return r.untilNext(), nil
}

// write replaces the item, unless another worker has. why is logged if the new version skips times.
func (r *Runner) write(ctx context.Context, next Item, why string) error {
	skipped := next.Skipped - r.item.Skipped
	err := r.use(r.Store.Write(ctx, r.Type, Stored{Item: next, ETag: r.item.ETag}))
	if err == nil && skipped > 0 {
		r.Log.LogAttrs(ctx, slog.LevelWarn, "scheduled times skipped", slog.Int("count", skipped), slog.String("key", Key(r.Type, r.item.Skips[len(r.item.Skips)-1].Due)), slog.String("cause", why),
			slog.String("missed", r.item.Missed), slog.String("remedy", "taskctl schedules lists the skipped times, and how to run those that are needed"))
	}
	return err
}

// use makes the result of a read or write the current item.
func (r *Runner) use(s Stored, err error) error {
	if err == nil && s.ETag != "" && s.Schedule != r.item.Schedule {
		r.times, err = cron.Parse(s.Expression(), s.Zone)
	}
	if r.item = s; err != nil {
		r.item = Stored{}
	}
	return err
}

// untilNext returns the time until the next step. A worker's own clock only measures that wait.
func (r *Runner) untilNext() time.Duration {
	next, covered := r.item.nextCovered(r.times)
	if !covered {
		next = r.item.Next(r.times, r.item.Through)
	}
	return min(max(next.Sub(r.item.Now), time.Second), Interval)
}

// pollAfter returns how soon to check again on what a time has waited for since the given time.
func (r *Runner) pollAfter(since time.Time) time.Duration {
	return min(max(r.item.Now.Sub(since)/10, time.Second), Interval)
}
