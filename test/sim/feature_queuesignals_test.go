package sim

import (
	"context"
	"errors"
	"net/http"
	"time"

	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/test/fixture/services"
)

// The feature queueSignals is enabled whenever a simulation has both signals and an existing queue. The feature
// signalFaults injects faults into the requests that send those signals.
const queueSignals, signalFaults = "queue-signals", "queue-signal-faults"

const (
	signalsQueue = "a signal is sent to an existing queue"
	failsSignal  = "a fault meets a signal for an existing queue"
)

// signalClient is the client id with which the simulated "taskctl signal" connects to the emulators.
const signalClient = "taskctl"

func init() {
	register(feature{name: queueSignals, requires: []string{signalling, existingQueue}, ambient: true, counts: []string{signalsQueue}})
	register(feature{
		name: signalFaults, chance: 0.5, requires: []string{queueSignals}, causes: azureFails, stage: stageFaults, counts: []string{failsSignal},
		generate: func(c *choice) {
			for _, command := range c.plan.Steps {
				if command.Kind == signals && c.oneIn(3) {
					rule := c.commandFault()
					if rule.Match.Client = signalClient; rule.Match.Entity == "executions" {
						rule.Match.Entity, rule.Match.Operation = "claims", "read"
					}
					st := step{At: max(command.At-time.Millisecond, 0), For: c.time(2*second, 70*second), Kind: failsSignal, Rule: rule}
					if c.plan.has(workerSignals) {
						st.Target, rule.Match.Client = "worker-1", ""
					}
					c.add(st)
				}
			}
		},
	})
}

// waitsInPlace reports whether a waiting workflow keeps its message locked, which limits the wait to an hour.
func (p *plan) waitsInPlace() bool { return p.has(sessions) || p.has(noRetryQueue) }

// signalQueue signals a task of an existing queue, as "taskctl signal" does. It converts the result to the HTTP
// status and error detail that the orchestrator's API would return.
func (s *simulation) signalQueue(sent sentSignal, value string) (status int, detail string) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	conns, op := services.Open(s.Fixture, signalClient), s.taskOperator()
	defer func() { _ = conns.Close(context.WithoutCancel(ctx), consoleTimeout) }() // a fault may have closed a connection
	if op.Bus, op.Claims = conns.ServiceBus, conns.Cosmos.Claims(); !s.takesReplays() {
		op.From.RetryQueue = ""
	}
	r, err := op.Signal(ctx, tasks.Ref{ID: s.claimID(sent.Task)}, tasks.SignalRequest{Name: sent.Name, Value: []byte(value), Key: sent.Value, Force: sent.Malformed})
	switch kind := tasks.KindOf(err); {
	case errors.Is(err, queues.ErrNoTarget):
		return http.StatusBadRequest, err.Error()
	case kind != 0 && kind != tasks.Incomplete && !errors.As(err, new(queues.UnreadError)) && !errors.Is(err, message.ErrUpgradeRequired):
		return http.StatusConflict, err.Error()
	case err != nil:
		return http.StatusServiceUnavailable, err.Error()
	case r.Repeated:
		return http.StatusOK, ""
	}
	s.count(signalsQueue)
	return http.StatusAccepted, ""
}
