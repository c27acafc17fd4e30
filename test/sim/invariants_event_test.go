package sim

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
)

// eventsSeen is the state of the messages so far in the simulation.
type eventsSeen struct {
	delivered   map[string]uint64            // position of the first delivery in the event log, by client and message
	seen        map[string]time.Time         // time of the first delivery to any client, by entity and MessageId
	lastSent    map[string]map[string]uint64 // position of the last send in the event log, by execution and client
	failures    map[string]bool              // ids of the TaskFailed events that were sent, or were not needed because the reconciler failed the task
	tasks       map[string]int               // number of messages in the task queue, by execution
	sent        map[string]bool              // ids of the messages that were sent for immediate delivery
	scheduled   map[string]bool
	resent      map[string]bool            // ids of the messages that the reconciler has resent
	asserted    map[string]bool            // tasks of an existing queue replayed with "nothing was applied"
	duringPause map[string]bool            // by task and worker: the worker knew of a pause when it first got the task
	run         map[string]int             // the earliest run to which a message can belong, by MessageId
	held        map[string]map[string]bool // ids of the delivered but unsettled messages, by execution and client
	lastRetry   map[string]uint64          // like lastSent, but only for messages to the task queue
	count       map[string]int             // the latest delivery count, by client and message
	unreleased  map[string]bool            // by client and MessageId: the client's release of the message has failed
	starts      map[string]int             // by client: the messages of starts that it has sent, less the claims that it has queued
}

func newEventsSeen() eventsSeen {
	return eventsSeen{
		asserted: map[string]bool{}, duringPause: map[string]bool{}, run: map[string]int{}, held: map[string]map[string]bool{}, unreleased: map[string]bool{},
		resent: map[string]bool{}, delivered: map[string]uint64{}, seen: map[string]time.Time{}, lastSent: map[string]map[string]uint64{}, failures: map[string]bool{},
		tasks: map[string]int{}, sent: map[string]bool{}, scheduled: map[string]bool{}, lastRetry: map[string]uint64{}, count: map[string]int{},
		starts: map[string]int{},
	}
}

func handle(e *control.Event) string {
	return e.Client + " " + e.Entity + " " + strconv.FormatInt(e.SequenceNumber, 10)
}

func isWorker(client string) bool       { return strings.HasPrefix(client, "worker-") }
func isOrchestrator(client string) bool { return strings.HasPrefix(client, "orchestrator-") }
func isProjector(client string) bool    { return strings.HasPrefix(client, "projector-") }

// messageOnlyReasons are the dead-letter reasons that reject a message without failing its execution.
var messageOnlyReasons = []string{"IdempotencyKeyReused", "TooOld", "InvalidMessage"}

// queueOnlyReasons are the dead-letter reasons that, only on an existing queue, reject a message without failing
// its task.
var queueOnlyReasons = []string{"MessageExpired", "UnknownTaskType", "ClaimMissing", "RepairRejected"}

// message checks one Service Bus event.
func (i *inspection) message(e *control.Event) {
	id := e.CorrelationID
	// The tasks of the feature "twins" share one CorrelationID, so the event does not identify its task.
	if strings.HasPrefix(id, twins) {
		return
	}
	switch e.Kind {
	case "delivered":
		i.deliveredAgain(e, id)
		delete(i.events.unreleased, e.Client+" "+e.Key)
		i.events.count[handle(e)] = e.Delivery
		if _, again := i.events.delivered[handle(e)]; !again {
			i.events.delivered[handle(e)] = e.Seq
		}
		if _, again := i.events.seen[e.Entity+" "+e.Key]; !again {
			i.events.seen[e.Entity+" "+e.Key] = i.now.at
		}
		if i.h.plan.carriesTasks(e.Entity) {
			i.taskDelivered(e, id)
		}
	case "throttled":
		i.requestFailed(e)
	case "enqueued", "scheduled":
		i.sent(e, id)
	case "dead-lettered":
		i.deadLettered(e, id)
	case "duplicate-dropped":
		// Duplicate detection may drop a retry message that was sent twice. But a retry must never reuse the original
		// message's id: Service Bus would drop the retry, and the task would be lost.
		if e.Entity == "tasks" && e.Client == "" && i.events.sent[e.Key] {
			i.violate("S4", "the retry %s of %s is dropped as a duplicate of its original", e.Key, id)
		}
	case "settled":
		i.settled(e, id)
	}
}

