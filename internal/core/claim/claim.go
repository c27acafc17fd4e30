package claim

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"time"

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

// Claim is the state of one task, as Cosmos DB stores it and taskctl prints it. Every release reads its JSON fields, so
// their names and meanings never change. Workers write its times by the clock of Service Bus, unless a field states
// otherwise.
//
// To store another field, declare it in its feature's group, here or in [journal.Journal], with a JSON name and
// omitzero. Earlier releases preserve such a field, but do not update it. [Erase] removes it unless it lists it.
type Claim struct {
	// The task.

	// ID is the execution's id or, on an existing queue, an id derived from Origin.
	ID string `json:"id"`
	// Status is IN_PROGRESS until the run ends. Released and Waiting tell whether a worker is running it.
	Status Status `json:"status"`
	// Run counts the task's runs from 1. A replay, a repair or a resolve with remaining steps starts another.
	Run int `json:"run"`
	// TaskType selects the handler.
	TaskType string `json:"taskType"`
	// Fingerprint is a hash of the task type and the current payload. It detects a key that is reused for another
	// payload (C7). It is empty if a signal has created the claim, and the task's message has not arrived yet (C29).
	Fingerprint string `json:"fingerprint"`
	// Digits distinguishes payloads that differ only in long numbers, which Fingerprint rounds. See message.Digits.
	Digits string `json:"digits,omitzero"`

	// The lease: which worker may run the task.

	// Fence is the fencing token. It grows whenever the claim gets a new Owner, so that the writes of
	// earlier owners are rejected. It is 0 if the claim has never had an owner.
	Fence int64 `json:"fence"`
	// Owner identifies who last acquired or took over the claim, as POD/PROCESS/ATTEMPT. The last two parts are
	// random ids. Owner stays set after the claim is released.
	Owner string `json:"owner"`
	// Nonce is a random id of the owner's last write. After a lost response, it shows whether that write
	// was applied (C9).
	Nonce string `json:"w"`
	// LeaseSeconds is how long the holder's lease lasts after each of its writes.
	LeaseSeconds int `json:"leaseSeconds"`
	// HolderWrite records when the lease holder last wrote, if a signal or cancel request was written since. The
	// lease counts from that time, so other writers do not extend it (C23). Manager.Upkeep keeps a claim's age likewise.
	HolderWrite HolderWrite `json:"holderWrite,omitzero"`
	// Starts counts this run's interrupted attempts, plus the current attempt: acquiring the claim adds 1, and
	// releasing it subtracts 1. A workflow resets it to 1 with each journal entry and each round. MaxStarts limits it,
	// to stop a task that keeps crashing workers (C8).
	Starts int `json:"starts"`
	// Released is set while an unfinished task waits and no worker holds its claim.
	Released bool `json:"released"`
	// CancelRequested forbids further calls. The holder may still record the call that it has started (C12).
	CancelRequested bool `json:"cancelRequested,omitzero"`

	// What the task has done.

	journal.Journal // the finished steps and the pending one
	// ConflictFence is the fence of the attempt that released the claim last, if the pending step's only doubt was then a
	// first 409. Any other attempt makes it obsolete, so read it through DoubtsOnlyConflict.
	ConflictFence int64 `json:"conflictFence,omitzero"`
	// Places has where a Go handler's call in doubt went. It may be outdated, so read it through PlacesInDoubt.
	Places *Places `json:"places,omitzero"`
	// Secret seals the results that the task's SQL steps store in the user's database (C60). It is random, never changes,
	// and is not printed. Release 0.8.0 preserves it, and its erase removes it too.
	Secret string `json:"secret,omitzero"`
	// Result is the task's result, once it is COMPLETED.
	Result *Result `json:"result,omitzero"`

	// Waits.

	// NotBefore is when the next attempt at a released claim is due. Zero means at once.
	NotBefore time.Time `json:"notBefore,omitzero"`
	// Waiting records why a released claim waits. On an existing queue, it also records that an operator has
	// discarded or replayed the task's message, or that the claim is a marker. It may be outdated, so read it through WaitingFor.
	Waiting *Waiting `json:"waiting,omitzero"`
	// Deadline is when the task stops waiting for its downstream, if a worker has extended the message's deadline.
	// The later of the two applies, so read it through Deadlines.
	Deadline time.Time `json:"deadline,omitzero"`
	// NotAfter is the time after which no worker runs the task. It is set only once a workflow has extended the
	// notAfter of its message, as a wait does, so read it through LastsUntil.
	NotAfter time.Time `json:"notAfter,omitzero"`
	// LongAttachments is set once a stored message or a large result may be retained for a long time: for a long wait,
	// or, on an existing queue, for as long as the claim. See Manager.Retire and Manager.Upkeep.
	LongAttachments bool `json:"longAttachments,omitzero"`

	// Existing queues.

	// Origin holds the consumer name, type and key from which ID was derived. It is set only for a message of an
	// existing queue.
	Origin *Origin `json:"origin,omitzero"`
	// FirstMessage has the MessageId that the handler gets in every attempt (C40). Read it through FirstMessageID.
	FirstMessage *FirstMessage `json:"firstMessage,omitzero"`
	// EnqueuedAt is when the message of the task's first attempt was enqueued. The handler gets it in every attempt (C40).
	EnqueuedAt time.Time `json:"enqueuedAt,omitzero"`
	// Carrier identifies the message that continues a workflow. It is set once the wake-up message of a signal has
	// replaced the producer's message (C27).
	Carrier Carrier `json:"carrier,omitzero"`
	// MovingTo is set only in a claim that holds signals and has no message. It is the id of the claim to which those
	// signals are being moved, so that no other task gets them (C30).
	MovingTo string `json:"movingTo,omitzero"`

	// Children and successors.

	// Parent is set if the task is a child.
	Parent *Parent `json:"parent,omitzero"`
	// Children counts the children of a workflow, and has the progress of those of its pending step (C36).
	Children Children `json:"children,omitzero"`
	// Successor is the id of the task that has taken over the work of a rejected child (C41). A child whose
	// successor release 0.6.0 started lacks it.
	Successor string `json:"successor,omitzero"`
	// EarlierChildren is set in a successor whose predecessor had children. Its own replace those with the same names.
	EarlierChildren EarlierChildren `json:"earlierChildren,omitzero"`

	// Exclusive keys.

	// Exclusion has the hash of the key with which the task excludes others, and its wait for that key (exclusive/X5).
	Exclusion Exclusion `json:"exclusive,omitzero"`

	// Repairs.

	// Repairs lists an operator's replacements of the payload, oldest first. Fingerprint and Digits describe the newest.
	Repairs []Repair `json:"repairs,omitzero"`
	// NextRepair is the body that an operator has chosen for the next run of a failed task of an existing queue
	// (C33). It is obsolete once that run has started, so read it through PendingRepair.
	NextRepair *NextRepair `json:"nextRepair,omitzero"`
	// ProvenRun shows whether the journal still records every call, from any run, that may have had an effect. While it
	// does, ProvenRun equals Run, or is 0 in the first run. Only then may an operator replace the payload (C20).
	// ProvenRun is -1 once an operator has asserted that a call with an unknown outcome was not applied. It also stops
	// matching after a replay by an earlier release, which raises only Run.
	ProvenRun int `json:"provenRun,omitzero"`

	// What operators have done.

	// Cancellation records who has cancelled a task of an existing queue, and why (C32). If the task had no
	// message yet, Fingerprint is empty.
	Cancellation *Cancellation `json:"cancellation,omitzero"`
	// Replays records who has replayed a task of an existing queue, and why, oldest first, up to MaxReplays.
	Replays []Replayed `json:"replays,omitzero"`
	// ResolvedBy records who has completed the task by a resolve, and why. Its Step is empty.
	ResolvedBy *journal.Resolution `json:"resolvedBy,omitzero"`
	// RestoredAt is when an operator last accepted a restore that has failed the task, by the clock of Cosmos DB (C49).
	RestoredAt time.Time `json:"restoredAt,omitzero"`
	// Erasure records who has erased the task's data, and why (C35). The claim then has no journal and no
	// attempts. Origin has no key, and only a digest of the MessageId.
	Erasure *Erasure `json:"erasure,omitzero"`

	// Information for operators.

	// Attempts is the history: the first attempt and the newest ones, up to MaxAttempts.
	Attempts []Attempt `json:"attempts"`
	// Labels has the names and values that the handler derives from the payload, for searches. It is never changed in
	// place, because copies of a Claim share it.
	Labels map[string]string `json:"labels,omitempty"`
	// Progress is the newest value of SetProgress, as a string of JSON, so that Cosmos DB cannot change its numbers.
	Progress string `json:"progress,omitzero"`
	// Warning is the newest warning about a result, such as that it could not be encoded.
	Warning string `json:"warning,omitzero"`
	// KeySeconds is how long after Pending.FirstCallAt a call may be repeated under its idempotency key.
	KeySeconds int `json:"keySeconds,omitzero"`
	// CallSeconds is the longest call timeout that any holder has had. It shows how long the last call may keep
	// running. During that time, an operator cannot replay the task with an assertion that nothing was applied.
	CallSeconds int `json:"callSeconds,omitzero"`
	// TenantTag is a short hash of the task's tenant, as of the newest attempt, or "" if it had none. With it, the delay
	// of another tenant does not hide that the task's message is lost.
	TenantTag string `json:"tenantTag,omitzero"`

	// The item in Cosmos DB.

	// TTL is the time to live, in seconds from the last write. If the claim must last, its item has MaxTTL instead: see
	// Document.SetLifetime.
	TTL int `json:"ttl"`
	// Keep is the -keep of the last worker of an existing queue, in seconds.
	Keep int `json:"keep,omitzero"`
	// Forget is the -forget of that worker, in seconds, or 0 if the key is remembered for good.
	Forget int `json:"forget,omitzero"`
	// Version is the document's schema version. It is 1 in every release, and is not the database's format version.
	Version int `json:"v"`
	// Unknown has the fields that this release does not know. Every write but an erase preserves them.
	Unknown jsontext.Value `json:",embed"`
}

// Origin holds the values from which a task's ID was derived, if the task came from an existing queue.
type Origin struct {
	Consumer  string `json:"consumer"`           // the scope of the key: -consumer, or the path of the queue or subscription
	Type      string `json:"type,omitzero"`      // the message type, if it is part of the task's identity
	Key       string `json:"key"`                // the business key that was found in the message
	MessageID string `json:"messageId,omitzero"` // the message that created the claim; not part of the ID
	// TypeFrom is set if -type-from gave the type, so that the claim is never another message's former one (worker/W8).
	// It is stored as Document.TypeFrom, because a release that lacks a field preserves only the unknown fields of the top level.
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
	Resent      bool   `json:"resent,omitzero"`      // for WaitDiscarded: a message of the failed task has been dead-lettered since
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
	WaitExclusive      = "exclusive" // another task has its key: see Claim.Excluded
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
