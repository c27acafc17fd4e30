package receipt

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json/jsontext"
	"fmt"

	"oneeffect/internal/message"
)

// Class is the result of one delivery of an event.
type Class string

// The values of Class.
const (
	Applied   Class = "RECEIPT_COMMITTED_EFFECT_APPLIED"
	Duplicate Class = "DUPLICATE_SUPPRESSED"
	Stale     Class = "STALE_EVENT_REJECTED"
	Conflict  Class = "RECEIPT_CONFLICT"
)

// Outcome is the result that a receipt stores.
type Outcome string

// The values of Outcome.
const (
	OutcomeApplied Outcome = "applied"
	OutcomeStale   Outcome = "stale"
)

// Event is a change that must take effect once.
type Event struct {
	Key     string // the event's identity, the same in every delivery
	Entity  string // the partition key of the item that it changes
	Version int64  // the entity's version after the event, or Unversioned
	Digest  string // sha256:… over its canonical content
	Digits  string // distinguishes events that differ only in long decimals, which Digest rounds; see message.Digits
	Delta   int64  // optional: the amount that the event adds; stored so that a skipped stale event can be corrected
	Effect  Effect
	Formers []Former // the event as earlier releases or settings derived it; a receipt may exist under their keys

	// TypeFrom is set if -type-from gave the type in Key.
	TypeFrom bool

	// PresentKey, if set, converts an event key that was derived under an earlier configuration to the key that the
	// current configuration derives. It leaves other keys unchanged.
	PresentKey func(key string) string

	// Outgoing, if set, returns the messages that the latest call of Effect produced.
	Outgoing func() []Outgoing

	repairOf *Ref // the rejected event that this event replaces; set by Recorder.Repair
}

// Outgoing is a message that is sent if its event is applied.
type Outgoing struct {
	Entity string // a queue or topic
	ID     string // the MessageId; empty: derived from the receipt
	AMQP   []byte

	Session string // the SessionId, if any
	Ordered bool   // send it after the messages of earlier events; either all of an event's messages set this, or none
}

// Unversioned is the version of an event whose projection does not use versions. Such an event is never stale.
const Unversioned = 0

// Item is a projection's current state for one entity, such as an account.
type Item struct {
	State   jsontext.Value
	Version int64
	Unknown jsontext.Value // fields written by later versions, preserved
}

// Receipt is the stored result of an event. Delivery and Trace identify the delivery that
// wrote it. They affect no decision on an event.
type Receipt struct {
	Key      string         `json:"key"`
	Digest   string         `json:"digest"`
	Digits   string         `json:"digits,omitzero"`
	Outcome  Outcome        `json:"outcome"`
	Version  int64          `json:"version"`
	Found    int64          `json:"found"`          // the item's previous version, or 0 if there was no item
	Gap      int64          `json:"gap,omitzero"`   // versions skipped between Found and Version
	Delta    int64          `json:"delta,omitzero"` // the amount to add, which the item lacks if the event was stale
	W        string         `json:"w"`              // a nonce by which a writer recognises its own receipt
	Delivery string         `json:"delivery,omitzero"`
	Trace    string         `json:"trace,omitzero"` // W3C traceparent, if sampled
	TTL      int            `json:"ttl"`            // seconds
	Schema   int            `json:"v"`
	Unknown  jsontext.Value `json:",embed"`

	// A projection's partition key field cannot contain a hyphen, so these JSON names never collide with it.
	RepairOf   *Ref `json:"repair-of,omitzero"`   // if this event is an operator's repair, the event that it replaces
	ReplacedBy *Ref `json:"replaced-by,omitzero"` // if set, the event was not applied, and this repair replaces it
	TypeFrom   bool `json:"type-from,omitzero"`   // written under -type-from, so it is never another event's former receipt (receipt/R12)

	// Outgoing has the messages to send. They are written as separate documents in the receipt's transactional batch.
	Outgoing []Outgoing `json:"-"`
}

// ID returns the document ID of an event's receipt. The key is hashed because it may
// contain characters that an ID must not, or equal the item's ID, "item".
func ID(key string) string {
	sum := sha256.Sum256([]byte(key))
	return "r:" + base64.RawURLEncoding.EncodeToString(sum[:])
}

// Decide computes an event's receipt and the item's next state. current is nil if there is no item. The
// receipt of a stale event is written alone, and that of an applied event together with the item. The decision is
// final only once the receipt is stored (receipt/R1).
func Decide(current *Item, e Event) (next Item, r Receipt, err error) {
	r = Receipt{Key: e.Key, Digest: e.Digest, Outcome: OutcomeStale, Version: e.Version, Schema: 1}
	r.Delta, r.Digits, r.TypeFrom = e.Delta, e.Digits, e.TypeFrom
	if current == nil {
		current = &Item{}
	}
	r.Found = current.Version
	if e.Version != Unversioned && e.Version <= current.Version {
		return *current, r, nil
	}
	next = *current
	if next.State, err = e.Effect(current.State); err != nil {
		return Item{}, Receipt{}, err
	}
	r.Outcome = OutcomeApplied
	if e.Outgoing != nil {
		r.Outgoing = e.Outgoing()
	}
	if e.Version == Unversioned {
		return next, r, nil
	}
	next.Version = e.Version
	if current.Version > 0 {
		r.Gap = e.Version - current.Version - 1
	}
	return next, r, nil
}

// Classify returns the result for e, given the receipt that is stored under its key. w is the nonce of the caller's
// own write, which distinguishes that write from a duplicate's.
func Classify(current Receipt, e Event, w string) Class {
	switch {
	case current.Digest != e.Digest || current.Key != e.Key:
		return Conflict
	case current.Digits != "" && current.Digits != e.Digits:
		return Conflict
	case current.W != w:
		return Duplicate
	case current.Outcome == OutcomeApplied:
		return Applied
	}
	return Stale
}

// check rejects a receipt whose outcome this version does not know.
func (r Receipt) check() error {
	if r.Outcome == OutcomeApplied || r.Outcome == OutcomeStale {
		return nil
	}
	return fmt.Errorf("%w: the receipt of %q has unknown outcome %q: a later version may have written it", message.ErrRefused, r.Key, r.Outcome)
}

// nonce returns 64 random bits, enough to distinguish the writers of one receipt.
func nonce() string {
	var b [8]byte
	rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}
