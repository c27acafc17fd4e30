package claim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/message"
)

// writeWhileValid makes a write that is useful only under a valid lease. An expired lease
// is never revived, because the handler's context has already been cancelled.
func (l *Lease) writeWhileValid(ctx context.Context, change func(*Claim)) error {
	if l.ctx.Err() != nil {
		return context.Cause(l.ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.ctx, func() { cancel(context.Cause(l.ctx)) })()
	return l.write(ctx, change)
}

// write waits for any write in flight, and then writes the claim with the given change.
func (l *Lease) write(ctx context.Context, change func(*Claim)) error {
	select {
	case <-l.writer:
	default:
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, l.manager.Lease)
		defer cancel()
		select {
		case <-l.writer:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-l.closing:
			return ErrLost
		}
	}
	defer l.endWrite()
	return l.apply(ctx, change)
}

// endWrite lets the next write start, and schedules the next renewal. Every successful write renews the lease,
// so the renewal is due one period after that write. A finished claim or an expired lease is not renewed.
func (l *Lease) endWrite() {
	if !l.claim.held() || l.ctx.Err() != nil {
		l.renewal.Stop()
	} else {
		l.renewal.Reset(max(l.period()-l.elapsed(l.renewedAt), l.period()/8))
	}
	l.writer <- struct{}{}
}

// renew is the periodic renewal. It gives up when the lease expires.
func (l *Lease) renew() { l.renewWithin(l.manager.Lease) }

// renewWithin extends the lease, unless another write is doing so. It gives up after limit, or when the lease expires.
func (l *Lease) renewWithin(limit time.Duration) {
	select {
	case <-l.writer:
	default:
		return
	}
	defer l.endWrite()
	if !l.claim.held() {
		return // its timer fired just before the holder's last write
	}
	remaining := l.Remaining()
	if remaining <= 0 {
		return // too late to renew: another worker may have taken over the claim
	}
	ctx, cancel := context.WithTimeout(l.ctx, min(remaining, limit))
	defer cancel()
	// The error is not returned: if renewals keep failing, the lease expires, which cancels the holder's context.
	err := l.apply(ctx, func(*Claim) {})
	if l.manager.Renewed != nil && (err == nil || !l.closer.Load()) { // Do not report a failure after Close, which cancels a running renewal on purpose.
		l.manager.Renewed(ctx, l.claim.ID, l.claim.TaskType, err)
	}
}

// sentWrite records one request that was sent to write the claim.
type sentWrite struct {
	nonce string
	at    Reading
}

// apply writes one change conditionally. After an ambiguous response or a conflict, it reads
// the claim back (C9) and tries again, for at most the length of a lease.
func (l *Lease) apply(ctx context.Context, change func(*Claim)) error {
	deadline := time.Now().Add(l.manager.Lease)
	var mine []sentWrite
	var last error
	for round := 0; ; round++ {
		// Apply the deadline only from the first retry on. The first write has a shorter timeout of its own, and
		// usually needs no retry.
		if round == 1 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, deadline)
			defer cancel()
		}
		if last != nil {
			if err := pause(ctx, round); err != nil {
				return fmt.Errorf("%w: %w", err, last)
			}
		}
		if errors.Is(last, message.ErrUnknown) || errors.Is(last, message.ErrConflict) || errors.Is(last, message.ErrNotFound) {
			switch proof, err := l.readBack(ctx, mine); {
			case err != nil:
				continue // do not write again until a read has shown what became of the last write
			case proof == Applied:
				return nil
			case proof == Fenced:
				return ErrFenced
			}
		}
		next := l.annotated()
		change(&next)
		next.Nonce = Nonce()
		sent := l.manager.now()
		mine = append(mine, sentWrite{next.Nonce, sent})
		etag, err := l.manager.write(ctx, l.record, &Stored{ETag: l.etag}, &next)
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

// readBack reads the claim to learn whether one of the given writes was applied.
func (l *Lease) readBack(ctx context.Context, mine []sentWrite) (Proof, error) {
	ctx, cancel := context.WithTimeout(ctx, l.manager.Timeout)
	defer cancel()
	s, err := l.record.Read(ctx)
	if err != nil && !errors.Is(err, message.ErrNotFound) {
		return 0, err
	}
	var current *Claim
	if err == nil {
		current = &s.Claim
	}
	stored := slices.IndexFunc(mine, func(w sentWrite) bool { return w.nonce == s.Claim.Nonce })
	proof := ReadBack(current, l.owner, l.fence, func(string) bool { return stored >= 0 })
	switch proof {
	case Applied:
		l.adopt(s.Claim, s.ETag, mine[stored].at)
	case NotYet:
		l.adopt(s.Claim, s.ETag, Reading{})
	case Fenced:
		l.lose(ErrFenced)
		if l.manager.Fenced != nil {
			l.manager.Fenced(context.WithoutCancel(ctx), l.claim.ID, l.claim.TaskType)
		}
	}
	return proof, nil
}

// adopt remembers the stored claim and its ETag. sent is when the holder sent its successful write, and the lease
// counts from then. If sent is zero, the lease is not renewed.
func (l *Lease) adopt(c Claim, etag ETag, sent Reading) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.claim, l.etag, l.view = c, etag, nil
	l.notifyCancel()
	if sent.Monotonic.After(l.renewedAt.Monotonic) {
		l.renewedAt = sent
	}
}
