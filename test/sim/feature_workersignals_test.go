package sim

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
)

// workerSignals names the feature that signals the workflows of an existing queue with Worker.Signal, by business
// key, instead of with taskctl.
const workerSignals = "worker-signals"

// checkReached names this check: if Worker.Signal succeeds, the signal is in the claim of the waiting workflow
// (claim/C30).
const checkReached = "REACHED"

const (
	signalsByKey   = "Worker.Signal succeeds"
	signalsEarly   = "a signal precedes its message"
	signalsOnRetry = "Worker.Signal succeeds on a repeat after an error"
)

// signallingWorker has the two workers on which Signal is called: the newest process of worker-1, and a
// worker with the same settings whose Run is never called. player.mu guards both fields.
type signallingWorker struct{ running, idle *oneeffect.Worker }

func init() {
	register(feature{
		name: workerSignals, chance: 0.6, steady: true, requires: []string{queueSignals}, stage: stageSteps, counts: []string{signalsByKey, signalsEarly, signalsOnRetry},
		checks: []string{checkReached},
		start: func(s *simulation) {
			// Workers record the message types that they see, so that a sender can compute claim ids. Make those writes
			// fail: a signal must find a claim from before -type-from was set even without the recorded types.
			if s.plan.has(adoptsTypeFrom) {
				s.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "create", Key: "~scopes"}, Do: "answer", Status: http.StatusForbidden})
			}
		},
		generate: func(c *choice) {
			for n, st := range c.plan.Steps {
				if st.Kind == signals && c.oneIn(4) {
					c.plan.Steps[n].At = max(c.plan.Specs[st.Target].At-oneOf(c, 0, c.time(0, 2*time.Minute)), 0)
				}
			}
		},
		worker: func(s *simulation, w *workerSetup) {
			if w.slot == "worker-1" {
				w.register = append(w.register, func(worker *oneeffect.Worker) {
					*stateOf[signallingWorker](s) = signallingWorker{worker, oneeffect.NewWorker(w.config)}
				})
			}
		},
	})
}

// signalByKey calls Worker.Signal, and converts the result to the HTTP status and detail that the API would
// return. Faults that are injected into worker-1 also affect this call.
func (s *simulation) signalByKey(sent sentSignal, value string) (status int, detail string) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	signal := oneeffect.Signal{Name: sent.Name, Value: json.RawMessage(value), IdempotencyKey: sent.Value}
	s.mu.Lock()
	signal.MessageType, signal.Key = s.addressOf(sent.Task)
	life := s.h.lives[s.slots["worker-1"].id]
	s.mu.Unlock()
	worker := s.signaller((len(sent.Value)+sent.requests)%3 == 0 || life == nil || life.types[s.plan.Tasks[sent.Task]] == nil)
	if worker == nil {
		return http.StatusServiceUnavailable, "the process is not running"
	}
	s.actedOn(workerSignals, sent.Task)
	switch err := worker.Signal(ctx, signal); {
	case errors.Is(err, oneeffect.ErrSignalRejected):
		return http.StatusConflict, err.Error()
	case err != nil:
		return http.StatusServiceUnavailable, err.Error()
	}
	if s.lacksPresentType(sent) {
		present := s.h.claim(decoder.ClaimID(message.Tasks, signal.MessageType, signal.Key))
		s.expect(checkReached, present != nil && present.doc != nil && claimVersion{document: present.doc}.copiesOf(sent) > 0, "Worker.Signal has accepted %s, but no claim has it", sent.Value)
		// The signal has missed its task, but a replay of the task may still read it. So return 503, which counts as
		// neither accepted nor rejected.
		return http.StatusServiceUnavailable, "the signal is an early one"
	}
	s.count(signalsByKey)
	s.checkReached(sent)
	if !slices.Contains(s.executions(), sent.Task) {
		s.count(signalsEarly)
	}
	if sent.requests > 1 && sent.accepted.IsZero() && time.Now().After(sent.first) {
		s.count(signalsOnRetry)
	}
	return http.StatusAccepted, ""
}

