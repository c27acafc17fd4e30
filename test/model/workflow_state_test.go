package model

import (
	"cmp"
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// at converts the model's time, in whole hours, to a time.Time. Every wait and every key window lasts one hour,
// and every backoff rounds to zero.
func at(hour uint8) time.Time { return now.Truncate(time.Hour).Add(time.Duration(hour) * time.Hour) }

// flowPolicy retains a claim for only a minute longer than a task's lifetime, on purpose. The checks require a claim to
// be retained for a whole lifetime after its workflow's wait ends. With so little to spare, they fail if the worker
// does not extend the retention to cover the wait.
var flowPolicy = claim.Policy{Lease: 5 * time.Minute, MaxStarts: maxStarts, Retention: message.TaskLifetime + time.Minute}

const signalName = "vote"

// flowState is everything that the next step of a workflow can depend on.
type flowState struct {
	// Three versions of the claim: cur is stored, prev is what a lagging replica returns, and late is a delayed
	// write that may still replace cur.
	cur, prev, late version

	worker [2]flowWorker
	queue  [6]flowMessage // sorted; the zero value is no message
	signal [2]relay

	// letter is the newest dead letter, whose message id a replay reuses. It is recorded only if the model sends
	// signals to a workflow on an existing queue (flowModel.wakesExisting).
	letter      flowMessage
	committedAt uint8 // the hour at which the signal entered the outbox; cleared when it leaves

	effects  flowEffects
	keyKnown [len(flowSteps)]uint8 // for each step, bit i is set if the downstream knows the key of run i

	hour      uint8
	run       uint8
	cancelled bool
	resent    bool // the reconciler has sent the task again
	deleted   bool // the claim was deleted by hand
	orphaned  bool // a worker lost its lock, and died before it scheduled its retry
	reported  bool // the newest run has a dead letter
	timely    bool // a signal's sender got a success before the wait's timeout, so the wait must not time out
	faults    uint8
	violation violation
}

// flowEffects counts the effects of each step.
type flowEffects [len(flowSteps)]uint8

// version is one stored version of the claim. A real worker recognises its own write by a random value in the claim,
// the nonce. The model uses the fields holder and write instead.
type version struct {
	claim   claimID
	holder  uint8 // the worker's index plus 1; 0 for none
	write   uint8 // which of that worker's writes stored the version, counted from 1
	expired bool  // the version is older than the lease plus its margin
}

type flowWorker struct {
	node     node
	message  flowMessage
	unlocked bool // the worker has lost its lock, and its message is back in the queue
	stalled  bool // the worker is frozen, so its lease can expire
	// authorised lets the worker make one call after a cancel, which it may not have seen yet. It is set if the worker
	// was busy when the cancel was recorded, and cleared by the worker's next write or call.
	authorised bool
}

// flowMessage is the task, a wake-up, or a retry of either.
type flowMessage struct {
	run              uint8
	due              uint8 // the hour for which the message is scheduled; 0 once it is due
	signals          uint8 // in a wake-up, the claim's signal count; 0 in other messages
	sender           uint8 // identifies who sent a wake-up, so that different wake-ups have different message ids
	resent           bool  // the reconciler has sent this message
	asserted, newKey bool
	again            bool // a retry or redelivery of a resent message; for other messages, the model need not know
	resumes          bool // the message is marked as continuing a workflow
	timer            bool // the message was scheduled for the end of a wait
}

// id returns the message's ID. A retry has the ID of the original message.
func (m flowMessage) id() string {
	switch {
	case m.resent:
		return fmt.Sprint("resent task ", m.run)
	case m.signals > 0:
		return fmt.Sprint("wake-up ", m.sender)
	}
	return fmt.Sprint("task ", m.run)
}

func (m flowMessage) weight() (n int) {
	for _, flag := range []bool{m.resent, m.asserted, m.newKey, m.again, m.resumes, m.timer} {
		if n <<= 1; flag {
			n++
		}
	}
	return int(m.run)<<24 | int(m.due)<<18 | int(m.signals)<<14 | int(m.sender)<<8 | n
}

// relay is the progress of one signal through the outbox.
type relay uint8

const (
	unsent relay = iota
	relayed
	relayedAgain
	interrupted // the signal is in the claim, but also still in the outbox
	committed   // the signal is only in the outbox, and the API request that submitted it has failed
)

// enqueue adds a message to the queue. It panics if the array is full, so that no message is silently lost.
func (s *flowState) enqueue(m flowMessage) { s.queue[slices.Index(s.queue[:], flowMessage{})] = m }

// normalise makes equivalent states equal. If no further fault is allowed, it clears the fields that only faults
// use.
func (s *flowState) normalise(faultsLeft bool) {
	if !faultsLeft {
		s.prev, s.resent = s.cur, true
		s.worker[0].message.timer, s.worker[1].message.timer = false, false
		for i, r := range s.signal {
			if r == relayed {
				s.signal[i] = relayedAgain
			}
		}
	}
	for i := range s.queue {
		m := &s.queue[i]
		if m.timer = m.timer && faultsLeft; m.due <= s.hour {
			m.due = 0
		}
	}
	slices.SortFunc(s.queue[:], func(a, b flowMessage) int { return b.weight() - a.weight() })
	s.sortWorkers()
}

// sortWorkers orders the two workers, so that states which differ only by swapping them become equal.
func (s *flowState) sortWorkers() {
	if s.worker[0].node < s.worker[1].node {
		s.worker[0], s.worker[1] = s.worker[1], s.worker[0]
		for _, v := range []*version{&s.cur, &s.prev, &s.late} {
			v.holder = (3 - v.holder) % 3
		}
	}
}

// messages returns every message that is in the queue or with a worker.
func (s *flowState) messages() []flowMessage {
	all := append(s.queue[:], s.worker[0].message, s.worker[1].message)
	return slices.DeleteFunc(all, func(m flowMessage) bool { return m.run == 0 })
}

func (s *flowState) idle() bool { return s.worker[0].node == 0 && s.worker[1].node == 0 }

// claimID is an index into claims. 0 is no claim.
type claimID int32

// claims holds the distinct claims of an exploration, without the fields that serve only statistics or display.
type claims struct {
	list     []*claim.Claim
	ids      map[string]claimID
	disowned map[claimID]claimID
}

func (cs *claims) get(id claimID) *claim.Claim { return cs.list[id] }

// id returns the number that stands for claim c in the model's states. It first clears the fields that the model
// ignores, and converts the claim to its stored form and back.
func (cs *claims) id(c claim.Claim) claimID {
	if c.Waiting = c.WaitingFor(); c.Waiting != nil {
		c.Waiting = &claim.Waiting{Reason: c.Waiting.Reason, Fence: min(c.Fence, 1)}
	}
	c.Owner, c.Nonce, c.Fence, c.Starts, c.Attempts = "", "", min(c.Fence, 1), min(c.Starts, 1), nil
	c.HolderWrite = claim.HolderWrite{}
	c.Pending.Unrecorded, c.Pending.Retries = min(c.Pending.Unrecorded, 2), 0
	times := []*time.Time{&c.NotBefore, &c.NotAfter, &c.Deadline, &c.Pending.FirstCallAt, &c.Carrier.Since}
	if c.Failure != nil {
		c.Failure = &journal.Failure{Reason: c.Failure.Reason, Outcome: c.Failure.Outcome}
	}
	if c.Workflow != nil {
		w := c.Edit()
		w.StartedAt, w.Entries = at(0), slices.Clone(w.Entries)
		for i := range w.Entries {
			w.Entries[i].At = 0
		}
		if w.Message.ID != "" {
			w.Message.ID = taskID
		}
		if times = append(times, &w.ChangedAt, &w.Message.Until); w.Wait != nil {
			w.Wait = new(*w.Wait)
			times = append(times, &w.Wait.Until)
		}
	}
	for _, t := range times {
		*t = t.Truncate(time.Hour)
	}
	text, err := json.Marshal(c, json.Deterministic(true))
	if err != nil {
		panic(err)
	}
	if _, known := cs.ids[string(text)]; !known {
		var stored claim.Claim
		if err := json.Unmarshal(text, &stored); err != nil {
			panic(err)
		}
		cs.ids[string(text)], cs.list = claimID(len(cs.list)), append(cs.list, &stored)
	}
	return cs.ids[string(text)]
}

// disown returns a version of the claim without the details that matter only to the lease's holder. That is how
// every other process sees it.
func (cs *claims) disown(v version) version {
	if _, known := cs.disowned[v.claim]; !known && v.claim != 0 {
		c := *cs.get(v.claim)
		if c.Workflow != nil {
			c.Edit().Changes = 0 // the next holder only increments this counter, so its value does not matter
		}
		cs.disowned[v.claim] = cs.id(c)
	}
	return version{claim: cs.disowned[v.claim], expired: v.expired}
}

// seenBy returns version v of the claim as worker w reads it. In the result, holder 1 means that w itself holds the
// claim, whichever of the two workers w is.
func (cs *claims) seenBy(v version, w int) version {
	if int(v.holder) != w+1 {
		return cs.disown(v)
	}
	v.holder = 1
	return v
}

func (m *flowModel) describe(s flowState) string {
	var b strings.Builder
	fmt.Fprintf(&b, "hour %d, run %d | claim {", s.hour, s.run)
	if c := m.claims.get(s.cur.claim); c != nil {
		fmt.Fprintf(&b, "%s run %d, round %d, effect %s, %d signals", c.Status, c.Run, c.Round(), c.Effect(), len(c.Signals))
		if c.Workflow != nil {
			for _, e := range c.Workflow.Entries {
				fmt.Fprintf(&b, ", %s %s", cmp.Or(e.Kind, "step"), e.Name)
			}
			pending, _, _ := c.Binding()
			fmt.Fprintf(&b, ", pending %q, carrier %q", pending, cmp.Or(c.Workflow.Carrier, c.Carrier.WakeUp))
		}
		if waiting := c.WaitingFor(); waiting != nil {
			fmt.Fprintf(&b, ", waiting: %s", waiting.Reason)
		}
	}
	b.WriteString("}")
	for _, message := range s.messages() {
		fmt.Fprintf(&b, " | %s due %d", message.id(), message.due)
	}
	fmt.Fprintf(&b, " | effects %v", s.effects)
	return b.String()
}
