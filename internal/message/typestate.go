package message

import (
	"slices"
	"time"
)

// TypePause is an operator's last decision to pause or resume a task type.
type TypePause struct {
	Type   string    `json:"type"`
	Paused bool      `json:"paused"`
	By     string    `json:"by"`
	Reason string    `json:"reason"`
	At     time.Time `json:"at"`

	ResumedAt time.Time `json:"resumedAt,omitzero"` // the end of the last pause, by the clock of Cosmos DB
}

// Deadline returns the deadline of a task of this type. None passes during a pause, and
// a resume restarts it.
func (p TypePause) Deadline(deadline, now time.Time) time.Time {
	if p.Paused {
		return Latest(deadline, now.Add(DeadlineAfter))
	}
	return Latest(deadline, p.ResumedAt.Add(DeadlineAfter))
}

// Latest returns the later of two times.
func Latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// The states of a TypeReport.
const (
	TypeOpen      = "open"      // a circuit breaker is open
	TypeThrottled = "throttled" // the downstream's Retry-After has not elapsed
	TypeDeferring = "deferring" // tasks were held back recently and may still be waiting
)

// TypeReport is one worker's report that it holds back tasks of a type. Workers do not
// report healthy types.
type TypeReport struct {
	Worker    string       `json:"worker"`
	Type      string       `json:"type"`
	Step      string       `json:"step,omitzero"`
	State     string       `json:"state"`
	Cause     FailureClass `json:"cause,omitzero"`
	Since     time.Time    `json:"since,omitzero"`
	ExpiresAt time.Time    `json:"expiresAt"` // the report is ignored afterwards: its worker has gone
}

// TypeStates is the state of all task types that are, or were, held back.
type TypeStates struct {
	Pauses  []TypePause
	Reports []TypeReport
}

// Paused reports whether an operator has paused the type.
func (s TypeStates) Paused(taskType string) bool { return s.Pause(taskType).Paused }

// Pause returns the last pause or resume of the type, or the zero value.
func (s TypeStates) Pause(taskType string) TypePause {
	if i := slices.IndexFunc(s.Pauses, func(p TypePause) bool { return p.Type == taskType }); i >= 0 {
		return s.Pauses[i]
	}
	return TypePause{}
}

// Defers reports whether tasks of the type may be waiting without a claim. Such a task
// is not lost and must not be sent again.
func (s TypeStates) Defers(taskType string) bool {
	return s.Paused(taskType) || slices.ContainsFunc(s.Reports, func(r TypeReport) bool { return r.Type == taskType })
}
