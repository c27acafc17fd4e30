package oneeffect

import "oneeffect/internal/wiring/workersvc"

// outboxHost is how package sqltx reaches [Worker.attachOutbox]. The alias keeps the embedded field unexported.
type outboxHost = workersvc.OutboxHost

// attachOutbox makes Run send the rows of a database.
func (w *Worker) attachOutbox(o workersvc.SQLOutbox) workersvc.Config {
	if w.started.Load() {
		panic("sqltx.New was called after Worker.Run, which would not send its starts and signals: call it once, before Run")
	}
	w.outboxes = append(w.outboxes, o)
	return w.cfg.service()
}
