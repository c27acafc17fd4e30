package claim

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"oneeffect/internal/message"
)

// acquirer is the state of one call of Manager.Acquire. It reads, decides and writes conditionally until a write
// succeeds or none is needed.
type acquirer struct {
	manager *Manager
	req     Request
	owner   string // unique to this call, so that it can recognise its own write (C9)
	record  Record

	sent Reading // the time just before the first write, from which the lease is counted (C5)
	etag ETag    // the acquired claim's ETag

	last       error // why the previous round must be repeated
	conflicted ETag  // the version on which a write has already failed
}

// run repeats a round until it has a result.
func (a *acquirer) run(ctx context.Context) (State, error) {
	// A first delivery tries to create the claim without reading it. A message past its notAfter may not create a
	// claim, so it must read whether one exists.
	read := a.req.ReadFirst || a.req.Resumes || a.req.Now().After(a.req.NotAfter)
	for round := range maxRounds {
		if a.last != nil {
			err := pause(ctx, round)
			if err != nil {
				return State{}, fmt.Errorf("acquire claim %s: %w", a.req.ID, errors.Join(a.last, err))
			}
		}
		state, err := a.round(ctx, read || round > 0)
		if state.Kind != undecided || err != nil {
			return state, err
		}
	}
	return a.giveUp(ctx)
}

// round reads the claim, decides, and writes the decision if the claim is still the same. Of several workers that
// have read one version, only one succeeds. The state is undecided if the round must be repeated.
func (a *acquirer) round(ctx context.Context, read bool) (State, error) {
	var current *Stored
	if read {
		current, a.last = a.read(ctx)
	}
	switch {
	case a.last != nil:
		return a.repeat("read")
	case a.acquired(current): // our own write, whose response was lost
		a.etag = current.ETag
		return State{Kind: Acquired, Claim: current.Claim}, nil
	case current.Forgotten(a.manager.Forget):
		a.last = a.manager.removeForgotten(ctx, a.record, current)
		return a.repeat("delete the forgotten")
	case current != nil && current.Claim.MovingTo != "": // a placeholder, whose signals must reach another claim first (C30)
		a.last = cmp.Or(a.manager.finishMove(ctx, current), message.ErrConflict)
		return a.repeat("move the signals of")
	}
	next, state, write := a.decide(current)
	if !write {
		return state, nil
	}
	state.Claim, a.last = a.write(ctx, current, next)
	if a.last != nil {
		return a.repeat("write")
	}
	return state, nil
}

// repeat ends a round whose operation has failed. The state is undecided, and comes with an error if another round
// would fail too.
func (a *acquirer) repeat(operation string) (State, error) {
	if errors.Is(a.last, message.ErrRefused) {
		return State{}, fmt.Errorf("%s claim %s: %w", operation, a.req.ID, a.last)
	}
	return State{}, nil
}

// read returns the stored claim, or nil if none exists.
func (a *acquirer) read(ctx context.Context) (*Stored, error) {
	current, err := a.manager.readFor(ctx, a.record, &a.req)
	if err == nil && current == nil && errors.Is(a.last, message.ErrExists) {
		// The create found a claim, but the read did not, so the replica lags.
		err = fmt.Errorf("%w: %w", message.ErrExists, message.ErrNotFound)
	}
	return current, err
}

func (a *acquirer) acquired(current *Stored) bool {
	return current != nil && AcquiredBy(current.Claim, a.owner)
}

// decide returns the decision of Acquire, unless this process's other tasks or a lagging replica rule out its write.
func (a *acquirer) decide(current *Stored) (Claim, State, bool) {
	old, age := current.claim()
	next, state, write := Acquire(old, age, a.req, a.owner, a.manager.Policy)
	switch {
	case write && state.Kind == Acquired && a.req.Shared && a.manager.runsAlone(old, &next):
		return next, State{Kind: Busy, Reason: WaitAlone, Claim: *old}, false
	case write && current != nil && current.ETag == a.conflicted:
		// A write has already conflicted with this ETag, so a lagging replica has returned an outdated claim. Another
		// worker has written since, so report Busy instead of reading in a loop.
		return next, State{Kind: Busy, Wait: clockResolution, Claim: current.Claim}, false
	}
	return next, state, write
}

// write stores next on the condition that the stored claim is still current, and returns what it has sent.
func (a *acquirer) write(ctx context.Context, current *Stored, next Claim) (_ Claim, err error) {
	if a.sent.Wall.IsZero() {
		a.sent = a.manager.now()
	}
	next.Nonce = Nonce()
	a.etag, err = a.manager.write(ctx, a.record, current, &next)
	if errors.Is(err, message.ErrConflict) && current != nil {
		a.conflicted = current.ETag
	}
	return next, err
}

// giveUp ends the last round. Its write may have been applied too, and no further round reads it back (C9).
func (a *acquirer) giveUp(ctx context.Context) (State, error) {
	if !a.sent.Wall.IsZero() {
		current, err := a.manager.read(ctx, a.record)
		if err == nil && a.acquired(current) {
			a.etag = current.ETag
			return State{Kind: Acquired, Claim: current.Claim}, nil
		}
	}
	if errors.Is(a.last, context.DeadlineExceeded) {
		a.last = fmt.Errorf("%w (the timeout is %v: if Cosmos DB is only slow, raise -store-timeout)", a.last, a.manager.Timeout)
	}
	return State{}, fmt.Errorf("acquire claim %s: gave up after %d attempts: %w", a.req.ID, maxRounds, a.last)
}
