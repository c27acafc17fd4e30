package model

import (
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/core/execution"
)

// state is everything that the next step can depend on. It is comparable and has no pointers, so
// that millions fit in a hash table.
type state struct {
	// The claim's versions in Cosmos DB. Every write is conditional, so the model keeps a delayed write only while the
	// version that it is based on is current.
	cur, prev id    // the current version, and the previous one, which a lagging replica returns
	stale     bool  // cur is older than the lease plus its margin, so it may be taken over
	late      [3]id // delayed writes that may still replace cur: one per worker, then the orchestrator's

	slot [2]slot
	msg  [maxMessages]msg // the task's messages, sorted; unused elements are zero

	// The downstream's state. Each array has one element for each of the task's two steps.
	effects        [2]uint8
	keyKnown       [2]keys
	sentWithKey    [2]keys  // requests in flight with a key
	sentWithoutKey [2]uint8 // requests in flight without a key
	windowExpired  bool     // the key window has expired, which happens at most once
	overdue        bool     // the deadline has passed
	tooOld         bool     // notAfter has passed

	gatewayRepeated bool // a gateway has repeated a request, and passed on the 409

	// The state of the orchestrator and its execution.
	exec           status
	run            uint8
	asserted       bool
	newKey         bool  // the replay requests a new key
	ifNotFound     bool  // the replay allows a call if the lookup finds nothing
	repaired       bool  // the second run has another payload
	resubmitted    bool  // a tool other than oneeffect has resubmitted the dead letter, starting the second run
	cancelReturned bool  // a cancel request has succeeded
	uncertain      bool  // to replay the failed task, an operator must assert that nothing was applied
	digest         uint8 // the result's digest, modelled as the fence of the attempt that completed the claim
	outbox         uint8 // the number of the run whose task is waiting in the outbox
	unsentRun      uint8 // the run that the execution marks as unsent
	markSent       bool  // the task has been sent, but its execution still marks it as unsent
	lateClear      bool  // an orchestrator has sent the task and stalled; it may still clear unsentRun
	doneEvent      uint8 // the result digest of a TaskCompleted event that is in flight
	failEvent      [maxRuns + 1]failEvent
	resolved       bool // an operator resolved the claim
	purged         bool // a dead letter was removed by hand
	redispatch     uint8
	faults         uint8

	retryIDs  uint16    // retry ids that the broker has seen; only a mutant uses them
	violation violation // the invariant that the last step violated
}

// failEvent is a TaskFailed event in flight: 0 for no event, 1 if the call's outcome is known, and 2 if it is unknown.
type failEvent uint8

// status is the execution's status, as a number.
type status uint8

const (
	running status = iota
	completed
	failed
	cancelled
)

var statuses = [...]execution.Status{execution.Running, execution.Completed, execution.Failed, execution.Cancelled}

// slot is one worker's state. A modelled worker handles one delivery at a time, because a real worker's claim.Manager
// rejects a concurrent delivery of the same task as busy.
type slot struct {
	phase   phase
	op      op // the next write or settlement, or the write whose outcome is unknown
	step    uint8
	outcome outcome // the failure that is to be written
	view    id      // the claim as this worker last wrote or read it
	fence   uint8
	fresh   bool // slot.view still equals the stored claim
	trust   bool // the worker believes that its lease is valid
	long    bool // the worker is in a long call, during which it renews its lease
	// authorised means that one more call after a cancel is no violation, because the worker was already handling the
	// task when the cancel was recorded. The worker's next write or call clears it.
	authorised bool
	run        uint8
	asserted   bool
	deliveries uint8
}

type phase uint8

const (
	idle       phase = iota
	acquiring        // the worker tries to acquire the claim
	peeking          // the worker has lost the claim to a takeover, and reads it once
	holding          // the worker holds the lease, and is about to start a step
	writing          // the worker is about to make the write in slot.op
	inDoubt          // the write in slot.op may or may not have been applied
	confirmed        // the write of callStarted is confirmed
	calling          // the worker sends its downstream request, or is about to
	publishing       // the event is to be published
	settling         // the worker is about to send the settlement in slot.op
	scheduling       // the worker is about to schedule a retry, and then to complete the original message
	lookingUp        // the task fails unless a lookup finds the effect
)

