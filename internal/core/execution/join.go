package execution

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/message"
)

// MaxChildren is the most child executions that one parent can have. One transactional batch creates the parent
// and an outbox entry for each child, and a batch has at most 100 operations.
const MaxChildren = 90

// GroupSize is the number of children whose results are stored in one document. The first group is stored in the parent
// itself. With this size, the largest fan-out fits in one transactional batch of 100 operations: the parent, one
// document for its payloads, 90 outbox entries, and the other eight groups.
const GroupSize = 10

// maxParentID is the maximum length of a parent execution's ID. It leaves room for a child's suffix, such as ":89".
const maxParentID = message.MaxExecutionID - len(":89")

// Child is a parent's record of one child execution. The parent's status is derived from
// these records. There is no counter that a duplicate could decrement twice.
type Child struct {
	ExecutionID string         `json:"executionId"`
	Type        string         `json:"type"`
	Payload     jsontext.Value `json:"payload"`
	Request     string         `json:"request"` // fingerprint of type and payload
	Status      Status         `json:"status"`
	Run         int            `json:"run"` // the run that Status describes
	Ref         string         `json:"resultRef,omitzero"`
	Digest      string         `json:"resultDigest,omitzero"`
	Reason      string         `json:"reason,omitzero"`
}

// Unreported reports whether the parent has recorded nothing of the child since its creation.
func (c Child) Unreported() bool { return c.Status == Running && c.Run == 1 }

// NewParent returns the parent of a fan-out and its children's outbox entries. A
// parent has no task of its own.
func NewParent(id string, children []Child, request string, now time.Time) (Execution, []Entry, error) {
	if len(children) == 0 || len(children) > MaxChildren {
		return Execution{}, nil, fmt.Errorf("%d tasks: a fan-out must have 1 to %d", len(children), MaxChildren)
	}
	if len(id) > maxParentID {
		return Execution{}, nil, fmt.Errorf("executionId has %d characters: use at most %d for a fan-out", len(id), maxParentID)
	}
	e := New(id, TypeOrchestration, jsontext.Value("{}"), request, now)
	entries := make([]Entry, len(children))
	for i, c := range children {
		child := id + ":" + strconv.Itoa(i)
		e.Children = append(e.Children, Child{ExecutionID: child, Type: c.Type, Payload: c.Payload, Request: c.Request, Status: Running, Run: 1})
		entries[i] = ChildEntry(id, child)
	}
	return e, entries, nil
}

// ChildEntry returns the outbox entry that starts a child.
func ChildEntry(parentID, child string) Entry {
	return Entry{
		ID: KindOutbox + ":" + child, ExecutionID: parentID, Kind: KindOutbox,
		MessageID: message.TaskMessageID(child, 1), Run: 1, Child: child,
	}
}

// TypeOrchestration is the type of a parent execution. It is not a valid task type.
const TypeOrchestration = "+orchestration"

// NewChild returns the execution of one of e's children. The child has e's creation time, even if it is stored later.
func (e Execution) NewChild(child string) (Execution, error) {
	for _, c := range e.Children {
		if c.ExecutionID == child {
			created := New(child, c.Type, c.Payload, c.Request, e.CreatedAt)
			created.ParentID, created.TraceParent, created.Key = e.ExecutionID, e.TraceParent, e.Key
			created.KeyFromValues = e.KeyFromValues
			created.Deadline, created.NotAfter, created.RunAt = e.Deadline, e.NotAfter, e.RunAt
			return created, nil
		}
	}
	return Execution{}, fmt.Errorf("%w: %s is not a child of %s", message.ErrRefused, child, e.ExecutionID)
}

// AsChild returns the Child record that e's parent should store for e. The second result is false if there is nothing
// new to store: the parent lists each child as RUNNING in run 1 from the start.
func (e Execution) AsChild() (Child, bool) {
	c := Child{ExecutionID: e.ExecutionID, Type: e.Type, Status: e.Status, Run: e.Run}
	switch {
	case e.Status == Completed && e.Result != nil:
		c.Ref, c.Digest = e.Result.Ref, e.Result.Digest
	case e.Status == Failed && e.Failure != nil:
		c.Reason = e.Failure.Reason
	case e.Status == Cancelled:
		c.Reason = "Cancelled"
	case e.Status == Running && e.Run > 1:
	default:
		return Child{}, false
	}
	return c, true
}

// Joined is a child's new state, and its index in the parent.
type Joined struct {
	Index int
	Child Child
}

// ChildFailed is the failure reason of a parent with a failed child.
const ChildFailed = "PartFailed"

var errNotAChild = errors.New("it is not a child of this execution")

