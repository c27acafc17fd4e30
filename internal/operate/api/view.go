package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/operate/diagram"
	"oneeffect/internal/orchestrator"
)

// readConcurrency limits the parallel Cosmos DB operations of one request.
const readConcurrency = 16

// View is an execution as the API returns it: the stored record, and what its claim adds.
type View struct {
	execution.Execution
	Result    *ResultView       `json:"result,omitzero"`
	Effect    string            `json:"effect,omitzero"` // none, partial, compensated, unknown or applied
	Waiting   *wire.Cause       `json:"waiting,omitzero"`
	Attempts  []claim.Attempt   `json:"attempts,omitempty"`
	LastError *claim.CallRecord `json:"lastError,omitzero"`
	Steps     journal.Steps     `json:"steps,omitempty"`
	Workflow  *wire.Workflow    `json:"workflow,omitzero"`
	Progress  jsontext.Value    `json:"progress,omitzero"`
	Warnings  []string          `json:"warnings,omitempty"`
	Replay    *wire.Eligibility `json:"replay,omitzero"` // set for a FAILED task
	Discarded bool              `json:"discarded,omitzero"`
	Repairs   []wire.Repair     `json:"repairs,omitempty"`

	FailedStep     string   `json:"failedStep,omitzero"`      // the step that a resolve would apply to; set for a FAILED task
	RemainingSteps []string `json:"remainingSteps,omitempty"` // the steps that run after a resolve

	WorkflowResolve *WorkflowResolve `json:"workflowResolve,omitzero"` // set for a FAILED workflow

	Sent     []wire.StepSent `json:"sent,omitempty"`
	Expected *wire.Expected  `json:"expected,omitzero"`

	DoneElsewhere bool `json:"-"` // only on an existing queue: see claim.Claim.DoneElsewhere

	requestWarnings []string // those of Warnings that describe only the caller's request
}

// WorkflowResolve is what an operator must know to resolve a workflow's failed step.
type WorkflowResolve struct {
	NeedsValue   bool `json:"needsValue"`   // the workflow reads the result of the failed step
	Compensating bool `json:"compensating"` // compensations have started, so a resolve of all steps at once is rejected
}

// ResultView is an execution's result together with the JSON value that the handler returned.
type ResultView struct {
	execution.Result
	Value   jsontext.Value `json:"value,omitzero"`
	Omitted string         `json:"omitted,omitzero"` // the digest of a value that could not be stored
}

// storedView returns the view of an execution from its own record alone, without reading its claim.
func storedView(s execution.Stored) View {
	e := s.Execution
	// Hide these internal fields from the response. They only influence its warnings and advice.
	e.KeyFromValues, e.ResolvingRun = false, 0
	v := View{Execution: e, Discarded: e.Discarded()}
	for _, r := range e.Repairs {
		v.Repairs = append(v.Repairs, wire.Repair{Run: r.Run, At: r.At, By: r.By, Reason: r.Reason, Before: []byte(r.Before), After: []byte(r.After)})
	}
	if e.Result != nil {
		v.Result, v.Effect = &ResultView{Result: *e.Result}, journal.EffectApplied
		v.warn(e.Result.Warning)
	}
	if e.Status == execution.Running && e.RunAt.After(orchestrator.StoreTime(s)) {
		v.Waiting = scheduledFor(e.RunAt)
	}
	return v
}

// FailedWith reports whether the last failure has one of the reasons.
func (v View) FailedWith(reasons ...string) bool {
	return v.Failure != nil && slices.Contains(reasons, v.Failure.Reason)
}

func (v *View) warn(warning string) {
	if warning != "" && !slices.Contains(v.Warnings, warning) {
		v.Warnings = append(v.Warnings, warning)
	}
}

