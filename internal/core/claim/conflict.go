package claim

import "oneeffect/internal/core/journal"

// A gateway may repeat a request while the first still runs, and pass on the API's 409 for its repeat. So the first 409
// of a call with a key is recorded like a timeout, which every release understands. Claim.ConflictFence adds that a
// second 409 removes this doubt (worker/W19).

// DoubtsOnlyConflict reports whether the attempts before the running one have left no doubt about the pending step but
// a first 409, whose call's timeout has passed.
func (c *Claim) DoubtsOnlyConflict() bool {
	return c.Pending.Unrecorded > 1 && c.ConflictFence != 0 && c.ConflictFence == c.Fence-1
}

// noteConflict updates ConflictFence for an attempt that ends with a wait.
func (c *Claim) noteConflict(p journal.Pause) {
	only := p.Conflict || p.NothingApplied && c.DoubtsOnlyConflict()
	if c.ConflictFence = 0; only {
		c.ConflictFence = c.Fence
	}
}
