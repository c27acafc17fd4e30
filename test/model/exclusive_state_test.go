package model

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// The violations of the search for exclusive keys.
const (
	keyIsShared      = "a task calls while the other has the key"
	keyFreedEarly    = "a task calls while a call or operation of the other may still act"
	keylessCall      = "a task calls without a key, and not to settle its pending step"
	staleReadUsed    = "a task acts on a read from before the other task's call"
	restartUnasked   = "a task starts again without a new repair"
	holderForgets    = "a claim denies a call that its task has made"
	waiterInDoubt    = "a task is in doubt about a call that it could not have made"
	rivalsAreBlocked = "the tasks cannot finish"
)

var keyPolicy = claim.Policy{Lease: time.Minute, MaxStarts: 100, Retention: message.TaskLifetime + time.Hour}

// claimVersion stands for all claims that differ only in times, counters and unique values. Every version is in run 1, so
// a replay always requests run 2, and the number of runs needs no limit.
type claimVersion struct {
	claim.Claim
	id     int
	key    string // the fields on which decisions depend
	held   bool
	effect string
}

func (x *keySearch) version(c claim.Claim) *claimVersion {
	if alter := x.mutant.written; alter != nil {
		alter(&c)
	}
	var reasons string
	if c.Failure != nil {
		reasons = c.Failure.Reason
	}
	if w := c.WaitingFor(); w != nil {
		c.Waiting, reasons = &claim.Waiting{Reason: w.Reason, Fence: 2}, w.Reason
	}
	if w := c.Exclusion.Wait; w.Holder != "" {
		c.Exclusion.Wait = journal.ExclusionWait{Holder: w.Holder, At: at(0), Since: at(0), Until: at(1)}
		if w.Run == c.Run {
			c.Exclusion.Wait.Run = 1
		}
	}
	if c.Run == cmp.Or(c.ProvenRun, 1) {
		c.ProvenRun = 0
	} else {
		c.ProvenRun = -1
	}
	c.Run, c.KeyRun, c.Repairs, c.Resolutions, c.Starts, c.Pending.Retries, c.Pending.Failures = 1, 0, nil, nil, 0, 0, 0
	c.Owner, c.Nonce, c.Fence, c.Attempts, c.Pending.Unrecorded = "", "", 2, []claim.Attempt{{}}, min(c.Pending.Unrecorded, 2)
	c.NotBefore, c.Deadline, c.Pending.FirstCallAt, c.Replays = time.Time{}, at(9), at(0), nil
	c.Rounds.Ended = min(c.Rounds.Ended, 1)
	key := fmt.Sprintf("%s %s, %s, key %.4q", c.Status, c.Effect(), c.Fingerprint, c.Exclusion.Key)
	if step, _ := c.PendingStep(); !c.Finished() {
		key += fmt.Sprintf(" %s at %q, unrecorded %d, wait %q %d", reasons, step.Name, c.Pending.Unrecorded, c.Exclusion.Wait.Holder, c.Exclusion.Wait.Run)
		key += flags(c.Pending.CallStarted, "started") + flags(c.CancelRequested, "cancelling") + flags(c.Exclusion.Stale, "stale") + flags(c.HasRead(), "read")
		key += flags(c.ProvenRun < 0 && (x.repairs || x.restarts), "unproven") + flags(c.Workflow != nil && c.Workflow.Replayed, "replayed")
		if c.Workflow != nil {
			key += fmt.Sprint(", entries ", len(c.Workflow.Entries)) + flags(c.Rounds.Payload != "", "continued") + flags(c.Rounds.Ended > 0, "a later round")
			key += flags(c.Workflow.Undoing != "", "undoing") + flags(c.OnlyTried(), "only tried")
		}
	}
	key += flags(c.Pending.Accepted != nil, "accepted") + flags(c.Erasure != nil, "erased") + flags(len(c.Labels) > 0, "labelled") + flags(c.Cancellation != nil && c.Cancellation.IdleSeconds > 0, "idle")
	if x.versions[c.ID+key] == nil {
		x.versions[c.ID+key] = &claimVersion{c, len(x.versions) + 1, key, c.Phase() == claim.PhaseHeld, c.Effect()}
	}
	return x.versions[c.ID+key]
}

