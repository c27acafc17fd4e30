package model

import (
	"context"
	"fmt"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// A start never causes a second effect or loses a signal. A queued claim proves a send, and a start that returns nil
// leaves a claim for its payload. A repeat under the handler's new name sends nothing (claim/C42).
func TestQueue_HoldsWhileTasksAreStarted(t *testing.T) { checkQueue(t, withStarts) }

// Further results of a start.
const (
	toRepeat     = "to be repeated"
	queuedUnsent = "a claim is written, and no message is sent"
)

// startFault is what goes wrong in one start. A crash is a failed request that is not followed by another.
type startFault string

const (
	startSendFails   startFault = ", and its send fails"
	startWriteFails  startFault = ", and its write fails"
	startWriteUnseen startFault = ", and its write gets no response"
)

// start emits every start, and a mark-done. A start is one step, because its send changes no state: any message may
// arrive at any time. A start that misses the claim stands for one that has read before the claim was created, however
// long ago.
func (m *queueModel) start(s queueState) {
	c := m.claims.get(s.claim)
	for _, p := range []payload{original, corrected} {
		if (c == nil || c.AwaitsMessage()) && p != original { // by definition, as in deliver
			continue
		}
		for _, misses := range []bool{false, true} {
			for _, fault := range []startFault{"", startSendFails, startWriteFails, startWriteUnseen} {
				if fault == "" || misses || c.Markable() { // a start that finds the task writes nothing
					m.startOnce(s, startCall{payload: p, misses: misses, fault: fault})
				}
			}
		}
	}
	if c != nil && !c.AwaitsMessage() {
		m.startOnce(s, startCall{payload: original, renamed: true})
	}
	m.step(s, "an operator marks the key as done", m.markDone, func(t *queueState, result string) { t.cancelled = t.cancelled || result == accepted })
}

func (m *queueModel) startOnce(s queueState, call startCall) {
	what := "a start of the payload " + call.payload.String() + map[bool]string{true: " misses the claim", false: " reads the claim"}[call.misses] + string(call.fault)
	if call.renamed {
		what += ", under the handler's new name"
	}
	m.step(s, what, func(c *claim.Claim, age time.Duration) (claim.Claim, bool, string) {
		call := call // step also applies this to the undiscarded claim
		call.before, call.claim, call.age = c, c, age
		result := call.run(m.t.Context())
		if m.rules.started(&call); call.claim == c {
			return claim.Claim{}, false, result
		}
		if !call.sent {
			result = queuedUnsent
		}
		return *call.claim, true, result
	}, func(t *queueState, result string) {
		c := m.claims.get(t.claim)
		own := c != nil && (payloadOf(c) == call.payload || c.Replaced(call.payload.body()) || c.CancelledEarly())
		m.require(t, result != queuedUnsent, queuedWithoutSend)
		m.require(t, result != accepted || own, startWithoutClaim)
		m.require(t, result != refused || !own, startRefused)
		m.require(t, result != toRepeat || call.fault != "", startRefused)
	})
}

func (m *queueModel) markDone(c *claim.Claim, age time.Duration) (claim.Claim, bool, string) {
	manager := &claim.Manager{Store: &startCall{claim: c, age: age}, Timeout: time.Minute}
	next, err := manager.MarkDone(m.t.Context(), claim.Claim{ID: taskID, Status: claim.StatusInProgress, Run: 1, Origin: queueOrigin}, claim.Cancellation{})
	if err != nil || !next.DoneElsewhere() {
		return next, false, refused
	}
	return next, true, accepted
}

// startCall is Cosmos DB and Service Bus during one call of Operator.Start.
type startCall struct {
	queues.Claims
	queues.Bus

	payload payload
	misses  bool // reads find no claim until a create has failed
	fault   startFault
	renamed bool // it names another handler, and passes that of the claim as the message type

	before, claim *claim.Claim // nil if there is none
	age           time.Duration
	sent          bool
}

func (c *startCall) run(ctx context.Context) (result string) {
	o := &queues.Source{From: decoder.Source{Queue: queueOrigin.Consumer}, Bus: c, Claims: c, Records: startRecords{}, Timeout: time.Minute}
	request := queues.StartRequest{Ref: tasks.Ref{Key: queueOrigin.Key}, Type: queueType, Payload: c.payload.body()}
	if c.renamed {
		request.Type, request.MessageType = queueType+".v2", queueType
	}
	o.Setup = &registry.Setup{Types: []string{request.Type}}
	_, err := o.Start(ctx, request)
	if tasks.IsFinal(err) {
		return refused
	} else if err != nil {
		return toRepeat
	}
	return accepted
}

// queue replaces the claim by the one that a start would create.
func (c *startCall) queue() {
	queued, _ := claim.Queue(nil, c.payload.identity())
	c.claim = &queued
}

func (c *startCall) SendStart(context.Context, string, string, delivery.Start) error {
	if c.fault == startSendFails || c.renamed { // the check fails a start that is to be repeated without a fault
		return message.ErrUnknown
	}
	c.sent = true
	return nil
}

func (c *startCall) CheckFormat(context.Context) error { return nil }
func (c *startCall) Record(string) claim.Record        { return startRecord{call: c} }

func (c *startCall) KeyEntries(context.Context, string, string) ([]claim.BusinessKeyEntry, error) {
	return nil, nil
}

type startRecords struct{ noRecords }

func (startRecords) LastScopes() []registry.Scope { return nil }

func (startRecords) Circumstances(context.Context) (claim.Circumstances, error) {
	return claim.Circumstances{Now: now}, nil
}

func (startRecords) AddScopes(context.Context, []registry.Scope) error { return nil }

type startRecord struct {
	claim.Record
	call *startCall
}

func (r startRecord) Exists(context.Context) (bool, error) {
	return r.call.claim != nil && !r.call.misses, nil
}

func (r startRecord) Read(context.Context) (claim.Stored, error) {
	if r.call.claim == nil || r.call.misses {
		return claim.Stored{}, message.ErrNotFound
	}
	return claim.Stored{Claim: *r.call.claim, Age: r.call.age, WrittenAt: now.Add(-r.call.age)}, nil
}

func (r startRecord) Create(ctx context.Context, next claim.Claim) (claim.ETag, error) {
	if r.call.misses = false; r.call.claim != nil {
		return "", message.ErrExists
	}
	return r.Replace(ctx, next, "")
}

// Replace reports every fault as ErrRefused, so that the start ends there. Its retry is another step.
func (r startRecord) Replace(_ context.Context, next claim.Claim, _ claim.ETag) (claim.ETag, error) {
	if r.call.fault != startWriteFails {
		next.ID, next.Origin = taskID, queueOrigin
		r.call.claim = &next
	}
	if r.call.fault == startWriteFails || r.call.fault == startWriteUnseen {
		return "", fmt.Errorf("the start is interrupted: %w", message.ErrRefused)
	}
	return "", nil
}
