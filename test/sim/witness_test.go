package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"oneeffect/emulator/control"
	cosmosemulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/core/claim"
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

	// The fields of a claim.
	Fence       int64                                 `json:"fence"`
	Owner       string                                `json:"owner"`
	Lease       int64                                 `json:"leaseSeconds"`
	Handler     string                                `json:"handler"`
	Secret      string                                `json:"secret"`
	Keyed       bool                                  `json:"keyed"`
	Fingerprint string                                `json:"fingerprint"`
	Progress    string                                `json:"progress"`
	IfNotFound  bool                                  `json:"ifNotFound"`
	CallStarted bool                                  `json:"callStarted"`
	FirstCallAt time.Time                             `json:"firstCallAt"`
	Starts      int                                   `json:"starts"`
	Answered    int                                   `json:"answered"`
	NotBefore   time.Time                             `json:"notBefore"`
	Released    bool                                  `json:"released"`
	Steps       jsonObject                            `json:"steps"`
	TaskType    string                                `json:"taskType"`
	KeyRun      int                                   `json:"keyRun"`
	Plan        []plannedStep                         `json:"plan"`
	Accepted    *struct{ Step string }                `json:"accepted"`
	Repairs     []struct{ Run int }                   `json:"repairs"`
	Origin      *struct{ Consumer, Type, Key string } `json:"origin"`
	Result      *struct {
		Ref    string `json:"ref"`
		Digest string `json:"digest"`
	} `json:"result"`
	Failure *struct {
		Reason  string `json:"reason"`
		Outcome string `json:"outcome"`

		Replaceable bool `json:"replaceable"`
	} `json:"failure"`

	Parent          *struct{}                `json:"parent"`
	Erasure         *struct{}                `json:"erasure"`
	Cancellation    *struct{ Reason string } `json:"cancellation"`
	Successor       string                   `json:"successor"`
	Exclusive       struct{ Key string }     `json:"exclusive"`
	CancelRequested bool                     `json:"cancelRequested"`
	Waiting         struct {
		Reason string
		Fence  int64
		Resent bool
	} `json:"waiting"`

	Workflow struct {
		Carrier string
		Undoing string
		Message struct{ ID string }
		Entries []journalEntry
		Wait    struct {
			Kind, Name string
			Until      time.Time
		}
	} `json:"workflow"`
	Rounds struct {
		Ended, Removed int
		Payload        string
	} `json:"rounds"`
	Signals []struct{ Value string } `json:"signals"`
	Carrier *struct{}                `json:"carrier"` // set on an existing queue once a wake-up continues the workflow

	earlier trail // the outcomes that the workflow saw in its earlier rounds; see readRound

	// The effect and the replay verdict that the product reports for this version of a claim. The checks compare
	// them with what really happens.
	effect string
	replay func(time.Time) claim.Eligibility

	// The fields of an execution or an outbox entry.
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

	// The fields of an inventory item or receipt.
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

type plannedStep struct {
	Name   string
	Lookup bool
}

// journalEntry is a finished step, wait or patch of a workflow.
type journalEntry struct {
	Name, Kind string
	At         int64
	Rejection  json.RawMessage
}

type jsonObject map[string]json.RawMessage

// version is the content of a Cosmos DB item after one write.
type version struct {
	container, id string
	doc           *document // nil if the write deleted the item
	text          []byte
}

// commit has the items that one Cosmos DB request has changed atomically.
type commit struct {
	n        int       // the commit's position in the sequence of all commits and calls
	seq      uint64    // the position of the event log at the commit
	at       time.Time // the true time, without the injected clock jumps
	versions []version
	swept    []version // the writes that apply -keep. They are kept apart, so that the checks see a claim as its task has left it
}

// call is one request as the downstream received it.
type call struct {
	n           int
	seq         uint64
	at          time.Time
	client, key string
	vendorRequest
	step  vendorStep
	ended time.Time // when the worker stopped waiting for the response; zero if it never did

	refused bool // the request was not applied, and its step may repeat it
}

// witness records Cosmos DB writes and downstream calls where they arrive, so that the checks need not trust what
// the product reports.
type witness struct {
	hub   *control.Hub
	specs map[string]*taskSpec

	sealed atomic.Bool // later writes and events are not part of the history

	mu           sync.Mutex
	commits      []commit
	calls        []call
	newest       map[string]version   // the newest version of each execution
	claimIDs     map[string]string    // the id of each task's claim
	created      map[string]*document // the newest version of each claim
	outages      []sharedOutage       // in the order in which workers stored them
	values       []valueWrite
	states       []stateWrite // of the schedules' items and the workers' registrations
	decodeErrors []string
}

