package journal

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// Limits of one round of a workflow.
const (
	MaxSteps    = 200       // MaxSteps limits the journal's entries, such as steps and waits. Compensations have a separate, equal limit.
	MaxValue    = 16 << 10  // bytes of one result in the claim, of one signal, or of the payload of Continue
	MaxValues   = 256 << 10 // bytes of all results in the claim; signals have a separate limit of the same size
	MaxDuration = 366 * 24 * time.Hour
	MaxName     = 48 // bytes of a stored name, in JSON
)

// Workflow is the journal of a task that chooses its steps as it runs. Such a task does not use Journal.Steps,
// and its Plan lists only the pending step. This struct is also the stored JSON format.
type Workflow struct {
	StartedAt time.Time `json:"startedAt"`        // when the round started; MaxDuration counts from here
	Entries   []Entry   `json:"entries,omitzero"` // the finished steps, waits and calls of Workflow.Patched, in order
	Wait      *Timer    `json:"wait,omitzero"`    // the pending sleep or wait for a signal, if any

	// Routes lists each distinct route that the steps have used: where a call went, and how it sent its idempotency
	// key. Entry.Route is a position in this list.
	Routes []UsedRoute `json:"routes,omitzero"`

	// Later names the steps that follow the most recently started step, if the handler declares a list of steps. It is
	// for display.
	Later []string `json:"later,omitempty"`

	// Undoing is the error of the workflow function. It is set when the first compensation
	// starts, or when TrySteps alone end as compensated (worker/W22). No other step can run from then on.
	Undoing string `json:"undoing,omitzero"`
	// UndoFinished is set once the last compensation has run. Finding a compensation for each step in Entries would not
	// prove that, because a step may have several.
	UndoFinished bool `json:"undoFinished,omitzero"`

	// Replayed is set when an operator replays the task. It is cleared once the workflow function, which runs again from
	// its start, has reached the end of the journal.
	Replayed bool `json:"replayed,omitzero"`
	// ChangedAt is when a worker first found that its workflow code requests other steps than the journal records. It
	// is cleared when a worker's code matches the journal again.
	ChangedAt time.Time `json:"changedAt,omitzero"`

	// Carrier is the original id of the message that last acquired the claim. That message, or a scheduled retry of
	// it, resumes the workflow after a wait. Any other message that arrives during the wait may therefore be dropped
	// (claim/C18).
	Carrier string `json:"carrier,omitzero"`
	// Overtook is set if the Carrier message acquired the claim although another message was expected to resume the
	// workflow. Until then, the Carrier message counted as a duplicate. If Service Bus delivered it twice, a second
	// worker may therefore have dropped it, which leaves nothing to dead-letter if the task fails. So while Overtook is
	// set, workers do not drop a failed task's other messages.
	Overtook bool `json:"overtook,omitzero"`

	// Message refers to a stored copy of the task's message. It is set if the sender of a signal has to wake the
	// workflow by sending that copy.
	Message StoredMessage `json:"message,omitzero"`

	// Changes is the number of the last change that this journal contains. claim.Lease.Stage numbers the changes as it
	// queues them, so that a repeated claim write does not apply a change twice.
	Changes int `json:"changes,omitzero"`
}

// StoredMessage refers to the stored copy of a message of an existing queue.
type StoredMessage struct {
	ID    string    `json:"id"`    // the id of the copy's item in the claims container
	Until time.Time `json:"until"` // when the copy expires
}

