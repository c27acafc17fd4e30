package tasks

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

// CancelRequest is an operator's request to stop a task for good.
type CancelRequest struct {
	Reason string
	Early  bool   // also cancel a key that has no claim, so that its message is dropped when it arrives
	OnWait func() // if set, it is called when the cancel starts to wait for a worker that holds a claim
	// Assertion, if set, gives up a child whose last call has an unknown outcome.
	Assertion *Assertion

	IfVersion string // the ETag that an execution must have, or "*" for any; by default, the one that it has when it is read
}

// Assertion states that a child's last call was not applied.
type Assertion = claim.Assertion

// Cancellation describes a cancelled task. An execution's has only Task.
type Cancellation struct {
	Task Task
	// OtherTypes are the source's other message types, if a person has named none. Their messages with this key still run.
	// After an error it is set too, with the key and message type of Task.
	OtherTypes []string
	Duplicates []string // the ids of other claims with the same key and message type, which were cancelled too
	Repeated   bool     // the task was already cancelled
	Removed    []string // the IDs of the dead letters that were removed
	Leftover   error    // why dead letters may remain; a repeated cancel removes them
	Unsearched bool     // the task had not failed, so not all dead letters were searched; one that remains cannot run

	Children []claim.Claim // the children of its pending step, and theirs; each is cancelled or had completed

	Warning string   // set if the message type may be wrong, or the key may also be the name of children
	Warned  []string // those of Cautions that the source has passed on as warnings before it began
	// MayApplyUntil is set if the outcome of a call is unknown. Until then, the downstream may still apply that call.
	MayApplyUntil time.Time
	// KeyFreeAt is set if the task still keeps its exclusive key. Its waiters start at that time.
	KeyFreeAt time.Time
}

// stillApplied returns the steps that were applied and not undone. They stay applied, because no compensation runs after
// a cancel. For a workflow, it covers the current round.
func stillApplied(c *claim.Claim) []string {
	if c.Workflow == nil {
		return slices.Sorted(maps.Keys(c.Steps))
	}
	return Task{Stored: &claim.Stored{Claim: *c}}.AppliedSteps()
}

// ChildEffects counts Children by their effect. A child with open children of its own counts through those, and by
// the steps that it had applied before.
func (c Cancellation) ChildEffects() Counts {
	effects, missing := Counts{}, map[string]int{}
	for _, task := range append([]claim.Claim{c.Task.Stored.Claim}, c.Children...) { // a parent precedes its children
		if task.Children.Created {
			missing[task.ID] = task.Children.Open
		}
		switch {
		case task.ID == c.Task.Stored.Claim.ID:
			continue
		case task.Children.Open == 0:
			effects[task.Effect()]++
		case task.Rounds.HadEffect || stillApplied(&task) != nil:
			effects[journal.EffectPartial]++
		}
		missing[task.Parent.ID]--
	}
	for _, n := range missing {
		if n > 0 {
			effects[journal.EffectUnknown] += n
		}
	}
	return effects
}

