package tasks

import (
	"cmp"
	"encoding/json/jsontext"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
)

// Timeline is the response of GET …/timeline: the current state of an execution and its history. It is a
// separate type from the stored documents, so that their format can change without affecting API clients.
type Timeline struct {
	Key         string             `json:"key,omitzero"`
	ExecutionID string             `json:"executionId"`
	Type        string             `json:"type"`
	Status      execution.Status   `json:"status"`
	Run         int                `json:"run"`
	TraceID     string             `json:"traceId,omitzero"`
	CreatedAt   time.Time          `json:"createdAt,omitzero"`
	EndedAt     time.Time          `json:"endedAt,omitzero"`
	Deadline    time.Time          `json:"deadline,omitzero"`
	NotAfter    time.Time          `json:"notAfter,omitzero"`
	Asserted    bool               `json:"asserted"`
	Result      *execution.Result  `json:"result,omitzero"`
	Failure     *execution.Failure `json:"failure,omitzero"`
	Claim       *ClaimState        `json:"claim,omitzero"` // nil if the task has no claim yet
	Dispatches  []Dispatch         `json:"dispatches"`
	Redispatch  *Redispatch        `json:"redispatched,omitzero"` // nil unless the reconciler resent a run
	Entries     []wire.Moment      `json:"entries"`

	// Standalone is set for a task of an existing queue, which has a claim and no execution.
	Standalone bool `json:"standalone,omitzero"`
	// Expired is set if that claim is a marker, which has no entries. The next two fields are set only then.
	Expired       bool   `json:"expired,omitzero"`
	Effect        string `json:"effect,omitzero"`
	DoneElsewhere bool   `json:"doneElsewhere,omitzero"`

	Response jsontext.Value `json:"-"` // as in Task
}

// ClaimState is a claim as a timeline shows it.
type ClaimState struct {
	Status       claim.Status      `json:"status"`
	Run          int               `json:"run"`
	Fence        int64             `json:"fence"`
	Owner        string            `json:"owner"`
	LeaseSeconds int               `json:"leaseSeconds"`
	AgeSeconds   int64             `json:"ageSeconds"` // since the last write, by the Cosmos DB clock
	Keyed        bool              `json:"keyed"`
	KeylessStep  string            `json:"keylessStep,omitzero"`
	CallStarted  bool              `json:"callStarted"`
	Released     bool              `json:"released"`
	Starts       int               `json:"starts"`
	Answered     int               `json:"answered"`
	FirstCallAt  time.Time         `json:"firstCallAt,omitzero"`
	NotBefore    time.Time         `json:"notBefore,omitzero"`
	Steps        map[string]string `json:"steps,omitzero"` // results of the finished steps, by name
	ResultRef    string            `json:"resultRef,omitzero"`
	Reason       string            `json:"reason,omitzero"`
	Description  string            `json:"description,omitzero"`
	Outcome      string            `json:"outcome,omitzero"`

	KeyRun int             `json:"keyRun,omitzero"`
	Sent   []wire.StepSent `json:"sent,omitempty"`

	// Workflow is a workflow's journal, without step results and signal values. For a workflow, the fields Keyed and
	// KeylessStep describe only the pending step.
	Workflow *wire.Workflow `json:"workflow,omitzero"`
}

// Dispatch describes the task message of one run, and whether it has been sent.
type Dispatch struct {
	Run       int    `json:"run"`
	MessageID string `json:"messageId"`
	State     string `json:"state"` // DispatchWaiting or DispatchSent
}

// The states of a Dispatch: its message is still in the outbox, or has been sent.
const (
	DispatchWaiting = "waiting"
	DispatchSent    = "sent"
)

// Redispatch reports how often the task message of a run was resent because no worker processed it
// (orchestrator/E5).
type Redispatch struct {
	Run        int   `json:"run"`
	Times      int   `json:"times"`
	AgeSeconds int64 `json:"ageSeconds"` // since the last resend, by the Cosmos DB clock
}

// TimelineOfClaim returns the timeline of a task from an existing queue, which has no execution.
func TimelineOfClaim(s claim.Stored) Timeline {
	c := &s.Claim
	t := Timeline{
		ExecutionID: c.ID, Type: c.TaskType, Status: statusOfClaim(c), Run: c.Run,
		Claim: StateOf(s), Entries: MergeMoments(nil, c.Attempts), Standalone: true,
	}
	if c.Origin != nil {
		t.Key, t.Type = c.Origin.Key, cmp.Or(c.TaskType, c.Origin.Type, "call")
	}
	if c.Expired() {
		t.Expired, t.Effect, t.DoneElsewhere = true, ReportedEffect(c), c.DoneElsewhere()
	}
	return t
}

// StateOf describes a claim for a timeline.
func StateOf(s claim.Stored) *ClaimState {
	c := s.Claim
	v := &ClaimState{
		Status: c.Status, Run: c.Run, Fence: c.Fence, Owner: c.Owner, LeaseSeconds: c.LeaseSeconds, AgeSeconds: int64(s.Age / time.Second),
		Keyed: c.Plan.Idempotent, KeylessStep: c.Plan.NonIdempotent, CallStarted: c.Pending.CallStarted, Released: c.Released,
		Starts: c.Starts, Answered: c.Pending.Failures, FirstCallAt: c.Pending.FirstCallAt, NotBefore: c.NotBefore, KeyRun: c.KeyRun, Sent: c.Sent(),
	}
	if c.Workflow != nil {
		v.Workflow = withoutValues(workflowOf(&c))
	}
	if c.Result != nil {
		v.ResultRef = c.Result.Ref
	}
	if f := c.Failure; f != nil {
		v.Reason, v.Description, v.Outcome = f.Reason, f.Description, f.Outcome
	}
	for name, step := range c.Steps {
		if v.Steps == nil {
			v.Steps = make(map[string]string, len(c.Steps))
		}
		v.Steps[name] = step.Ref
	}
	return v
}

// MergeMoments merges an execution's history and its claim's attempts by time. Each list keeps its own order: the times
// come from different clocks, so sorting by them could swap entries. An attempt without a time records an operator's
// action, and goes before the first history note with the same fence.
func MergeMoments(history []execution.Note, attempts []claim.Attempt) []wire.Moment {
	merged := make([]wire.Moment, 0, len(history)+len(attempts))
	for _, n := range history {
		for len(attempts) > 0 && precedes(attempts[0], n) {
			merged = append(merged, attemptMoment(attempts[0]))
			attempts = attempts[1:]
		}
		merged = append(merged, wire.Moment{
			At: n.At, Source: wire.FromExecution, What: n.What, Run: n.Run, Fence: n.Fence, By: n.By, From: n.From, To: n.To, Detail: n.Detail,
		})
	}
	for _, a := range attempts {
		merged = append(merged, attemptMoment(a))
	}
	return merged
}

func precedes(a claim.Attempt, n execution.Note) bool {
	if n.What == "created" { // the creation always comes first, even if the worker's clock is behind
		return false
	}
	if a.At.IsZero() || a.At.Equal(n.At) {
		return n.Fence >= a.Fence
	}
	return a.At.Before(n.At)
}

func attemptMoment(a claim.Attempt) wire.Moment {
	return wire.Moment{At: a.At, Source: wire.FromClaim, What: "granted", Fence: a.Fence, Owner: a.Owner, End: a.End, BusySeconds: a.Busy, LeaseSeconds: a.Lease, KeyRun: a.KeyRun, Wait: a.Wait, Calls: callsOf(a)}
}
