package journal

import (
	"slices"
	"time"
)

// maxPastResolves limits the length of Rounds.Resolves: two hashes for each of the last 16 steps that operators
// resolved.
const maxPastResolves = 2 * 16

// Rounds summarises the rounds that a workflow has ended with Continue. Its size is limited, whatever the number
// of rounds.
type Rounds struct {
	// Ended counts the ended rounds. It must never decrease, because later steps' idempotency keys include the round.
	Ended int `json:"ended"`
	// Payload is the argument of the last Continue, as JSON text. It replaces the message's payload. An operator's
	// repair of the payload clears it.
	Payload   string `json:"payload,omitzero"`
	HadEffect bool   `json:"hadEffect,omitzero"` // a step of an ended round had an effect

	Removed int             `json:"removed,omitzero"` // how many signals the ended rounds removed from the claim
	Signals []RemovedSignal `json:"signals,omitzero"` // the newest removed signals, at most MaxSignals
	// Resolves lets ResolvedEarlier recognise the newest steps that operators resolved in the ended rounds. Each such
	// step adds two hashes. The first covers its name and result reference. The second covers only the reference, for a
	// search without a step name.
	Resolves []string `json:"resolves,omitzero"`
}

// RemovedSignal identifies a signal that was removed at the end of a round, so that a duplicate is still recognised.
type RemovedSignal struct {
	ID     string `json:"id"`           // the signal's id, which is the same for a repeated request
	Digest string `json:"digest"`       // the digest of the signal's value
	At     int64  `json:"at"`           // when it was accepted, in Unix seconds
	Run    int    `json:"run,omitzero"` // the task's run when the signal was accepted
}

// Round returns the number of the present round, from 1.
func (j *Journal) Round() int { return j.Rounds.Ended + 1 }

// NextRound empties the journal of a workflow that has no pending step or wait, so that its function starts again
// with another payload (claim/C28). Signals that a later wait may still consume are retained.
func (j *Journal) NextRound(payload string, now time.Time) {
	r, kept := j.Rounds, j.Unconsumed()
	r.Ended, r.Payload, r.HadEffect = r.Ended+1, payload, j.FinalEffect() != EffectNone
	r.Removed += len(j.Signals) - len(kept)
	for _, s := range j.Signals {
		if !slices.Contains(kept, s) {
			r.Signals = appendLast(r.Signals, RemovedSignal{ID: s.ID, Digest: s.digest(), At: s.At.Unix(), Run: s.Run}, MaxSignals)
		}
	}
	for _, resolution := range j.Resolutions {
		for _, step := range []string{resolution.Step, ""} {
			r.Resolves = appendLast(r.Resolves, resolveDigest(step, j.ResultOf(resolution.Step).Ref), maxPastResolves)
		}
	}
	j.Rounds, j.Signals, j.Resolutions = r, kept, nil
	j.Idle()
	w := j.Edit()
	w.StartedAt, w.Entries, w.Routes = now, nil, nil
}

// ResolvedEarlier reports whether, in an earlier round, an operator resolved the named step with the result
// reference ref. An empty name matches any step.
func (j *Journal) ResolvedEarlier(step, ref string) bool {
	return slices.Contains(j.Rounds.Resolves, resolveDigest(step, ref))
}

func resolveDigest(step, ref string) string { return hash(step+"\x00"+ref, 8) }

// appendLast appends to a copy of list, and returns at most limit of the newest items.
func appendLast[T any](list []T, item T, limit int) []T {
	list = append(slices.Clip(list), item)
	return list[max(len(list)-limit, 0):]
}