// Entry records a step, a wait or a call of Workflow.Patched (a patch) that a workflow has finished.
type Entry struct {
	Name   string `json:"name"`          // the name of the step, wait or patch, as StoredName returns it
	Kind   Kind   `json:"kind,omitzero"` // empty for a step that has or may have an effect
	At     int64  `json:"at"`            // when it finished, in Unix seconds
	Undoes int    `json:"of,omitzero"`   // for KindUndo: the position of the undone step's entry, from 1

	// Digest identifies the step's request, so that a worker can detect that the request has changed. It is set only if
	// the handler has a fixed list of steps or the step has children, and is empty if an operator resolved the step.
	Digest    string             `json:"digest,omitzero"`
	Ref       string             `json:"ref,omitzero"`       // the id or URL of a step's effect
	Value     string             `json:"value,omitzero"`     // the result's JSON as text, because Cosmos DB would rewrite numbers
	Large     message.LargeValue `json:"large,omitzero"`     // set instead of Value if the result does not fit into the claim
	Rejection *handler.Rejection `json:"rejection,omitzero"` // set if the downstream rejected the step permanently
	Route     int                `json:"via,omitzero"`       // how the step was called, as a position in Workflow.Routes, from 1

	// Signal is the name of the signal that a wait has consumed or ignored. It is empty if the wait has the same name.
	Signal string `json:"signal,omitzero"`
	// ConsumedBy is set if this task ignored a signal because another task consumes it. It is the id of that task's
	// claim. Duplicate messages may have started several tasks that now have the same type and business key, and only
	// one of those tasks may consume each signal.
	ConsumedBy string `json:"consumedBy,omitzero"`

	// Children is set for a step of RunChildren.
	Children Children `json:"children,omitzero"`
	// KeepsPath is set on a step that an operator resolved, if the step's value cannot change which steps follow.
	KeepsPath bool `json:"keepsPath,omitzero"`

	// Problem says why an applied step lacks its value, or why an ignored signal does not decode.
	Problem string `json:"problem,omitzero"`
	// Expects is an example that shows the shape of the step's value. It is set only if an operator has resolved the
	// step, or may have to because its value is unusable (see Problem).
	Expects Example `json:"expects,omitzero"`
}

// Kind classifies an Entry or a pending step.
type Kind string

// The kinds of entry in a workflow's journal. Only KindStep, KindRead and KindUndo are steps.
const (
	KindStep    Kind = ""
	KindRead    Kind = "read" // a step without an effect
	KindUndo    Kind = "undo" // a compensation
	KindSleep   Kind = "sleep"
	KindSignal  Kind = "signal"  // a wait that consumed a signal
	KindTimeout Kind = "timeout" // a wait for a signal that did not arrive
	// KindIgnored records a signal that did not end the wait. Either the signal could not be decoded, or another task
	// consumes it (see Entry.ConsumedBy).
	KindIgnored Kind = "ignored"
	KindPatch   Kind = "patch"
)

// Applied reports whether the entry is a step that had an effect.
func (e Entry) Applied() bool {
	return e.Kind == KindStep && e.Rejection == nil && !e.Children.leftNothing()
}

// IsStep reports whether the entry records a call, and not a wait or patch.
func (e Entry) IsStep() bool { return e.Kind == KindStep || e.Kind == KindRead || e.Kind == KindUndo }

// Result returns the result of a step's entry.
func (e Entry) Result() message.StepResult {
	if e.Value == "" {
		return message.StepResult{Ref: e.Ref, Large: e.Large}
	}
	return message.StepResult{Ref: e.Ref, Value: []byte(e.Value)}
}

// StoredName returns the name of a step or wait as the journal stores it. A short, printable name is unchanged. Any
// other is replaced by its start and a hash.
func StoredName(name string) string {
	escaped := strings.Count(name, `"`) + strings.Count(name, `\`) // JSON needs two bytes for each
	if len(name)+escaped <= MaxName && message.Line(name) == name {
		return name
	}
	return message.Clip(unescaped.Replace(name), MaxName-17) + "~" + hash(name, 8)
}

var unescaped = strings.NewReplacer(`"`, "'", `\`, "/")

// keyName returns the part of an idempotency key that identifies a step. A name that is not safe in a header or URL
// becomes "~" and a hash. That cannot collide with a safe name, which never contains "~".
func keyName(step string) string {
	if step == "" || message.CheckStep(step) == nil {
		return step
	}
	return "~" + hash(step, 11)
}

func hash(text string, bytes int) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:bytes])
}

