package claim

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/message"

	"github.com/go-json-experiment/json/jsontext"
)

// Status of a claim.
type Status string

// The states. All but InProgress are final for the run they end.
const (
	StatusInProgress Status = "IN_PROGRESS"
	StatusCompleted  Status = "COMPLETED"
	StatusFailed     Status = "FAILED"
	StatusCancelled  Status = "CANCELLED"
)

// Reasons of a failure or refusal: they travel, so message names them.
const (
	OutcomeUnknown       = message.OutcomeUnknown
	KeyWindowPassed      = message.KeyWindowPassed
	TooOld               = message.TooOld
	AttemptsExhausted    = message.AttemptsExhausted
	DeadlinePassed       = message.DeadlinePassed
	IdempotencyKeyReused = message.IdempotencyKeyReused
	DownstreamRejected   = message.DownstreamRejected
	HandlerChanged       = message.HandlerChanged
	StepResolved         = message.StepResolved
)

// Claim is the stored state of one task. FirstCallAt and NotBefore are broker time.
type Claim struct {
	ID           string    `json:"id"`
	Status       Status    `json:"status"`
	Run          int       `json:"run"`
	Fence        int64     `json:"fence"`
	Owner        string    `json:"owner"` // pod / process nonce / grant nonce: new at every Take
	W            string    `json:"w"`     // nonce of the last write
	LeaseSeconds int       `json:"leaseSeconds"`
	TaskType     string    `json:"taskType"`
	Keyed        bool      `json:"keyed"`
	KeylessStep  string    `json:"keylessStep,omitzero"` // of several steps: the one that honours no key
	Fingerprint  string    `json:"fingerprint"`
	CallStarted  bool      `json:"callStarted"`
	FirstCallAt  time.Time `json:"firstCallAt,omitzero"`
	Starts       int       `json:"starts"`
	Answered     int       `json:"answered"` // calls of this run that ended unknown and were not free
	NotBefore    time.Time `json:"notBefore,omitzero"`
	Released     bool      `json:"released"`
	Steps        Steps     `json:"steps,omitzero"` // the steps that are made, each with its result
	Result       *Result   `json:"result,omitzero"`
	Failure      *Failure  `json:"failure,omitzero"`
	Attempts     []Attempt `json:"attempts"`
	TTL          int       `json:"ttl"` // seconds from the last write
	Version      int       `json:"v"`

	// Version 1 processes preserve these fields but do not update them.
	Digits          string            `json:"digits,omitzero"`          // message.Digits of the payload: what Fingerprint rounds away
	Exact           map[string]string `json:"exact,omitzero"`           // in storage only: see ForStorage
	Plan            Plan              `json:"plan,omitzero"`            // the steps as the newest holder declared them
	CleanFence      int64             `json:"cleanFence,omitzero"`      // no attempt up to this fence has an unrecorded effect
	CancelRequested bool              `json:"cancelRequested,omitzero"` // no further call is authorised
	Accepted        *Accepted         `json:"accepted,omitzero"`        // the pending step is being polled
	Lookups         int               `json:"lookups,omitzero"`         // failed lookups of the pending step
	Retries         int               `json:"retries,omitzero"`         // released attempts at the pending step; sets the backoff
	Deadline        time.Time         `json:"deadline,omitzero"`        // replaces an earlier deadline of the task; broker time
	KeyRun          int               `json:"keyRun,omitzero"`          // the run that chose a new idempotency key
	KeySeconds      int               `json:"keySeconds,omitzero"`      // how long after FirstCallAt a call may be repeated
	CallSeconds     int               `json:"callSeconds,omitzero"`     // the longest call timeout of any holder
	Origin          *Origin           `json:"origin,omitzero"`          // standalone mode
	Waiting         *Waiting          `json:"waiting,omitzero"`         // read it through WaitingFor
	Warning         string            `json:"warning,omitzero"`         // the newest warning about a result

	Resolutions []Resolution `json:"resolutions,omitzero"` // the steps whose results an operator supplied

	Unknown jsontext.Value `json:",embed"` // members of later versions and of the store, kept
}

// Steps are results by the steps' names.
type Steps map[string]message.StepResult

// with is a copy that has one more.
func (s Steps) with(name string, r message.StepResult) Steps {
	next := make(Steps, len(s)+1)
	maps.Copy(next, s)
	next[name] = r
	return next
}

// Failure says why the work ended without a result.
type Failure struct {
	Reason      string `json:"reason"`
	Description string `json:"description"`
	Outcome     string `json:"outcome"` // EffectNone, EffectUnknown or EffectPartial

	// StoredRejection reports that the downstream repeats the rejection under this key.
	StoredRejection bool `json:"storedRejection,omitzero"`
}

