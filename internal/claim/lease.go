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

	"oneeffect/internal/message"
)

// What a lease's context ends with, and what its writes return.
var (
	// ErrLost: the lease may have ended, so nothing outside may be touched any more.
	ErrLost = errors.New("lease lost")
	// ErrFenced: a newer grant, or the orchestrator, has written meanwhile.
	ErrFenced = fmt.Errorf("fenced: %w", ErrLost)
)

// Lease is a granted claim. Its writes take turns, so that none overtakes another:
// renewals by themselves, everything else when asked.
type Lease struct {
	manager *Manager
	record  Record
	owner   string
	fence   int64

	ctx  context.Context // ends with cause ErrLost
	lose context.CancelCauseFunc

	turn   chan struct{} // holds a token while nobody writes; whoever has it writes; Close keeps it
	ending chan struct{} // closed by Close
	closer atomic.Bool   // set by the first call of Close
	closed chan struct{} // closed when that call returns

	mu      sync.Mutex
	claim   Claim       // as last written or read by us; written in turn only
	etag    ETag        // of that version; used in turn only
	asked   Reading     // before the request of the last applied write was sent
	alarm   *time.Timer // looks whether the lease can still be trusted
	renewal *time.Timer // set in turn only

	calling  bool         // CallStarting authorised a non-idempotent call, and it was not withdrawn
	calls    []CallRecord // of this attempt; saved with every write
	warning  string
	deadline time.Time
	onCancel func()
}

// newLease keeps what ctx carries, so that renewals belong to its trace, but not its end.
func newLease(ctx context.Context, t taking) *Lease {
	l := &Lease{
		manager: t.desk, record: t.record, owner: t.owner, fence: t.held.Fence,
		turn: make(chan struct{}, 1), ending: make(chan struct{}), closed: make(chan struct{}),
		claim: t.held, etag: t.etag, asked: t.sent,
	}
	l.ctx, l.lose = context.WithCancelCause(context.WithoutCancel(ctx))
	next := l.nextLook(l.Remaining())
	l.mu.Lock()
	l.alarm = time.AfterFunc(next, l.expire)
	l.mu.Unlock()
	l.renewal = time.AfterFunc(l.period(), l.renew)
	l.turn <- struct{}{}
	return l
}

// period is how often a lease is renewed.
func (l *Lease) period() time.Duration { return cmp.Or(l.manager.Renewal, l.manager.Lease/3) }

// Context ends with cause ErrLost when the lease can no longer be trusted, and
// when it is closed.
func (l *Lease) Context() context.Context { return l.ctx }

// Claim is the record as this owner last saw it.
func (l *Lease) Claim() Claim {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.claim
}

// Remaining is how long the lease can still be trusted: the lease less the owner's
// margin, counted from before the request was sent, and nothing once its context
// has ended.
func (l *Lease) Remaining() time.Duration {
	if l.ctx.Err() != nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.manager.Lease - l.manager.OwnerMargin - l.elapsed(l.asked)
}

func (l *Lease) elapsed(since Reading) time.Duration { return l.manager.read().since(since) }

// nextLook is when the alarm looks again. Timers stand still while a machine
// sleeps, so it does not rely on one for the whole of what is left: after a sleep,
// and after a jump of the wall clock, the loss is found within half a margin.
func (l *Lease) nextLook(left time.Duration) time.Duration {
	return min(left, max(l.manager.OwnerMargin/2, time.Second))
}

