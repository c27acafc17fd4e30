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
	"oneeffect/internal/standalone"
)

// workerSignals names the feature that signals the workflows of an existing queue with Worker.Signal, by business
// key, instead of with taskctl.
const workerSignals = "worker-signals"

// checkReached names the check that, if Worker.Signal succeeds, the signal is stored in the claim of the workflow
// that waits to be woken (claim/C30).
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
			// Keep workers from recording message types. A signal must still find a claim that was created before
			// -type-from was set.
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
	if s.stoppedUnindexed(sent.Task) {
		return s.signalQueue(sent, value)
	}
	signal := oneeffect.Signal{Name: sent.Name, Value: json.RawMessage(value), IdempotencyKey: sent.Value}
	s.mu.Lock()
	signal.MessageType, signal.Key = s.addressOf(sent.Task)
	worker := stateOf[signallingWorker](s).running
	if r := s.slots["worker-1"]; r.down || r.paused {
		worker = nil
	} else if (len(sent.Value)+sent.requests)%3 == 0 || s.h.lives[r.id].types[s.plan.Tasks[sent.Task]] == nil {
		worker = stateOf[signallingWorker](s).idle
	}
	s.mu.Unlock()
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

// stoppedUnindexed reports whether Worker.Signal may fail to find a finished task, and so treat it as one whose
// message has yet to arrive. That needs a task from before -type-from was set, which never waited for a wake-up.
// In addition, either its former message type cannot be guessed, or a Cosmos DB replica may lag.
func (s *simulation) stoppedUnindexed(task string) bool {
	versions := s.claimsOf(task)
	if !stateOf[typeFrom](s).adopted.Load() || len(versions) == 0 || slices.ContainsFunc(versions, func(v claimVersion) bool { return v.Workflow.Message.ID != "" }) {
		return false
	}
	last := versions[len(versions)-1]
	return last.Status != "IN_PROGRESS" && (strings.HasPrefix(last.Origin.Type, "urn:message:") || s.plan.claimsLag())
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
	messageType, key = s.plan.Tasks[task], task
	switch s.plan.format() {
	case standalone.FormatCloudEvents, standalone.FormatEventGrid:
		key = "/shop " + task
	case standalone.FormatMassTransit:
		messageType = "urn:message:" + messageType
	}
	if stateOf[typeFrom](s).adopted.Load() {
		messageType = s.plan.Tasks[task] + "/"
	}
	return messageType, key
}

// awaitsMessage reports whether a claim was created only to store signals, and the task's message has not arrived
// yet.
func (d *document) awaitsMessage() bool {
	return d != nil && d.Origin != nil && d.Fingerprint == "" && d.Fence == 0
}
