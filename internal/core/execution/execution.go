package execution

import (
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strconv"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// Status of an execution.
type Status = wire.Status

// The statuses of an execution.
const (
	Running   Status = "RUNNING"
	Completed Status = "COMPLETED"
	Failed    Status = "FAILED"
	Cancelled Status = "CANCELLED"
)

// Statuses returns every status.
func Statuses() []Status { return []Status{Running, Completed, Failed, Cancelled} }

// Age limits of a task. Until its deadline, a task can wait for an unavailable downstream without using up its
// tries. After its lifetime (notAfter), no attempt starts.
const (
	DefaultDeadline = message.DefaultDeadline
	TaskLifetime    = message.TaskLifetime
)

// Execution is one document in the executions container. ExecutionID is its partition key
// and equals its ID.
type Execution struct {
	ID          string         `json:"id"`
	ExecutionID string         `json:"executionId"`
	Kind        string         `json:"kind"` // KindExecution
	Type        string         `json:"type"`
	Payload     jsontext.Value `json:"payload"`
	Request     string         `json:"request"` // fingerprint of type and payload, to recognise a repeated request
	Status      Status         `json:"status"`
	Run         int            `json:"run"`
	CreatedAt   time.Time      `json:"createdAt"`
	Deadline    time.Time      `json:"deadline"`
	NotAfter    time.Time      `json:"notAfter"`
	Asserted    bool           `json:"asserted,omitzero"`        // for this run, an operator asserted that earlier runs had no effect
	ParentID    string         `json:"orchestrationId,omitzero"` // the parent's ID, if this is a child
	Children    []Child        `json:"tasks,omitzero"`           // the children, if this is a parent
	TraceParent string         `json:"traceparent,omitzero"`     // the submitting request's trace context, for messages that the relay sends later
	EndedAt     time.Time      `json:"endedAt,omitzero"`
	Result      *Result        `json:"result,omitzero"`
	Failure     *Failure       `json:"failure,omitzero"`
	History     []Note         `json:"history"`
	Unknown     jsontext.Value `json:",embed"`

	// Digits distinguishes payloads that differ only in the last digits of long decimals. The fingerprint in Request
	// cannot, because it rounds such decimals. See message.Digits.
	Digits string    `json:"digits,omitzero"`
	RunAt  time.Time `json:"runAt,omitzero"`  // the earliest time at which the task may start
	NewKey bool      `json:"newKey,omitzero"` // this run uses a new idempotency key

	// IfNotFoundRun is the newest run that may repeat a call if the step's lookup finds nothing.
	IfNotFoundRun int `json:"ifNotFoundRun,omitzero"`
	// SameDownstreamRun is the newest run that may repeat a call at another host or path.
	SameDownstreamRun int `json:"sameDownstreamRun,omitzero"`

	Key string `json:"key,omitzero"` // the idempotency key of the submission; see BusinessKey

	KeyFromValues bool `json:"keyFromValues,omitzero"` // taskctl derived the key from a row of a file
	ResolvingRun  int  `json:"resolvingRun,omitzero"`  // the run that an operator has started to resolve; its payload can no longer be repaired

	// Repairs lists the replacements of the payload by operators. After a repair,
	// Payload is the newest payload, while Request and Digits still describe the submitted one.
	Repairs []Repair `json:"repairs,omitzero"`

	Erasure *Erasure `json:"erasure,omitzero"` // who has erased the execution's data; see Erased
}

// New returns an execution at the start of its first run.
func New(id, taskType string, payload jsontext.Value, request string, now time.Time) Execution {
	return Execution{
		ID: id, ExecutionID: id, Kind: KindExecution, Type: taskType, Payload: payload, Request: request,
		Status: Running, Run: 1, CreatedAt: now, Deadline: now.Add(DefaultDeadline), NotAfter: now.Add(TaskLifetime),
		History: []Note{{At: now, What: "created", To: Running, Run: 1}},
	}
}

// The kinds of document that share an execution's partition.
const (
	KindExecution  = "execution"
	KindOutbox     = "outbox"
	KindRedispatch = "redispatch"
)

// Result identifies the result of a completed execution.
type Result struct {
	Ref    string `json:"ref"`
	Digest string `json:"digest"`
	Fence  int64  `json:"fence"`

	Warning string `json:"warning,omitzero"`
}

// Failure describes why an execution failed.
type Failure struct {
	Reason      string `json:"reason"`
	Description string `json:"description"`
	Outcome     string `json:"outcome"`
	Fence       int64  `json:"fence"`
}

// Task returns the message that asks a worker to carry out the given run. etag is the execution's current ETag, which
// the worker returns in its event.
func (e Execution) Task(run int, etag ETag) message.Task {
	payload, repairedIn := e.payloadOf(run)
	return message.Task{
		ExecutionID: e.ExecutionID, Run: run, Type: e.Type, Payload: payload,
		ExecutionETag: string(etag), Deadline: e.Deadline, NotAfter: e.NotAfter, Asserted: e.Asserted,
		Orchestration: e.ParentID, NewKey: e.NewKey, IfNotFound: e.IfNotFoundRun == run, SameDownstream: e.SameDownstreamRun == run, RepairedIn: repairedIn,
	}
}

// Note is one entry of an execution's history, which is ordered oldest first.
type Note struct {
	At     time.Time `json:"at"`
	What   string    `json:"what"`        // "created", "completed", "failed", …
	By     string    `json:"by,omitzero"` // the operator who made the change; empty if an event caused it
	From   Status    `json:"from,omitzero"`
	To     Status    `json:"to,omitzero"`
	Run    int       `json:"run"`
	Fence  int64     `json:"fence,omitzero"`
	Detail string    `json:"detail,omitzero"`
}

// DisplayHistory returns a copy of the history in which no time precedes the one before
// it. The stored times come from several clocks, one of which has whole seconds.
func (e Execution) DisplayHistory() []Note {
	notes := slices.Clone(e.History)
	for i := 1; i < len(notes); i++ {
		notes[i].At = message.Latest(notes[i].At, notes[i-1].At)
	}
	return notes
}

// StartOf returns when a run was stored, or the zero time if the history does not show it.
func (e Execution) StartOf(run int) time.Time {
	for _, n := range e.History {
		if n.Run == run { // a run's first note records its start
			return n.At
		}
	}
	return time.Time{}
}

// Entry is an outbox entry: a message that must be sent. It is written in the same batch as its execution, so it
// cannot contain the ETag that this write produces. The sender gets the ETag from the write's response, or by
// reading the execution.
type Entry struct {
	ID          string `json:"id"` // "outbox:" and a suffix that is unique within the partition
	ExecutionID string `json:"executionId"`
	Kind        string `json:"kind"` // KindOutbox
	MessageID   string `json:"messageId"`
	Run         int    `json:"run"`
	Child       string `json:"part,omitzero"` // in the entry of a fan-out's parent: the child that this entry starts

	// Reservations counts how many times a relay has hidden the entry from other relays; see Store.Reserve.
	Reservations int `json:"reservations,omitzero"`

	// Notice is set on an entry that announces a final state instead of a task.
	Notice *Notice `json:"notice,omitzero"`
	// Signal is set on an outbox entry whose purpose is to write this signal to the claim, not to send a task.
	Signal *journal.Signal `json:"signal,omitzero"`
	// Stopped is set on a cancelled execution's Notice entry once all of that execution's claims record the cancel.
	Stopped bool `json:"stopped,omitzero"`
}

// OutboxEntry returns the entry for one run of an execution.
func OutboxEntry(executionID, messageID string, run int) Entry {
	// The id is not built from messageID, which may contain "/". Cosmos DB does not allow that in an item id.
	id := KindOutbox + ":" + executionID
	if run > 1 {
		id += ":" + strconv.Itoa(run)
	}
	return Entry{ID: id, ExecutionID: executionID, Kind: KindOutbox, MessageID: messageID, Run: run}
}

// MaxDelay is how far ahead an execution can be scheduled.
const MaxDelay = 366 * 24 * time.Hour

// Delay postpones a new execution until runAt, and counts its deadline and notAfter from
// then. A time that has passed changes nothing.
func (e *Execution) Delay(runAt time.Time) error {
	if runAt.After(e.CreatedAt.Add(MaxDelay)) {
		return fmt.Errorf("runAt %s is more than %d days ahead: submit the task closer to that time", runAt.Format(time.RFC3339), MaxDelay/(24*time.Hour))
	}
	if runAt.After(e.CreatedAt) {
		e.RunAt = runAt.UTC()
		e.Deadline, e.NotAfter = e.RunAt.Add(DefaultDeadline), e.RunAt.Add(TaskLifetime)
	}
	return nil
}
