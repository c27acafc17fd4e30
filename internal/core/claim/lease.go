package claim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/progress"
	"oneeffect/internal/message"
)

// A lease's writes return these errors, and its context is cancelled with one of them as the cause.
var (
	// ErrLost means that the lease may have expired, so its holder must make no more calls.
	ErrLost = errors.New("lease lost")
	// ErrFenced means that a newer holder, or the orchestrator, has written the claim.
	ErrFenced = fmt.Errorf("fenced: %w", ErrLost)
)

// Lease is an acquired claim. It renews itself in the background. Renewals and the holder's
// writes are serialised, so that none overtakes another.
type Lease struct {
	manager *Manager
	record  Record
	owner   string
	fence   int64

	ctx  context.Context // cancelled with ErrLost when the lease is lost
	lose context.CancelCauseFunc

	writer   chan struct{} // serialises writes like a mutex; Close acquires it and never releases it
	closing  chan struct{} // closed by Close
	closer   atomic.Bool   // set by the first call of Close
	attached atomic.Bool   // StoreValue has been called on an existing queue; saved with every write
	closed   chan struct{} // closed when the first call of Close returns

	mu        sync.Mutex
	claim     Claim       // as last written or read; changed only while the lock l.writer is held
	etag      ETag        // the ETag of claim; guarded by the writer lock
	renewedAt Reading     // the time just before the last successful write was sent
	expiry    *time.Timer // runs checkExpiry, which cancels ctx once the lease can no longer be trusted
	renewal   *time.Timer // reset only while holding the lock Lease.writer

	calling  bool         // StartCall has authorised a non-idempotent call that is still pending; see Release
	calls    []CallRecord // this attempt's downstream requests; saved with every write
	staged   []stagedChange
	view     *Claim // caches l.claim with the changes from Stage; reset when l.claim changes
	warning  string
	progress progress.Update // saved with every write
	deadline time.Time
	ruledOut bool    // set by RuleOutEarlierCalls
	places   *Places // set by NotePlaces
	onCancel func()
}

// newLease returns the Lease of an acquired claim. It keeps the values of ctx, so that renewals belong to the same
// trace, but ignores ctx's cancellation.
func newLease(ctx context.Context, a acquirer, acquired Claim) *Lease {
	l := &Lease{
		manager: a.manager, record: a.record, owner: a.owner, fence: acquired.Fence,
		writer: make(chan struct{}, 1), closing: make(chan struct{}), closed: make(chan struct{}),
		claim: acquired, etag: a.etag, renewedAt: a.sent,
	}
	l.ctx, l.lose = context.WithCancelCause(context.WithoutCancel(ctx))
	next := l.nextCheck(l.Remaining())
	l.mu.Lock()
	l.expiry = time.AfterFunc(next, l.checkExpiry)
	l.mu.Unlock()
	l.renewal = time.AfterFunc(l.period(), l.renew)
	l.writer <- struct{}{}
	return l
}

// period is how often a lease is renewed.
func (l *Lease) period() time.Duration { return cmp.Or(l.manager.Renewal, l.manager.Lease/3) }

// Context is cancelled with ErrLost when the lease expires or is closed.
func (l *Lease) Context() context.Context { return l.ctx }

// Claim returns the claim as this holder last wrote or read it, plus the unsaved changes from Stage and Extend.
func (l *Lease) Claim() Claim {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.current()
}

// Remaining returns how much longer the holder may rely on the lease. The lease counts from just before the last
// successful write was sent. The holder stops relying on it OwnerMargin before it expires (claim/C5).
func (l *Lease) Remaining() time.Duration {
	if l.ctx.Err() != nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.manager.Lease - l.manager.OwnerMargin - l.elapsed(l.renewedAt)
}

func (l *Lease) elapsed(since Reading) time.Duration { return l.manager.now().since(since) }