func flags(set bool, name string) string {
	if set {
		return ", " + name
	}
	return ""
}

// stored returns the claim as a read finds it. An aged claim has just lost its lease if it is held, and otherwise is
// older than the replay delay.
func (v *claimVersion) stored(aged bool) claim.Stored {
	s := claim.Stored{Claim: v.Claim, ETag: "stored"}
	if aged && v.held {
		s.Age = 2 * keyPolicy.Lease
	} else if aged {
		s.Age = time.Hour
	}
	return s
}

// rivalState is a task's claim, and the truth about the task, which no process can read.
type rivalState struct {
	claim *claimVersion
	aged  bool
	rivalTruth
}

type rivalTruth struct {
	keyed     bool // its claim has had a key since it got its payload
	hasKey    bool // it has called with a key, and the rules do not free that yet
	changed   bool // a step was applied
	doubtful  bool // no response has shown the outcome of a call
	inFlight  bool // that call may still be applied
	operating bool // an accepted operation may still act
	read      bool // its read-only step has returned
	outdated  bool // the other task has called since
}

// keyWorker is a running delivery. The zero value is an idle worker.
type keyWorker struct {
	*keyNode
	seesClaim bool // its ETag of its own claim is current
	seesItem  bool // the same for the item of its account
	owns      bool
	expired   bool // it has stopped trusting its lease
	settled   bool // it has called a step without a key
}

// lateWrite is a write or delete of an item that has timed out, and may still be applied.
type lateWrite struct {
	pending, creates bool
	account          uint8
	holder           rival
}

// keyState is everything that the next move can depend on.
type keyState struct {
	tasks   [2]rivalState
	workers [3]keyWorker
	items   [2]rival
	late    lateWrite
}

// packed returns the state in a form that is quick to hash.
func (s *keyState) packed() (k [6]uint32) {
	for i, t := range s.tasks {
		if t.claim != nil {
			k[i] = bits(t.claim.id, t.aged, t.keyed, t.hasKey, t.changed, t.doubtful, t.inFlight, t.operating, t.read, t.outdated)
		}
	}
	for i, w := range s.workers {
		k[2+i] = bits(w.rank(), w.seesClaim, w.seesItem, w.owns, w.expired, w.settled)
	}
	k[5] = bits(int(s.items[0]|s.items[1]<<2|s.late.holder<<4)|int(s.late.account)<<6, s.late.pending, s.late.creates)
	return k
}

func bits(n int, values ...bool) uint32 {
	for _, set := range values {
		if n <<= 1; set {
			n++
		}
	}
	return uint32(n)
}

// keyMove is a state while a move changes it.
type keyMove struct {
	keyState
	violation string
}

func (s *keyMove) require(holds bool, violation string) {
	if !holds {
		s.violation = cmp.Or(s.violation, violation)
	}
}

func (s *keyMove) setItem(account uint8, holder rival) {
	s.items[account] = holder
	for i := range s.workers {
		if w := &s.workers[i]; w.keyNode != nil && w.account == account {
			w.seesItem = false
		}
	}
	if s.late.account == account && !s.late.creates {
		s.late = lateWrite{}
	}
}

