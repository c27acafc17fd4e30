// Package advice decides what an operator should do next about a task, on the task queue or an existing queue.
// [Situation.Advise] is that decision, and a pure function. taskctl prints a step as a command, and the dashboard
// shows it as a form, so no text here names a flag, field or button.
package advice

import (
	"cmp"

	"oneeffect/internal/core/shape"
)

// A Step is an action that an operator can take, and the condition under which it is the right one.
type Step struct {
	When Condition
	Do   Action
	Args
}

// Args are the arguments of an action, as far as the situation determines them.
type Args struct {
	Letters []string // the IDs of the dead letters to act on; empty if the task's key selects them
	Task    string   // the execution or claim to act on, if that is not the task itself; with Early, MarkDone or Restart, the message's key

	Elsewhere bool // Task is a claim of another consumer

	Early       bool   // the cancel is of a key that has no claim
	NeedsType   bool   // the operator must supply the message's type
	MessageType string // that type, or with NeedsType a suggestion; otherwise, with Early, "" means that the message has none
	Payload     string // the payload of a Restart, if the task's key determines it

	Signal   string // the signal's name
	Key      string // the idempotency key of a new signal; it identifies the wait, so a repeat signals once
	SignalID string // the stored signal that Wake is about

	Step       string // the step to check or resolve
	ResultRef  string // set if the resolve must repeat an earlier one's reference
	All        bool   // the resolve covers every remaining step
	NoLetter   bool   // the resolve is of a child, and does not act on a dead letter
	NeedsValue bool
	ForParent  bool   // the value is the result that a child's parent reads
	Example    string // an example of the JSON value, or ""

	NewKey   bool // the replay needs a new idempotency key
	Asserted bool // the cancel asserts that a child's last call was not applied
	Run      int  // the run that an assertion is about
	TooEarly bool // the assertion is rejected for now, and Fact has until when

	SameDownstream bool // the replay repeats the call at the handler's new host or path

	ForgetSignals bool // the task starts over without the signals that it has received, which the operator must accept
	OutOfOrder    bool // the task may run after later ones with its ordered key, which the operator must accept

	Fact string // a detail of the condition, for people
}

// A Condition is when a step applies. The situation shows some conditions. The operator must judge those that start
// with "if", "after" or "once".
type Condition string

// Optional marks an action that is possible, although nothing shows that it is needed.
const Optional Condition = ""

// The conditions of a task that has not failed.
const (
	AwaitsSignal Condition = "it waits for a signal"
	NotWoken     Condition = "its signal is stored, but no worker has continued the workflow"
	Paused       Condition = "once the reason for the pause is gone"
	BreakerOpen  Condition = "the workers are holding back its type until the downstream recovers"
	TenantsHeld  Condition = "the workers are holding back tenants of its type, which their log names; if its tenant gets 401, renew that credential first"
	Deferred     Condition = "its retry is due, but an outage or a backlog can defer its message by up to 25 minutes at a time"
	NoHandler    Condition = "the last worker that received it lacked the handler that it needs"
	Overdue      Condition = "it is overdue, and its message seems to be lost"
	NotReceived  Condition = "a message with this key may still be waiting in the queue; only if it must not run, block the key for 387 days, which cannot be undone"
	NotUndone    Condition = "a cancel undoes nothing; if the task's effect must not remain"
)

// The conditions of a failure.
const (
	ChildFailed        Condition = "one of its tasks has failed"
	InDoubt            Condition = "the last call may have succeeded"
	Inherited          Condition = "no worker has a record of it, and the queue's previous consumer may have applied it"
	IsResend           Condition = "if it is a resend of an earlier task with its key"
	NoResend           Condition = "only after you have checked that it is no resend"
	NoResendAndChanged Condition = "only after you have checked that it is no resend, and if the worker has changed"
	EffectFound        Condition = "if it is there"
	EffectMissing      Condition = "if it is not"
	HasLookup          Condition = "or, once the step's lookup finds an effect that you know, to let it decide"
	CauseFixed         Condition = "once the cause is fixed"
	WorkerChanged      Condition = "only if the worker has changed"
	MissingAndChanged  Condition = "if it is not, and only if the worker has changed"
	HandlerRestored    Condition = "once every worker has the previous handler"
	OnlyRenamed        Condition = "only if the repeat that its failure describes reaches the same system"
	PayloadWrong       Condition = "if the payload is wrong"
	RepairLost         Condition = "its repair has not started, and its message seems to be lost"
	ValueWrong         Condition = "if the value that an operator supplied is wrong"
	ValueMissing       Condition = "if you know the result of the failed step"
	StepDone           Condition = "after you have done the failed step yourself"
	AllDone            Condition = "after you have done every remaining step yourself"
	StepUndone         Condition = "after you have undone the step yourself"
	CannotSend         Condition = "the task cannot run again yet"
)