// FirstJoin prepares the write that records a child's state in its parent, without reading the parent. The store must
// apply it only if the parent has that child as RUNNING. j.Index comes from the child's ID, such as 3 from "parent:3",
// and ok is false if the ID has no such suffix.
func FirstJoin(parentID string, child Child, now time.Time) (j Joined, n Note, ok bool) {
	index, ok := strings.CutPrefix(child.ExecutionID, parentID+":")
	i, err := strconv.Atoi(index)
	if !ok || err != nil || i < 0 || i >= MaxChildren || strconv.Itoa(i) != index {
		return Joined{}, Note{}, false
	}
	return Joined{i, child}, noteOf(child, now), true
}

func noteOf(child Child, now time.Time) Note {
	return Note{At: now, What: "part " + strings.ToLower(string(child.Status)), Run: child.Run, Detail: child.ExecutionID}
}

// Join decides how a child's new state changes its parent (E9). If the parent already has that state or a newer
// one, Join only brings the parent's own status up to date; see Conclude.
func Join(parent Execution, child Child, now time.Time) (Change, Decision, error) {
	i := slices.IndexFunc(parent.Children, func(c Child) bool { return c.ExecutionID == child.ExecutionID })
	if i < 0 {
		return Change{}, Contradiction, fmt.Errorf("join %s into %s: %w", child.ExecutionID, parent.ExecutionID, errNotAChild)
	}
	old := parent.Children[i]
	child.Type, child.Payload, child.Request = old.Type, old.Payload, old.Request
	switch {
	case old.Status == Completed && child.Status == Completed && old.Digest != child.Digest:
		return Change{}, Contradiction, fmt.Errorf("join %s into %s: the child already completed with a different result", child.ExecutionID, parent.ExecutionID)
	case !child.supersedes(old):
		change, d := Conclude(parent, now)
		return change, d, nil
	}
	joined := parent
	joined.Children = slices.Clone(parent.Children)
	joined.Children[i] = child
	change, d := Conclude(joined, now)
	if d == NoOp {
		change, d = Change{From: parent.Status, Status: parent.Status, EndedAt: parent.EndedAt}, Record
		if _, failed := statusOf(joined.Children); parent.Status == Failed {
			change.Failure = childrenFailed(failed)
		}
	}
	change.Joined = &Joined{i, child}
	if n := noteOf(child, now); change.Note != (Note{}) {
		n.From, n.To = change.Note.From, change.Note.To
		change.Note = n
	} else if len(parent.History) < maxNotes+MaxChildren {
		// A parent's history may exceed maxNotes, so that there is room for a note about every child.
		change.Note = n
	}
	return change, d, nil
}

// supersedes reports whether c is a later state of the child than old.
func (c Child) supersedes(old Child) bool {
	switch {
	case old.Status == Completed:
		return false
	case c.Status == Completed:
		return true
	case c.Run != old.Run:
		return c.Run > old.Run
	}
	return old.Status == Running && c.Status != Running
}

// Conclude derives a fan-out parent's status from its children (execution/E9): RUNNING while any child runs, then
// COMPLETED if all have completed, and otherwise FAILED. A FAILED parent that becomes RUNNING again gets its next
// run number. A cancelled parent never changes.
func Conclude(parent Execution, now time.Time) (Change, Decision) {
	status, failed := statusOf(parent.Children)
	if len(parent.Children) == 0 || parent.Status == Cancelled || status == parent.Status {
		return Change{}, NoOp
	}
	change := Change{
		From: parent.Status, FromRun: parent.Run, Status: status, EndedAt: now,
		Note: Note{At: now, What: strings.ToLower(string(status)), From: parent.Status, To: status, Run: parent.Run},
	}
	switch status {
	case Running:
		change.EndedAt, change.Reopened = time.Time{}, &Reopened{Run: parent.Run + 1}
		change.Note.Run++
	case Completed:
		change.Result = &Result{Ref: "/v1/executions/" + parent.ExecutionID, Digest: digestOf(parent.Children)}
	default:
		change.Failure = childrenFailed(failed)
	}
	if parent.Run > MaxRuns { // stop growing the history, but still change the status
		change.Note = Note{}
	}
	return change, Transition
}

func childrenFailed(ids []string) *Failure {
	return &Failure{Reason: ChildFailed, Description: "failed: " + strings.Join(ids, ", "), Outcome: "partial"}
}

// statusOf returns the status that the children imply, and the IDs of those that failed
// or were cancelled.
func statusOf(children []Child) (Status, []string) {
	var failed []string
	for _, c := range children {
		switch c.Status {
		case Running:
			return Running, nil
		case Completed:
		default:
			failed = append(failed, c.ExecutionID)
		}
	}
	if len(failed) > 0 {
		return Failed, failed
	}
	return Completed, nil
}

// digestOf returns a parent's result digest: the hash of its children's digests, in
// order.
func digestOf(children []Child) string {
	h := sha256.New()
	for _, c := range children {
		fmt.Fprintf(h, "%s %s\n", c.ExecutionID, c.Digest)
	}
	return "sha256:" + hex.EncodeToString(h.Sum(nil))
}
