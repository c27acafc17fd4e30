package sim

import (
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// The kinds of duplicate or invalid message that the simulation sends, as another program might.
const (
	copies      = "a task's message comes again"
	resends     = "a task is sent again by its id"
	republishes = "an event comes again"
	forges      = "another payload under the same id"
	garbage     = "a message that nobody can read"
)

// forgedName marks the payload and the Subject of a forged message, which has a task's id but a different payload.
const forgedName = "forged"

// isForged reports whether an event is about a forged message or one of its scheduled retries. A retry gets a new
// MessageId, but keeps the Subject. Workers read a task's type from the body, so the Subject does not affect them.
func isForged(e *control.Event) bool { return e.Subject == forgedName }

func init() {
	repeat := inBackground((*simulation).repeatMessage)
	register(feature{
		name: "duplicates", chance: 0.4, requires: []string{orchestrated}, stage: stageSteps, counts: []string{copies, resends, republishes},
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) {
				c.sometimes(3, t, copies, 3*time.Minute)
				c.sometimes(4, t, copies, 30*second)
				c.sometimes(6, t, resends, 8*time.Minute)
				c.sometimes(4, t, republishes, 6*time.Minute)
			})
		},
		actions: map[string]func(*simulation, step){copies: repeat, resends: repeat, republishes: repeat},
	})
	register(feature{
		name: "forgeries", chance: 0.2, requires: []string{orchestrated}, stage: stageSteps, counts: []string{forges, garbage},
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) { c.sometimes(3, t, forges, 4*time.Minute) })
			c.add(step{At: c.time(0, faultPhase), Kind: garbage})
		},
		actions: map[string]func(*simulation, step){forges: repeat, garbage: inBackground(func(s *simulation, st step) {
			s.deliver(message.Tasks, message.Message{ID: "junk", CorrelationID: "junk", Body: []byte(`{"specversion":"1.0"`)}, nil)
			s.count(st.Kind)
		})},
	})
}

// sometimes plans an action of the given kind for a task, with a chance of 1 in n. The action happens at a random
// time within the given duration after the task is due.
func (c *choice) sometimes(n int, t *taskSpec, kind string, most time.Duration) {
	if at := max(t.At, t.RunAt) + c.time(0, most); c.oneIn(n) && at < faultPhase {
		c.add(step{At: at, Kind: kind, Target: t.ID})
	}
}

// repeatMessage sends a task's message or its result event again. A forged message has a different payload.
func (s *simulation) repeatMessage(st step) {
	v, ok := s.h.execution(st.Target)
	if !ok || s.hub.Now().Before(runAtTime(s.plan.Specs[st.Target].RunAt)) {
		return
	}
	var stored struct {
		Payload            jsontext.Value
		Deadline, NotAfter time.Time
		NewKey             bool
		IfNotFoundRun      int
	}
	if err := json.Unmarshal(v.text, &stored); err != nil {
		s.reportProblem(err.Error())
		return
	}
	d, c, id := v.doc, s.h.claim(st.Target), message.CopyMessageID(st.Target, "sim-"+claim.Nonce())
	task := message.Task{
		ExecutionID: d.ID, Run: d.Run, Type: d.Type, Payload: jsontext.Value(s.plan.payload(d.ID)), ExecutionETag: d.ETag,
		Deadline: stored.Deadline, NotAfter: stored.NotAfter, Asserted: d.Asserted, IfNotFound: stored.IfNotFoundRun == d.Run, NewKey: stored.NewKey, Orchestration: d.Orchestration,
	}
	switch {
	case st.Kind == republishes:
		s.republish(d, c)
		return
	// Skip a repaired task, because its new payload is not known here. Send no forged message (the task's id with
	// another payload) while the task has no claim, because that message would create the claim.
	case d.Repairs != nil, st.Kind == forges && c == nil:
		return
	// A child execution that was already cancelled when it was created has no message to duplicate.
	case d.Status == "CANCELLED" && !s.wasSent(d.ID):
		return
	case st.Kind == forges:
		task.Payload = fmt.Appendf(nil, `{"for":%q,"name":%q}`, d.ID, forgedName)
	case st.Kind == resends:
		id = message.TaskMessageID(d.ID, d.Run)
	}
	s.note(copies, d.ID, id, d.Run)
	m, err := task.Message(id, time.Now())
	if st.Kind == forges {
		m.Subject = forgedName
	}
	s.deliver(message.Tasks, m, err)
	s.count(st.Kind)
}

// wasSent reports whether the queue has had a message of a task.
func (s *simulation) wasSent(task string) bool {
	return slices.ContainsFunc(s.hub.Events(0), func(e control.Event) bool {
		return e.Entity == message.Tasks && strings.HasPrefix(e.Key+"/", task+"/")
	})
}

// republish sends the event of a finished claim again.
func (s *simulation) republish(d *document, c *version) {
	var m message.Message
	var err error
	switch {
	case c == nil:
		return
	case c.doc.Status == "COMPLETED":
		m, err = message.Completed{
			ExecutionID: d.ID, Run: c.doc.Run, Fence: c.doc.Fence, ResultRef: c.doc.Result.Ref, ResultDigest: c.doc.Result.Digest, ExecutionETag: d.ETag,
			Orchestration: d.Orchestration,
		}.Message(time.Now())
	case c.doc.Status == "FAILED":
		m, err = message.Failed{
			ExecutionID: d.ID, Run: c.doc.Run, Fence: c.doc.Fence, Reason: c.doc.Failure.Reason, Outcome: c.doc.Failure.Outcome, ExecutionETag: d.ETag,
			Orchestration: d.Orchestration,
		}.Message(time.Now())
	default:
		return
	}
	s.deliver(message.TaskEvents, m, err)
	s.count(republishes)
}
