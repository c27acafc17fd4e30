package worker

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/observe"
	"oneeffect/internal/core/progress"
)

// attempt is the state of one delivery on its way through Worker.Handle. If it acquires the
// claim, the claim's history lists it as a claim.Attempt.
type attempt struct {
	*Worker
	delivery  delivery.Delivery
	task      Task
	handler   *handler.Handler  // nil if this worker has none for the type; acquire may replace it with a previous one
	keyWindow journal.KeyWindow // the key window that the handler's steps share; in a workflow, each step has its own
	times     times

	// presentID is the claim id that the current settings derive from the message. It stays the same when adoptFormer
	// switches the task to a former id.
	presentID string

	// firstID replaces the message's own id for the handler, if the task first ran under another; set by acquire.
	firstID *string
	// firstEnqueuedAt likewise replaces the message's time.
	firstEnqueuedAt *time.Time

	flow     *flow            // set by acquire, if the handler is a workflow
	lease    *claim.Lease     // set by acquire, if it returns claim.Acquired
	decision journal.Decision // set by record
	expired  atomic.Bool      // the message expired before the task could start; set by TooLate
	fenced   int64            // the fence under which a write was rejected, or 0
	called   claim.CallRecord // the request that the delivery's log line describes; set by noteEffect
	polled   bool             // the newest call was a Go handler's own poll; see isPoll
	tookOver bool             // the claim was taken over from another worker; set by reportClaim

	gateState
	preview func() (*claim.Claim, error) // returns the result of PreviewClaim, once that has been called

	progress progress.Tracker

	values map[string][]byte // the large results that this attempt has stored or loaded, by digest

	ancestorsReadAt time.Time      // when the oldest read of the last successful checkAncestors was sent
	watch           delivery.Watch // set by awaitChildren or a gate; may be nil

}

func (w *Worker) newAttempt(ctx context.Context, d delivery.Delivery, task Task) *attempt {
	a := &attempt{Worker: w, delivery: d, task: task, presentID: task.ExecutionID, handler: w.Handlers[task.Type]}
	a.times = newTimes(task.Deadline, task.NotAfter, &d)
	if !task.Source.Expires {
		a.delivery.ExpiresAt = time.Time{}
	}
	a.traceTask(ctx)
	if a.handler == nil {
		return a
	}
	a.times.stated.Length = a.handler.Deadline
	a.keyWindow = w.keyWindowOf(a.handler)
	return a
}

// keyWindowOf returns the key window that the steps of h share.
func (w *Worker) keyWindowOf(h *handler.Handler) journal.KeyWindow {
	window := journal.KeyWindow{Length: h.KeyWindow()}
	for _, step := range h.Steps {
		if step.HasKey() { // the whole call must fit into the key window
			window.Margin = max(window.Margin, w.KeyWindowMargin+step.Timeout)
		}
	}
	return window
}

// duplicateWait is how long a duplicate delivery waits for the same task to finish in this process.
const duplicateWait = 2 * time.Second

// acquire tries to acquire the claim, and waits up to BusyWait for another worker's lease to expire. The wait pays off
// after a crash, when the redelivery arrives shortly before the dead worker's lease expires.
func (a *attempt) acquire(ctx context.Context) (claim.State, error) {
	state, err := a.adoptFormer(ctx)
	if err != nil || state.Kind == claim.Busy {
		return state, err
	}
	if a.handler != nil && a.handler.Workflow != nil {
		a.flow = a.startWorkflow() // started now, so that the write that acquires the claim can name the first step
	}
	req := a.claimRequest(ctx)
	for _, g := range a.gates() {
		g.request(ctx, &req)
	}
	req.Labelling = a.labelTask(ctx)
	if a.handler == nil {
		// Without a handler, Acquire takes no lease. It only records in the claim that the task waits for a handler.
		_, state, err = a.Claims.Acquire(ctx, req)
		return state, err
	}
	for {
		a.lease, state, err = a.Claims.Acquire(ctx, req)
		expiresSoon := state.Kind == claim.Busy && state.Reason == "" && req.Waited+state.Wait <= a.BusyWait
		if !expiresSoon || !a.delivery.Slot.Wait(ctx, state.Wait) {
			break
		}
		req.Waited += max(state.Wait, time.Millisecond)
		req.ReadFirst, req.DuplicateWait = true, 0
	}
	a.reportClaim(ctx, state, err)
	a.times.follow(&state.Claim)
	a.restartDeadline()
	if id, ok := state.Claim.FirstMessageID(); ok && a.task.Origin != nil && id != a.task.Origin.MessageID {
		a.firstID = &id
	}
	if at := state.Claim.EnqueuedAt; !at.IsZero() && !at.Equal(a.delivery.FirstEnqueuedAt) {
		a.firstEnqueuedAt = new(at)
	}
	if state.Kind == claim.Acquired {
		a.use(a.candidates()[0])
	}
	return state, err
}