// setClaim stores a claim, and checks it against the truth.
func (s *keyMove) setClaim(r rival, v *claimVersion, seized bool) {
	t := &s.tasks[r]
	if t.claim != nil && t.claim.Fingerprint != v.Fingerprint {
		t.keyed, t.read, t.outdated = false, false, false
	}
	t.claim, t.aged, t.keyed = v, false, t.keyed || v.Exclusion.Key != ""
	for i := range s.workers {
		if w := &s.workers[i]; w.keyNode != nil && w.task == r {
			w.seesClaim, w.owns = false, w.owns && !seized
		}
	}
	s.require(!t.doubtful || v.effect == journal.EffectUnknown, holderForgets)
	s.require(!t.changed || v.effect != journal.EffectNone, holderForgets)
	lacksKey := v.Exclusion.Wait.Holder != "" || v.Exclusion.Stale && v.Status == claim.StatusFailed && v.Failure.Reason == message.WorkflowStopped
	s.require(!lacksKey || v.effect != journal.EffectUnknown, waiterInDoubt)
	switch {
	case v.Finished():
		t.rivalTruth = rivalTruth{keyed: t.keyed, doubtful: t.doubtful, inFlight: t.inFlight, operating: t.operating}
	case (v.Status == claim.StatusFailed || v.Exclusion.Key == "") && !t.changed && !t.doubtful:
		t.hasKey = false
	}
}

// noteCall checks that a worker may call or poll now.
func (s *keyMove) noteCall(w *keyWorker) {
	t, other := &s.tasks[w.task], &s.tasks[1-w.task]
	if !t.keyed {
		s.require(w.plain || !w.settled, keylessCall)
		w.settled = !w.plain
		return
	}
	s.require(!t.outdated, staleReadUsed)
	if t.hasKey = true; other.keyed && other.claim.Fingerprint == accounts[w.account] {
		s.require(!other.hasKey, keyIsShared)
		s.require(!other.inFlight && !other.operating, keyFreedEarly)
		other.outdated = other.read
	}
}

// keyAction is what an operator does to one claim.
type keyAction string

const (
	cancelsRival  keyAction = "an operator cancels"
	erasesRival   keyAction = "an operator erases"
	erasesByLabel keyAction = "an operator starts or finishes an erase by label of"
	resolvesRival keyAction = "an operator resolves the pending step of"
)

type keyOperation struct {
	action keyAction
	claim  *claimVersion
	aged   bool
}

// operate returns the claim after an operator's action, or nil if the action writes nothing.
func (x *keySearch) operate(o keyOperation) *claimVersion {
	v, known := x.operations[o]
	if known {
		return v
	}
	store := &operatorStore{Stored: o.claim.stored(o.aged)}
	m, ctx := &claim.Manager{Store: store, Timeout: time.Second, Policy: keyPolicy}, x.t.Context()
	switch o.action { // an error means that the action is refused, or waits for a holder
	case cancelsRival:
		_ = m.RequestStop(ctx, o.claim.ID, claim.Cancellation{})
	case erasesRival:
		_, _ = m.Erase(ctx, o.claim.ID, claim.Erasure{})
	case erasesByLabel:
		if labels := map[string]string{"account": "a"}; o.claim.Erasure == nil {
			store.Claim.Labels = labels
			_, _ = m.EraseByLabels(ctx, o.claim.ID, claim.Erasure{}, labels)
		} else {
			_ = m.RemoveLabels(ctx, o.claim.ID)
		}
	case resolvesRival:
		_, _ = m.Resolve(ctx, o.claim.ID, claim.ResolveRequest{Run: 1, Ref: "found", Now: at(0)})
	}
	if store.written {
		v = x.version(store.Claim)
	}
	x.operations[o] = v
	return v
}

// operatorStore holds one claim during an operator's action.
type operatorStore struct {
	unusedRecord
	claim.Stored
	written bool
}

type unusedRecord = claim.Record

func (s *operatorStore) Record(string) claim.Record                 { return s }
func (s *operatorStore) Exists(context.Context) (bool, error)       { return true, nil }
func (s *operatorStore) Read(context.Context) (claim.Stored, error) { return s.Stored, nil }

func (s *operatorStore) DeleteAttachments(context.Context, *claim.Claim) (int, error) { return 0, nil }

func (s *operatorStore) Replace(_ context.Context, c claim.Claim, _ claim.ETag) (claim.ETag, error) {
	s.Claim, s.Age, s.written = c, 0, true
	return s.ETag, nil
}
