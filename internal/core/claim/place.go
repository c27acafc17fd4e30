package claim

import (
	"slices"
	"strconv"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// Places records where the calls of a Go step went whose outcome is unknown (worker/W30). Release 0.8.0 preserves it
// while the task moves on, so Call and Fence tie it to that doubt.
type Places struct {
	Call   string   `json:"call"`   // see Claim.pendingCall
	Fence  int64    `json:"fence"`  // the attempt that made the newest of those calls
	Hashes []string `json:"hashes"` // see handler.Outcome.Places
}

// pendingCall identifies the pending step, its round, its key run and its key window, which an assertion restarts.
func (c *Claim) pendingCall() string {
	step, _ := c.PendingStep()
	return message.PlanDigest(c.Key(c.ID, step.Name), strconv.FormatInt(c.Pending.FirstCallAt.Unix(), 10))
}

// recordedPlaces returns the hashes in c.Places, if they describe a call of the pending step that is still in doubt.
func (c *Claim) recordedPlaces() []string {
	if p := c.Places; p != nil && p.Fence > c.Fence-int64(c.Pending.Unrecorded) && p.Call == c.pendingCall() {
		return p.Hashes
	}
	return nil
}

// PlacesInDoubt returns where the pending step may be repeated, or nil if it may be called anywhere.
func (c *Claim) PlacesInDoubt() []string {
	if places := c.recordedPlaces(); len(places) <= handler.MaxPlaces {
		return places
	}
	return nil
}

// NotePlaces adds the places of a call whose outcome is unknown. The next write of the claim saves them.
func (l *Lease) NotePlaces(hashes []string) {
	if len(hashes) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.current()
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.recordedPlaces(), hashes))))
	l.places = &Places{Call: c.pendingCall(), Fence: c.Fence, Hashes: all[:min(len(all), handler.MaxPlaces+1)]}
}
