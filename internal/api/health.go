package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"oneeffect/internal/message"
)

// ready reports whether the API can accept submissions. That needs Cosmos DB but not
// Service Bus, because tasks wait in the outbox. A missing entity is a configuration
// error, and fails the probe so that a bad deployment stops.
func (o *Server) ready(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), time.Second)
	defer cancel()
	if o.Missing != nil {
		if err := o.Missing(); err != nil {
			o.fail(w, r, problem{Unavailable, err.Error()})
			return
		}
	}
	if _, err := o.Orchestrator.Store.Load(ctx, "readyz"); err != nil && !errors.Is(err, message.ErrNotFound) {
		o.fail(w, r, err)
		return
	}
	var broker error
	if o.Orchestrator.Attached != nil {
		broker = o.Orchestrator.Attached(ctx)
	}
	switch {
	case errors.Is(broker, message.ErrNotFound):
		o.fail(w, r, problem{Unavailable, broker.Error()})
	case broker != nil:
		o.writeJSON(w, r, http.StatusOK, map[string]string{"status": "degraded", "detail": broker.Error()})
	default:
		w.WriteHeader(http.StatusNoContent)
	}
}
