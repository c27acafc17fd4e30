package sim

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

const signalling = "signals"

const (
	signals       = "a signal is sent"
	signalsLate   = "a signal is sent near the end of a wait"
	repeatsSignal = "a signal is recognised by its key"
)

// endlessWait is a timeout that no simulation reaches, so such a wait ends only if its signal wakes the workflow.
// Together with the longest sleep (see longSleep), it must stay within a workflow's limit of 366 days.
const endlessWait = 60 * 24 * time.Hour

// signalPlan is one signal. Value is also its Idempotency-Key.
type signalPlan struct {
	Task, Name, Value string
	Malformed         bool // the value cannot be decoded into the type that the workflow expects
}

type signalsPlan struct{ Signals []signalPlan }

// sentSignal is what the sender knows about a signal.
type sentSignal struct {
	signalPlan
	requests   int
	first      time.Time // when the first request was sent
	accepted   time.Time // when a request first succeeded
	refusal    string    // the detail of the latest response, if that was a 409
	rev        int       // the revision of the task's payload for which the signal is meant
	superseded bool      // the task's payload was repaired after the signal was sent
}

// signalSender is the system that sends the signals of a simulation.
type signalSender struct {
	mu   sync.Mutex
	sent []sentSignal
}

func (sender *signalSender) all() []sentSignal {
	sender.mu.Lock()
	defer sender.mu.Unlock()
	return slices.Clone(sender.sent)
}

func init() {
	register(feature{
		name: signalling, chance: 0.75, requires: []string{workflows}, stage: stagePrograms,
		checks: []string{checkSignal, checkOldest, checkWins}, counts: []string{repeatsSignal, signalsLate},
		generate: func(c *choice) {
			c.eachProgram(func(c *choice, t *taskSpec) {
				for n := range c.IntN(3) {
					c.await(t, n)
				}
			})
		},
		start: func(s *simulation) {
			sender := stateOf[signalSender](s)
			for _, planned := range planned[signalsPlan](s.plan).Signals {
				sender.sent = append(sender.sent, sentSignal{signalPlan: planned})
			}
		},
		actions: map[string]func(*simulation, step){signals: inBackground((*simulation).sendSignal), signalsLate: inBackground((*simulation).signalNearEnd)},
		round: func(s *simulation) bool {
			s.resendSignals()
			return false
		},
	})
	register(feature{
		name: "signal-streams", chance: 0.4, requires: []string{signalling}, stage: stageSteps,
		generate: func(c *choice) {
			c.eachProgram(func(c *choice, t *taskSpec) {
				name, at := oneOf(c, "reply", "progress"), t.At
				for range oneOf(c, 0, 6, 12) {
					at += c.time(second, 30*second)
					c.signal(signalPlan{Task: t.ID, Name: name}, at)
				}
			})
		},
	})
}

func (c *choice) await(t *taskSpec, n int) {
	i := instruction{Op: opAwait, Optional: !c.oneIn(3), Signal: "reply", Wait: oneOf(c, 0, c.time(0, time.Minute), c.time(0, 3*time.Minute), c.time(0, 10*time.Minute))}
	// Sometimes make the timeout long, and plan a signal that ends the wait. The message that is scheduled for the
	// timeout stays in the queue, and is delivered only if the simulation skips many hours.
	if c.oneIn(3) {
		i.Signal, i.Wait = fmt.Sprint("approval-", n), oneOf(c, endlessWait, c.time(4*time.Hour, 23*time.Hour))
		if c.plan.waitsInPlace() {
			i.Wait = 55 * time.Minute
		}
		c.signal(signalPlan{Task: t.ID, Name: i.Signal}, c.soonAfter(t.At))
	}
	for range c.IntN(3) {
		c.signal(signalPlan{Task: t.ID, Name: i.Signal, Malformed: c.oneIn(5)}, c.soonAfter(t.At))
	}
	if i.Wait < time.Hour && !c.oneIn(3) {
		c.add(step{At: t.At, Kind: signalsLate, Target: t.ID, Jump: c.time(-45*second, 5*second), N: c.planSignal(signalPlan{Task: t.ID, Name: i.Signal})})
	}
	t.MayFail = t.MayFail || !i.Optional
	c.insert(t, i)
}

func (c *choice) soonAfter(at time.Duration) time.Duration {
	return at + oneOf(c, 0, c.time(0, 2*time.Minute), c.time(0, 6*time.Minute))
}

