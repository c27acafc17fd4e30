package execution

import (
	"slices"
	"time"

	"oneeffect/internal/message"
)

// Change is what a transition writes. Other fields of the execution are unchanged.
type Change struct {
	From    Status // required current status, in addition to the ETag
	FromRun int    // required current run; 0: any
	Status  Status
	EndedAt time.Time
	Result  *Result  // nil: unchanged
	Failure *Failure // nil: unchanged
	Note    Note     // appended to the history, unless it is zero

	ResolvingRun int // 0: unchanged

	// Marked lets the write succeed if the caller's ETag is outdated only because the execution's "unsent" Mark was
	// cleared after its task was sent.
	Marked bool

	// Joined is set only if the execution is a fan-out's parent. It is the new state of one child.
	Joined *Joined

	// Reopened is set if a new run starts. That clears EndedAt and Failure, which remain
	// in the history.
	Reopened *Reopened
}

// Reopened holds the settings of a new run.
type Reopened struct {
	Run      int
	Deadline time.Time // zero for a parent execution, which has no task of its own and only gets a new run number
	Asserted bool
	NewKey   bool

	IfNotFound     bool // the run repeats a call with an unknown outcome if the step's lookup finds nothing
	SameDownstream bool // the run may repeat such a call at another host or path

	// Repairs and NotAfter are set if the new run has a replaced payload. The new repair is the last in Repairs.
	Repairs  []Repair
	NotAfter time.Time // determines how long the new payload is retained
}

// Decision is what an event does to an execution.
type Decision int

// The values of Decision.
const (
	_             Decision = iota
	Transition             // the status changes
	Record                 // only the history changes
	NoOp                   // the event is a duplicate or obsolete, and changes nothing
	Contradiction          // violates an invariant: dead-letter the event and change nothing
	Refusal                // the request is not allowed in the current state
)

// Writes reports whether the caller must store the change.
func (d Decision) Writes() bool { return d == Transition || d == Record }

func (d Decision) String() string {
	return [...]string{"undecided", "transition", "record", "no-op", "contradiction", "refusal"}[d]
}

// Next decides what an event does to an execution. For Transition and Record, the caller
// must write change on the condition that the execution is unchanged.
func Next(current Execution, ev message.Event, now time.Time) (change Change, d Decision) {
	if len(current.Children) > 0 {
		return Change{}, Contradiction // a parent execution has no task of its own; only its children's results finish it
	}
	if ev.Completed != nil {
		return completed(current, *ev.Completed, now)
	}
	return failed(current, *ev.Failed, now)
}

func completed(current Execution, c message.Completed, now time.Time) (Change, Decision) {
	change := Change{
		From: current.Status, FromRun: current.Run, Status: Completed, EndedAt: now,
		Result: &Result{Ref: c.ResultRef, Digest: c.ResultDigest, Fence: c.Fence, Warning: c.Warning},
		Note:   Note{At: now, What: "completed", From: current.Status, To: Completed, Run: c.Run, Fence: c.Fence},
	}
	switch current.Status {
	case Running:
		return change, Transition
	case Failed:
		change.Note.What = "recovered" // the claim completed after all, and it is authoritative
		return change, Transition
	case Completed:
		if current.Result != nil && current.Result.Digest == c.ResultDigest {
			return Change{}, NoOp
		}
		return Change{}, Contradiction
	case Cancelled:
		return record(current, Note{At: now, What: "completed after cancel", Run: c.Run, Fence: c.Fence, Detail: c.ResultRef})
	}
	return Change{}, Contradiction
}

func failed(current Execution, f message.Failed, now time.Time) (Change, Decision) {
	seen := Note{At: now, Run: f.Run, Fence: f.Fence, Detail: f.Reason}
	switch {
	case current.Status == Running && f.Run >= current.Run:
		return Change{
			From: Running, FromRun: current.Run, Status: Failed, EndedAt: now,
			Failure: &Failure{Reason: f.Reason, Description: f.Description, Outcome: f.Outcome, Fence: f.Fence},
			Note:    Note{At: now, What: "failed", From: Running, To: Failed, Run: f.Run, Fence: f.Fence, Detail: f.Reason},
		}, Transition
	case current.Status == Running:
		seen.What = "failure of an earlier run ignored"
		return record(current, seen)
	case current.Status == Completed:
		seen.What = "failure after completion ignored"
		return record(current, seen)
	}
	return Change{}, NoOp // failed already, or cancelled
}

// maxNotes limits an execution's history. Once it has this many notes, late events are no longer recorded in it.
const maxNotes = 64

// record adds a note to the history, unless it is there already, the history is full, or the execution is erased.
func record(current Execution, n Note) (Change, Decision) {
	known := slices.ContainsFunc(current.History, func(h Note) bool { return h.What == n.What && h.Run == n.Run && h.Fence == n.Fence })
	if known || len(current.History) >= maxNotes || current.Erasure != nil {
		return Change{}, NoOp
	}
	return Change{From: current.Status, FromRun: current.Run, Status: current.Status, EndedAt: current.EndedAt, Note: n}, Record
}

// Expected returns the state of an execution at the start of a run. A worker's event carries the ETag of that state.
// The caller can therefore decide from this state without reading the execution, and make its write conditional on that
// ETag.
func Expected(run int) Execution { return Execution{Status: Running, Run: run} }

// SameRequest reports whether other was submitted with the same type and payload as e, or
// with a payload that a repair gave e.
func (e Execution) SameRequest(other Execution) bool {
	return e.HadRequest(other.Request, other.Digits)
}

// With returns the execution as it is stored after a change.
func (e Execution) With(c Change) Execution {
	e.Status = c.Status
	if !c.EndedAt.IsZero() {
		e.EndedAt = c.EndedAt
	}
	e.ResolvingRun = max(e.ResolvingRun, c.ResolvingRun)
	if c.Result != nil {
		e.Result = c.Result
	}
	if c.Failure != nil {
		e.Failure = c.Failure
	}
	if r := c.Reopened; r != nil {
		e.Run, e.EndedAt, e.Failure = r.Run, time.Time{}, nil
		if !r.Deadline.IsZero() {
			e.Deadline, e.Asserted, e.NewKey = r.Deadline, r.Asserted, r.NewKey
		}
		if r.IfNotFound {
			e.IfNotFoundRun = r.Run
		}
		if r.SameDownstream {
			e.SameDownstreamRun = r.Run
		}
		if n := len(r.Repairs); n > 0 {
			e.Repairs, e.Payload = r.Repairs, r.Repairs[n-1].After
		}
	}
	if j := c.Joined; j != nil {
		e.Children = slices.Clone(e.Children)
		e.Children[j.Index] = j.Child
	}
	if c.Note != (Note{}) {
		e.History = append(slices.Clip(e.History), c.Note)
	}
	return e
}