func (a *attempt) identity() claim.Identity {
	t := &a.task
	return claim.Identity{ID: t.ExecutionID, TaskType: t.Type, Fingerprint: t.Fingerprint, Digits: t.PayloadDigits(), Origin: t.Origin}
}

func (a *attempt) claimRequest(ctx context.Context) claim.Request {
	t := &a.task
	req := claim.Request{
		Identity: a.identity(),
		Replay:   claim.Replay{Run: t.Run, Asserted: t.Asserted, IfNotFound: t.IfNotFound, SameDownstream: t.SameDownstream, NewKey: t.NewKey, Repair: t.Repair, Replayed: t.Replayed, Resubmitted: t.Resubmitted, Body: a.delivery.Body},
		Handler:  claim.Handler{NoHandler: a.handler == nil},
		Source:   t.Source, Deadlines: a.PausedDeadlines(), NotAfter: a.times.notAfter,
		Resumes: a.resumes(), Carrier: a.delivery.OriginalID, EnqueuedAt: a.delivery.FirstEnqueuedAt, Signals: t.Signals, WakeUp: t.WakeUp,
		ReadFirst: a.delivery.Count > 1 || t.Queued || a.handler == nil, Now: a.delivery.BrokerClock(), Trace: observe.LinkTarget(ctx),
		Shared: a.delivery.Slot.Shared(), JustReleased: a.delivery.Retries > 0 && !a.delivery.InPlace,
	}
	if a.handler != nil {
		req.Handler, req.Previous = a.declared(a.handler), a.declaredPrevious(a.handler)
		req.DuplicateWait = min(duplicateWait, a.BusyWait)
	}
	if a.StoresSecrets {
		req.Secret = claim.NewSecret()
	}
	if a.flow != nil {
		a.flow.declareFirstStep(&req.Handler)
	}
	return req
}

// close ends a workflow function that has not returned.
func (a *attempt) close() {
	if a.flow != nil {
		a.flow.function.Leave()
	}
}

// record applies the decision d (complete, fail or wait) to the claim, even during shutdown, and closes the lease. If
// another worker has taken over, record returns the state of that worker's claim.
//
// If d is to wait for a signal, the write may reveal that the signal has just arrived in the claim. The lease then
// stays open and the returned state is claim.Acquired, so that the workflow can continue.
func (a *attempt) record(ctx context.Context, d journal.Decision) (state claim.State, err error) {
	defer func() {
		if state.Kind != claim.Acquired {
			a.lease.Close()
		}
	}()
	a.logProgressWarning(ctx)
	ctx, a.decision = context.WithoutCancel(ctx), d // the write cannot hang, because the lease gives it a timeout
	switch {
	case d.Action == journal.Complete:
		state, err = a.complete(ctx, d.Result)
		a.logUnconsumed(ctx, &state.Claim)
	case d.Action == journal.Fail:
		state, err = a.lease.Fail(ctx, a.failureOf(d))
	case d.Pause.KeepLease: // let the lease expire, so that the attempt counts as interrupted, like a crash
		state = claim.State{Kind: claim.Busy, Wait: a.lease.Remaining() + a.Claims.OwnerMargin + a.Claims.ChallengerMargin, Claim: a.lease.Claim()}
	default:
		state, err = a.lease.Release(ctx, a.withoutBackoff(d.Pause))
		state.Wait = d.Pause.Delay
		a.times.follow(&state.Claim)
	}
	if errors.Is(err, claim.ErrFenced) {
		a.fenced = a.lease.Claim().Fence
		return a.Claims.Peek(ctx, a.claimRequest(ctx))
	}
	return state, err
}

func (a *attempt) complete(ctx context.Context, r handler.Result) (claim.State, error) {
	result, err := claim.NewResult(r.Ref, r.Value, r.Omitted)
	if err != nil { // the value is not JSON, but the call was applied, so complete the claim without the value
		result, err = claim.NewResult(r.Ref, nil, r.Omitted)
	}
	if err != nil {
		return claim.State{}, err
	}
	return a.lease.Complete(ctx, result)
}