// lacksPresentType reports whether a signal is allowed to miss a task that ended before -type-from was set. The
// signal is addressed by the type that -type-from derives, and only the task's message shows that type (see
// docs/reference/workflow-rules.md). A miss is allowed if both of these hold:
//   - The task never waited for a signal's wake-up message, so its message is not stored.
//   - The sender cannot find the claim, because it cannot guess the earlier type or because a Cosmos DB replica lags.
func (s *simulation) lacksPresentType(sent sentSignal) bool {
	adopted, versions := stateOf[typeFrom](s).since.Load(), s.claimsOf(sent.Task)
	if adopted == nil || len(versions) == 0 || slices.ContainsFunc(versions, func(v claimVersion) bool { return v.Workflow.Message.ID != "" || v.copiesOf(sent) > 0 }) {
		return false
	}
	last := versions[len(versions)-1]
	ranSince := slices.ContainsFunc(versions, func(v claimVersion) bool { return v.held() && v.at.After(adopted.Add(time.Minute)) })
	return last.Status != "IN_PROGRESS" && !ranSince && (strings.HasPrefix(last.Origin.Type, "urn:message:") || s.plan.claimsLag())
}

// cancelledUnderNewType reports whether an early signal was sent before -type-from was set, and its task was then
// cancelled under its new type before it started. The signal stays in the placeholder of the old type, so the
// cancelled claim neither recognises a repeat of it nor warns about it.
func (s *simulation) cancelledUnderNewType(sent sentSignal) bool {
	if adopted := stateOf[typeFrom](s).since.Load(); adopted == nil || sent.first.After(*adopted) {
		return false
	}
	messageType, key := s.addressOf(sent.Task)
	present := s.h.claim(decoder.ClaimID(message.Tasks, messageType, key))
	former := s.h.claim(decoder.ClaimID(message.Tasks, s.plan.typeOfSubject(s.plan.Tasks[sent.Task]), key))
	if present == nil || present.doc == nil || former == nil || former.doc == nil {
		return false
	}
	return present.doc.Status == "CANCELLED" && present.doc.Fingerprint == "" &&
		former.doc.awaitsMessage() && claimVersion{document: former.doc}.copiesOf(sent) > 0
}

// signaller returns the worker on which to call Signal: worker-1 or, if idle is set, a worker with the same settings
// whose Run is never called. It returns nil while worker-1 is down or paused.
func (s *simulation) signaller(idle bool) *oneeffect.Worker {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r := s.slots["worker-1"]; {
	case r.down || r.paused:
		return nil
	case idle:
		return stateOf[signallingWorker](s).idle
	}
	return stateOf[signallingWorker](s).running
}

func (s *simulation) checkReached(sent sentSignal) {
	versions := s.claimsOf(sent.Task)
	if len(versions) == 0 {
		return
	}
	if last := versions[len(versions)-1]; last.Status == "IN_PROGRESS" && last.Released && last.Waiting.Reason == "signal" && last.Workflow.Message.ID != "" {
		stored := slices.ContainsFunc(versions, func(v claimVersion) bool { return v.copiesOf(sent) > 0 })
		s.expect(checkReached, stored, "Worker.Signal has accepted %s, but the waiting claim of %s lacks it", sent.Value, sent.Task)
	}
}

// addressOf returns the type and key that the workers derive from a task's message.
func (s *simulation) addressOf(task string) (messageType, key string) {
	if stateOf[typeFrom](s).adopted.Load() {
		return s.plan.Tasks[task] + "/", s.plan.keyOf(task)
	}
	return s.plan.typeOfSubject(s.plan.Tasks[task]), s.plan.keyOf(task)
}

// typeOfSubject returns the type that workers without -type-from derive from a message with the given Subject.
func (p *plan) typeOfSubject(subject string) string { return typeInFormat(p.format(), subject) }

func typeInFormat(format, subject string) string {
	if format == decoder.FormatMassTransit {
		return "urn:message:" + subject
	}
	return subject
}

// keyOf returns the key that workers derive from a task's message.
func (p *plan) keyOf(task string) string { return keyInFormat(p.format(), task) }

func keyInFormat(format, task string) string {
	if format == decoder.FormatCloudEvents || format == decoder.FormatEventGrid {
		return "/shop " + task
	}
	return task
}

// awaitsMessage reports whether a claim was created only to store signals, and the task's message has not arrived
// yet.
func (d *document) awaitsMessage() bool {
	return d != nil && d.Origin != nil && d.Fingerprint == "" && d.Fence == 0
}