// sharedOutage is a downstream outage that a worker has recorded in the Cosmos DB item "~paused", which all
// workers poll.
type sharedOutage struct {
	ID, Type, State string
	stored          time.Time
}

func newWitness() *witness {
	return &witness{newest: map[string]version{}, claimIDs: map[string]string{}, created: map[string]*document{}}
}

// committed records the items that one request has written. The Cosmos DB emulator calls it after every commit.
func (w *witness) committed(container string, versions []cosmosemulator.Version) {
	if w.sealed.Load() {
		return
	}
	if len(versions) == 1 && strings.HasPrefix(versions[0].ID, "~") {
		w.committedState(versions[0])
		w.committedValue(versions[0])
		w.committedSchedule(versions[0])
		return // an id with "~" is not a claim, but shared state such as pauses or the format version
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
			seen.doc.effect, seen.doc.replay = stored.Effect(), stored.Replay
		}
		if container == "claims" && appliesKeep(w.created[v.ID], seen.doc) {
			c.swept = append(c.swept, seen)
			continue
		}
		if container == "claims" && seen.doc != nil {
			if t := w.specs[seen.doc.task()]; t != nil && seen.doc.Rounds.Payload != "" {
				if err := seen.doc.readRound(t.Program); err != nil {
					w.decodeErrors = append(w.decodeErrors, err.Error())
				}
			}
			// If a task gets a second claim, switch claimIDs to that claim only when it is written again. Its creation
			// proves nothing: that may be the delayed write of a killed worker, and then no process uses the claim.
			// Nor does its cancel, because a cancel by key stops every claim of the key. It replaces only a placeholder.
			task, cancelled := seen.doc.task(), seen.doc.Status == "CANCELLED"
			switch known := w.created[w.claimIDs[task]]; {
			case known == nil, cancelled && known.awaitsMessage(), !cancelled && w.created[v.ID] != nil && !seen.doc.awaitsMessage():
				w.claimIDs[task] = v.ID
			}
			w.created[v.ID] = seen.doc
		}
		c.versions = append(c.versions, seen)
		if container == "executions" && seen.doc != nil && seen.doc.Kind == "execution" {
			w.newest[v.ID] = seen
		}
	}
	w.commits = append(w.commits, c)
}

// committedState records the new downstream outages in a write of "~paused", the Cosmos DB item through which
// workers share outages. It ignores other items.
func (w *witness) committedState(v cosmosemulator.Version) {
	if v.ID != "~paused" || v.Text == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	var item struct{ Outages []sharedOutage }
	if err := json.Unmarshal(v.Text, &item); err != nil {
		w.decodeErrors = append(w.decodeErrors, fmt.Sprintf("%s cannot be read: %v", v.ID, err))
	}
	for _, o := range item.Outages {
		if !slices.ContainsFunc(w.outages, func(known sharedOutage) bool { return known.ID == o.ID }) {
			o.stored = time.Now()
			w.outages = append(w.outages, o)
		}
	}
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

// claimOfTask returns the id of a task's most recently written claim, or "". On an existing queue, that id differs
// from the task's.
func (w *witness) claimOfTask(task string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.claimIDs[task]
}

// called records a downstream call, and returns two functions. Call the first when the worker stops waiting for the
// response, and the second if call.refused applies.
func (w *witness) called(c call) (ended, refused func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	c.n, c.seq, c.at = len(w.commits)+len(w.calls), w.hub.Last(), time.Now()
	n := len(w.calls)
	w.calls = append(w.calls, c)
	update := func(change func(*call)) func() {
		return func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			change(&w.calls[n])
		}
	}
	return update(func(c *call) { c.ended = time.Now() }), update(func(c *call) { c.refused = true })
}

// task returns the id of the claim's task. That is normally the claim's own id, but in standalone mode it is the
// message's key. The tasks of the feature "twins" always use the claim's id, because several of them share a key.
func (d *document) task() string {
	if d.Origin == nil || d.Origin.Consumer != message.Tasks || d.TaskType == twinType {
		return d.ID
	}
	// The key of a CloudEvents or Event Grid message is "<source> <id>".
	return d.Origin.Key[strings.LastIndexByte(d.Origin.Key, ' ')+1:]
}