// The conditions for ending a task.
const (
	NotWanted      Condition = "if it should not run, or before you finish it by hand"
	MustNotRun     Condition = "if it should not run within the next 387 days"
	FinishByHand   Condition = "before you finish it by hand, which is safe only if the key then counts as marked"
	NoLongerWanted Condition = "only to stop it for good" // describes an Optional cancel
	GivenUp        Condition = "if you give it up"
	NoMoreRuns     Condition = "it cannot run again; if you finish it by hand or give it up"
	UndoneByHand   Condition = "after you have undone the applied steps yourself"
	UndoChecked    Condition = "after you have checked that the step is undone"
	Abandoned      Condition = "only to abandon its remaining compensations, so that their steps stay applied and are never undone"
	NothingLeft    Condition = "this dead letter has nothing left to run"
)

// The conditions of a task's messages on an existing queue.
const (
	RunQueued       Condition = "an operator has already continued it, so its next run is queued, and it reads FAILED until a worker starts that"
	MayBeQueued     Condition = "it has no dead letter, but another tool may have queued a replay"
	LetterLost      Condition = "its latest failure has no dead letter; first recreate that, which makes no call, and then replay or resolve the task"
	LettersUnread   Condition = "its dead letters could not be read, and may include a corrected message"
	Discarded       Condition = "its message was discarded, but it can still run; if you need it"
	LetterDiscarded Condition = "its dead letter was discarded, but it can still run; if you need it, first recreate the dead letter, which makes no call, and then replay or resolve it"
	Returned        Condition = "its replay was dead-lettered before it could start"
	Outdated        Condition = "the task has continued without this dead letter"
	Conflicts       Condition = "several messages have this key and another payload, and the newest follows"
	Conflict        Condition = "a message with this key and another payload may be a correction or outdated"
	Corrects        Condition = "if it corrects the task"
	Replaced        Condition = "after that, for the payloads that it replaces"
	NoCorrection    Condition = "if it does not correct the task"
	CannotCorrect   Condition = "it cannot replace the task's payload; if you no longer need it"
	KeepsPayload    Condition = "if you keep the payload that failed"
)

// An Action is what an operator does. Its value describes it to people.
type Action string

// The actions that taskctl and the dashboard perform.
const (
	Signal  Action = "send the signal"
	Wake    Action = "wake the workflow, without a second signal"
	Resume  Action = "resume the type"
	Replay  Action = "replay it"
	Assert  Action = "replay it, asserting that nothing was applied"
	Repair  Action = "repair it"
	Resolve Action = "resolve it"
	Cancel  Action = "cancel the task"
	Discard Action = "discard the dead letter"
	Show    Action = "look at it"
	List    Action = "list them"
)

// The actions that an operator performs elsewhere.
const (
	Wait           Action = "wait"
	Check          Action = "look for its effect in the downstream"
	Undo           Action = "undo it in the downstream"
	MarkDone       Action = "record its key as done elsewhere with taskctl mark-done, then discard any dead letter"
	LookUp         Action = "replay it with taskctl dead-letters replay --if-not-found"
	Deploy         Action = "deploy that handler, unless the workers have it by now; the task is tried again by itself, normally within 5 minutes, and can be replayed only once it is a dead letter"
	Reconfigure    Action = "replays must go to a queue that its workers read; for a subscription, restart them with -retry-queue QUEUE"
	Resend         Action = "send the message again with the same type and payload"
	ResendRepaired Action = "send the message again with the same type and the repaired payload"
	ReadOn         Action = "take one of the following steps"
)

// Describe returns the step as a clause. how, such as a command, replaces the description of the action unless it is "".
func (s Step) Describe(how string) string {
	text := string(s.When)
	if s.Fact != "" {
		text += " (" + s.Fact + ")"
	}
	// Show placeholders instead of the example, because an operator might copy its zero values.
	if s.Example != "" {
		text += " (the value is like " + shape.Example{JSON: s.Example}.Template() + ")"
	}
	return text + ": " + cmp.Or(how, string(s.Do))
}
