package execution

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/message"

	"github.com/go-json-experiment/json/jsontext"
)

// MaxChildren bounds an orchestration: one batch creates it, with an outbox entry for
// each part, and a batch takes a hundred operations.
const MaxChildren = 90

// GroupSize is the number of children whose results share a document. With MaxParts, the
// parent, its payloads, its outbox entries and eight further groups fill one batch.
const GroupSize = 10

// maxOrchestrationID leaves room for what a part's id adds.
const maxOrchestrationID = message.MaxExecutionID - len(":89")

// Child is one task of an orchestration: an execution of its own, and what is known
// of its end here. The join counts parts that have ended; nothing is ever counted
// down.
type Child struct {
	ExecutionID string         `json:"executionId"`
	Type        string         `json:"type"`
	Payload     jsontext.Value `json:"payload"`
	Request     string         `json:"request"` // fingerprint of type and payload
	Status      Status         `json:"status"`
	Run         int            `json:"run"` // that ended so
	Ref         string         `json:"resultRef,omitzero"`
	Digest      string         `json:"resultDigest,omitzero"`
	Reason      string         `json:"reason,omitzero"`
}

// Unreported reports whether the parent has recorded nothing of the child since its creation.
func (p Child) Unreported() bool { return p.Status == Running && p.Run == 1 }

// NewOrchestration is an execution that is made of others (fan-out), and the outbox
// entries of its parts. It carries no task and no ticket of its own.
func NewOrchestration(id string, parts []Child, request string, now time.Time) (Execution, []Entry, error) {
	if len(parts) == 0 || len(parts) > MaxChildren {
		return Execution{}, nil, fmt.Errorf("%d tasks: a fan-out must have 1 to %d", len(parts), MaxChildren)
	}
	if len(id) > maxOrchestrationID {
		return Execution{}, nil, fmt.Errorf("executionId has %d characters: use at most %d for a fan-out", len(id), maxOrchestrationID)
	}
	e := New(id, TypeOrchestration, jsontext.Value("{}"), request, now)
	entries := make([]Entry, len(parts))
	for i, p := range parts {
		child := id + ":" + strconv.Itoa(i)
		e.Tasks = append(e.Tasks, Child{ExecutionID: child, Type: p.Type, Payload: p.Payload, Request: p.Request, Status: Running, Run: 1})
		entries[i] = ChildEntry(id, child)
	}
	return e, entries, nil
}

// ChildEntry is the outbox entry of a part that has not begun.
func ChildEntry(orchestration, part string) Entry {
	return Entry{
		ID: KindOutbox + ":" + part, ExecutionID: orchestration, Kind: KindOutbox,
		MessageID: message.TaskMessageID(part, 1), Run: 1, Child: part,
	}
}

// TypeOrchestration is the type of an execution that is made of others. No task
// type of a handler can be called so.
const TypeOrchestration = "+orchestration"

// Begin is the execution of one part.
func (e Execution) Begin(child string, now time.Time) (Execution, error) {
	for _, p := range e.Tasks {
		if p.ExecutionID == child {
			begun := New(child, p.Type, p.Payload, p.Request, now)
			begun.Orchestration, begun.TraceParent = e.ExecutionID, e.TraceParent
			begun.Deadline, begun.NotAfter, begun.RunAt = e.Deadline, e.NotAfter, e.RunAt
			return begun, nil
		}
	}
	return Execution{}, fmt.Errorf("%w: %s is not a child of %s", message.ErrRefused, child, e.ExecutionID)
}

// AsChild returns what a parent records of this child. It reports false during the first
// run, which the parent knows of from its creation.
func (e Execution) AsChild() (Child, bool) {
	p := Child{ExecutionID: e.ExecutionID, Type: e.Type, Status: e.Status, Run: e.Run}
	switch {
	case e.Status == Completed && e.Result != nil:
		p.Ref, p.Digest = e.Result.Ref, e.Result.Digest
	case e.Status == Failed && e.Failure != nil:
		p.Reason = e.Failure.Reason
	case e.Status == Cancelled:
		p.Reason = "Cancelled"
	case e.Status == Running && e.Run > 1:
	default:
		return Child{}, false
	}
	return p, true
}

// Joined is a child's new state, and its index in the parent.
type Joined struct {
	Index int
	Part  Child
}

// ChildFailed is the reason of an orchestration with a part that failed.
const ChildFailed = "PartFailed"

// errNotAPart: the end of an execution came to an orchestration that does not list it.
var errNotAPart = errors.New("it is not a child of this execution")