// requestFailed records that a client failed to release an unhandled message back to its queue. The receiver then
// abandons the message (servicebus/S1), so the checks must allow that abandon.
func (i *inspection) requestFailed(e *control.Event) {
	if e.Operation == "release" {
		i.events.unreleased[e.Client+" "+e.Key] = true
	}
}

func (i *inspection) taskDelivered(e *control.Event, id string) {
	if i.claimOfTask(id).completed {
		i.exercise("C2")
	}
	at := id + " " + e.Client
	if i.events.held[at] == nil {
		i.events.held[at] = map[string]bool{}
		if i.events.duringPause[at] = i.knowsPause(e.Client, i.h.plan.Tasks[id]); i.events.duringPause[at] {
			i.exercise("PAUSE")
		}
	}
	i.events.held[at][e.Key] = true
}

// earliestRun returns the earliest run to which a new message can belong. A retry message belongs to the same run
// as one of the messages that its worker has received and not settled.
func (i *inspection) earliestRun(e *control.Event, id string) int {
	if _, number, ok := strings.Cut(e.Key, "/run/"); ok {
		run, _ := strconv.Atoi(number)
		return run
	}
	var runs []int
	for key := range i.events.held[id+" "+e.Client] {
		runs = append(runs, i.events.run[key])
	}
	if runs == nil {
		return max(i.events.run[e.Key], 1)
	}
	return slices.Min(runs)
}

func (i *inspection) sent(e *control.Event, id string) {
	if strings.HasPrefix(e.Key, "start/") {
		i.events.starts[e.Client]++
	}
	switch e.Entity {
	case "tasks":
		i.events.tasks[id]++
		i.events.run[e.Key] = i.earliestRun(e, id)
		if strings.Contains(e.Key, "/copy/") && isOrchestrator(e.Client) {
			i.exercise("E5")
			i.events.resent[e.Key] = true
		}
		if e.Kind == "enqueued" {
			i.events.sent[e.Key] = true
		} else {
			i.exercise("W3", "S4")
			i.events.scheduled[e.Key] = true
		}
		// Record unscheduled messages too: if a retry message is already due when it arrives, the emulator logs it
		// as "enqueued" instead of "scheduled".
		i.events.lastRetry[id+" "+e.Client] = e.Seq
	case "task-events":
		s := i.claimOf(id)
		if strings.HasSuffix(e.Key, "/completed") && !s.completed {
			i.violate("D1", "%s publishes the completion of %s, but its claim is not COMPLETED", e.Client, id)
		}
		if _, fence, failed := strings.Cut(e.Key, "/failed/"); failed {
			i.events.failures[e.Key] = true
			n, _ := strconv.ParseInt(fence, 10, 64)
			if _, exists := s.fences[n]; !exists {
				i.violate("D1", "%s publishes %s, but the claim has no such failure", e.Client, e.Key)
			}
		}
	default:
		return
	}
	by := i.events.lastSent[id]
	if by == nil {
		by = map[string]uint64{}
		i.events.lastSent[id] = by
	}
	by[e.Client] = e.Seq
}

