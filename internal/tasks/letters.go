package tasks

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks/deadletter"
)

// Letter is a dead letter with its verdict.
type Letter struct {
	wire.DeadLetter
	Inherited bool                // see deadletter.Message
	HoldsKey  bool                // its task keeps an exclusive key
	Message   *deadletter.Message // nil on the orchestrator's task queue
}

// Selection specifies the dead letters to which an operator's command applies.
type Selection struct {
	Tasks []Ref // if set, the dead letters of these tasks, instead of IDs
	Run   int   // with one of Tasks: the failed run that the operator means; 0: the last

	IDs    []string // of dead letters; without these and Tasks, all that match the filter
	Filter deadletter.Filter
	Labels map[string]string // if set, only dead letters whose claim has all of these labels are selected
	Only   map[string]bool   // if set, only these IDs are selected, such as those of a dry run; a missing one is no error
	From   int64             // the first sequence number to read in each queue
	Limit  int               // how many dead letters to read from each queue; 0: all
}

// Action selects the dead letters of a replay, resolve or discard.
type Action struct {
	Selection
	Reason string
	DryRun bool
	// OnePayload makes a replay with a new key reject a task for which Filter matches different payloads. Without it,
	// the replay runs the payload that failed, and skips the others.
	OnePayload bool
	// IfVersion, if set, is the Message.Version or the ETag that the operator last saw. The action fails with Changed if the
	// version has changed since. It requires that dead letters or tasks are named.
	IfVersion string
	// Confirmed, if set, makes a discard skip a dead letter whose effect is partial or unknown, unless it accepts its ID.
	// An orchestrator asks it only about Tasks, so limit any other selection with Only.
	Confirmed func(id string) bool
	// Report, if set, receives each result in order. Calls are never concurrent.
	Report func(Result, deadletter.Progress)
}

// Result is what an action did with one dead letter, or with one named task.
type Result struct {
	Letter // as it was before the action

	Outcome  deadletter.Outcome
	Err      error  // nil if Outcome is Done
	Excluded bool   // skipped, because the operator must select it explicitly, such as by its ID; not a failure
	Detail   string // what else the operator must know

	NeedsCheck  bool     // the task may have had an effect
	CanStillRun bool     // a discard has not stopped the task: only a cancel does
	Remaining   []string // the steps that run after a resolve
	// Before and After are set for a named execution. After is also set for a child that is resolved without a dead letter.
	Before, After *Task
}

// ErrReplayedBefore is wrapped by the Result.Err of a skipped task whose failed run already has a successor.
var ErrReplayedBefore = errors.New("replayed before")

// One takes an action on one task or dead letter, and returns its result. The error is also why that was not done.
func One(a Action, act func(Action) (deadletter.Progress, error)) (one Result, _ error) {
	a.Report = func(r Result, _ deadletter.Progress) { one = r }
	_, err := act(a)
	if err == nil && one.Err != nil && KindOf(one.Err) == 0 {
		err = Refused.Of(one.Err)
	}
	return one, cmp.Or(err, one.Err)
}

// Unconfirmed reports whether a discard must skip the dead letter that has this ID and effect (deadletter/O11).
func (a Action) Unconfirmed(id, effect string) bool {
	return a.Confirmed != nil && deadletter.NeedsConfirmation(effect) && !a.Confirmed(id)
}

// ErrNoLetter is wrapped by the error for an ID that no dead letter has.
var ErrNoLetter = errors.New("was not found")

// NoSuchLetter returns that error.
func NoSuchLetter(id string) error {
	return NotFound.Errorf("a dead letter with the ID %q %w", id, ErrNoLetter)
}

// AllLetters yields the matching dead letters from a cursor on. It reads a page at a time, and stops after an error.
func AllLetters(ctx context.Context, s Source, f deadletter.Filter, cursor string) iter.Seq2[Letter, error] {
	return func(yield func(Letter, error) bool) {
		for next, more := cursor, true; more; more = next != "" {
			page, following, err := s.DeadLetters(ctx, f, next, deadletter.MaxPage)
			if next = following; err != nil {
				yield(Letter{}, err)
			}
			for _, l := range page {
				if !yield(l, nil) {
					return
				}
			}
		}
	}
}
