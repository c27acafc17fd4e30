package oneeffecttest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
)

// Worker returns a worker for code that calls [oneeffect.Worker.Start], Wait, Signal or Cancel, such as an API server or a
// webhook. It is valid for the whole test, while the system's own workers restart. It has no handlers: do not run it.
//
// [oneeffect.Worker.Wait] polls in virtual time, and skips no sleep. For a workflow that sleeps long, use [System.WaitRef].
func (s *System) Worker() *oneeffect.Worker {
	w, _ := s.newWorker("test")
	return w
}

// Signal sends a signal to a workflow. id is as for [System.Wait], and the value is encoded like a payload.
// The signal may arrive before the workflow waits for it: call [System.WaitAt] first to send it during the wait.
//
// The signal may even be sent before the message that starts the workflow, if Config.TypeFrom is "none" or the
// message's type is the name of the only handler. Otherwise, call Signal on [System.Worker] and set MessageType.
func (s *System) Signal(id, name string, value any) {
	s.t.Helper()
	if s.onExistingQueue() {
		s.must(s.Worker().Signal(s.ctx, oneeffect.Signal{Key: id, MessageType: s.messageTypeOf(id), Name: name, Value: value}))
		return
	}
	body, err := json.Marshal(value)
	s.must(err)
	s.post("signal "+name, "/v1/executions/"+url.PathEscape(id)+"/signals/"+url.PathEscape(name), body, http.StatusAccepted)
}

// messageTypeOf returns the type of the message with the given key. It waits briefly, in case the message has only
// just been sent.
func (s *System) messageTypeOf(key string) string {
	s.t.Helper()
	if s.options.Config.TypeFrom == decoder.NoType {
		return ""
	}
	for end := time.Now().Add(startup); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if c := s.claimOfKey(key); c.Origin != nil {
			return c.Origin.Type
		}
	}
	types := s.types.Load()
	if types == nil || len(*types) != 1 || s.options.Config.Type != "" {
		s.must(fmt.Errorf("no task has the key %q yet, so its message type is unknown: call WaitAt first, or pass the type to a method of System.Worker()", key))
	}
	return (*types)[0]
}

// sendDue sends the scenario's next held message and signal if they are due. A signal is due once a workflow has waited
// for it for Signal.After. sendDue stores that time in s.alarm when it first sees the workflow waiting.
func (s *System) sendDue() {
	s.t.Helper()
	if s.sendDueMessage(); len(s.signals) == 0 {
		return
	}
	next, claims := s.signals[0], s.claims()
	i := slices.IndexFunc(claims, func(c claim.Claim) bool { return waitsAt(c, next.Name) && (next.Key == "" || hasKey(c, next.Key)) })
	if s.alarm.IsZero() && i >= 0 {
		s.alarm, s.recipient = s.hub.Now().Add(next.After), claims[i].ID
	}
	c := findClaim(claims, s.recipient)
	if s.alarm.IsZero() || s.hub.Now().Before(s.alarm) || c.Status != claim.StatusInProgress {
		return
	}
	s.signals, s.alarm = s.signals[1:], time.Time{}
	if c.Origin == nil {
		s.Signal(c.ID, next.Name, next.Value)
	} else {
		s.must(s.Worker().Signal(s.ctx, oneeffect.Signal{Key: c.Origin.Key, MessageType: c.Origin.Type, Name: next.Name, Value: next.Value}))
	}
}

// signalsForAnyKey returns copies of the scenario's signals with Key cleared, so that they also apply to tasks whose
// keys differ from those in s.Messages.
func (s Scenario) signalsForAnyKey() []Signal {
	signals := slices.Clone(s.Signals)
	for i := range signals {
		signals[i].Key = ""
	}
	return signals
}