// deadLettered checks that a worker dead-letters a message only after it has failed the claim and published the
// failure event. It also checks the dead letters of orchestrators and projectors.
func (i *inspection) deadLettered(e *control.Event, id string) {
	switch {
	case i.h.plan.carriesTasks(e.Entity) && isWorker(e.Client):
		if slices.Contains(messageOnlyReasons, e.Reason) || i.h.plan.has(existingQueue) && slices.Contains(queueOnlyReasons, e.Reason) {
			if e.Reason == "IdempotencyKeyReused" {
				i.exercise("C7")
			}
			return
		}
		i.exercise("D1")
		s := i.claimOfTask(id)
		if !s.failed[e.Reason] {
			i.violate("D1", "%s dead-letters %s for %s, but the claim has no such failure", e.Client, e.Key, e.Reason)
		}
		if i.h.plan.has(existingQueue) { // the workers of an existing queue publish no events here
			return
		}
		for fence, reasons := range s.fences {
			if slices.Contains(reasons, e.Reason) && i.events.failures[id+"/failed/"+strconv.FormatInt(fence, 10)] {
				return
			}
		}
		i.violate("D1", "%s dead-letters %s for %s, but no failure event was published", e.Client, e.Key, e.Reason)
	case e.Entity == subscription && isOrchestrator(e.Client) && e.Reason == "ResultChanged":
		i.violate("E2", "an event of %s contradicts its execution", id)
	case e.Entity == reservations && isProjector(e.Client):
		i.stockDead(e)
	}
}

// settled checks that a worker completes a message only after it has published an event or
// scheduled a retry.
func (i *inspection) settled(e *control.Event, id string) {
	switch {
	case i.h.plan.carriesTasks(e.Entity) && isWorker(e.Client) && e.Disposition == "completed":
		delete(i.events.held[id+" "+e.Client], e.Key)
		if i.events.lastSent[id][e.Client] < i.events.delivered[handle(e)] && !i.mayDrop(e, i.claimOfTask(id)) {
			i.violate("D1", "%s settles %s of %s but has sent nothing since its delivery", e.Client, e.Key, id)
		}
		if isForged(e) && i.events.lastRetry[id+" "+e.Client] < i.events.delivered[handle(e)] {
			i.violate("C7", "%s accepts %s, which has another payload, as a message of %s", e.Client, e.Key, id)
		}
	case i.h.plan.carriesTasks(e.Entity) && isWorker(e.Client) && e.Disposition == "abandoned":
		if !i.gone(e.Client) && !i.events.unreleased[e.Client+" "+e.Key] && !i.mayRelease(e) && !i.lostLinkAt(e) {
			i.violate("W3", "%s abandons %s, which uses up a delivery, although it is not stopping", e.Client, e.Key)
		}
	case e.Entity == subscription && isOrchestrator(e.Client) && e.Disposition == "completed":
		if x := i.runs[id]; x != nil && strings.HasSuffix(e.Key, "/completed") {
			if x.doc.Status != "COMPLETED" && x.doc.Status != "CANCELLED" {
				i.violate("E1", "%s settles %s, and its execution is %s", e.Client, e.Key, x.doc.Status)
			}
			if x.settledOnce {
				i.exercise("E1")
			}
			x.settledOnce = true
		}
	case e.Entity == reservations && isProjector(e.Client):
		i.stockSettled(e)
	}
}

// lostLinkAt reports whether a fault has closed a worker's link at the instant of an abandon: it was a detach, or the worker
// has then connected again. Only the link that delivered a message can release it, so a release under way becomes an abandon
// (servicebus/S1).
func (i *inspection) lostLinkAt(e *control.Event) bool {
	faulted := false
	for _, v := range i.h.events {
		if v.Service == "servicebus" && v.Client == e.Client && v.At.Equal(e.At) && v.Seq > i.events.delivered[handle(e)] && v.Seq < e.Seq {
			hit := v.Kind == "rule-reached" && v.Entity == e.Entity
			if hit && i.h.detaches[v.Rule] && v.Operation != "send" || faulted && v.Kind == "connected" {
				return true
			}
			faulted = faulted || hit
		}
	}
	return false
}

