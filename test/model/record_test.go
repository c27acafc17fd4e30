package model

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// record is a claim reduced to the fields that decisions depend on. Instead of a time, it stores whether that time has
// passed. Instead of a random ID (Claim.Owner or Claim.Nonce), it stores which process would recognise that ID as its
// own.
type record struct {
	status            claim.Status // empty if no claim exists
	run               uint8
	fence             uint8
	owner             name // the process that acquired the claim
	writer            name // the process that wrote this version
	idempotent        bool
	nonIdempotentStep string // the claim's Plan.NonIdempotent
	callStarted       bool
	ifNotFound        bool
	keyExpired        bool // the key window that started at FirstCallAt has expired
	waiting           bool // NotBefore is in the future
	released          bool
	starts            uint8
	failures          uint8
	finishedSteps     uint8 // bit i: step i has its result
	reason            string
	outcome           string
	plan              int   // the handler's recorded steps, as an index into plans
	unrecorded        uint8 // how many attempts may have made a call whose outcome was never recorded; capped at 2
	conflictFence     uint8 // 0 once it is obsolete
	keyRun            uint8
	cancel            bool // models Claim.CancelRequested
	accepted          bool
	parked            bool // the task waits for a worker with a matching handler
	repaired          bool // an operator's repair has replaced the payload
	resolved          resolution
	effect            string // what Claim.Effect reports
}

// resolution is the step that an operator resolved, and the run that had failed at it.
type resolution struct {
	step string
	run  uint8
}

// resolvedRef is the result reference that every resolve supplies, so a second resolve is an exact repeat of the first.
const resolvedRef = "found"

// name identifies a process. A real process writes a random nonce to the claim, to recognise its own lease or write
// later. The model stores the process's name instead, or noName once the process has forgotten the nonce.
type name uint8

const (
	noName name = iota
	worker1
	worker2
	orchestratorName
)

var names = [...]string{"", "w1", "w2", "orchestrator"}

func named(nonce string) name {
	i := slices.Index(names[:], nonce)
	if i < 0 {
		panic("no such name: " + nonce)
	}
	return name(i)
}

// now is fixed: the model needs only the order of times, not their distance.
var now = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

const (
	lease  = 5 * time.Minute
	window = 24 * time.Hour
)

var (
	policy = claim.Policy{Lease: lease, OwnerMargin: 10 * time.Second, ChallengerMargin: 5 * time.Second, MaxStarts: maxStarts, Retention: 30 * 24 * time.Hour}
	past   = now.Add(-time.Second)
	later  = now.Add(time.Hour)
)

const taskID, fingerprint = "task", "sha256:of-the-task"