// Attempt is one acquisition of the claim, for display: no decision reads it.
type Attempt struct {
	Fence int64     `json:"fence"`
	Owner string    `json:"owner"`
	At    time.Time `json:"at"`                    // broker time
	End   string    `json:"end"`                   // how, once it has: EndCompleted, EndReleased and so on
	Trace string    `json:"trace,omitzero"`        // W3C traceparent of the delivery that was granted, if it is kept
	Busy  int       `json:"busySeconds,omitzero"`  // so long that delivery waited where it was, since it found the claim busy
	Lease int       `json:"leaseSeconds,omitzero"` // if that of the grant after it was another

	Calls []CallRecord `json:"calls,omitzero"`
}

// CallRecord describes one request to the downstream, for display.
type CallRecord struct {
	Step    string `json:"step,omitzero"`
	Kind    string `json:"kind,omitzero"`   // KindPoll, KindLookup, or empty for the call itself
	Status  int    `json:"status,omitzero"` // HTTP status, if there was a response
	Millis  int64  `json:"ms"`
	Effect  string `json:"effect"` // a message.Effect, as text
	Error   string `json:"error,omitzero"`
	Excerpt string `json:"excerpt,omitzero"` // of the error body: never log or trace it
}

// The kinds of read-only request.
const (
	KindPoll   = "poll"
	KindLookup = "lookup"
)

// Origin is what the ID of a standalone task was derived from.
type Origin struct {
	Consumer  string `json:"consumer"`
	Type      string `json:"type,omitzero"`
	Key       string `json:"key"`
	MessageID string `json:"messageId,omitzero"`
}

// Accepted is a long-running operation that the downstream has started.
type Accepted struct {
	Step      string    `json:"step,omitzero"`
	Operation string    `json:"operation"` // may be a signed URL: do not display it
	At        time.Time `json:"at"`        // broker time

	Digest string `json:"digest,omitzero"` // message.Outcome.OperationDigest
}

// Waiting explains why no worker is running a task.
type Waiting struct {
	Reason      string `json:"reason"`
	Description string `json:"description,omitzero"`
	Fence       int64  `json:"fence"` // the explanation is obsolete under any other fence
}

// The reasons for waiting.
const (
	WaitRetrying       = "retrying"
	WaitPolling        = "polling"
	WaitLookup         = "lookup"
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

// The ends of attempts; one that has none is under way. Of a failed one the reason
// follows.
const (
	EndCompleted = "completed"
	EndReleased  = "released"
	EndExpired   = "lease expired" // and the claim was taken over
	EndCancelled = "cancelled"
	EndResolved  = "resolved" // by an operator: no worker's grant
	EndFailed    = "failed: "
)

// maxAttemptsKept bounds the record: the first grant and the newest 31.
const maxAttemptsKept = 32

func (c *Claim) began(a Attempt) {
	c.Attempts = append(c.Attempts[:len(c.Attempts):len(c.Attempts)], a)
	if len(c.Attempts) > maxAttemptsKept {
		c.Attempts = append(c.Attempts[:1:1], c.Attempts[len(c.Attempts)-maxAttemptsKept+1:]...)
	}
}

// ended notes how the newest attempt ended. The slice is copied: the record
// that was read stays as it was read.
func (c *Claim) ended(how string) {
	c.Attempts = append([]Attempt(nil), c.Attempts...)
	if n := len(c.Attempts); n > 0 && c.Attempts[n-1].End == "" {
		c.Attempts[n-1].End = how
	}
}

// check rejects a claim that this version cannot have written. Guessing its meaning
// could cause a second call.
func (c *Claim) check() error {
	switch {
	case c.Status == StatusInProgress, c.Status == StatusCancelled, c.Status == StatusCompleted && c.Result != nil, c.Status == StatusFailed && c.Failure != nil:
		return nil
	}
	return fmt.Errorf("%w: claim %s has status %q but lacks its fields: it was edited, or written by a later version", message.ErrRefused, c.ID, c.Status)
}

func (c *Claim) lease() time.Duration { return time.Duration(c.LeaseSeconds) * time.Second }

// takeoverAge is the age beyond which another worker may take over.
func (c *Claim) takeoverAge(t Policy) time.Duration { return c.lease() + t.ChallengerMargin }

// leased reports whether a worker may still hold the claim, age after its last write.
func (c *Claim) leased(age time.Duration, t Policy) bool {
	return c.Status == StatusInProgress && !c.Released && age <= c.takeoverAge(t)
}

// Fingerprint identifies what is asked for: task type and canonical payload
// (RFC 8785). It is fixed before any handler runs.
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

// Nonce returns 64 random bits in hex: enough to tell apart the writes of one record.
func Nonce() string {
	var b [8]byte
	rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}

// Matches reports whether the claim was created for this task type and payload.
func (c *Claim) Matches(taskType string, payload jsontext.Value) bool {
	fingerprint, err := Fingerprint(taskType, payload)
	return err == nil && fingerprint == c.Fingerprint && message.SameDigits(c.Digits, message.Digits(payload))
}
