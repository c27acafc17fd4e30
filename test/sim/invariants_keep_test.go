package sim

import (
	"cmp"
	"time"
)

// defaultKeep is the workers' -keep, repeated so that the checks do not depend on the product.
const defaultKeep = 30 * 24 * time.Hour

func (d *document) isMarker() bool { return d != nil && d.Waiting.Reason == "~expired" }

// endedByKeep reports whether a worker has cancelled the task because -keep has passed.
func (d *document) endedByKeep() bool {
	return d != nil && d.Cancellation != nil && d.Cancellation.Reason == "-keep has passed"
}

// appliesKeep reports whether a write applies -keep to a claim of an existing queue, as a worker does after a long sleep.
// next is nil for a delete.
func appliesKeep(old, next *document) bool {
	return old != nil && old.Origin != nil && (next == nil && !old.awaitsMessage() || next.isMarker() || next.endedByKeep())
}

// checkSwept checks a write that applies -keep (claim/C45, claim/C46).
func (i *inspection) checkSwept(v version) {
	s, next := i.claimOf(v.id), v.doc
	old := cmp.Or(s.swept, s.doc)
	// A child goes with its parent. The servers' clock may have jumped.
	if age := i.now.at.Sub(s.leased); old.Parent == nil && age < defaultKeep-time.Hour {
		i.violate("C45", "-keep is applied to claim %s, which is %s, after only %v", v.id, old.short(), age)
	}
	discarded := old.Waiting.Reason == "discarded" && old.Waiting.Fence == old.Fence && !old.Waiting.Resent
	switch finished := old.Status == "COMPLETED" || old.Status == "CANCELLED"; {
	case next == nil:
		if old.effect != "none" || finished && !old.endedByKeep() {
			i.violate("C45", "claim %s was %s with the effect %s, and is deleted", v.id, old.short(), old.effect)
		}
		s.doc = nil
	case next.isMarker():
		if !finished || next.Status != old.Status || next.effect != old.effect || next.Fingerprint != old.Fingerprint || next.Origin.Key != "" {
			i.violate("C45", "claim %s was %s with the effect %s, and its marker is %s", v.id, old.short(), old.effect, v.text)
		}
	default:
		givenUp := old.Status == "FAILED" && (discarded || old.effect == "compensated")
		if finished || next.Status != "CANCELLED" || next.effect != old.effect || !givenUp && old.effect != "none" && old.Parent == nil {
			i.violate("C46", "claim %s was %s with the effect %s, and -keep makes it %s with %s", v.id, old.short(), old.effect, next.short(), next.effect)
		}
	}
	s.swept = next
}

// endsDiscardOf reports whether the write records that a failed task, whose dead letter was discarded, has another one
// (claim/C46). Any worker may write that, and it changes nothing that decides what runs.
func (d *document) endsDiscardOf(old *document) bool {
	return old.Status == "FAILED" && old.Waiting.Reason == "discarded" && !old.Waiting.Resent && d.Waiting.Resent && d.short() == old.short()
}