// view returns an execution together with the details from its claim. After an error it returns the view without
// those details.
func (srv *Server) view(ctx context.Context, s execution.Stored) (View, error) {
	v, e, now := storedView(s), s.Execution, orchestrator.StoreTime(s)
	if len(e.Children) > 0 {
		return srv.parentView(ctx, v)
	}
	stored, err := srv.claimWithResult(ctx, e, now)
	if err != nil {
		return v, err
	}
	var c *claim.Claim
	if stored != nil {
		c = &stored.Claim
		v.addClaim(c)
	}
	v.setEffect(orchestrator.EffectOf(e, c))
	v.Deadline = srv.deadlineOf(ctx, s, c)
	switch e.Status {
	case execution.Running:
		justReopened := e.Run > 1 && len(e.History) > 0 && now.Sub(e.History[len(e.History)-1].At) < pickUpTime
		v.Waiting = srv.waitingFor(ctx, execution.Summary{Summary: wire.Summary{Type: e.Type, Run: e.Run, RunAt: e.RunAt}}, stored, now, justReopened)
	case execution.Completed:
		if c == nil || c.Result == nil {
			v.warn("the result value is unavailable: the claim has expired or is not readable yet")
		}
	case execution.Failed:
		r, err := srv.Orchestrator.ReplayRecord(ctx, e, c, now)
		if err != nil {
			return v, err
		}
		v.Replay = r.Advice()
	}
	v.warnOfRepair(e, c)
	return v, nil
}

// warnOfRepair adds the warnings that an operator needs before and after replacing an execution's payload.
func (v *View) warnOfRepair(e execution.Execution, c *claim.Claim) {
	allowed := v.Replay != nil && v.Replay.RepairAllowed
	if e.KeyFromValues && (allowed || len(e.Repairs) > 0) {
		v.warn("this task is a row of a file, identified by its values: after a repair, leave that row unchanged or delete it, because a corrected row would run as a second task")
	}
	if e.Status == execution.Running {
		v.warnOfWithheld(e, c)
	}
}

func (v *View) warnOfWithheld(e execution.Execution, c *claim.Claim) {
	for _, name := range orchestrator.WithheldSignals(e, c) {
		v.warn(fmt.Sprintf("the repaired run does not get signal %q, because it precedes the repair: if it still applies, send it again with another key", name))
	}
}

// Just after a completion, a lagging Cosmos DB replica may return the claim without its result, because this
// process does not have the worker's session token. These constants limit the retries of that read.
const (
	replicaLag     = 10 * time.Second
	replicaRetries = 4
)

var replicaBackoff = backoff.Policy{Min: 25 * time.Millisecond, Max: 200 * time.Millisecond}

// claimWithResult reads an execution's claim. If the execution has just completed, a lagging replica may return the
// claim without its result, so the read is retried.
func (srv *Server) claimWithResult(ctx context.Context, e execution.Execution, now time.Time) (*claim.Stored, error) {
	justCompleted := e.Status == execution.Completed && now.Sub(e.EndedAt) < replicaLag
	for retries := 0; ; retries++ {
		c, err := srv.Orchestrator.StoredClaim(ctx, e.ExecutionID)
		if err != nil || !justCompleted || c != nil && c.Claim.Result != nil || retries == replicaRetries {
			return c, err
		}
		if err := message.Pause(ctx, replicaBackoff.Delay(retries)); err != nil {
			return nil, err
		}
	}
}

func (v *View) addClaim(c *claim.Claim) {
	if v.Erasure != nil { // a lagging replica may still have the claim's data
		return
	}
	v.Execution = orchestrator.Extended(v.Execution, c)
	v.Attempts, v.Steps, v.Workflow = workerAttempts(c), c.Steps, diagram.WorkflowOf(c)
	v.Sent, v.Expected, v.Progress = c.Sent(), c.Expected(), c.ProgressJSON()
	// Unless v.Expected describes a signal, it describes the result that a resolve must supply for the failed step.
	// Hide it once the execution is no longer FAILED, as when a resolve or replay has started the next run.
	// A step with open children accepts no resolve.
	if v.Expected != nil && v.Expected.Signal == "" && (v.Status != execution.Failed || c.Children.Open > 0) {
		v.Expected = nil
	}
	v.warn(c.Warning)
	if v.Status != execution.Running {
		v.warnOfSignals(c)
	}
	r := c.Result
	if v.Status == execution.Failed && c.Status == claim.StatusFailed {
		v.FailedStep = c.StepToResolve()
		v.RemainingSteps = slices.DeleteFunc(c.Unfinished(), func(step string) bool { return step == v.FailedStep })
		if step, _ := c.FailedStep(); c.Workflow != nil {
			v.WorkflowResolve = &WorkflowResolve{NeedsValue: step.NeedsValue, Compensating: c.Workflow.Undoing != ""}
		}
	}
	if r == nil {
		v.LastError = lastError(c)
		return
	}
	if v.Status == execution.Cancelled { // a call that was in flight during the cancel has succeeded
		v.Result = &ResultView{Result: execution.Result{Ref: r.Ref, Digest: r.Digest, Fence: c.Fence}}
	}
	if v.Result != nil && v.Result.Digest == r.Digest {
		v.Result.Value, v.Result.Omitted = r.Value, r.Omitted
	}
}

