package model

import (
	"context"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// The task of this search is a workflow that runs one idempotent step, and then waits for a signal.
var queueStep = handler.Step{Name: "charge", Idempotent: true}

const queueType = "order"

var queueOrigin = &claim.Origin{Consumer: "q", Key: "7"}

// How a message came to be sent.
const (
	plainMessage       = "a duplicate or replay"
	resubmittedMessage = "a resubmit" // by another tool, with or without an edit
	repairMessage      = "a repair"
)

var messageKinds = []string{plainMessage, resubmittedMessage, repairMessage}

// Results of a queueChange.
const (
	acquired = "acquired"
	accepted = "accepted"
	refused  = "refused"
)

type queueMessage struct {
	payload payload
	run     int
	kind    string
}

func (q queueMessage) String() string {
	return fmt.Sprintf("%s of the payload %q for run %d arrives", q.kind, q.payload, q.run)
}

// deliver hands a worker any payload, in any kind of message, for any run that could have been requested. That covers
// every loss, delay and duplicate, and repairs that were never recorded.
func (m *queueModel) deliver(s queueState) {
	c, last := m.claims.get(s.claim), 1
	if c != nil {
		last = c.Run
	}
	if c != nil && c.Failure != nil {
		last = min(last+1, m.runs)
	}
	for run := 1; run <= last; run++ {
		for _, p := range payloads {
			for _, kind := range messageKinds {
				// By definition, the message that creates the claim has the original payload.
				if created := c != nil && !c.AwaitsMessage(); run == 1 && kind != plainMessage || !created && p != original {
					continue
				}
				m.receive(s, queueMessage{p, run, kind})
			}
		}
	}
}

// receive lets a worker request the claim.
func (m *queueModel) receive(s queueState, q queueMessage) {
	m.step(s, q.String(), m.acquire(q), func(t *queueState, result string) {
		if result != acquired {
			return
		}
		// A message may replace the payload without a record, unless a recorded repair is waiting for its run.
		if c := m.claims.get(s.claim); c != nil && q.run > c.Run && !t.recorded && q.kind != plainMessage {
			t.choose(q.payload)
		}
		t.holder, t.expired, t.recorded = q.payload, false, false
	})
}

// bypassRepair emits the starting states in which the run of s's pending repair has started with any payload, and the
// claim still has the repair's record. Release 0.4.0 may have stored such a claim.
func (m *queueModel) bypassRepair(s queueState) {
	pending := m.claims.get(s.claim).PendingRepair()
	if pending == nil {
		return
	}
	for _, p := range payloads {
		for _, kind := range messageKinds {
			q := queueMessage{p, pending.Run, kind}
			m.step(s, "the repair was bypassed when "+q.String(), func(c *claim.Claim, age time.Duration) (claim.Claim, bool, string) {
				record := c.NextRepair
				c.NextRepair = nil
				next, write, result := m.acquire(q)(c, age)
				next.NextRepair = record
				return next, write, result
			}, func(t *queueState, result string) {
				if result == acquired {
					t.choose(p)
					t.holder, t.expired, t.recorded = p, false, false
				}
			})
		}
	}
}

// choose notes that another payload, or the same one, is the one to run.
func (s *queueState) choose(p payload) {
	s.wanted, s.owed = p, s.owed && p == s.wanted
}

func (q queueMessage) request() claim.Request {
	req := claim.Request{
		Identity: q.payload.identity(),
		Replay:   claim.Replay{Run: q.run, Body: q.payload.body(), Resubmitted: q.kind == resubmittedMessage, NewKey: q.kind == repairMessage},
		Handler:  claim.Handler{Plan: journal.NextStep(queueStep, 0), KeyWindow: journal.KeyWindow{Length: time.Hour}},
		Source:   claim.ExistingQueue, NotAfter: later, Resumes: q.kind != plainMessage, Now: func() time.Time { return now },
	}
	if q.kind != plainMessage {
		req.Repair = &claim.Repair{}
	}
	return req
}

func (m *queueModel) acquire(q queueMessage) queueChange {
	return func(c *claim.Claim, age time.Duration) (claim.Claim, bool, string) {
		next, state, write := m.rules.acquire(c, age, q.request(), "worker", flowPolicy)
		if state.Kind == claim.Acquired {
			return next, write, acquired
		}
		return next, write, state.Kind.String() + " " + state.Reason
	}
}

// work emits the steps of the worker that holds the claim. The write that acquired the claim has authorised its call.
func (m *queueModel) work(s queueState) {
	c := m.claims.get(s.claim)
	if s.holder == 0 {
		if c != nil && c.Status == claim.StatusInProgress && !c.Released && !s.expired {
			s.expired = true
			m.emit(s, "the lease expires")
		}
		return
	}
	dead := s
	dead.holder = 0
	m.emit(dead, "the worker dies")
	if recorded(c, queueStep.Name) {
		m.step(dead, "the workflow reaches its wait", held(waitForSignal), func(t *queueState, result string) {
			m.require(t, result == accepted || !t.owed || c.CancelRequested, signalLost)
			m.require(t, result != accepted || s.holder == t.signalFor || s.holder == t.signalIn || m.bypassed, signalMisdirected)
		})
		return
	}
	m.require(&dead, !s.cancelled, calledAfterCancel)
	m.require(&dead, !s.stepDone, secondEffect)
	m.require(&dead, s.holder == s.wanted, outrankedPayloadCalled)
	m.step(dead, "the call is not applied, and the task fails", held(func(c *claim.Claim) string {
		c.Fail(journal.Failure{Reason: message.AttemptsExhausted, Outcome: c.EffectIfNotApplied()})
		return ""
	}), func(*queueState, string) {})
	dead.applied = true
	m.emit(dead, "the call is applied, and the worker dies")
	m.step(dead, "the call is applied", held(func(c *claim.Claim) string {
		c.Record(journal.Entry{Name: queueStep.Name})
		return ""
	}), func(t *queueState, result string) { t.holder, t.stepDone = s.holder, result != refused })
}

// held returns a write of the claim's holder, which is rejected if the claim has finished.
func held(write func(*claim.Claim) (result string)) queueChange {
	return func(c *claim.Claim, _ time.Duration) (claim.Claim, bool, string) {
		if c.Status != claim.StatusInProgress {
			return *c, false, refused
		}
		result := write(c)
		return *c, true, result
	}
}

// waitForSignal completes the workflow if it has a signal to read, and otherwise releases the claim.
func waitForSignal(c *claim.Claim) string {
	if len(c.Unconsumed()) > 0 {
		c.Record(journal.Entry{Name: signalName, Kind: journal.KindSignal})
		c.Complete(claim.Result{})
		return accepted
	}
	c.Suspend(journal.Timer{Name: signalName, Kind: journal.KindSignal, Until: later}, flowPolicy, now)
	c.Release(journal.Pause{Suspended: true, Until: later})
	return "no signal"
}

// operate emits the steps of operators and of a signal's sender. Each is one conditional write.
func (m *queueModel) operate(s queueState) {
	m.step(s, "an operator cancels", m.stop, func(t *queueState, result string) { t.cancelled = t.cancelled || result == accepted })
	c := m.claims.get(s.claim)
	if s.signalFor == 0 {
		m.step(s, "a signal is sent", m.signal, func(t *queueState, result string) {
			if result == accepted {
				t.signalFor, t.signalIn, t.owed = t.wanted, payloadOf(c), true
			}
			m.require(t, result == accepted || c.Stopped(), signalRefused)
			m.require(t, result != accepted || !t.cancelled, signalNotStored)
		})
	}
	if c == nil || c.AwaitsMessage() {
		return
	}
	m.erase(s)
	discarded := s
	discarded.claim = m.decide(queueInput{"discard", s.claim, s.expired}, func(c *claim.Claim, age time.Duration) (claim.Claim, bool, string) {
		next, write := m.rules.discard(c, age, c.Fence, flowPolicy)
		return next, write, ""
	}).next
	m.emit(discarded, "an operator discards the task's message")

	// An operator may have read the dead letter of any run, at any earlier time.
	for run := 1; run <= min(c.Run, m.runs-1); run++ {
		for _, p := range payloads {
			m.step(s, fmt.Sprintf("an operator repairs run %d with the payload %q", run, p), func(c *claim.Claim, age time.Duration) (claim.Claim, bool, string) {
				next, write, err := m.rules.chooseRepair(c, age, run+1, p.body())
				return next, write, verdict(err)
			}, func(t *queueState, result string) {
				// A repair may also be repeated after its run has started, which changes nothing.
				if repeated := slices.ContainsFunc(c.Repairs, func(r claim.Repair) bool { return r.Run == run+1 }); result == accepted && !repeated {
					t.choose(p)
					t.recorded = true
				}
			})
		}
	}
	m.step(s, "an operator notes a queued replay", func(c *claim.Claim, age time.Duration) (claim.Claim, bool, string) {
		next, write := claim.QueueRun(c, age, claim.RunRequest{Run: c.Run + 1})
		return next, write, ""
	}, func(*queueState, string) {})
	m.step(s, "an operator applies the step by hand, and resolves it", resolveStep, func(t *queueState, result string) {
		if result == accepted { // the resolve is about the claim's payload, so it withdraws a repair
			t.choose(payloadOf(c))
			t.recorded, t.applied = false, true
		}
	})
}

// erase emits the two writes of claim.Manager.Erase. Each is tried in every state.
func (m *queueModel) erase(s queueState) {
	m.step(s, "an erase cancels the task", func(c *claim.Claim, age time.Duration) (claim.Claim, bool, string) {
		next, write, err := claim.StopForErase(*c, age, claim.Erasure{}, "operator", flowPolicy)
		return next, write, verdict(err)
	}, func(t *queueState, result string) { t.cancelled = t.cancelled || result == accepted })
	m.step(s, "an erase removes the data", func(c *claim.Claim, age time.Duration) (claim.Claim, bool, string) {
		next, write, err := m.rules.erase(*c, age, claim.Erasure{})
		return next, write, verdict(err)
	}, func(t *queueState, result string) {
		t.cancelled = t.cancelled || result == accepted
		m.require(t, m.claims.get(t.claim).Effect() == m.claims.get(s.claim).Effect(), effectDenied)
	})
}

func payloadOf(c *claim.Claim) payload {
	for _, p := range payloads {
		if c != nil && c.Fingerprint == fingerprints[p] {
			return p
		}
	}
	return 0
}

func verdict(err error) string {
	if err != nil {
		return refused
	}
	return accepted
}

func resolveStep(c *claim.Claim, _ time.Duration) (claim.Claim, bool, string) {
	if c.Status != claim.StatusFailed || len(c.Resolutions) > 0 {
		return *c, false, refused
	}
	next, write, err := claim.Resolve(*c, claim.ResolveRequest{Run: c.Run, Ref: resolvedRef, Now: now}, "operator", flowPolicy)
	return next, write, verdict(err)
}

// stop is one round of claim.Manager.Stop. Without a claim, it is an early cancel.
func (m *queueModel) stop(c *claim.Claim, age time.Duration) (claim.Claim, bool, string) {
	if c == nil {
		c = &claim.Claim{ID: taskID, Status: claim.StatusInProgress, Released: true, Run: 1, Origin: queueOrigin, Version: 1}
	}
	next, write := m.rules.stop(*c, age, claim.Cancellation{}, "operator", flowPolicy)
	if m.rules.stopped(&next) {
		return next, write, accepted
	}
	return next, write, refused
}

// signal runs Operator.Signal as one step. Without a claim, the signal precedes the task's message.
func (m *queueModel) signal(c *claim.Claim, age time.Duration) (claim.Claim, bool, string) {
	if c == nil {
		early, err := journal.NewSignal(signalName, nil, "key", "")
		early.Run, early.At = 1, now
		next, write := claim.Signal(nil, claim.Execution{ID: taskID, Run: 1, Origin: queueOrigin}, early, flowPolicy)
		return next, write, verdict(err)
	}
	store := &queueStore{stored: claim.Stored{Claim: *c, Age: age, WrittenAt: now.Add(-age)}}
	o := &queues.Source{From: decoder.Source{Queue: queueOrigin.Consumer}, Claims: store, Timeout: time.Minute}
	_, err := o.Signal(m.t.Context(), tasks.Ref{ID: taskID}, tasks.SignalRequest{Name: signalName, Key: "key"})
	if !m.rules.signalled(c, &store.stored.Claim) {
		return *c, false, refused
	}
	return store.stored.Claim, true, verdict(err)
}

// queueStore holds the claim during one call of Operator.Signal.
type queueStore struct {
	queues.Claims
	stored claim.Stored
}

func (q *queueStore) CheckFormat(context.Context) error { return nil }
func (q *queueStore) Record(string) claim.Record        { return queueRecord{store: q} }

type queueRecord struct {
	claim.Record
	store *queueStore
}

func (r queueRecord) Read(context.Context) (claim.Stored, error) { return r.store.stored, nil }

func (r queueRecord) Exists(context.Context) (bool, error) { return true, nil }

func (r queueRecord) Replace(_ context.Context, c claim.Claim, _ claim.ETag) (claim.ETag, error) {
	r.store.stored.Claim = c
	return "", nil
}
