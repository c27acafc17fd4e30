package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"oneeffect/emulator/control"
	cosmosemulator "oneeffect/emulator/cosmos"
	downstreamemulator "oneeffect/emulator/downstream"
	"oneeffect/internal/claim"
	"oneeffect/internal/message"
)

// document is an item of any container. Its fields are declared again here, so that the checks do
// not depend on the code that they check.
type document struct {
	ID     string `json:"id"`
	ETag   string `json:"_etag"`
	Stamp  int64  `json:"_ts"`
	Kind   string `json:"kind"`
	Status string `json:"status"`
	Run    int    `json:"run"`
	Type   string `json:"type"`

	// Of claims.
	Fence       int64      `json:"fence"`
	Owner       string     `json:"owner"`
	Lease       int64      `json:"leaseSeconds"`
	Keyed       bool       `json:"keyed"`
	Fingerprint string     `json:"fingerprint"`
	CallStarted bool       `json:"callStarted"`
	FirstCallAt time.Time  `json:"firstCallAt"`
	Starts      int        `json:"starts"`
	Answered    int        `json:"answered"`
	NotBefore   time.Time  `json:"notBefore"`
	Released    bool       `json:"released"`
	Steps       jsonObject `json:"steps"`
	Result      *struct {
		Ref    string `json:"ref"`
		Digest string `json:"digest"`
	} `json:"result"`
	Failure *struct {
		Reason  string `json:"reason"`
		Outcome string `json:"outcome"`
	} `json:"failure"`

	CancelRequested bool `json:"cancelRequested"`

	Workflow struct {
		Entries []journalEntry
		Wait    struct {
			Kind, Name string
			Until      time.Time
		}
	} `json:"workflow"`
	Signals []struct{ Value string } `json:"signals"`

	// What the product reports about this version of a claim. Both are checked against the ledger.
	effect string
	replay func(time.Time) claim.Eligibility

	// Of executions.
	ExecutionID   string `json:"executionId"`
	MessageID     string `json:"messageId"`
	UnsentRun     int    `json:"unsentRun"`
	Asserted      bool   `json:"asserted"`
	Orchestration string `json:"orchestrationId"`
	Tasks         []struct {
		ExecutionID string `json:"executionId"`
		Status      string `json:"status"`
	} `json:"tasks"`

	History []struct {
		To string `json:"to"`
	} `json:"history"`

	// Of the inventory.
	SKU     string `json:"sku"`
	Stock   int64  `json:"stock"`
	Version int64  `json:"version"`
	Key     string `json:"key"`
	Digest  string `json:"digest"`
	Outcome string `json:"outcome"`
	Delta   int64  `json:"delta"`
	Gap     int64  `json:"gap"`
	W       string `json:"w"`
}

// journalEntry is a finished step, wait or patch of a workflow.
type journalEntry struct {
	Name, Kind string
	At         int64
	Rejection  json.RawMessage
}

type jsonObject map[string]json.RawMessage

// version is one item as one commit leaves it.
type version struct {
	container, id string
	doc           *document // nil: deleted
	text          []byte
	effects       map[string]int // of a claim: its task's ledger at that moment
}

// commit has the changes of one request, which are atomic.
type commit struct {
	n        int       // its place among commits and calls
	seq      uint64    // of the newest event before it
	at       time.Time // by a correct clock
	versions []version
}

// call is one request as the downstream received it.
type call struct {
	n                             int
	seq                           uint64
	at                            time.Time
	client, task, path, key, body string
	ended                         time.Time // zero: never
}

// witness records what the emulators do. It uses nothing that the processes report.
type witness struct {
	hub *control.Hub

	mu           sync.Mutex
	commits      []commit
	calls        []call
	newest       map[string]version // of executions
	open         map[string]bool    // executions that have not ended
	downstreams  map[string]*downstreamemulator.Server
	closed       bool
	decodeErrors []string
}

func newWitness() *witness {
	return &witness{newest: map[string]version{}, open: map[string]bool{}, downstreams: map[string]*downstreamemulator.Server{}}
}

