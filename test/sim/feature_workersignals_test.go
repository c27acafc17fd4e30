package sim

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"oneeffect"
	"oneeffect/internal/standalone"
)

// workerSignals sends the signals of an existing queue with Worker.Signal, by business key, in place of taskctl.
const workerSignals = "worker-signals"

const (
	signalsByKey   = "Worker.Signal succeeds"
	signalsEarly   = "a signal precedes its message"
	signalsOnRetry = "Worker.Signal succeeds on a repeat after an error"
)

// signallingWorker is the newest process of the first worker's slot, and one with its settings
// that never runs. player.mu guards it.
type signallingWorker struct{ running, idle *oneeffect.Worker }

func init() {
	register(feature{
		name: workerSignals, chance: 0.6, steady: true, requires: []string{queueSignals}, stage: stageSteps, counts: []string{signalsByKey, signalsEarly, signalsOnRetry},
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

// signalByKey calls Worker.Signal, and returns the result as the API would. It meets the faults of its worker.
func (s *simulation) signalByKey(sent sentSignal, value string) (status int, detail string) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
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
	if !slices.Contains(s.executions(), sent.Task) {
		s.count(signalsEarly)
	}
	if sent.requests > 1 && sent.accepted.IsZero() && time.Now().After(sent.first) {
		s.count(signalsOnRetry)
	}
	return http.StatusAccepted, ""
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

// awaitsMessage reports whether a claim has only the signals that have preceded its message.
func (d *document) awaitsMessage() bool {
	return d != nil && d.Origin != nil && d.Fingerprint == "" && d.Fence == 0
}