// entries returns the workflow's entries, or nil for a fixed list of steps.
func (j *Journal) entries() []Entry {
	if j.Workflow == nil {
		return nil
	}
	return j.Workflow.Entries
}

// Edit replaces j.Workflow with a copy and returns it, so that changing it does not affect copies of the journal.
func (j *Journal) Edit() *Workflow {
	w := *j.Workflow
	w.Entries = slices.Clip(w.Entries)
	j.Workflow = &w
	return &w
}

// Begin makes step the workflow's pending step, and starts the step's key window. The current attempt may then
// make the step's call.
func (j *Journal) Begin(step Plan, now time.Time) {
	j.Idle()
	j.Workflow.UndoFinished = false // a newer version of the function may have added a compensation
	j.Plan, j.Pending = step, Pending{Unrecorded: 1, FirstCallAt: now}
}

// BeginWait records that the workflow has started the sleep or signal wait w. It clears the pending step.
func (j *Journal) BeginWait(w Timer) {
	j.Idle()
	j.Workflow.Wait = &w
}

// Append records an entry, and clears the pending step or wait. After an ignored signal, the wait stays pending.
func (j *Journal) Append(e Entry) {
	if e.Kind != KindIgnored {
		j.Idle()
	}
	w := j.Edit()
	w.Entries = append(w.Entries, e)
}

// Idle clears the pending step or wait. If the step may have been applied (see Unsettled), the caller must
// append its entry next.
func (j *Journal) Idle() {
	j.setRejected(nil) // the workflow has continued without those children
	j.CaughtUp()
	j.Workflow.Wait, j.Plan, j.Pending = nil, NoStep(), Pending{}
}

// EndFailed records that the function has returned an error, and has no compensation left to run.
func (j *Journal) EndFailed() {
	j.Idle()
	j.Workflow.UndoFinished = j.Workflow.Undoing != ""
}

// CaughtUp records that a rerun of the workflow function has repeated every entry of the journal without a
// mismatch.
func (j *Journal) CaughtUp() {
	w := j.Edit()
	w.Replayed, w.ChangedAt = false, time.Time{}
}

// Retract removes the newest entry, which must have had no effect.
func (j *Journal) Retract() {
	w := j.Edit()
	w.Entries = slices.Clip(w.Entries[:len(w.Entries)-1])
}

// MarkValue records why the workflow function cannot use the value of the journal's newest entry, and an example
// of the value that the function expects.
func (j *Journal) MarkValue(problem string, expects Example) {
	last := j.Workflow.Entries[len(j.Workflow.Entries)-1]
	last.Problem, last.Expects = problem, expects
	j.ReplaceNewest(last)
}

// ReplaceNewest replaces the journal's newest entry. No step or wait may be pending.
func (j *Journal) ReplaceNewest(e Entry) {
	j.Retract()
	j.Append(e)
}

// Unsettled reports whether an attempt before the running one may have applied the pending step.
func (j *Journal) Unsettled() bool {
	return j.earlierDoubt() || j.Pending.CallStarted || j.Pending.Accepted != nil
}

// Binding returns the pending step or wait. binding is true if the workflow function must request that same step or
// wait next (claim/C16), which is the case for:
//   - a step that may have been applied
//   - any other step, if the journal has entries and no operator is replaying the task
//   - a wait, if no operator is replaying the task
func (j *Journal) Binding() (name string, kind Kind, binding bool) {
	w := j.Workflow
	if w.Wait != nil {
		return w.Wait.Name, w.Wait.Kind, !w.Replayed
	}
	step, pending := j.PendingStep()
	return step.Name, step.Kind, pending && (j.Unsettled() || len(w.Entries) > 0 && !w.Replayed)
}

// LacksValue reports whether the newest entry is a step whose value could not be stored or read.
func (w *Workflow) LacksValue() bool {
	n := len(w.Entries)
	return n > 0 && w.Entries[n-1].IsStep() && w.Entries[n-1].Problem != ""
}