// Unseen is the join of a part whose orchestration nobody has looked at: to be
// written on the condition that the part stands there, and as running. The place is
// told by the part's id; ok is false for an id that tells none.
func Unseen(orchestration string, ended Child, now time.Time) (j Joined, n Note, ok bool) {
	place, ok := strings.CutPrefix(ended.ExecutionID, orchestration+":")
	i, err := strconv.Atoi(place)
	if !ok || err != nil || i < 0 || i >= MaxChildren || strconv.Itoa(i) != place {
		return Joined{}, Note{}, false
	}
	return Joined{i, ended}, noteOf(ended, now), true
}

func noteOf(ended Child, now time.Time) Note {
	return Note{At: now, What: "part " + strings.ToLower(string(ended.Status)), Run: ended.Run, Detail: ended.ExecutionID}
}

// Join decides how a child's new state changes its parent (E9). A state that is already
// recorded, or older than the recorded one, only concludes the parent.
func Join(parent Execution, child Child, now time.Time) (Change, Decision, error) {
	i := slices.IndexFunc(parent.Tasks, func(p Child) bool { return p.ExecutionID == child.ExecutionID })
	if i < 0 {
		return Change{}, Contradiction, fmt.Errorf("join %s into %s: %w", child.ExecutionID, parent.ExecutionID, errNotAPart)
	}
	old := parent.Tasks[i]
	child.Type, child.Payload, child.Request = old.Type, old.Payload, old.Request
	switch {
	case old.Status == Completed && child.Status == Completed && old.Digest != child.Digest:
		return Change{}, Contradiction, fmt.Errorf("join %s into %s: the child already completed with a different result", child.ExecutionID, parent.ExecutionID)
	case !child.supersedes(old):
		change, d := Conclude(parent, now)
		return change, d, nil
	}
	joined := parent
	joined.Tasks = slices.Clone(parent.Tasks)
	joined.Tasks[i] = child
	change, d := Conclude(joined, now)
	if d == NoOp {
		change, d = Change{From: parent.Status, Status: parent.Status, EndedAt: parent.EndedAt}, Record
		if _, failed := sum(joined.Tasks); parent.Status == Failed {
			change.Failure = childrenFailed(failed)
		}
	}
	change.Joined = &Joined{i, child}
	if n := noteOf(child, now); change.Note != (Note{}) {
		n.From, n.To = change.Note.From, change.Note.To
		change.Note = n
	} else if len(parent.History) < maxNotes+MaxChildren {
		change.Note = n // all parts have room, whatever else was noted
	}
	return change, d, nil
}

// supersedes reports whether p is a later state of the child than old.
func (p Child) supersedes(old Child) bool {
	switch {
	case old.Status == Completed:
		return false
	case p.Status == Completed:
		return true
	case p.Run != old.Run:
		return p.Run > old.Run
	}
	return old.Status == Running && p.Status != Running
}

// Conclude gives a parent the status that its children imply (E9): RUNNING while one
// runs, then COMPLETED if all are, and otherwise FAILED. A FAILED parent runs again under
// its next run number. A cancelled parent never changes.
func Conclude(parent Execution, now time.Time) (Change, Decision) {
	status, failed := sum(parent.Tasks)
	if len(parent.Tasks) == 0 || parent.Status == Cancelled || status == parent.Status {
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
		change.Result = &Result{Ref: "/v1/executions/" + parent.ExecutionID, Digest: digestOf(parent.Tasks)}
	default:
		change.Failure = childrenFailed(failed)
	}
	if parent.Run > MaxRuns { // the history has a limit, but the status must still follow
		change.Note = Note{}
	}
	return change, Transition
}

func childrenFailed(ids []string) *Failure {
	return &Failure{Reason: ChildFailed, Description: "failed: " + strings.Join(ids, ", "), Outcome: "partial"}
}

// sum is the state of an orchestration with these parts, and which have failed.
func sum(parts []Child) (Status, []string) {
	var failed []string
	for _, p := range parts {
		switch p.Status {
		case Running:
			return Running, nil
		case Completed:
		default:
			failed = append(failed, p.ExecutionID)
		}
	}
	if len(failed) > 0 {
		return Failed, failed
	}
	return Completed, nil
}

// digestOf is the digest of an orchestration's result: of its parts' digests, in order.
func digestOf(parts []Child) string {
	h := sha256.New()
	for _, p := range parts {
		fmt.Fprintf(h, "%s %s\n", p.ExecutionID, p.Digest)
	}
	return "sha256:" + hex.EncodeToString(h.Sum(nil))
}