// Cautions returns what an operator must know before they do the task's work in another way, one fact per element.
func (c Cancellation) Cautions(now time.Time) (facts []string) {
	if c.Task.Stored == nil {
		return nil
	}
	task := &c.Task.Stored.Claim
	if c.Task.Effect == "" {
		facts = append(facts, "the task had no claim, so its message has not run, or ran under a claim that was lost or forgotten")
	}
	if c.Warning != "" {
		facts = append(facts, c.Warning)
	}
	if steps := stillApplied(task); len(steps) > 0 {
		facts = append(facts, fmt.Sprintf("the steps %q stay applied, and their remaining compensations will never run", steps))
	}
	if done := task.PartialUndo(); len(done) > 0 {
		facts = append(facts, fmt.Sprintf("the compensations %q have run, so do not repeat them when you undo the rest of their step", done))
	}
	if task.Parent != nil && !c.Repeated {
		facts = append(facts, "a parent that waits for this child gets an error, and may undo its other work")
	}
	if task.Rounds.HadEffect {
		facts = append(facts, "the steps of earlier rounds stay applied")
	}
	if !c.KeyFreeAt.IsZero() {
		facts = append(facts, "the task keeps its exclusive key until "+c.KeyFreeAt.Format(time.RFC3339)+
			", and the tasks that wait for that key then start: pause their types until you have checked the downstream and corrected it")
	}
	var halfChanged HalfChanged
	for i := range c.Children {
		halfChanged = halfChanged.With(&c.Children[i])
	}
	facts = append(facts, halfChanged.Warnings()...)
	if c.Task.Effect != journal.EffectUnknown {
		return facts
	}
	call, effects := "a call", c.ChildEffects()
	if step, _ := task.PendingStep(); task.Children.Open > 0 {
		facts = append(facts, fmt.Sprintf("the children of step %q are stopped, and nothing undoes their effects: %v", step.Name, effects))
		if call = "a child's call"; effects[journal.EffectUnknown] == 0 {
			return facts
		}
	} else if step.Kind == journal.KindUndo {
		call = fmt.Sprintf("the call of compensation %q", step.Name)
	} else if step.Name != "" {
		call = fmt.Sprintf("the call of step %q", step.Name)
	}
	switch {
	case hasOperation(*task) || slices.ContainsFunc(c.Children, hasOperation):
		return append(facts, "the downstream has accepted "+call+", and may still apply it: check the downstream once that operation has ended")
	case c.MayApplyUntil.After(now):
		return append(facts, call+" may have been applied, or may still be until "+c.MayApplyUntil.UTC().Format(time.RFC3339)+": check the downstream after that time")
	}
	return append(facts, call+" may have been applied: check the downstream")
}

// hasOperation reports whether the downstream has accepted an operation of the task that has not ended.
func hasOperation(c claim.Claim) bool { return c.Pending.Accepted != nil && c.Children.Open == 0 }

// UnsearchedNote explains Cancellation.Unsearched.
const UnsearchedNote = "the task had not failed, so only the oldest dead letters were searched; one that remains cannot run, and can be discarded"

// CancelledView is the JSON form of a cancelled task of an existing queue.
type CancelledView struct {
	Claim              string           `json:"claim"`
	Key                string           `json:"key"`
	Type               string           `json:"type"`
	MessageType        string           `json:"messageType"`
	OtherMessageTypes  []string         `json:"otherMessageTypes,omitempty"` // the source's other types, if the command named none
	Status             claim.Status     `json:"status"`
	Effect             string           `json:"effect,omitzero"` // absent if no worker has received the task's message
	AppliedSteps       []string         `json:"appliedSteps,omitempty"`
	ChildEffects       Counts           `json:"childEffects,omitempty"`
	MayApplyUntil      time.Time        `json:"mayApplyUntil,omitzero"`
	Warning            string           `json:"warning,omitzero"`
	Failure            *journal.Failure `json:"failure,omitzero"`
	Repeated           bool             `json:"repeated"`
	Duplicates         []string         `json:"duplicates,omitempty"`
	RemovedDeadLetters []string         `json:"removedDeadLetters"`
}

// Document returns the JSON form of the cancelled task.
func (c Cancellation) Document() any {
	if c.Task.Stored == nil {
		return c.Task.Document()
	}
	return c.View()
}

// View is Document for an existing queue.
func (c Cancellation) View() CancelledView {
	t := c.Task
	return CancelledView{
		Claim: t.ID, Key: t.Key, Type: t.Type, MessageType: t.MessageType, Status: t.Stored.Claim.Status,
		Effect: t.Effect, OtherMessageTypes: c.OtherTypes, AppliedSteps: stillApplied(&t.Stored.Claim), MayApplyUntil: c.MayApplyUntil, Warning: c.Warning, Failure: t.Stored.Claim.Failure,
		Repeated: c.Repeated, Duplicates: c.Duplicates, RemovedDeadLetters: c.Removed, ChildEffects: c.ChildEffects(),
	}
}