// mayRelease reports whether a worker may abandon a message so that another worker gets it. That is allowed only
// without a retry queue, and only after one of the worker's own requests has failed.
func (i *inspection) mayRelease(e *control.Event) bool {
	if !i.h.plan.has(noRetryQueue) || i.h.plan.has(sessions) || i.events.count[handle(e)] > maxReleases {
		return false
	}
	failed := slices.ContainsFunc(i.h.events, func(v control.Event) bool {
		return v.Seq < e.Seq && v.Client == e.Client && (v.Service == "vendor" && v.Kind != string(succeeds) || v.Kind == "rule-reached" && v.Service == "servicebus")
	})
	// Refused connections do not appear in the event log, so check whether such an outage was planned and has started.
	refused := slices.ContainsFunc(i.h.plan.Outages, func(o vendorOutage) bool {
		return o.Status == 0 && !i.now.at.Before(i.h.events[0].At.Add(o.From))
	})
	return failed || refused
}

// mayDrop reports whether a worker may complete a message without having published an event or scheduled a retry.
func (i *inspection) mayDrop(e *control.Event, s *claimSeen) bool {
	d, delivered := s.doc, i.events.delivered[handle(e)]
	switch {
	case i.events.resent[e.Key] && (d == nil || d.Status == "IN_PROGRESS" || s.changed > delivered):
		// The reconciler resent this message, but the task is already leased or waiting. The resent message need not
		// wait in addition to the original (worker/W3).
		return true
	case d == nil:
		return false
	case d.Status == "CANCELLED", d.Status == "COMPLETED" && i.h.plan.has(existingQueue):
		return true
	case d.Repairs != nil && i.events.run[e.Key] < d.Repairs[len(d.Repairs)-1].Run:
		return true // a repair has replaced the message's payload (claim/C21)
	case i.h.plan.has(orchestrated) && i.events.run[e.Key] < d.Run:
		return true // the message belongs to an earlier run than the claim
	case d.Carrier != nil, i.h.plan.has(existingQueue) && d.signalCount() > 0 && (d.Status == "FAILED" || d.Run > 1):
		// Either a signal's wake-up has replaced the message, or the message is a wake-up for a finished run
		// (claim/C27).
		return true
	case d.rests() && d.Workflow.Carrier != e.Key, s.resting >= delivered:
		i.exercise("C18") // another message will continue the workflow
		return true
	}
	return false
}

// request checks one Cosmos DB request.
func (i *inspection) request(e *control.Event) {
	if e.Entity == "claims" && e.Operation == "replace" && e.Status == 412 && isWorker(e.Client) {
		i.exercise("C4")
	}
	if e.Entity == "claims" && e.Operation == "read" {
		i.claimRead(e)
	}
	if e.Entity == "claims" && e.Operation == "replace" && e.Status == http.StatusForbidden {
		i.used(e.Key, e.Client) // even a write that gets 403 shows that the owner has worked on the claim
	}
	if e.Key == "~paused" && e.Operation == "read" && e.Status == 200 {
		i.pauseRead(e.Client)
	}
}

// A worker can return a message in two ways: a release leaves its delivery count unchanged, and an abandon raises it. A
// running worker may abandon a message only after its release has failed (worker/W3). Random simulations rarely reach
// that case, so this test passes fixed sequences of events to the check.
func TestAbandon_IsAllowedOnlyAfterAFailedRelease(t *testing.T) {
	for events, want := range map[string]int{
		"delivered settled":                             1,
		"delivered throttled:release settled":           0,
		"delivered throttled:complete settled":          1,
		"delivered throttled:release delivered settled": 1,
	} {
		i := newInspection(newHistory(planOf(1)))
		for event := range strings.FieldsSeq(events) {
			e := &control.Event{Client: "worker-1", Entity: "tasks", Key: "a", Disposition: "abandoned"}
			e.Kind, e.Operation, _ = strings.Cut(event, ":")
			i.message(e)
		}
		if len(i.violations) != want {
			t.Errorf("%s: %v, want %d violations", events, i.violations, want)
		}
	}
}
