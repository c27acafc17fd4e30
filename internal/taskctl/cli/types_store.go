package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"oneeffect/client"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/overview"
)

// typesFromStore lists the task types that a worker has registered, that are paused, or whose state a worker has
// reported.
func (a *app) typesFromStore(ctx context.Context) ([]client.TaskType, error) {
	db, err := a.OpenStore()
	if err != nil {
		return nil, err
	}
	states, err := db.Types().States(ctx)
	if err != nil {
		return nil, command.EndpointError(a.Endpoint, err)
	}
	fleet, err := db.Fleet(ctx)
	if err != nil {
		return nil, command.EndpointError(a.Endpoint, err)
	}
	names := fleet.Types()
	for _, p := range states.Pauses {
		if p.Paused {
			names = append(names, p.Type)
		}
	}
	for _, r := range states.Reports {
		names = append(names, r.Type)
	}
	var types []client.TaskType
	for _, name := range sortedSet(names) {
		types = append(types, storedType(name, states, fleet))
	}
	return types, nil
}

// pauseInStore pauses or resumes a type directly in Cosmos DB. It records --id as the operator.
func (a *app) pauseInStore(ctx context.Context, p typestate.Pause, early bool) ([]client.TaskType, error) {
	if err := message.CheckHandlerName(p.Type); err != nil {
		return nil, command.Usage(err, "taskctl types lists the types")
	}
	if err := tasks.CheckReason(p.Reason, p.Paused); err != nil {
		return nil, command.Usage(err, "correct --reason")
	}
	db, err := a.OpenStore()
	if err != nil {
		return nil, err
	}
	fleet, fleetErr := db.Fleet(ctx)
	if err := tasks.CheckPause(fleet, p.Type); err != nil && p.Paused && !early && fleetErr == nil {
		return nil, command.Failed(err, earlyPause)
	}
	p.By, p.At = a.ID, time.Now().UTC()
	if err := db.Types().SetPause(ctx, p); err != nil {
		return nil, command.EndpointError(a.Endpoint, err)
	}
	// Read the pause again, because an earlier one may have started it.
	if stored, err := db.Types().Pauses(ctx); err == nil {
		p.Since = typestate.States{Pauses: stored}.Pause(p.Type).Since
	}
	t := storedType(p.Type, typestate.States{Pauses: []typestate.Pause{p}}, fleet)
	if fleetErr != nil {
		t.Warnings = []string{"the type's spelling was not checked: " + fleetErr.Error()}
	}
	if p.Paused {
		t.Warnings = append(t.Warnings, "a pause does not extend idempotency key windows or the message TTL")
	}
	return []client.TaskType{t}, nil
}

func storedType(name string, states typestate.States, fleet registry.Fleet) client.TaskType {
	p := states.Pause(name)
	t := client.TaskType{Type: name, Paused: p.Paused, By: p.By, Reason: p.Reason, Breakers: tasks.BreakersOf(states, name), HeldTenants: states.HeldTenants(name)}
	t.Warnings = fleet.PauseWarnings(p)
	if !slices.Contains(fleet.Types(), name) {
		t.Warnings = append(t.Warnings, "no registered worker has a handler of this type: check the spelling and --cosmos-database")
	}
	return t
}

// pauseWarnings returns a finding for each paused type. It ignores an unreadable database, because the other
// checks of taskctl doctor and taskctl smoke report that.
func (a *app) pauseWarnings(ctx context.Context) (findings []finding) {
	db, err := a.OpenStore()
	if err != nil {
		return nil
	}
	pauses, _ := db.Types().Pauses(ctx)
	for _, p := range pauses {
		if p.Paused {
			findings = append(findings, findingOf(overview.Paused(p), "", ""))
		}
	}
	return findings
}

// notSentWhilePaused returns the error for a smoke test that sends no task, because the task type is paused.
func notSentWhilePaused(taskType, operator, reason string) error {
	return command.Failed(fmt.Errorf("nothing was sent: type %s is paused%s%s", plain(taskType), by(operator), detail(reason)), "run taskctl resume "+plain(taskType))
}
