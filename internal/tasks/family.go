package tasks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Family describes the parent and the children of a task, and the task that has its exclusive key.
type Family struct {
	Parent  *Relative   `json:"parent,omitzero"`
	Steps   []ChildStep `json:"children,omitempty"` // of the current round, newest first
	Holder  *Holder     `json:"holder,omitzero"`
	Problem string      `json:"familyProblem,omitzero"` // why the other fields are incomplete

	ParentStopped bool `json:"-"`
	Unfinished    bool `json:"-"` // a child of the pending step, or one below it, can still run
	GivenUp       bool `json:"-"` // a replay would have run the newest step's rejected children, but each now stays rejected
	LeaseExpired  bool `json:"-"` // the task is a child whose holder has stopped renewing its lease

	Use         claim.ChildUse `json:"-"` // what the task is to its parent
	HalfChanged HalfChanged    `json:"-"` // of the unfinished children, and those below them
}

// ChildStep describes the children of one step.
type ChildStep struct {
	Step     string     `json:"step"`
	Pending  bool       `json:"pending"`
	Statuses Counts     `json:"statuses"`
	Listed   []Relative `json:"listed"`   // those that need an operator come first, and the completed ones last
	Unlisted int        `json:"unlisted"` // how many children Listed omits
}

// Relative is a parent or child of a task.
type Relative struct {
	Claim         string `json:"claim"`
	Key           string `json:"key,omitzero"`
	Name          string `json:"name,omitzero"` // a child's name in its step
	Type          string `json:"type,omitzero"`
	Status        string `json:"status"`
	Effect        string `json:"effect,omitzero"`
	Detail        string `json:"detail,omitzero"`
	NeedsOperator bool   `json:"needsOperator,omitzero"`
}

// Counts counts children by status or effect.
type Counts map[string]int

// String lists the counts in the order of their names.
func (c Counts) String() string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(c)) {
		parts = append(parts, fmt.Sprint(c[name], " ", name))
	}
	return cmp.Or(strings.Join(parts, ", "), "none")
}

// RelativeOf summarises a claim.
func RelativeOf(c *claim.Claim) Relative {
	r := Relative{Claim: c.ID, Key: c.Origin.Key, Name: cmp.Or(c.Parent, &claim.Parent{}).Name, Type: c.TaskType, Status: c.Status.Name(), Effect: c.Effect()}
	switch w := c.WaitingFor(); {
	case c.Rejected():
		r.Detail = "rejected: " + c.Failure.Description
	case c.Status == claim.StatusFailed && c.Failure != nil:
		r.Detail = c.Failure.Reason + ": " + c.Failure.Description
	case w != nil:
		r.Detail = w.Reason + ": " + w.Description
	}
	r.Detail = message.Clip(r.Detail, journal.MaxSummary)
	return r
}

// Holder is the task that has the exclusive key for which another one waits.
type Holder struct {
	Relative
	MessageType string `json:"messageType,omitzero"`
	Consumer    string `json:"consumer,omitzero"` // set only if it is not the waiter's

	Labels map[string]string `json:"labels,omitempty"`

	// InLine is set if the task has not taken the key yet, but is the first in its line.
	InLine bool `json:"inLine,omitzero"`

	// FreeAt is set if the holder is cancelled. The key then becomes free at that time, without an operator.
	FreeAt time.Time `json:"-"`
}

// String names the holder and its status for people.
func (h Holder) String() string {
	name := "task " + h.Claim
	if h.Key != "" {
		name = fmt.Sprintf("task %q", h.Key)
	}
	if h.Consumer != "" {
		name += fmt.Sprintf(" of consumer %q", h.Consumer)
	}
	if !h.FreeAt.IsZero() {
		return name + " is " + h.Status + ", and keeps the key until " + h.FreeAt.Format(time.RFC3339)
	}
	return name + " is " + h.Status
}

// HalfChanged lists the exclusive children whose effect is partial or unknown. A cancel of their parent frees their keys.
// Only a hash of a key is stored, so a child's name and type stand for its account.
type HalfChanged []Relative

// With adds a child, if it is one of those.
func (h HalfChanged) With(c *claim.Claim) HalfChanged {
	effect := c.Effect()
	if c.Exclusion.Key == "" || c.Exclusion.Wait.Holder != "" || effect != journal.EffectPartial && effect != journal.EffectUnknown {
		return h
	}
	return append(h, RelativeOf(c))
}

// Summary returns the warning that precedes a cancel, or "" if there are no such children.
func (h HalfChanged) Summary() string {
	if len(h) == 0 {
		return ""
	}
	names := make([]string, len(h))
	for i, c := range h {
		names[i] = fmt.Sprintf("%q of type %s", c.Name, c.Type)
	}
	return "a cancel undoes nothing, and frees the exclusive keys of children that may have left their accounts half changed; finish these, or correct their accounts first: " + SomeOf(names)
}

// Warnings returns a warning for each child.
func (h HalfChanged) Warnings() (warnings []string) {
	for _, c := range h {
		warnings = append(warnings, fmt.Sprintf("the cancel frees the exclusive key of child %q of type %s (claim %s), whose effect is %s: the next task may find its account half changed", c.Name, c.Type, c.Claim, c.Effect))
	}
	return warnings
}