// nextCheck returns how long to wait before checking the lease's expiry again. Timers stop while a machine sleeps, so
// one long timer would be late. With short waits, a sleep or a clock jump is noticed within half of OwnerMargin.
func (l *Lease) nextCheck(remaining time.Duration) time.Duration {
	return min(remaining, max(l.manager.OwnerMargin/2, time.Second))
}

func (l *Lease) checkExpiry() {
	remaining := l.Remaining()
	if remaining <= 0 {
		l.lose(ErrLost)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() == nil {
		l.expiry.Reset(l.nextCheck(remaining))
	}
}

// Close stops the renewals and waits for a write in flight. It writes nothing: a lease that
// was not completed, failed or released expires.
func (l *Lease) Close() {
	if l.closer.Swap(true) {
		<-l.closed // a channel, because blocking in a sync.Once would stop the clock of testing/synctest
		return
	}
	defer close(l.closed)
	close(l.closing)
	l.lose(ErrLost) // also cancels a renewal in flight
	<-l.writer
	l.expiry.Stop()
	l.renewal.Stop()
	l.manager.leave(l.claim.ID)
}

// Renew extends the lease by writing the claim. The write also reveals a cancel request, if one was stored.
func (l *Lease) Renew(ctx context.Context) error { return l.writeWhileValid(ctx, func(*Claim) {}) }

// Ensure renews the lease if less than the given time remains.
func (l *Lease) Ensure(ctx context.Context, need time.Duration) error {
	if l.ctx.Err() == nil && l.Remaining() >= need {
		return nil
	}
	if err := l.Renew(ctx); err != nil {
		return fmt.Errorf("renew lease: %w", err)
	}
	if remaining := l.Remaining(); remaining < need {
		return fmt.Errorf("%w: %v left, %v needed", ErrLost, remaining, need)
	}
	return nil
}

// StartCall records that a non-idempotent call is about to be made. The worker may make the call only if
// StartCall returns nil and the claim has no cancel request.
func (l *Lease) StartCall(ctx context.Context) error {
	if err := l.writeWhileValid(ctx, (*Claim).StartCall); err != nil {
		return fmt.Errorf("save callStarted to the claim: %w", err)
	}
	l.setCalling(true)
	return nil
}

// WithdrawCall clears the mark that StartCall saved, for a call that was never made or not applied. If the write fails,
// a later Release clears the mark too.
func (l *Lease) WithdrawCall(ctx context.Context) error {
	l.setCalling(false)
	if err := l.write(ctx, (*Claim).WithdrawCall); err != nil {
		return fmt.Errorf("clear callStarted on the claim: %w", err)
	}
	return nil
}

func (l *Lease) setCalling(calling bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calling = calling
}

// FinishStep stores the result of a step, so that no worker calls it again. Until the
// write is confirmed, a non-idempotent step counts as a call that may have been made.
func (l *Lease) FinishStep(ctx context.Context, step string, r message.StepResult) error {
	if err := l.write(ctx, func(c *Claim) { c.Finish(step, r) }); err != nil {
		return fmt.Errorf("save the result of step %s: %w", step, err)
	}
	l.setCalling(false)
	return nil
}

// OnCancel registers f to run when the holder finds a cancel request in the claim, which happens at the next
// renewal at the latest. f replaces any earlier function. It must not block or use the lease.
func (l *Lease) OnCancel(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.onCancel = f
	l.notifyCancel()
}

// notifyCancel calls the function from OnCancel, once, if the claim has a cancel request. The caller holds l.mu.
func (l *Lease) notifyCancel() {
	if l.claim.CancelRequested && l.onCancel != nil {
		l.onCancel()
		l.onCancel = nil
	}
}

// Record adds a downstream request to the claim's history, with an optional warning. The claim's next write
// saves both.
func (l *Lease) Record(call CallRecord, warning string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls, l.warning = append(l.calls, call), cmp.Or(warning, l.warning)
	// A workflow's claim retains only the newest calls. The journal already lists the steps, and a larger claim
	// makes every write cost more.
	if l.claim.Workflow != nil {
		l.calls = l.calls[max(len(l.calls)-MaxWorkflowCalls, 0):]
	}
}

// Extend gives the task a later deadline. The next write of the claim saves it.
func (l *Lease) Extend(deadline time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deadline = deadline
}

// annotated returns the claim, including the changes that Stage, Record, Extend and NoteProgress have made in memory.
func (l *Lease) annotated() Claim {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.current()
	if n := len(c.Attempts); n > 0 && len(l.calls) > 0 {
		c.Attempts = slices.Clone(c.Attempts)
		c.Attempts[n-1].Calls = slices.Clip(l.calls)
	}
	c.Warning = cmp.Or(l.warning, c.Warning, l.progress.Warning)
	c.Progress, c.Places = cmp.Or(l.progress.Value, c.Progress), cmp.Or(l.places, c.Places)
	c.LongAttachments = c.LongAttachments || l.attached.Load()
	return c
}

// Complete stores the task's result in the claim. It is safe even after the lease has expired: if another worker
// has taken over, the write is rejected.
func (l *Lease) Complete(ctx context.Context, r Result) (State, error) {
	if err := l.write(ctx, func(c *Claim) { c.Complete(r) }); err != nil {
		return State{}, fmt.Errorf("mark claim COMPLETED: %w", err)
	}
	return l.state(Completed), nil
}

// Fail ends the run without a result.
func (l *Lease) Fail(ctx context.Context, f journal.Failure) (State, error) {
	if err := l.write(ctx, func(c *Claim) { c.Fail(f) }); err != nil {
		return State{}, fmt.Errorf("mark claim FAILED: %w", err)
	}
	return l.state(Failed), nil
}

// Release gives up the claim after the handler has returned.
//
// While a non-idempotent call is pending, the claim may be released only to wait for a poll or a lookup. l.calling
// shows whether such a call is pending. The stored CallStarted is not reliable for this, because an unconfirmed write
// may have set it although no call followed.
//
// If the write finds the signal that the workflow was about to wait for, the caller keeps the claim, and the
// returned state is Acquired.
func (l *Lease) Release(ctx context.Context, p journal.Pause) (State, error) {
	l.mu.Lock()
	calling := l.calling
	l.mu.Unlock()
	if calling && p.Accepted == nil && !p.Lookup {
		return State{}, fmt.Errorf("release claim: %w: a non-idempotent call may have been made", message.ErrRefused)
	}
	if err := l.write(ctx, func(c *Claim) { c.Release(p) }); err != nil {
		return State{}, fmt.Errorf("release claim: %w", err)
	}
	if !l.Claim().Released {
		return l.state(Acquired), nil
	}
	return l.state(Busy), nil
}

// state returns the State after the holder's last write. It has the intended kind, unless that write found a
// cancel request and cancelled the claim.
func (l *Lease) state(intended Kind) State {
	s := State{Kind: intended, Claim: l.Claim()}
	if s.Claim.Status == StatusCancelled {
		s.Kind = Cancelled
	}
	return s
}

// Clock measures elapsed time in this process (C5). Its readings are compared only with
// each other, never with another process or a server (C6).
type Clock func() Reading

// Reading has a machine's monotonic and wall clocks at one moment. The monotonic clock stops while the machine
// sleeps, and the wall clock can be set. So the time between two readings is taken from the clock that advanced
// more.
type Reading struct {
	Monotonic time.Time // used only to measure the time between readings
	Wall      time.Time // has its monotonic part stripped, so that Time.Sub uses the wall clock
}

func (r Reading) since(earlier Reading) time.Duration {
	return max(r.Monotonic.Sub(earlier.Monotonic), r.Wall.Sub(earlier.Wall))
}

func (m *Manager) now() Reading {
	if m.Clock != nil {
		return m.Clock()
	}
	now := time.Now()
	return Reading{Monotonic: now, Wall: now.Round(0)}
}
