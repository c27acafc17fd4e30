package journal

import (
	"encoding/json/v2"
	"slices"
	"strings"
)

// Try is the outcome of a TryStep. Its entry is that of an applied step, with the outcome as the value, because release
// 0.7.0 drops an entry's unknown fields. So no process of any release takes the step for one that may run again.
type Try struct {
	Effect string // EffectApplied, EffectNone or EffectUnknown
	Error  string // why the step failed, in valid UTF-8
}

// tryMark is the first element of a Try's value. The value is an array, so that a RunStep that replaces the TryStep
// fails to decode it into a struct, instead of getting the zero value.
const tryMark = "oneeffect.TryStep"

// Failed reports whether t is the outcome of a call that did not succeed.
func (t Try) Failed() bool { return t.Effect == EffectNone || t.Effect == EffectUnknown }

// Value returns t as its entry stores it.
func (t Try) Value() []byte {
	value, _ := json.Marshal([3]string{tryMark, t.Effect, t.Error}) // valid UTF-8 always encodes
	return value
}

// Try returns the outcome of a TryStep's entry, and the zero value for any other entry.
func (e Entry) Try() Try {
	var fields [3]string
	if e.Kind != KindStep || !strings.HasPrefix(e.Value, `["`+tryMark+`",`) || json.Unmarshal([]byte(e.Value), &fields) != nil {
		return Try{}
	}
	return Try{Effect: fields[1], Error: fields[2]}
}

// IsTry reports whether the entry records a TryStep.
func (e Entry) IsTry() bool { return e.Try().Effect != "" }

// OnlyTried reports whether TrySteps of the present round are the task's only applied steps, so that it has nothing to
// undo. It ignores the pending step.
func (j *Journal) OnlyTried() bool {
	other := func(e Entry) bool { return e.Applied() && !e.IsTry() || e.Children.Compensated > 0 }
	return !j.Rounds.HadEffect && slices.ContainsFunc(j.entries(), Entry.IsTry) && !slices.ContainsFunc(j.entries(), other)
}
