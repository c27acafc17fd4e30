package model

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
)

// record is a claim without what decides nothing: times are before or after what
// they are compared with, nonces are names of those who can still recognise them.
type record struct {
	status   claim.Status // empty: there is none
	run      uint8
	fence    uint8
	owner    name // of the grant
	w        name // of the write
	keyed    bool
	keyless  string // the recorded keyless step
	started  bool   // CallStarted
	passed   bool   // the key window that began at FirstCallAt has
	waiting  bool   // NotBefore is to come
	released bool
	starts   uint8
	answered uint8
	made     uint8 // bit i: step i has its result
	reason   string
	outcome  string
	plan     int   // index in plans
	doubt    uint8 // Pending.Unrecorded: 0, 1, or more
	keyRun   uint8
	cancel   bool // CancelRequested
	accepted bool
	parked   bool // it waits for another handler
	resolved resolution
	effect   string // what Claim.Effect reports
}

// resolution is the step that an operator resolved, and the run that had failed at it.
type resolution struct {
	step string
	run  uint8
}

// resolvedRef is the result reference of every resolve, so a second one repeats the first.
const resolvedRef = "found"

// name is who could still recognise a nonce: nobody, a worker's present grant or
// write, or the orchestrator.
type name uint8

const (
	nobody name = iota
	first
	second
	overruled // by the orchestrator
)

var names = [...]string{"", "w1", "w2", "orchestrator"}

func named(nonce string) name {
	i := slices.Index(names[:], nonce)
	if i < 0 {
		panic("no such name: " + nonce)
	}
	return name(i)
}

// The instants of the model. Everything is before or after; how long is nobody's
// business here.
var now = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

const (
	lease  = 5 * time.Minute
	window = 24 * time.Hour
)

var (
	terms = claim.Policy{Lease: lease, OwnerMargin: 10 * time.Second, ChallengerMargin: 5 * time.Second, MaxStarts: maxStarts, Retention: 30 * 24 * time.Hour}
	past  = now.Add(-time.Second)
	later = now.Add(time.Hour)
)

const taskID, fingerprint = "task", "sha256:of-the-task"