// expire is the alarm: it looks again, since a renewal may just have succeeded.
func (l *Lease) expire() {
	left := l.Remaining()
	if left <= 0 {
		l.lose(ErrLost)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() == nil {
		l.alarm.Reset(l.nextLook(left))
	}
}

// Close stops the renewals and waits for the write in flight. It writes nothing: a
// lease that was not completed, failed or released ends by itself.
func (l *Lease) Close() {
	if l.closer.Swap(true) {
		<-l.closed // waiting in a sync.Once would stop virtual time
		return
	}
	defer close(l.closed)
	close(l.ending)
	l.lose(ErrLost) // and with it a renewal in flight
	<-l.turn
	l.alarm.Stop()
	l.renewal.Stop()
	l.manager.leave(l.claim.ID)
}

// Ensure returns when the lease can be trusted for at least need, renewing it if
// it must.
func (l *Lease) Ensure(ctx context.Context, need time.Duration) error {
	if l.ctx.Err() == nil && l.Remaining() >= need {
		return nil
	}
	if err := l.trusted(ctx, func(*Claim) {}); err != nil {
		return fmt.Errorf("renew lease: %w", err)
	}
	if left := l.Remaining(); left < need {
		return fmt.Errorf("%w: %v left, %v needed", ErrLost, left, need)
	}
	return nil
}

// CallStarting records that a non-idempotent call is about to be made. The call is
// authorised if it returns nil and the claim has no cancel request.
func (l *Lease) CallStarting(ctx context.Context) error {
	if err := l.trusted(ctx, Starting); err != nil {
		return fmt.Errorf("save callStarted to the claim: %w", err)
	}
	l.license(true)
	return nil
}

// CallWithdrawn takes CallStarting back: the call was never made. If the response is
// lost, Release writes the same.
func (l *Lease) CallWithdrawn(ctx context.Context) error {
	l.license(false)
	if err := l.write(ctx, NotStarting); err != nil {
		return fmt.Errorf("clear callStarted on the claim: %w", err)
	}
	return nil
}

func (l *Lease) license(calling bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calling = calling
}

// StepDone keeps the result of a step, so that it is not made again, whoever goes
// on. Until this is proved, a non-idempotent step counts as a call that may have been
// made.
func (l *Lease) StepDone(ctx context.Context, step string, r message.StepResult) error {
	if err := l.write(ctx, Keeping(step, r)); err != nil {
		return fmt.Errorf("save the result of step %s: %w", step, err)
	}
	l.license(false)
	return nil
}

// Record notes a request, and a warning if there is one, for the next write to save.
func (l *Lease) Record(call CallRecord, warning string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls, l.warning = append(l.calls, call), cmp.Or(warning, l.warning)
}

// Extend notes a later deadline for the next write to save.
func (l *Lease) Extend(deadline time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deadline = deadline
}

// annotated returns the claim with what Record and Extend have noted.
func (l *Lease) annotated() Claim {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.claim
	if n := len(c.Attempts); n > 0 && len(l.calls) > 0 {
		c.Attempts = slices.Clone(c.Attempts)
		c.Attempts[n-1].Calls = slices.Clip(l.calls)
	}
	c.Warning, c.Deadline = cmp.Or(l.warning, c.Warning), cmp.Or(l.deadline, c.Deadline)
	return c
}

// Complete stores the result. It may be asked even when the lease is no longer
// trusted: if anyone took over, the write fails.
func (l *Lease) Complete(ctx context.Context, r Result) (State, error) {
	if err := l.write(ctx, Completing(r)); err != nil {
		return State{}, fmt.Errorf("mark claim COMPLETED: %w", err)
	}
	return State{Kind: Completed, Claim: l.Claim()}, nil
}

// Fail ends the run without a result.
func (l *Lease) Fail(ctx context.Context, f Failure) (State, error) {
	if err := l.write(ctx, Failing(f)); err != nil {
		return State{}, fmt.Errorf("mark claim FAILED: %w", err)
	}
	if c := l.Claim(); c.Status == StatusCancelled {
		return State{Kind: Cancelled, Claim: c}, nil
	}
	return State{Kind: Failed, Claim: l.Claim()}, nil
}

// Release gives up the claim after the handler has returned, and refunds the start
// (C8). After an authorised non-idempotent call, it does so only for a poll or a lookup.
// The stored CallStarted does not decide that: an unconfirmed write may have set it.
func (l *Lease) Release(ctx context.Context, r Release) error {
	l.mu.Lock()
	calling := l.calling
	l.mu.Unlock()
	if calling && r.Accepted == nil && !r.Lookup {
		return fmt.Errorf("release claim: %w: a non-idempotent call may have been made", message.ErrRefused)
	}
	if err := l.write(ctx, Releasing(r)); err != nil {
		return fmt.Errorf("release claim: %w", err)
	}
	return nil
}

// trusted makes a write that is worth making only while the lease is valid. Trust
// that has ended is never regained: its end was told to whoever does the work.
func (l *Lease) trusted(ctx context.Context, change func(*Claim)) error {
	if l.ctx.Err() != nil {
		return context.Cause(l.ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.ctx, func() { cancel(context.Cause(l.ctx)) })()
	return l.write(ctx, change)
}

// write makes a change when its turn has come. It is tried until it is proved or
// ctx ends, and no longer than a lease.
func (l *Lease) write(ctx context.Context, change func(*Claim)) error {
	select {
	case <-l.turn:
	default: // something else is being written
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, l.manager.Lease)
		defer cancel()
		select {
		case <-l.turn:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-l.ending:
			return ErrLost
		}
	}
	defer l.pass()
	return l.apply(ctx, change)
}

// pass ends a turn. Any applied write is a renewal, so the next one is due a period
// after it. A final state needs none, and trust that has ended gets none.
func (l *Lease) pass() {
	if l.claim.Status != StatusInProgress || l.claim.Released || l.ctx.Err() != nil {
		l.renewal.Stop()
	} else {
		l.renewal.Reset(max(l.period()-l.elapsed(l.asked), l.period()/8))
	}
	l.turn <- struct{}{}
}

// renew extends the lease, for no longer than it can be trusted: a renewal must
// not outlive what it renews. If something else is being written, that renews too.
func (l *Lease) renew() {
	select {
	case <-l.turn:
	default:
		return
	}
	defer l.pass()
	left := l.Remaining()
	if left <= 0 {
		return // another worker may hold the claim
	}
	ctx, cancel := context.WithTimeout(l.ctx, left)
	defer cancel()
	// Its failure needs no report: without a renewal the lease ends, and says so.
	err := l.apply(ctx, func(*Claim) {})
	if l.manager.Renewed != nil {
		l.manager.Renewed(ctx, err)
	}
}

// sendings are the nonces of one change, and when each was sent.
type (
	sendings []sending
	sending  struct {
		w  string
		at Reading
	}
)

func (s sendings) under(w string) (Reading, bool) {
	for _, one := range s {
		if one.w == w {
			return one.at, true
		}
	}
	return Reading{}, false
}

// apply makes one change: write on the condition, and after any doubt read back
// (C9) until the record proves what became of it, or ctx ends, and no longer than a
// lease. The first attempt, nearly always the only one, has a bound that is nearer.
func (l *Lease) apply(ctx context.Context, change func(*Claim)) error {
	ends := time.Now().Add(l.manager.Lease)
	var mine sendings
	var last error
	for round := 0; ; round++ {
		if round == 1 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, ends)
			defer cancel()
		}
		if last != nil {
			if err := pause(ctx, round); err != nil {
				return fmt.Errorf("%w: %w", err, last)
			}
		}
		if errors.Is(last, message.ErrUnknown) || errors.Is(last, message.ErrConflict) || errors.Is(last, message.ErrNotFound) {
			settled, err := l.readBack(ctx, mine)
			if settled || errors.Is(err, ErrFenced) {
				return err
			}
			if err != nil {
				continue // nothing could be read, so nothing is done
			}
		}
		next := l.annotated()
		change(&next)
		next.W = Nonce()
		sent := l.manager.read()
		mine = append(mine, sending{next.W, sent})
		etag, err := l.replace(ctx, next)
		if err == nil {
			l.adopt(next, etag, sent)
			return nil
		}
		if errors.Is(err, message.ErrRefused) {
			return err
		}
		last = err
	}
}

