package claim

import "oneeffect/internal/core/journal"

// WaitExpired is the Waiting.Reason of a marker. That field is indexed, and the value sorts after every other, so a
// query skips markers without loading them.
const WaitExpired = "~expired"

// Expired reports whether the claim is a marker: -keep has passed, and only the proof of the task's end remains (C45).
// c may be nil.
func (c *Claim) Expired() bool {
	return c != nil && c.Waiting != nil && c.Waiting.Reason == WaitExpired
}

// Marker returns the marker of a completed or cancelled claim. It is an erased claim without history, so whatever
// handles an erased claim also handles a marker. It keeps the claim's age, from which -forget counts.
func Marker(s *Stored) Claim {
	c, _, _ := Erase(s.Claim, s.Age, Erasure{}) // fails only for an unfinished claim
	next := Claim{
		ID: c.ID, Status: c.Status, Run: c.Run, TaskType: c.TaskType, Fingerprint: c.Fingerprint, Digits: c.Digits, Fence: c.Fence,
		Origin: &Origin{Consumer: c.Origin.Consumer, Type: c.Origin.Type, TypeFrom: c.Origin.TypeFrom},
		Result: c.Result, Journal: journal.Journal{Failure: c.Failure}, Parent: c.Parent, Children: Children{Total: c.Children.Total}, Forget: s.Claim.Forget, Version: c.Version,
		Erasure: &Erasure{Reason: "expired"},
		Waiting: &Waiting{Reason: WaitExpired}, HolderWrite: HolderWrite{At: s.WrittenAt},
	}
	if c.DoneElsewhere() {
		next.Cancellation = &Cancellation{DoneElsewhere: true}
	}
	for _, r := range c.Repairs {
		next.Repairs = append(next.Repairs, Repair{Run: r.Run, Fingerprint: r.Fingerprint, Digits: r.Digits})
	}
	return next
}