func (r record) String() string {
	if r.status == "" {
		return "none"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s run %d fence %d owner %q", r.status, r.run, r.fence, names[r.owner])
	for _, flag := range []struct {
		on   bool
		says string
	}{{r.keyed, "keyed"}, {r.started, "callStarted"}, {r.passed, "window passed"}, {r.released, "released"}, {r.waiting, "notBefore to come"},
		{r.cancel, "cancel requested"}, {r.accepted, "accepted"}, {r.parked, "handler changed"}, {r.keyRun != 0, "new key"}} {
		if flag.on {
			b.WriteString(", " + flag.says)
		}
	}
	if r.keyless != "" {
		b.WriteString(", keyless step " + r.keyless)
	}
	if r.made != 0 {
		fmt.Fprintf(&b, ", steps made %02b", r.made)
	}
	if r.reason != "" {
		fmt.Fprintf(&b, ", %s (effect %s)", r.reason, r.outcome)
	}
	return b.String()
}

// claim is the record as the guard sees it.
func (r record) claim() *claim.Claim {
	if r.status == "" {
		return nil
	}
	c := new(claim.Document{
		ID: taskID, Status: r.status, Run: int(r.run), Fence: int64(r.fence), Owner: names[r.owner], Nonce: names[r.w],
		LeaseSeconds: int(lease / time.Second), Keyed: r.keyed, KeylessStep: r.keyless, Fingerprint: fingerprint,
		CallStarted: r.started, FirstCallAt: now, Starts: int(r.starts), Answered: int(r.answered), Released: r.released,
	}.Claim())
	if r.passed {
		c.Pending.FirstCallAt = now.Add(-window)
	}
	if r.waiting {
		c.NotBefore = later
	}
	for i, step := range stepNames {
		if r.made&(1<<i) != 0 {
			c.Finish(step, message.StepResult{})
		}
	}
	if r.resolved.run != 0 {
		c.Finish(r.resolved.step, message.StepResult{Ref: resolvedRef})
		c.Resolutions = []journal.Resolution{{Run: int(r.resolved.run), Step: r.resolved.step}}
	}
	c.Pending.CallStarted, c.Pending.Unrecorded = r.started, int(r.doubt)
	c.Plan.Steps, c.KeyRun, c.CancelRequested = plans[r.plan], int(r.keyRun), r.cancel
	if r.accepted {
		c.Pending.Accepted = &journal.Operation{}
	}
	if r.parked {
		c.Waiting = &claim.Waiting{Reason: claim.WaitHandlerChanged, Fence: c.Fence}
	}
	if r.status == claim.StatusCompleted {
		c.Result = &claim.Result{Digest: digestOf(r.fence)}
	}
	if r.reason != "" {
		c.Failure = &journal.Failure{Reason: r.reason, Outcome: r.outcome}
	}
	return c
}

// abstract is the way back. A completed claim's result is named by its fence: there
// is one for each write that completes.
func abstract(c claim.Claim) record {
	r := record{
		status: c.Status, run: uint8(c.Run), fence: uint8(c.Fence), owner: named(c.Owner), w: named(c.Nonce),
		keyed: c.Plan.Idempotent, keyless: c.Plan.NonIdempotent, started: c.Pending.CallStarted, passed: (journal.KeyWindow{Length: window, Margin: 0}).Passed(c.Pending.FirstCallAt, now),
		waiting: c.NotBefore.After(now), released: c.Released, starts: uint8(c.Starts), answered: uint8(c.Pending.Failures),
		plan: planIndex(c.Plan.Steps), doubt: uint8(min(c.Pending.Unrecorded, 2)), keyRun: uint8(c.KeyRun), cancel: c.CancelRequested, accepted: c.Pending.Accepted != nil,
		parked: c.Waiting != nil && c.Waiting.Reason == claim.WaitHandlerChanged, effect: c.Effect(),
	}
	for i, step := range stepNames {
		if _, made := c.Steps[step]; made {
			r.made |= 1 << i
		}
	}
	for _, resolved := range c.Resolutions {
		r.resolved = resolution{resolved.Step, uint8(resolved.Run)}
	}
	if c.Failure != nil {
		r.reason, r.outcome = c.Failure.Reason, c.Failure.Outcome
	}
	return r
}

// plans numbers the plans that occur, so that a record is comparable.
var plans = [][]journal.PlannedStep{nil}

func planIndex(p []journal.PlannedStep) int {
	if i := slices.IndexFunc(plans, func(known []journal.PlannedStep) bool { return slices.Equal(known, p) }); i >= 0 {
		return i
	}
	plans = append(plans, p)
	return len(plans) - 1
}

func digestOf(fence uint8) string { return "digest-" + strconv.Itoa(int(fence)) }

// records gives every record that occurs a number, so that a state holds numbers.
type records struct {
	list    []record
	ids     map[record]id
	renamed map[renaming]id
}

// id is a record's number; 0 is none.
type id uint16

type renaming struct {
	of    id
	from  name
	write bool // the write's name, not the grant's
}

func newRecords() *records {
	return &records{list: []record{{}}, ids: map[record]id{{}: 0}, renamed: map[renaming]id{}}
}

func (r *records) id(rec record) id {
	if known, ok := r.ids[rec]; ok {
		return known
	}
	next := id(len(r.list))
	if int(next) != len(r.list) {
		panic("more records than numbers: the bounds are too large")
	}
	r.list, r.ids[rec] = append(r.list, rec), next
	return next
}

// rename is the record after a name is nobody's any more.
func (r *records) rename(of id, n name, write bool) id {
	rec := r.list[of]
	if !write && rec.owner != n || write && rec.w != n {
		return of
	}
	key := renaming{of: of, from: n, write: write}
	if known, ok := r.renamed[key]; ok {
		return known
	}
	if write {
		rec.w = nobody
	} else {
		rec.owner = nobody
	}
	to := r.id(rec)
	r.renamed[key] = to
	return to
}