// Compensated reports whether the entry with the given index has compensations, and all of them have been applied.
func (j *Journal) Compensated(index int) bool { return j.hasUndo(index) && !j.stillUndoing(index) }

// stillUndoing reports whether a compensation of the entry with the given index is pending, or may be the next. A step's
// compensations run one after another, and a worker stores the end of one with the start of the next. Only an operator's
// resolve leaves open what follows.
func (j *Journal) stillUndoing(index int) bool {
	if step, pending := j.PendingStep(); pending {
		return step.Undoes == index+1
	}
	newest := j.Workflow.Entries[len(j.Workflow.Entries)-1]
	return newest.Undoes == index+1 && j.Resolved(newest.Name) && !j.Workflow.UndoFinished
}

// PartialUndo returns the names of the applied compensations of a step that may have more to run.
func (j *Journal) PartialUndo() (names []string) {
	for _, e := range j.entries() {
		if e.Undoes > 0 && j.stillUndoing(e.Undoes-1) {
			names = append(names, e.Name)
		}
	}
	return names
}

// hasUndo reports whether a compensation of the entry with the given index has been applied. A child that was
// cancelled half-way has no result, so no compensation of its parent counts as undoing it.
func (j *Journal) hasUndo(index int) bool {
	return slices.ContainsFunc(j.entries(), func(e Entry) bool { return e.Undoes == index+1 }) && j.Workflow.Entries[index].Children.Partial == 0
}

// UndoBegun reports whether a compensation of the entry with the given index is pending or applied.
func (j *Journal) UndoBegun(index int) bool {
	pending, _ := j.PendingStep()
	return pending.Undoes == index+1 || slices.ContainsFunc(j.entries(), func(e Entry) bool { return e.Undoes == index+1 })
}

// CompensationUnverified reports whether an operator resolved the step at the given journal index, and a worker then
// ran that step's compensation. If the operator's result was wrong, the compensation may have succeeded without
// undoing anything. It returns false if an operator resolved, and thus confirmed, the compensation too.
func (j *Journal) CompensationUnverified(index int) bool {
	return j.Resolved(j.Workflow.Entries[index].Name) &&
		slices.ContainsFunc(j.Workflow.Entries, func(e Entry) bool { return e.Undoes == index+1 && !j.Resolved(e.Name) })
}

// Undone reports whether the step with the given entry index was compensated. It is false if an operator resolved the
// step with a value that has none of the expected fields, such as {}, and a worker ran the compensation with that
// value. Such a compensation may have succeeded without undoing anything.
func (j *Journal) Undone(index int) bool { return j.undoneSoFar(index) && !j.stillUndoing(index) }

// undoneSoFar is Undone, assuming that the step has no further compensation.
func (j *Journal) undoneSoFar(index int) bool {
	step := j.Workflow.Entries[index]
	return j.hasUndo(index) && (!j.CompensationUnverified(index) || step.Large.Digest != "" || !step.Expects.Unset([]byte(step.Value)))
}

// FinalEffect is the effect of a workflow that has failed and has no compensation left to run. A TryStep cannot be
// compensated. It makes the effect partial only if nothing else was compensated, and Undoing is not set (worker/W22).
func (j *Journal) FinalEffect() string {
	if j.Rounds.HadEffect {
		return EffectPartial
	}
	effect := EffectNone
	for i, e := range j.entries() {
		switch {
		case !e.Applied() && e.Children.Compensated > 0:
			effect = EffectCompensated
		case !e.Applied():
		case e.IsTry():
			if effect == EffectNone && j.Workflow.Undoing == "" {
				effect = EffectPartial
			} else if effect == EffectNone {
				effect = EffectCompensated
			}
		case !j.undoneSoFar(i):
			return EffectPartial
		default:
			effect = EffectCompensated
		}
	}
	return effect
}

// begun reports whether a workflow has done, or may have done, anything at all.
func (j *Journal) begun() bool {
	return j.Rounds.Payload != "" || len(j.Workflow.Entries) > 0 || j.Workflow.Wait != nil || j.InDoubt() || j.Pending.Accepted != nil
}