var phases = [...]string{"idle", "acquiring", "peeking", "holding", "writing", "in doubt", "confirmed", "calling", "publishing", "settling", "scheduling a retry", "looking up"}

type op uint8

const (
	noOp op = iota
	opStart
	opWithdraw
	opFinishStep
	opComplete
	opFail
	opRelease
	opCounted   // releases the claim after an unknown outcome, and uses up a try
	opUncounted // like opCounted, but without using up a try
	opAccept
	opLookup
	opRenew
	opClearDoubt // stores that the lookup of a replay has found nothing
	opRuleOut    // stores that no earlier call was applied
	opExpire     // releases the claim without backoff, because the message has expired
	opConflict   // releases the claim after a first 409
	settleDone
	settleDead  // a dead letter that makes the reconciler read the claim
	settleInert // a dead letter that does not affect the execution, modelled as removed
)

var ops = [...]string{"", "callStarted", "withdrawal of the call", "step's result", "COMPLETED", "FAILED", "release", "counted release", "uncounted release", "accepted operation", "release for a lookup", "renewal", "lookup's result", "proof about earlier calls", "release at expiry", "release after a 409", "complete", "dead-letter", "dead-letter (inert)"}

// outcome is a failure's reason and effect, as an index into failures.
type outcome uint8

// msg is one message in the queue or the dead-letter queue.
type msg struct {
	place    place
	run      uint8
	asserted bool
	count    uint8
	resent   bool // the reconciler has sent this message
}

type place uint8

const (
	gone place = iota
	queued
	lockedFirst
	lockedSecond
	orphaned // still locked, but no worker is processing it
	dead
)

var places = [...]string{"gone", "queued", "locked by w1", "locked by w2", "locked", "dead-lettered"}

func lockedBy(w int) place { return lockedFirst + place(w) }

// sweep removes the dead letters of a finished execution or of an earlier run.
func (s *state) sweep() {
	for i, m := range s.msg {
		if m.place == dead && (s.exec != running || m.run < s.run) {
			s.msg[i] = msg{}
		}
	}
}

func (s *state) sort() {
	slices.SortFunc(s.msg[:], func(a, b msg) int { return b.weight() - a.weight() })
}

func (m msg) weight() int {
	n := int(m.place)<<8 | int(m.run)<<4 | int(m.count)<<2
	if m.asserted {
		n |= 2
	}
	if m.resent {
		n |= 1
	}
	return n
}

// free returns the index of an unused message, or -1.
func (s *state) free() int {
	return slices.IndexFunc(s.msg[:], func(m msg) bool { return m.place == gone })
}

// at returns the index of the first message whose location is p, or -1.
func (s *state) at(p place) int {
	return slices.IndexFunc(s.msg[:], func(m msg) bool { return m.place == p })
}

func (m *model) describe(s state) string {
	var b strings.Builder
	fmt.Fprintf(&b, "claim {%v}", m.records.list[s.cur])
	if s.stale {
		b.WriteString(" stale")
	}
	for i, l := range s.late {
		if l != 0 {
			fmt.Fprintf(&b, " | late write of %s {%v}", names[i+1], m.records.list[l])
		}
	}
	for w, slot := range s.slot {
		if slot.phase != idle {
			fmt.Fprintf(&b, " | w%d %s %s", w+1, phases[slot.phase], ops[slot.op])
		}
	}
	for _, message := range s.msg {
		if message.place != gone {
			fmt.Fprintf(&b, " | message run %d %s", message.run, places[message.place])
		}
	}
	fmt.Fprintf(&b, " | effects %v | execution %s run %d", s.effects, statuses[s.exec], s.run)
	return b.String()
}