// warnOfSignals adds a warning for each signal that the workflow has not read.
func (v *View) warnOfSignals(c *claim.Claim) {
	for _, warning := range c.UnreadSignals(v.Status == execution.Failed) {
		v.warn(warning)
	}
}

// workerAttempts returns the claim's attempts by workers. It omits the entries that record an operator's or the
// reconciler's write.
func workerAttempts(c *claim.Claim) []claim.Attempt {
	if c.Workflow == nil && c.Starts == 0 && c.Fence <= 1 && lastError(c) == nil && c.Status != claim.StatusInProgress {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(c.Attempts), func(a claim.Attempt) bool { return a.End == claim.EndResolved })
}

func lastError(c *claim.Claim) *claim.CallRecord {
	for _, attempt := range slices.Backward(c.Attempts) {
		for _, call := range slices.Backward(attempt.Calls) {
			if call.Error != "" && !overcome(c, call) {
				return &call
			}
		}
	}
	return nil
}

// parentView sets the effect of a fan-out's failed or cancelled parent, by combining the effects of its children.
func (srv *Server) parentView(ctx context.Context, v View) (View, error) {
	if v.Status != execution.Failed && v.Status != execution.Cancelled {
		return v, nil
	}
	effect, err := srv.Orchestrator.EffectOfChildren(ctx, v.Execution)
	if err == nil {
		v.setEffect(effect)
	}
	return v, err
}

// setEffect sets the view's effect, and copies it to the failure's outcome. "applied" is not copied, because it is
// not a valid outcome of a failure.
func (v *View) setEffect(effect string) {
	if v.Effect = effect; v.Failure != nil && effect != journal.EffectApplied {
		v.Failure = new(*v.Failure)
		v.Failure.Outcome = effect
	}
}

// Reasons why a task waits that are not stored in its claim.
const (
	WaitScheduled   = "scheduled"
	WaitQueued      = "queued"
	WaitPaused      = "paused"
	WaitBreakerOpen = "breaker-open"
)

func scheduledFor(runAt time.Time) *wire.Cause {
	return &wire.Cause{Reason: WaitScheduled, Until: runAt}
}

// waitingFor returns why a running execution waits, or nil if a worker has its task.
func (srv *Server) waitingFor(ctx context.Context, e execution.Summary, stored *claim.Stored, now time.Time, justReopened bool) *wire.Cause {
	waiting := &wire.Cause{Reason: WaitQueued, Description: "no worker has started the task yet"}
	// No worker has seen the task. Its claim may exist nevertheless, because a signal can create it.
	if stored == nil || stored.Claim.Fence == 0 && stored.Claim.Waiting == nil {
		if e.RunAt.After(now) {
			return scheduledFor(e.RunAt)
		}
	} else if c := &stored.Claim; c.Run >= e.Run {
		switch recorded := c.WaitingFor(); {
		case recorded != nil && isSuspension(recorded.Reason):
			if waiting = suspension(c, now); waiting.Reason != WaitQueued {
				return waiting // the workflow is not due yet, so no pause or circuit breaker is delaying it
			}
		case recorded != nil:
			waiting = &wire.Cause{Reason: recorded.Reason, Description: recorded.Description, Until: c.NotBefore}
			if recorded.Reason == claim.WaitNoHandler && srv.readFleet(ctx).Serves(srv.Orchestrator.Queue, e.Type) {
				waiting.Description = "a live worker has the handler now, and receives the task after its current backoff"
			}
		case c.Status == claim.StatusInProgress && stored.Age > time.Duration(c.LeaseSeconds)*time.Second:
			waiting.Description = "the worker's lease has expired, and no other worker has taken over yet"
		default:
			return nil
		}
	}
	return srv.blockedByType(ctx, e.Type, waiting, justReopened)
}
