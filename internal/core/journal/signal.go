package journal

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/message"
)

// MaxSignals limits the signals that a claim holds.
const MaxSignals = 200

// Signal is a value that was sent to a workflow from outside. Within a round, the list of signals only grows:
// a consumed signal stays in the list, and a journal entry records that it was consumed.
type Signal struct {
	ID    string    `json:"id"`           // the same if the sender repeats the signal with the same name and idempotency key
	Name  string    `json:"name"`         // selects the waits that may consume it
	Value string    `json:"value"`        // JSON as text
	At    time.Time `json:"at"`           // when it was accepted, by the clock of Cosmos DB
	By    string    `json:"by,omitzero"`  // who sent the signal
	Run   int       `json:"run,omitzero"` // the task's run when the signal was accepted

	// Shared is set if the signal was addressed to a business key and to a type that -type-from derives. Several tasks
	// can have that same key and type, but at most one of them may consume the signal (claim/C31).
	Shared bool `json:"shared,omitzero"`

	removedValue string // for a removed signal, the digest of its former Value; see SignalByID
}

// ErrSignalTooLarge is wrapped by the error for a signal value that exceeds MaxValue. Its text tells the sender
// what to do instead.
var ErrSignalTooLarge = errors.New("store the data elsewhere and send a reference")

// NewSignal validates its arguments and returns a signal for a workflow. An empty value becomes JSON null. Signals
// with the same name and the same non-empty idempotency key get the same ID.
func NewSignal(name string, value jsontext.Value, key, by string) (Signal, error) {
	if value = value.Clone(); len(value) == 0 {
		value = jsontext.Value("null")
	}
	if err := message.CheckSignal(name); err != nil {
		return Signal{}, err
	}
	if err := value.Compact(jsontext.AllowDuplicateNames(false), jsontext.AllowInvalidUTF8(false)); err != nil {
		return Signal{}, fmt.Errorf("the signal's value is not one JSON value: %w", err)
	}
	if len(value) > MaxValue {
		return Signal{}, fmt.Errorf("the signal's value has %d bytes, and the limit is %d: %w", len(value), MaxValue, ErrSignalTooLarge)
	}
	digest := sha256.Sum256([]byte(name + "\x00" + cmp.Or(key, rand.Text())))
	return Signal{ID: base64.RawURLEncoding.EncodeToString(digest[:16]), Name: name, Value: string(value), By: by}, nil
}

// SameValue reports whether two signals have the same JSON value, ignoring differences in formatting.
func (s Signal) SameValue(other Signal) bool { return s.digest() == other.digest() }

func (s Signal) digest() string {
	if s.removedValue != "" {
		return s.removedValue
	}
	canonical := jsontext.Value(s.Value)
	if canonical.Canonicalize() != nil {
		return hash(s.Value, 8)
	}
	return hash(string(canonical)+"\x00"+message.Digits([]byte(s.Value)), 8)
}

// SignalCount returns how many signals the task has ever stored. A wake-up message carries the count from when it was
// sent. If the claim has a higher count, the message is outdated. If it has a lower count, it was read from a lagging
// replica.
func (j *Journal) SignalCount() int { return j.Rounds.Removed + len(j.Signals) }

// SignalByID returns the signal with the given id, or nil. A signal that was removed at the end of a round comes
// without its name, value and sender, but SameValue still works on it.
func (j *Journal) SignalByID(id string) *Signal {
	if i := slices.IndexFunc(j.Signals, func(s Signal) bool { return s.ID == id }); i >= 0 {
		return &j.Signals[i]
	}
	for _, s := range j.Rounds.Signals {
		if s.ID == id {
			return &Signal{ID: id, At: time.Unix(s.At, 0).UTC(), Run: s.Run, removedValue: s.Digest}
		}
	}
	return nil
}

// Consumes returns the name of the signal that the entry has consumed or ignored, or "".
func (e Entry) Consumes() string {
	if e.Kind != KindSignal && e.Kind != KindIgnored {
		return ""
	}
	return cmp.Or(e.Signal, e.Name)
}

// RoomForSignal reports whether a signal of size bytes can be added without exceeding the limits on the number
// and total size of a workflow's signals.
func (j *Journal) RoomForSignal(size int) bool {
	for _, s := range j.Signals {
		size += len(s.Value)
	}
	return len(j.Signals) < MaxSignals && size <= MaxValues
}

// SignalAt returns the signal for a wait at the given index of the journal: the oldest signal of that name that no
// earlier entry has consumed. If the wait has already consumed a signal of that name, it gets the same one again.
func (j *Journal) SignalAt(index int, name string) (Signal, bool) {
	consumed := 0
	for _, e := range j.Workflow.Entries[:index] {
		if e.Consumes() == name {
			consumed++
		}
	}
	for _, s := range j.Signals {
		if s.Name != name || j.Withholds(s) {
			continue
		}
		if consumed == 0 {
			return s, true
		}
		consumed--
	}
	return Signal{}, false
}

// Unconsumed returns the signals that a wait can still consume. It leaves out signals that were accepted before an
// operator last replaced the payload.
func (j *Journal) Unconsumed() (signals []Signal) {
	consumed := map[string]int{}
	for _, e := range j.entries() {
		consumed[e.Consumes()]++
	}
	for _, s := range j.Signals {
		if j.Withholds(s) {
			continue
		}
		if consumed[s.Name]--; consumed[s.Name] < 0 {
			signals = append(signals, s)
		}
	}
	return signals
}

// Ignored returns the names of the signals that the workflow function skipped because it could not read their
// values.
func (j *Journal) Ignored() (names []string) {
	for _, e := range j.entries() {
		if e.Kind == KindIgnored && e.ConsumedBy == "" {
			names = append(names, e.Consumes())
		}
	}
	return names
}

// TimedOut reports whether a wait for the named signal has timed out.
func (j *Journal) TimedOut(name string) bool {
	return slices.ContainsFunc(j.entries(), func(e Entry) bool { return e.Kind == KindTimeout && e.Name == name })
}

// Withholds reports whether a signal was accepted before an operator last replaced the payload. Such a signal
// may be an approval of the old payload, so no wait consumes it.
func (j *Journal) Withholds(s Signal) bool { return s.Run < j.SignalsFrom }
