package command

import (
	"context"
	"slices"

	"oneeffect/internal/fleet/registry"
)

// Survey is what the database reveals about the deployment: its workers, and whether it has an orchestrator.
type Survey struct {
	Fleet    registry.Fleet
	FleetErr error // why Fleet is empty

	NoOrchestrator bool // the orchestrator's containers are missing, and no worker of a task queue is registered
	WorkerOnly     bool // NoOrchestrator is true, and the claims container exists
}

// Survey reads the worker registrations and the containers. It returns no error, because the caller's later checks
// report an unreadable database.
func (a *App) Survey(ctx context.Context) Survey {
	db, err := a.OpenStore()
	if err != nil {
		return Survey{FleetErr: err}
	}
	var s Survey
	if s.Fleet, s.FleetErr = db.Fleet(ctx); NoResponse(s.FleetErr) {
		return s
	}
	if slices.ContainsFunc(s.Fleet.Registrations, func(r registry.Registration) bool { return !r.Standalone() }) {
		return s
	}
	if o, err := db.Observe(ctx); err == nil {
		s.NoOrchestrator = slices.Contains(o.Missing, "executions") && slices.Contains(o.Missing, "webhooks")
		s.WorkerOnly = s.NoOrchestrator && !slices.Contains(o.Missing, "claims")
	}
	return s
}
