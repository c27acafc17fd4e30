package claim

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Status of a claim.
type Status string

// The statuses of a claim. Every status except StatusInProgress means that the run has finished.
const (
	StatusInProgress Status = "IN_PROGRESS"
	StatusCompleted  Status = "COMPLETED"
	StatusFailed     Status = "FAILED"
	StatusCancelled  Status = "CANCELLED"
)

// Claim is the state of one task. [Document] is its stored form, and explains each field in full.
type Claim struct {
	// The task.

	ID          string      // the execution's id, or an id derived from Origin
	TaskType    string      // selects the handler
	Fingerprint string      // a hash of the type and payload
	Digits      string      // tells apart payloads that differ only in long numbers, which Fingerprint rounds
	Origin      *Origin     // the values from which ID was derived; set only on an existing queue
	Status      Status      // IN_PROGRESS until the run ends
	Run         int         // the number of the current run, from 1; a replay starts the next
	Repairs     []Repair    // an operator's replacements of the payload, oldest first; Fingerprint and Digits describe the newest
	NextRepair  *NextRepair // the last repair that an operator has chosen on an existing queue; read it through PendingRepair

	FirstMessage *FirstMessage // the message whose id the handler gets; read it through FirstMessageID

	Labels map[string]string // what a search finds the task by; never changed in place, because copies of a Claim share it

	// Which worker may run the task, and when. The times are by the clock of Service Bus.

	Owner           string      // who acquired the claim last, in three parts: pod/random process ID/random attempt ID
	Fence           int64       // the fencing token; it grows with each new Owner
	Nonce           string      // a random ID of the owner's last write, to recognise it after a lost response (C9)
	HolderWrite     HolderWrite // when the holder last wrote; set if another writer has written since
	LeaseSeconds    int         // the length of the lease, counted from the holder's last write
	Starts          int         // this run's attempts, except those that ended by releasing the claim; limited by MaxStarts (C8)
	Released        bool        // no worker holds the claim
	NotBefore       time.Time   // when the next attempt is due, if the claim is released
	Waiting         *Waiting    // why the task waits; may be outdated, so read it through WaitingFor
	Deadline        time.Time   // overrides the message's deadline if later; read it through Deadlines
	NotAfter        time.Time   // overrides the message's notAfter if later; read it through LastsUntil
	Carrier         Carrier     // the message that continues a workflow on an existing queue after a signal
	CancelRequested bool        // no further call is authorised
	MovingTo        string      // in a placeholder claim: the id of the only claim to which the signals may be moved

	Exclusion Exclusion // zero unless the task excludes others with its key

	// What the task has done.

	journal.Journal         // the finished steps and the pending one
	Result          *Result // set once the task is completed
	// ProvenRun shows whether the journal still records every call, from any run, that may have had an effect. While it
	// does, ProvenRun equals Run, or is 0 in the first run. A repair is allowed only then. ProvenRun stops matching
	// when an operator asserts that a call with an unknown outcome was not applied. It also stops matching after a
	// replay by an earlier release, which raises only Run.
	ProvenRun int

	Parent   *Parent  // set if the task is a child
	Children Children // zero until the task starts children

	Successor       string          // in a rejected child: the id of the task that has taken over its work
	EarlierChildren EarlierChildren // in a successor: the children that its own replace

	LongAttachments bool // a long wait has extended the life of a stored message or large result; see Manager.Retire

	// Information for operators.

	Attempts    []Attempt // the first attempt and the newest ones, up to MaxAttempts
	Warning     string    // the newest warning about a step's result, such as that a declared field is missing
	KeySeconds  int       // how long after the first call a call may be repeated with the same idempotency key
	CallSeconds int       // the longest call timeout of any holder
	TenantTag   string    // a short hash of the newest attempt's tenant, or "" if it had none

	Cancellation *Cancellation // who has cancelled a task of an existing queue
	Erasure      *Erasure      // who has erased the task's data
	Replays      []Replayed    // who has replayed a task of an existing queue, oldest first; up to MaxReplays

	TTL     int            // time to live, in seconds from the last write
	Version int            // the version of the document's schema; always 1
	Unknown jsontext.Value // fields of later versions, which are preserved
}

// Origin holds the values from which a task's ID was derived, if the task came from an existing queue.
type Origin struct {
	Consumer  string `json:"consumer"`           // the scope of the key: -consumer, or the path of the queue or subscription
	Type      string `json:"type,omitzero"`      // the message type, if it is part of the task's identity
	Key       string `json:"key"`                // the business key that was found in the message
	MessageID string `json:"messageId,omitzero"` // the message that created the claim; not part of the ID
	// TypeFrom is set if -type-from gave the type, so that the claim is never another message's former one (worker/W8).
	// It is stored as Document.TypeFrom, because older releases preserve only the unknown fields of the top level.
	TypeFrom bool `json:"-"`
}

