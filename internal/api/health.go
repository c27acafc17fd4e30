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
func (srv *Server) ready(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), time.Second)
	defer cancel()
	if srv.Missing != nil {
		if err := srv.Missing(); err != nil {
			return problem{Unavailable, err.Error()}
		}
	}
	if _, err := srv.Orchestrator.Store.Load(ctx, "readyz"); err != nil && !errors.Is(err, message.ErrNotFound) {
		return err
	}
	var broker error
	if srv.Orchestrator.Attached != nil {
		broker = srv.Orchestrator.Attached(ctx)
	}
	switch {
	case errors.Is(broker, message.ErrNotFound):
		return problem{Unavailable, broker.Error()}
	case broker != nil:
		return writeJSON(w, http.StatusOK, map[string]string{"status": "degraded", "detail": broker.Error()})
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func serveLive(w http.ResponseWriter, _ *http.Request) error {
	w.WriteHeader(http.StatusNoContent)
	return nil
}
