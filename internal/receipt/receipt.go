package receipt

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"

	"oneeffect/internal/message"

	"github.com/go-json-experiment/json/jsontext"
)

// Class is what became of one delivery of an event.
type Class string

// The classes.
const (
	Applied   Class = "RECEIPT_COMMITTED_EFFECT_APPLIED"
	Duplicate Class = "DUPLICATE_SUPPRESSED"
	Stale     Class = "STALE_EVENT_REJECTED"
	Conflict  Class = "RECEIPT_CONFLICT"
)

// Outcome is what a receipt says.
type Outcome string

// The outcomes.
const (
	OutcomeApplied Outcome = "applied"
	OutcomeStale   Outcome = "stale"
)

// Event is something that is to take effect once.
type Event struct {
	Key     string // names it, however often and by whatever way it comes
	Entity  string // what it is about
	Version int64  // of the entity, or Unversioned
	Digest  string // sha256:… over its canonical content
	Digits  string // message.Digits of the content, if Digest rounds a number
	Delta   int64  // optional: the amount it adds, recorded so that a stale event can be corrected
	Effect  Effect
}

// Unversioned is the version of an event without a version rule. It is never stale.
const Unversioned = 0

// Item is what an entity is known to be.
type Item struct {
	State   jsontext.Value
	Version int64
	Unknown jsontext.Value // members of later versions, kept
}

// Receipt says what became of an event. Delivery is for people: it is the
// transport's name for the delivery that wrote it, and decides nothing.
type Receipt struct {
	Key      string         `json:"key"`
	Digest   string         `json:"digest"`
	Digits   string         `json:"digits,omitzero"`
	Outcome  Outcome        `json:"outcome"`
	Version  int64          `json:"version"`
	Found    int64          `json:"found"`          // the item's version before it, 0: there was none
	Gap      int64          `json:"gap,omitzero"`   // versions that were skipped between the two
	Delta    int64          `json:"delta,omitzero"` // Event.Delta
	W        string         `json:"w"`              // nonce of the recording that wrote it
	Delivery string         `json:"delivery,omitzero"`
	Trace    string         `json:"trace,omitzero"` // W3C traceparent of that delivery, if it is kept
	TTL      int            `json:"ttl"`            // seconds
	Schema   int            `json:"v"`
	Unknown  jsontext.Value `json:",embed"`
}

// ID is the id of the receipt of an event. A key may contain what an id must not,
// and an item is called "item"; no digest is.
func ID(key string) string {
	sum := sha256.Sum256([]byte(key))
	return "r:" + base64.RawURLEncoding.EncodeToString(sum[:])
}

// Decide says what an event does to what stands (nil: nothing). A receipt that is
// stale goes alone; one that is applied goes with the item. What is told here of an
// event holds once its receipt is written, and not before (R1).
func Decide(stands *Item, e Event) (next Item, r Receipt, err error) {
	r = Receipt{Key: e.Key, Digest: e.Digest, Outcome: OutcomeStale, Version: e.Version, Schema: 1}
	r.Delta, r.Digits = e.Delta, e.Digits
	if stands == nil {
		stands = &Item{}
	}
	r.Found = stands.Version
	if e.Version != Unversioned && e.Version <= stands.Version {
		return *stands, r, nil
	}
	next = *stands
	if next.State, err = e.Effect(stands.State); err != nil {
		return Item{}, Receipt{}, err
	}
	r.Outcome = OutcomeApplied
	if e.Version == Unversioned {
		return next, r, nil
	}
	next.Version = e.Version
	if stands.Version > 0 {
		r.Gap = e.Version - stands.Version - 1
	}
	return next, r, nil
}

// Classify says what a receipt that stands means for a recording of an event
// under the nonce w.
func Classify(stands Receipt, e Event, w string) Class {
	switch {
	case stands.Digest != e.Digest || stands.Key != e.Key:
		return Conflict
	case stands.Digits != "" && stands.Digits != e.Digits:
		return Conflict
	case stands.W != w:
		return Duplicate
	case stands.Outcome == OutcomeApplied:
		return Applied
	}
	return Stale
}

// check refuses a receipt that this version does not write.
func (r Receipt) check() error {
	if r.Outcome == OutcomeApplied || r.Outcome == OutcomeStale {
		return nil
	}
	return fmt.Errorf("%w: the receipt of %q has unknown outcome %q: a later version may have written it", message.ErrRefused, r.Key, r.Outcome)
}

// nonce is 64 random bits: enough to tell apart those who write one receipt.
func nonce() string {
	var b [8]byte
	rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}
