package oneeffect

import (
	"context"
	"encoding/json"
	"time"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/workersvc"
)

// Status is the state of a task, as taskctl list shows it.
type Status string

// The values of [TaskInfo.Status].
const (
	StatusRunning   Status = "RUNNING" // includes a task that waits
	StatusCompleted Status = "COMPLETED"
	StatusFailed    Status = "FAILED" // an operator can still replay or resolve it
	StatusCancelled Status = "CANCELLED"
)

// Effect is what a task is known to have done to its downstreams.
type Effect string

// The values of [TaskInfo.Effect].
const (
	EffectNone        Effect = "none"
	EffectPartial     Effect = "partial" // the finished steps were applied, and no other
	EffectUnknown     Effect = "unknown" // a call may have been applied
	EffectApplied     Effect = "applied" // the task has completed
	EffectCompensated Effect = "compensated"
)

// TaskInfo is the state of a task of an existing queue.
type TaskInfo struct {
	ID     string            // the id of the task's claim, as in logs and taskctl
	Ref    Ref               // addresses the task, unless its key exceeds 1,024 bytes; zero if it is erased
	Type   string            // the name of the handler; empty until the task's message has arrived
	Labels map[string]string // see [WithLabels]
	// UpdatedAt is the time of the last write to the task's claim, in whole seconds by the clock of Cosmos DB.
	UpdatedAt time.Time

	Status Status
	// Effect is empty if only a signal, a cancel or taskctl mark-done has created the task's claim.
	Effect Effect
	// Result is the result of a completed task. It is nil if it was erased, or exceeds 64 KiB.
	Result json.RawMessage
	// AppliedSteps names the steps that were applied and not compensated, in order. For a workflow, it covers the
	// current round, and includes each [TryStep] whatever it returned. An erase empties it.
	AppliedSteps []string
	// Progress is the newest stored value of [Task.SetProgress] or [Workflow.SetProgress], or nil.
	Progress json.RawMessage

	Waiting  *TaskWait    // nil unless a running task waits, or a failed task's replay is queued
	Failure  *TaskFailure // nil unless the task has failed, or had failed when it was cancelled
	Warnings []string     // for people, such as a signal that the workflow never read, or a child's successor

	Erased        bool // see [Worker.Erase]; also set if Expired is
	Expired       bool // [Config.Keep] has passed, so only the status and the effect remain
	DoneElsewhere bool // taskctl mark-done has recorded that another consumer did the task; Status is StatusCancelled
}

// TaskWait describes what a task waits for.
type TaskWait struct {
	// Reason is a code such as "signal", "sleeping", "children", "retrying", "polling" or "replay". It is "queued" until a
	// worker receives a started task, "message" if a signal has arrived before the task's message, and "exclusive" if
	// the task waits for the key of [WithExclusive].
	Reason      string
	Description string    // for people
	Signals     []string  // the names of the signals that end the wait
	Until       time.Time // when the wait times out or the next attempt is due; may be zero

	// Holder is the task that has the exclusive key, to be passed to [Worker.Get]. Unlike the other fields, it may lag behind
	// the newest write. It is zero if the key has just become free, or if its holder is erased or belongs to another
	// consumer. Description has the holder's claim id.
	Holder Ref
}

// TaskFailure describes why a task has failed.
type TaskFailure struct {
	Reason      string // the dead-letter reason, such as "DownstreamRejected" or "OutcomeUnknown"
	Description string // for people; it may quote the downstream's response
}

// Get returns the state of a task of the worker's existing queue, for example to show a customer that their order waits
// for an approval. For the orchestrator's tasks, use package client.
//
// The error wraps [ErrTaskNotFound] if the task has no claim: the key or message type is unknown, the producer's
// message is still queued, or the claim was lost or forgotten ([Config.Forget]). Do not conclude that the task has not
// run, or never will. If you then charge the order by hand, the customer may pay twice.
//
// After [Config.Keep], a completed or cancelled task has [TaskInfo.Expired] set, and no result, labels or key.
//
// Nor does [EffectNone] prove that a rejected child's work is still to do. A replay of its parent may have run it again
// as a new task, its successor. [TaskInfo.Warnings] reports that this is possible, and names a known successor: read
// that task too.
//
// Get sees every earlier write of any process, because it reads from the primary replica of Cosmos DB. It runs no query
// and opens no Service Bus connection. It also works on a Worker that is not running or has no handlers; see
// [Worker.Connect].
func (w *Worker) Get(ctx context.Context, task Ref) (TaskInfo, error) {
	var info TaskInfo
	err := w.tasks().Use(ctx, workersvc.Read, func(source *queues.Source) error {
		t, err := source.Find(ctx, task.address(), tasks.Alone)
		if err == nil {
			info = infoOf(t)
		}
		return err
	})
	return info, err
}

func infoOf(t tasks.Task) TaskInfo {
	info := TaskInfo{
		ID: t.ID, Type: t.Type, Labels: t.Labels, UpdatedAt: t.Stored.UpdatedAt, Status: Status(t.Status), Effect: Effect(t.Effect),
		Result: json.RawMessage(t.StoredValue()), AppliedSteps: t.AppliedSteps(), Progress: json.RawMessage(t.Progress), Warnings: t.StoredWarnings(),
		Erased: t.Erasure != nil, Expired: t.Expired, DoneElsewhere: t.DoneElsewhere,
	}
	if t.Erasure == nil {
		info.Ref = Ref{Key: t.Key, MessageType: t.MessageType}
	}
	if f := t.ReportedFailure(); f != nil {
		info.Failure = &TaskFailure{Reason: f.Reason, Description: f.Description}
	}
	if w := t.StoredWait(); w != nil {
		info.Waiting = &TaskWait{Reason: w.Reason, Description: w.Description, Until: w.Until, Signals: t.StoredSignals()}
		if h := t.Family.Holder; h != nil && h.Consumer == "" && h.Key != "" {
			info.Waiting.Holder = Ref{Key: h.Key, MessageType: h.MessageType}
		}
	}
	return info
}