func (r record) String() string {
	if r.status == "" {
		return "none"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s run %d fence %d owner %q", r.status, r.run, r.fence, names[r.owner])
	for _, flag := range []struct {
		on          bool
		description string
	}{{r.idempotent, "idempotent"}, {r.callStarted, "callStarted"}, {r.keyExpired, "key expired"}, {r.released, "released"}, {r.waiting, "before notBefore"},
		{r.ifNotFound, "if not found"}, {r.cancel, "cancel requested"}, {r.accepted, "accepted"}, {r.parked, "handler changed"}, {r.keyRun != 0, "new key"}, {r.repaired, "repaired"}} {
		if flag.on {
			b.WriteString(", " + flag.description)
		}
	}
	if r.nonIdempotentStep != "" {
		b.WriteString(", non-idempotent step " + r.nonIdempotentStep)
	}
	if r.finishedSteps != 0 {
		fmt.Fprintf(&b, ", finished steps %02b", r.finishedSteps)
	}
	if r.reason != "" {
		fmt.Fprintf(&b, ", %s (effect %s)", r.reason, r.outcome)
	}
	return b.String()
}

// claim expands the record into the claim that the product's functions decide on.
func (r record) claim() *claim.Claim {
	if r.status == "" {
		return nil
	}
	c := &claim.Claim{
		ID: taskID, Status: r.status, Run: int(r.run), Fence: int64(r.fence), Owner: names[r.owner], Nonce: names[r.writer],
		LeaseSeconds: int(lease / time.Second), Fingerprint: fingerprint,
		Starts: int(r.starts), Released: r.released, ConflictFence: int64(r.conflictFence),
		Journal: journal.Journal{
			Plan:    journal.Plan{Idempotent: r.idempotent, NonIdempotent: r.nonIdempotentStep},
			Pending: journal.Pending{CallStarted: r.callStarted, FirstCallAt: now, Failures: int(r.failures)},
		},
	}
	if r.keyExpired {
		c.Pending.FirstCallAt = now.Add(-window)
	}
	if r.waiting {
		c.NotBefore = later
	}
	for i, step := range stepNames {
		if r.finishedSteps&(1<<i) != 0 {
			c.Finish(step, message.StepResult{})
		}
	}
	if r.resolved.run != 0 {
		c.Finish(r.resolved.step, message.StepResult{Ref: resolvedRef})
		c.Resolutions = []journal.Resolution{{Run: int(r.resolved.run), Step: r.resolved.step}}
	}
	c.Pending.CallStarted, c.Pending.IfNotFound, c.Pending.Unrecorded = r.callStarted, r.ifNotFound, int(r.unrecorded)
	c.Plan.Steps, c.KeyRun, c.CancelRequested = plans[r.plan], int(r.keyRun), r.cancel
	if r.repaired {
		c.Fingerprint, c.Repairs = repairedFingerprint, []claim.Repair{{Run: 2, Fingerprint: fingerprint}}
	}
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

// abstract converts a real claim to the model's compact record; record.claim converts it back. The record omits the
// result. The fence stands in for it, because every write that completes a claim has a different fence.
func abstract(c claim.Claim) record {
	r := record{
		status: c.Status, run: uint8(c.Run), fence: uint8(c.Fence), owner: named(c.Owner), writer: named(c.Nonce),
		idempotent: c.Plan.Idempotent, nonIdempotentStep: c.Plan.NonIdempotent, callStarted: c.Pending.CallStarted, keyExpired: (journal.KeyWindow{Length: window, Margin: 0}).Passed(c.Pending.FirstCallAt, now),
		waiting: c.NotBefore.After(now), released: c.Released, starts: uint8(c.Starts), failures: uint8(c.Pending.Failures),
		plan: planIndex(c.Plan.Steps), unrecorded: uint8(min(c.Pending.Unrecorded, 2)), keyRun: uint8(c.KeyRun), cancel: c.CancelRequested, accepted: c.Pending.Accepted != nil,
		parked: c.Waiting != nil && c.Waiting.Reason == claim.WaitHandlerChanged, effect: c.Effect(), repaired: c.Repairs != nil, ifNotFound: c.Pending.IfNotFound,
	}
	for i, step := range stepNames {
		if _, finished := c.Steps[step]; finished {
			r.finishedSteps |= 1 << i
		}
	}
	if c.ConflictFence >= c.Fence-1 {
		r.conflictFence = uint8(c.ConflictFence)
	}
	for _, resolved := range c.Resolutions {
		r.resolved = resolution{resolved.Step, uint8(resolved.Run)}
	}
	if c.Failure != nil {
		r.reason, r.outcome = c.Failure.Reason, c.Failure.Outcome
	}
	return r
}

// plans has each distinct list of steps seen so far. A record stores an index into it, because a struct that
// contains a slice is not comparable.
var plans = [][]journal.PlannedStep{nil}

func planIndex(p []journal.PlannedStep) int {
	if i := slices.IndexFunc(plans, func(known []journal.PlannedStep) bool { return slices.Equal(known, p) }); i >= 0 {
		return i
	}
	plans = append(plans, p)
	return len(plans) - 1
}

func digestOf(fence uint8) string { return "digest-" + strconv.Itoa(int(fence)) }

// records numbers the distinct values of type record, so that a state needs to store only their numbers.
type records struct {
	list    []record
	ids     map[record]id
	renamed map[renaming]id
}

// id is the number that stands for a record (a version of the claim). 0 means no record.
type id uint16

type renaming struct {
	of    id
	from  name
	write bool // true to clear record.writer, false to clear record.owner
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
		panic("more records than numbers: the limits are too large")
	}
	r.list, r.ids[rec] = append(r.list, rec), next
	return next
}

// rename models that process n forgets a nonce, and so no longer recognises its lease or its write. It copies the given
// record, replaces n with noName in the field owner, and returns the copy's id. If write is true, it changes the field
// writer instead.
func (r *records) rename(of id, n name, write bool) id {
	rec := r.list[of]
	if !write && rec.owner != n || write && rec.writer != n {
		return of
	}
	key := renaming{of: of, from: n, write: write}
	if known, ok := r.renamed[key]; ok {
		return known
	}
	if write {
		rec.writer = noName
	} else {
		rec.owner = noName
	}
	to := r.id(rec)
	r.renamed[key] = to
	return to
}