// Effect returns what the claim proves about the task's effect (C13). It can still
// change while the claim is in progress.
func (c *Claim) Effect() string {
	if c.Status == StatusCompleted {
		return journal.EffectApplied
	}
	return c.Journal.Effect()
}

// EffectAfterCancel is Effect for a task whose execution or parent is cancelled. Until the cancel is written to
// the claim, a worker may still make a call, so the effect is reported as unknown instead of none.
func (c *Claim) EffectAfterCancel() string {
	if c.Status == StatusInProgress && !c.CancelRequested && c.Effect() == journal.EffectNone {
		return journal.EffectUnknown
	}
	return c.Effect()
}

// Unstarted reports whether the task is unfinished, no worker holds it and nothing can have been applied.
func (c *Claim) Unstarted() bool {
	return c.Status == StatusInProgress && c.Released && c.Effect() == journal.EffectNone && !c.HasWaited()
}

// Waiting explains why no worker is running a task.
type Waiting struct {
	Reason      string `json:"reason"`               // one of the Wait constants
	Description string `json:"description,omitzero"` // for operators
	Fence       int64  `json:"fence"`                // the claim's fence when this was written; a newer fence makes it obsolete
	AgeSeconds  int    `json:"ageSeconds,omitzero"`  // set after a replay: how long the task had been FAILED when this was written
	Body        string `json:"bodyDigest,omitzero"`  // for WaitRepair: a hash of the body that an operator sent last
}

// The values of Waiting.Reason.
const (
	WaitRetrying       = "retrying"
	WaitPolling        = "polling"
	WaitLookup         = "lookup"
	WaitSleeping       = "sleeping"
	WaitSignal         = "signal"
	WaitMessage        = "message" // a signal has arrived before the task's message: see AwaitsMessage
	WaitChildren       = "children"
	WaitQueued         = "queued"    // no worker has received the message of a child or a start
	WaitExclusive      = "exclusive" // another task has its key: see Claim.ExclusionWait
	WaitNoHandler      = "no-handler"
	WaitHandlerChanged = "handler-changed"
)

// WaitingFor returns why the task waits, or nil if it is running or finished. The
// next attempt is due at NotBefore, if that is set.
func (c *Claim) WaitingFor() *Waiting {
	switch {
	case c.Status != StatusInProgress || !c.Released:
		return nil
	case c.Waiting != nil && c.Waiting.Fence == c.Fence:
		return c.Waiting
	}
	return &Waiting{Reason: WaitRetrying, Fence: c.Fence}
}

// check rejects a claim that has an unknown status, or lacks the result or failure that its status requires. This
// release never writes such a claim, and guessing its meaning could cause a second call.
func (c *Claim) check() error {
	switch {
	case c.Status == StatusInProgress, c.Status == StatusCancelled, c.Status == StatusCompleted && c.Result != nil, c.Status == StatusFailed && c.Failure != nil:
		return nil
	}
	return fmt.Errorf("%w: claim %s has status %q but lacks its fields: it was edited, or written by a later version", message.ErrRefused, c.ID, c.Status)
}

func (c *Claim) lease() time.Duration { return time.Duration(c.LeaseSeconds) * time.Second }

// takeoverAge is the age beyond which another worker may take over.
func (c *Claim) takeoverAge(p Policy) time.Duration { return c.lease() + p.ChallengerMargin }

// held reports whether a worker has acquired the claim, and has neither released nor finished it.
func (c *Claim) held() bool { return c.Status == StatusInProgress && !c.Released }

// leased reports whether the holder's lease may still be valid. age is the time since the holder's last write.
func (c *Claim) leased(age time.Duration, p Policy) bool { return c.held() && age <= c.takeoverAge(p) }

// Fingerprint identifies a task by its type and canonical payload (RFC 8785).
func Fingerprint(taskType string, payload jsontext.Value) (string, error) {
	canonicalPayload, err := message.Canonical(payload)
	if err != nil {
		return "", fmt.Errorf("%w: payload: %w", message.ErrPoison, err)
	}
	return digest(slices.Concat([]byte(taskType), []byte{0}, canonicalPayload)), nil
}

func digest(text []byte) string {
	sum := sha256.Sum256(text)
	const prefix = "sha256:"
	var written [len(prefix) + 2*sha256.Size]byte
	hex.Encode(written[copy(written[:], prefix):], sum[:])
	return string(written[:])
}

// Matches reports whether the claim was created for this task type and payload.
func (c *Claim) Matches(taskType string, payload jsontext.Value) bool {
	fingerprint, err := Fingerprint(taskType, payload)
	return err == nil && fingerprint == c.Fingerprint && message.SameDigits(c.Digits, message.Digits(payload))
}
