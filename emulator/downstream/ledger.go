package downstream

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

const (
	entriesKept = 1 << 18 // at this many keys the ledger rejects new ones; it never evicts
	repliesKept = 32      // number of recent responses retained per entry

	// keyWindow is how long POST /customers remembers an idempotency key, from the key's first call.
	keyWindow = 24 * time.Hour
)

// Reply records a response that was sent, including error responses and those injected by a fault rule.
type Reply struct {
	At          time.Time `json:"at"`
	Status      int       `json:"status"`
	Replayed    bool      `json:"replayed,omitempty"`
	Resource    string    `json:"resource,omitempty"`
	Client      string    `json:"client,omitempty"`
	Traceparent string    `json:"traceparent,omitempty"`
}

// Entry is the ledger's record for one path and idempotency key. Calls without a key share the entry with an empty
// key.
type Entry struct {
	Path        string   `json:"path"`
	Key         string   `json:"key"`
	Calls       int      `json:"calls"`     // calls received, regardless of outcome
	Effects     int      `json:"effects"`   // side effects applied
	Running     bool     `json:"running"`   // the first call is still in progress
	Resource    string   `json:"resource"`  // the most recent resource
	Resources   []string `json:"resources"` // the 32 most recent distinct resources
	Traceparent string   `json:"traceparent,omitempty"`
	Replies     []Reply  `json:"replies"` // the 32 most recent responses
}

// Summary is a snapshot of the ledger.
type Summary struct {
	Calls   int     `json:"calls"`
	Effects int     `json:"effects"`
	Entries []Entry `json:"entries"`
}

type entryName struct{ path, key string }

// entry is an Entry with the idempotency state of its key.
type entry struct {
	Entry
	payload string    // normalised payload of the key's first call
	stored  int       // status of the failure stored for the key; 0 if there is none
	first   time.Time // time of the key's first call; zero if unused or expired
}

// ledger counts calls and effects. A call's effect and response are decided together under one lock, so two
// concurrent calls with the same key cannot both be treated as the first.
type ledger struct {
	mu      sync.Mutex
	entries map[entryName]*entry
	order   []*entry
	serial  map[string]int // number of resources created, by path
}

func newLedger() *ledger {
	return &ledger{entries: make(map[entryName]*entry), serial: make(map[string]int)}
}

// call is a parsed request to the CRM or print shop.
type call struct {
	path, key, client, traceparent string
	payload                        string // the body as canonical JSON; see normalForm
	keyed                          bool   // the path honours Idempotency-Key, and no test has switched that off
	fail                           int    // error status that the payload requests, or 0
	at                             time.Time
}

// outcome is the ledger's result for a call, from which the response is built.
type outcome struct {
	status   int
	resource string // Location, empty if there is none
	replayed bool
	effects  int // how many effects the calls with this path and idempotency key have had so far
	problem  error
	gateway  GatewayBody // if set, the gateway responds instead of the API
	first    bool        // this call applied an effect, and counts as in progress until ledger.settled is called
}

var errFull = errors.New("the ledger is full; restart the emulator")

// arrive counts a call; it reports false if the ledger has no room for its key.
func (l *ledger) arrive(c call) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	e, known := l.entries[entryName{c.path, c.key}]
	if !known {
		if len(l.entries) >= entriesKept {
			return false
		}
		e = &entry{Entry: Entry{Path: c.path, Key: c.key, Traceparent: c.traceparent}}
		l.entries[entryName{c.path, c.key}] = e
		l.order = append(l.order, e)
	}
	e.Calls++
	return true
}

// decide applies the call's effect, if it should have one, and returns the outcome. The call must already have been
// counted by l.arrive.
func (l *ledger) decide(c call) outcome {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entries[entryName{c.path, c.key}]
	o := l.decideFor(e, c)
	o.effects = e.Effects
	return o
}

func (l *ledger) decideFor(e *entry, c call) outcome {
	if c.keyed && !e.first.IsZero() && c.at.Sub(e.first) >= keyWindow {
		e.first, e.stored = time.Time{}, 0 // the key has expired, so this call is treated as its first
	}
	known := c.keyed && !e.first.IsZero()
	switch {
	case known && c.payload != e.payload:
		return outcome{status: http.StatusUnprocessableEntity, problem: fmt.Errorf(
			"Idempotency-Key %q was used with another payload; resend that payload or use a new key", c.key)}
	case known && e.Running:
		return outcome{status: http.StatusConflict, problem: fmt.Errorf(
			"the first call with Idempotency-Key %q is still running; send the same call again later", c.key)}
	case known && e.stored != 0:
		return outcome{status: e.stored, replayed: true, problem: errors.New("replay of the failure stored for this key; it is returned until the key expires")}
	case known:
		return outcome{status: http.StatusOK, resource: e.Resource, replayed: true}
	case c.fail != 0:
		if c.keyed {
			e.first, e.payload, e.stored = c.at, c.payload, c.fail
		}
		return outcome{status: c.fail, problem: errors.New("the payload asks for this failure; nothing was done")}
	}
	l.serial[c.path]++
	e.Effects++
	e.Resource = fmt.Sprintf("%s/%d", c.path, 1000+l.serial[c.path])
	e.Resources = appendNewest(e.Resources, e.Resource)
	e.payload, e.first = c.payload, c.at
	e.Running = true
	return outcome{status: http.StatusCreated, resource: e.Resource, first: true}
}

// settled records that the first call with c's idempotency key has finished. Until then, other calls with that key get
// 409.
func (l *ledger) settled(c call) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries[entryName{c.path, c.key}].Running = false
}

// replied records a response that is about to be sent.
func (l *ledger) replied(c call, r Reply) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entries[entryName{c.path, c.key}]
	r.Client, r.Traceparent = c.client, c.traceparent
	e.Replies = appendNewest(e.Replies, r)
}

// summary returns a copy of the ledger entries that the filter function selects, with their totals.
func (l *ledger) summary(only func(Entry) bool) Summary {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := Summary{Entries: []Entry{}}
	for _, e := range l.order {
		if !only(e.Entry) {
			continue
		}
		view := e.Entry
		view.Replies = append([]Reply{}, e.Replies...)
		view.Resources = append([]string{}, e.Resources...)
		s.Calls += e.Calls
		s.Effects += e.Effects
		s.Entries = append(s.Entries, view)
	}
	return s
}

// made reports whether a call to path has created the customer or letter with the number n. Numbers start at 1001.
func (l *ledger) made(path string, n int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return n > 1000 && n <= 1000+l.serial[path]
}

func appendNewest[T any](kept []T, next T) []T {
	if len(kept) == repliesKept {
		kept = append(kept[:0], kept[1:]...)
	}
	return append(kept, next)
}

// normalForm encodes a JSON object canonically, so that equal payloads give equal strings: fields are
// sorted, white space is removed, and numbers keep their original text.
func normalForm(object map[string]any) (string, error) {
	text, err := json.Marshal(object)
	if err != nil {
		return "", fmt.Errorf("normalise the payload: %w", err)
	}
	return string(text), nil
}