// committed is the Cosmos DB emulator's Options.Committed.
func (w *witness) committed(container string, versions []cosmosemulator.Version) {
	if len(versions) == 1 && strings.HasPrefix(versions[0].ID, "~") {
		return // the format version, pauses or breakers: not a claim
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	c := commit{n: len(w.commits) + len(w.calls), seq: w.hub.Last(), at: time.Now()}
	for _, v := range versions {
		seen := version{container: container, id: v.ID, text: v.Text}
		if v.Text != nil {
			seen.doc = new(document)
			if err := json.Unmarshal(v.Text, seen.doc); err != nil {
				w.decodeErrors = append(w.decodeErrors, fmt.Sprintf("%s of %s cannot be read: %v", v.ID, container, err))
			}
		}
		if container == "claims" && seen.doc != nil {
			var stored claim.Claim
			if err := message.Decode(v.Text, &stored); err != nil {
				w.decodeErrors = append(w.decodeErrors, err.Error())
			}
			seen.doc.effect, seen.doc.replay, seen.effects = stored.Effect(), stored.Replay, effectsAt(w.downstreams[v.ID])
		}
		c.versions = append(c.versions, seen)
		if container == "executions" && seen.doc != nil && seen.doc.Kind == "execution" {
			w.newest[v.ID] = seen
			w.open[v.ID] = seen.doc.Status == "RUNNING"
		}
	}
	w.commits = append(w.commits, c)
}

// execution returns the newest committed version of an execution.
func (w *witness) execution(id string) (version, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	v, ok := w.newest[id]
	return v, ok
}

// claim is the newest version of a claim, nil if there is none.
func (w *witness) claim(id string) *version {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := len(w.commits) - 1; i >= 0; i-- {
		for _, v := range w.commits[i].versions {
			if v.container == "claims" && v.id == id {
				return &v
			}
		}
	}
	return nil
}

// failed returns the FAILED executions that have no children, with the time of their last write.
func (w *witness) failed() map[string]time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	since := map[string]time.Time{}
	for _, c := range w.commits {
		for _, v := range c.versions {
			if v.container != "executions" || v.doc == nil || v.doc.Kind != "execution" {
				continue
			}
			delete(since, v.id)
			if v.doc.Status == "FAILED" && len(v.doc.Tasks) == 0 {
				since[v.id] = c.at
			}
		}
	}
	return since
}

func (w *witness) running() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := 0
	for _, open := range w.open {
		if open {
			n++
		}
	}
	return n
}

// RoundTrip sends each task's calls to a downstream of its own, so that effects without a key can
// be attributed to their task.
func (w *witness) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	if err := r.Body.Close(); err != nil {
		return nil, err
	}
	var payload struct {
		For string `json:"for"`
	}
	if err := json.Unmarshal(body, &payload); err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Body = io.NopCloser(bytes.NewReader(body))
	if err := context.Cause(r.Context()); err != nil {
		return nil, err
	}
	client, _, _ := strings.Cut(r.UserAgent(), "/")
	server, ended := w.downstreamFor(payload.For, &call{client: client, task: payload.For, path: r.URL.Path, key: originalKey(r.Header.Get("Idempotency-Key")), body: string(body)})
	if server == nil {
		return nil, io.ErrClosedPipe
	}
	defer ended()
	return server.Transport().RoundTrip(r)
}

// downstreamFor records a call and returns its task's downstream. The caller calls ended when the
// call returns.
func (w *witness) downstreamFor(task string, c *call) (at *downstreamemulator.Server, ended func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return nil, nil
	}
	ended = func() {}
	if !w.hub.Isolated(c.client) {
		c.n, c.seq, c.at = len(w.commits)+len(w.calls), w.hub.Last(), time.Now()
		n := len(w.calls)
		w.calls = append(w.calls, *c)
		ended = func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.calls[n].ended = time.Now()
		}
	}
	s, ok := w.downstreams[task]
	if !ok {
		s = downstreamemulator.New(w.hub)
		w.downstreams[task] = s
	}
	return s, ended
}

// effects returns a task's effects, by path and key.
func (w *witness) effects(task string) map[string]int {
	w.mu.Lock()
	s := w.downstreams[task]
	w.mu.Unlock()
	return effectsAt(s)
}

func effectsAt(s *downstreamemulator.Server) map[string]int {
	effects := map[string]int{}
	if s != nil {
		for _, e := range s.Ledger().Entries {
			effects[e.Path+" "+originalKey(e.Key)] += e.Effects
		}
	}
	return effects
}

func (w *witness) close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	var first error
	for _, s := range w.downstreams {
		if err := s.Close(); err != nil && first == nil {
			first = err
		}
	}
	return first
}
