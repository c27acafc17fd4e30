package claim

import (
	"time"

	"oneeffect/internal/core/journal"
)

// Request is one delivery's request for a claim. Its times are by the clock of Service Bus.
type Request struct {
	Identity
	Replay
	Handler
	Previous []Handler // the type's previous handlers, one of which may take the place of Handler
	Source   Source

	Deadlines  Deadlines // if the handler has changed, limits the wait for a worker that still has the old handler
	NotAfter   time.Time // Deadlines.NotAfter, or a later time that a workflow's wait has put in the message
	Resumes    bool      // the message continues a task that may have had an effect, or a failed run, so it never creates the claim
	Carrier    string    // identifies the message that carries the task: its original MessageId, which retries retain
	EnqueuedAt time.Time // on an existing queue: when the producer's message was enqueued
	Signals    int       // if a signal caused this message (a wake-up): the claim's SignalCount when it was sent
	WakeUp     string    // if a signal on an existing queue caused this message: the id of that wake-up

	Now           func() time.Time
	ReadFirst     bool          // read before writing; set for a redelivery, whose create would conflict
	JustReleased  bool          // this delivery may just have released the claim, which a lagging replica would show as held
	Shared        bool          // other tasks may run in this process during the attempt; see WaitAlone
	DuplicateWait time.Duration // how long to wait for another delivery of the task in this process

	Secret string // if set, becomes the Secret of a claim that has none

	Waited time.Duration // how long this delivery has waited for a busy claim; only for display
	Trace  string        // W3C traceparent of the delivery, if it is sampled
}

// Identity is the task that a message describes.
type Identity struct {
	ID           string
	TaskType     string
	Fingerprint  string
	Digits       string // distinguishes payloads whose Fingerprint is equal only because it rounds long decimals
	Origin       *Origin
	ExclusiveKey string // the hash of the key that the handler derives from the payload, or ""
	TenantTag    string // see typestate.TenantTag; "" if the tenant is not known

	Labelling Labelling // zero if the process has no handler that declares labels
}

// Replay holds the run number that a message requests, and the options that an operator chose for that run.
type Replay struct {
	Run            int
	Asserted       bool    // an operator asserts that nothing was applied
	IfNotFound     bool    // an operator allows another call if the step's lookup finds nothing
	SameDownstream bool    // an operator states that the handler's new address reaches the downstream of the call in doubt
	NewKey         bool    // an operator requests a new idempotency key
	Resubmitted    bool    // another tool resent a dead letter, so no operator has seen whether a replay is safe
	Repair         *Repair // set if the message's payload may replace the claim's; the entry to add to Claim.Repairs
	Body           []byte  // the message's body as it was received, for the comparison with Claim.NextRepair

	Replayed *Replayed // set if an operator has replayed the message on an existing queue
}

// Handler is what the requesting worker's handler declares.
type Handler struct {
	NoHandler bool // the worker has no handler for the type; the claim records that, and is not acquired
	Version   string
	Listed    bool // the handler lists its steps, so their digests prove whether it fits a claim
	Plan      journal.Plan
	KeyWindow journal.KeyWindow
	Timeout   time.Duration // the timeout of the handler's longest call
}

// Source describes the queue that a task's messages come from. It is set when a message is decoded.
type Source struct {
	// HasReconciler means that the reconciler resends a lost message, and that operators can list a waiting task.
	// Without a reconciler, dropping a message could lose its task. Also, a task whose handler has changed then waits
	// at most HandlerWait for a worker with the old handler.
	HasReconciler bool
	// HasExecution means that the task has an execution, so the orchestrator starts each run and retains each payload.
	// Without an execution, a dead letter must itself record which claim and run it belongs to.
	HasExecution bool
	Expires      bool // a task that has not started expires with its message's time to live
}

// The two sources: the orchestrator's task queue, and an existing queue or subscription.
var (
	TaskQueue     = Source{HasReconciler: true, HasExecution: true}
	ExistingQueue = Source{Expires: true}
)

// missesClaim reports whether the message continues a task whose claim is lost. current may be nil. A claim that
// no worker has acquired counts as lost too: it was recreated, for example by a signal.
func (r *Request) missesClaim(current *Claim) bool {
	return r.Resumes && (current == nil || current.Fence == 0)
}
