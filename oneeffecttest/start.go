package oneeffecttest

import (
	"context"
	"encoding/json"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/decode/decoder"
)

// workersID is the id of the item in which workers register.
const workersID = "~workers"

// awaitRegistration waits until the first worker has registered its handlers, because until then a Worker without
// handlers cannot start a task. If that worker fails, the test's next call reports the cause.
func (s *System) awaitRegistration() {
	ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
	defer cancel()
	_, _ = s.hub.WaitEvent(ctx, 0, func(e control.Event) bool { return e.Key == workersID && e.ETagAfter != "" })
}

// startTask creates a crash test's task: through Worker.Start on an existing queue, and otherwise as an execution.
func (s *System) startTask(id, taskType string, payload any) {
	s.t.Helper()
	if !s.onExistingQueue() {
		s.submit(id, taskType, payload)
		return
	}
	// No worker may have registered yet, so Start needs a handler of its own. This one never runs.
	w := s.Worker()
	oneeffect.HandleWorkflow(w, taskType, func(*oneeffect.Workflow[json.RawMessage]) (any, error) { return struct{}{}, nil })
	start := oneeffect.Start{Type: taskType, Key: id, Payload: payload}
	if s.options.Config.TypeFrom != decoder.NoType {
		start.MessageType = taskType
	}
	_, err := w.Start(s.ctx, start)
	s.must(err)
}

// firstMessage returns a copy of the message that startTask has sent. No worker may be running.
func (s *System) firstMessage(id string) Message {
	s.t.Helper()
	if !s.onExistingQueue() {
		return Message{Body: string(s.peek(s.entities[0], 0, 1)[0].Body), CorrelationID: id}
	}
	m := s.peek(s.entities[len(s.entities)-1], 0, 1)[0] // Start prefers the retry queue
	s.started = Message{Body: string(m.Body), Subject: text(m.Subject), Properties: m.ApplicationProperties}
	return s.started
}