func (l *Lease) replace(ctx context.Context, next Claim) (ETag, error) {
	ctx, cancel := context.WithTimeout(ctx, l.manager.Timeout)
	defer cancel()
	return l.record.Replace(ctx, next, l.etag)
}

// readBack asks the record. settled: the write was applied, nil, or can never
// be, ErrFenced. Not settled and nil: it is not applied yet, send it again under
// the version just read.
func (l *Lease) readBack(ctx context.Context, mine sendings) (settled bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, l.manager.Timeout)
	defer cancel()
	s, err := l.record.Read(ctx)
	if err != nil && !errors.Is(err, message.ErrNotFound) {
		return false, err
	}
	var current *Claim
	if err == nil {
		current = &s.Claim
	}
	switch ReadBack(current, l.owner, l.fence, func(w string) bool { _, ok := mine.under(w); return ok }) {
	case Applied:
		sent, _ := mine.under(s.Claim.W)
		l.adopt(s.Claim, s.ETag, sent)
		return true, nil
	case NotYet:
		l.adopt(s.Claim, s.ETag, Reading{})
		return false, nil
	}
	l.lose(ErrFenced)
	if l.manager.Fenced != nil {
		l.manager.Fenced(context.WithoutCancel(ctx), l.claim.ID)
	}
	return true, ErrFenced
}

// adopt takes over the stored claim. sent proves a write of ours and extends
// trust; its zero extends nothing.
func (l *Lease) adopt(c Claim, etag ETag, sent Reading) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.claim, l.etag = c, etag
	l.notifyCancel()
	if sent.Monotonic.After(l.asked.Monotonic) {
		l.asked = sent
	}
}