// signal plans one or two requests that send the signal s.
func (c *choice) signal(s signalPlan, at time.Duration) {
	n := c.planSignal(s)
	for range 1 + c.IntN(2) {
		c.add(step{At: at, Kind: signals, Target: s.Task, N: n})
		at += oneOf(c, 0, c.time(0, time.Minute))
	}
}

// planSignal gives a signal a unique value, adds it to the planned signals, and returns its index there.
func (c *choice) planSignal(s signalPlan) int {
	p := planning[signalsPlan](c)
	s.Value = fmt.Sprint("signal", len(p.Signals))
	p.Signals = append(p.Signals, s)
	return len(p.Signals) - 1
}

func (s *simulation) sendSignal(st step) {
	for try := 0; try < 3 && !s.signal(st.N); try++ {
		time.Sleep(time.Duration(try) * second)
	}
}

// signalNearEnd sends a signal close to the timeout of the task's next wait, offset by st.Jump. If st.Rule is set,
// it activates that fault rule first.
func (s *simulation) signalNearEnd(st step) {
	for ; s.ctx.Err() == nil; time.Sleep(3 * second) {
		c := s.h.claim(s.claimID(st.Target))
		if c == nil || c.doc == nil || c.doc.Workflow.Wait.Kind != "signal" {
			continue
		}
		if left := c.doc.Workflow.Wait.Until.Add(st.Jump).Sub(s.hub.Now()); left < 3*second {
			if time.Sleep(left); st.Rule != nil && s.ctx.Err() == nil {
				s.armFor(step{For: st.For, Kind: failsCommand, Feature: commandFaults, Rule: st.Rule}, "orchestrator-1")
			}
			s.count(st.Kind)
			s.sendSignal(st)
			return
		}
	}
}

// signal sends the planned signal with index n once, and reports whether the request succeeded.
func (s *simulation) signal(n int) bool {
	sender := stateOf[signalSender](s)
	sender.mu.Lock()
	sender.sent[n].requests++
	sender.sent[n].refusal = ""
	sender.sent[n].first = cmp.Or(sender.sent[n].first, time.Now())
	sent := sender.sent[n]
	sender.mu.Unlock()
	if sent.superseded {
		return true
	}
	body := strconv.Quote(sent.Value)
	if sent.Malformed {
		body = "[" + body + "]"
	}
	send := s.signalAPI
	if s.plan.has(workerSignals) {
		send = s.signalByKey
	} else if s.plan.has(existingQueue) {
		send = s.signalQueue
	}
	since := s.hub.Last()
	status, detail := send(sent, body)
	if s.plan.has(failedSignals) {
		s.checkSignalAccepted(sent, since, status, detail)
	}
	s.note(signals, sent.Task, sent.Name+" "+sent.Value+" "+detail, status)
	switch status {
	case http.StatusOK:
		s.count(repeatsSignal)
	case http.StatusAccepted:
	case http.StatusBadRequest, http.StatusUnprocessableEntity:
		s.reportProblem(fmt.Sprintf("%s of %s: %s", sent.Value, sent.Task, detail))
		return false
	case http.StatusConflict:
		sender.mu.Lock()
		defer sender.mu.Unlock()
		sender.sent[n].refusal = detail
		return false
	default:
		return false
	}
	sender.mu.Lock()
	defer sender.mu.Unlock()
	sender.sent[n].accepted = cmp.Or(sender.sent[n].accepted, time.Now())
	return true
}

func (s *simulation) signalAPI(sent sentSignal, value string) (status int, detail string) {
	status, response := s.exchangeWith(http.MethodPost, "/v1/executions/"+sent.Task+"/signals/"+sent.Name, value, http.Header{"Idempotency-Key": {sent.Value}})
	return status, detailOf(response)
}

// resendSignals sends again each signal that a running task has not accepted yet, as a webhook's sender would. After
// the faults, it also sends planned signals that were never sent. That is needed when a failing plan is minimised
// (inspection.shortened), which may remove the step that sends a signal.
func (s *simulation) resendSignals() {
	for n, sent := range stateOf[signalSender](s).all() {
		if s.report(sent.Task).status == "RUNNING" && sent.accepted.IsZero() && (sent.requests > 0 || s.ctx.Err() != nil) {
			s.signal(n)
		}
	}
}
