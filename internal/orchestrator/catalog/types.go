package catalog

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
)

// TypeStore holds the pauses and the workers' circuit breaker reports.
type TypeStore interface {
	States(ctx context.Context) (typestate.States, error)
	SetPause(ctx context.Context, p typestate.Pause) error
}

// typeStatesTTL is how long the task types' pauses and circuit breaker reports are cached. The cached copy is used
// only to explain why a task waits.
const typeStatesTTL = 2 * time.Second

// ListTypes lists the task types of recent and running executions, and the types that are paused or that a worker
// has reported. If the in-memory index of executions is stale or incomplete, each listed type gets a warning. If
// there is no type to carry that warning, the request fails instead.
func (cat *Catalog) ListTypes(ctx context.Context) ([]wire.TaskType, error) {
	states, err := cat.readTypeStates(ctx)
	if err != nil {
		return nil, err
	}
	recent, indexErr := cat.recentAndRunning(ctx)
	known := map[string]typestate.Pause{}
	for _, name := range cat.index.droppedTypes() {
		known[name] = typestate.Pause{Type: name}
	}
	for _, s := range recent {
		known[s.Type] = typestate.Pause{Type: s.Type}
	}
	delete(known, execution.TypeOrchestration)
	for _, report := range states.Reports {
		known[report.Type] = typestate.Pause{Type: report.Type}
	}
	for _, pause := range states.Pauses {
		if _, used := known[pause.Type]; used || pause.Paused {
			known[pause.Type] = pause
		}
	}
	if indexErr != nil && len(known) == 0 {
		return nil, indexErr
	}
	var views []wire.TaskType
	stalled := cat.stalledTypes(ctx, recent)
	for _, name := range slices.Sorted(maps.Keys(known)) {
		var v wire.TaskType
		if indexErr == nil {
			v = cat.typeView(ctx, known[name], states)
		} else {
			v = cat.pauseView(ctx, known[name], states)
			v.Warnings = append(v.Warnings, "other types and waiting tasks may be missing: "+indexErr.Error())
		}
		if warning, ok := stalled[name]; ok && !v.Paused {
			v.Warnings = append(v.Warnings, warning)
		}
		views = append(views, v)
	}
	return views, nil
}

// Limits on how many claims stalledTypes reads to detect stalled task types: per type, and in total.
const (
	stalledSamplePerType = 3
	stalledSample        = 60
)

// stalledTypes returns a warning for each type whose oldest due tasks are retrying or have no matching handler.
// The given executions must be ordered newest first.
func (cat *Catalog) stalledTypes(ctx context.Context, recent []execution.Summary) map[string]string {
	var sample []tasks.ExecutionRow
	sampled, now := map[string]int{}, time.Now()
	for _, s := range slices.Backward(recent) {
		if mayBeDue(s, now) && sampled[s.Type] < stalledSamplePerType && len(sample) < stalledSample {
			sampled[s.Type]++
			sample = append(sample, tasks.ExecutionRow{Summary: s})
		}
	}
	_ = cat.addDetails(ctx, sample) // an unreadable claim must not hide the pauses and breakers
	warnings := map[string]string{}
	for _, row := range slices.Backward(sample) {
		if w := row.Waiting; w != nil && (w.Reason == claim.WaitRetrying || w.Reason == claim.WaitNoHandler || w.Reason == claim.WaitHandlerChanged) {
			warnings[row.Type] = fmt.Sprintf("execution %q is waiting (%s): %s", cmp.Or(row.Key, row.ExecutionID), w.Reason, cmp.Or(w.Description, row.LastError, "no error was recorded"))
		}
	}
	return warnings
}

func (cat *Catalog) readTypeStates(ctx context.Context) (typestate.States, error) {
	if cat.Types == nil {
		return typestate.States{}, nil
	}
	return cat.Types.States(ctx)
}

func (cat *Catalog) cachedTypeStates(ctx context.Context) (typestate.States, error) {
	return cat.typeCache.get("", typeStatesTTL, func() (typestate.States, error) { return cat.readTypeStates(ctx) })
}

// typeView describes a task type. It warns if a paused type has no recent execution and no worker of an existing
// queue, because the operator may have misspelled it.
func (cat *Catalog) typeView(ctx context.Context, p typestate.Pause, states typestate.States) wire.TaskType {
	v := cat.pauseView(ctx, p, states)
	handles := func(r registry.Registration) bool { return r.Standalone() && slices.Contains(r.Types, p.Type) }
	if !p.Paused || len(v.Expiries)+len(v.Breakers) > 0 || slices.ContainsFunc(cat.readFleet(ctx).Registrations, handles) {
		return v
	}
	if recent, _, err := cat.recent(ctx, execution.Filter{Types: []string{p.Type}}); err != nil {
		v.Warnings = append(v.Warnings, "the pause is stored, but the type's spelling was not checked: "+err.Error())
	} else if len(recent) == 0 && !slices.Contains(cat.index.droppedTypes(), p.Type) {
		v.Warnings = append(v.Warnings, fmt.Sprintf("found no recent execution of type %q: check the spelling", p.Type))
	}
	return v
}

func (cat *Catalog) pauseView(ctx context.Context, p typestate.Pause, states typestate.States) wire.TaskType {
	v := wire.TaskType{Type: p.Type, Paused: p.Paused, By: p.By, Reason: p.Reason, At: p.At, Breakers: tasks.BreakersOf(states, p.Type), HeldTenants: states.HeldTenants(p.Type)}
	if !p.Paused {
		return v
	}
	v.Warnings = cat.readFleet(ctx).PauseWarnings(states.Pause(p.Type))
	var err error
	if v.Expiries, err = cat.expiriesOf(ctx, p); err != nil {
		v.Warnings = append(v.Warnings, "could not read the waiting tasks from Cosmos DB to check when they expire")
	}
	for _, e := range v.Expiries {
		if time.Until(e.At) < typestate.ExpiryNotice {
			v.Warnings = append(v.Warnings, fmt.Sprintf(expiryEffects[e.Limit], e.ExecutionID, e.At.Format(time.RFC3339)))
		}
	}
	return v
}

// SetPause pauses or resumes a task type, and describes it. Unless early is set, it applies tasks.CheckPause.
func (cat *Catalog) SetPause(ctx context.Context, p typestate.Pause, early bool) (wire.TaskType, error) {
	if read := cat.Orchestrator.Fleet; read != nil && p.Paused && !early {
		fleet, unread := read(ctx) // not from the cache, which may lack a worker that has just started
		if err := tasks.CheckPause(fleet, p.Type); err != nil && unread == nil {
			return wire.TaskType{}, err
		}
	}
	if err := cat.Types.SetPause(ctx, p); err != nil {
		return wire.TaskType{}, err
	}
	states, err := cat.Types.States(ctx) // only for the description, so an error does not fail the request
	if err == nil {
		cat.typeCache.set("", typeStatesTTL, states)
	}
	v, name := cat.typeView(ctx, p, states), "resume"
	if p.Paused {
		name = "pause"
		v.Warnings = append(v.Warnings, "a pause does not extend idempotency key windows, the message TTL or notAfter")
	}
	cat.Orchestrator.Log.LogAttrs(ctx, slog.LevelInfo, "operation", slog.String("operation", name), slog.String("type", p.Type), slog.String("by", p.By), slog.String("reason", p.Reason))
	return v, nil
}

// blockedByType returns a pause or an open circuit breaker as the reason why a task waits. If there is neither,
// it returns the fallback reason. justReopened means that the task was replayed so recently that even a healthy
// worker may not have received it.
func (cat *Catalog) blockedByType(ctx context.Context, taskType string, fallback *wire.Cause, justReopened bool) *wire.Cause {
	states, err := cat.cachedTypeStates(ctx)
	if err != nil {
		return fallback // the fallback reason is still true, only less specific
	}
	states = states.Of(cat.Orchestrator.Queue)
	if held := tasks.HeldBack(states, taskType, fallback, time.Now()); held != fallback {
		return held
	}
	if fallback.Reason == tasks.WaitQueued && states.Defers(taskType) && !justReopened {
		return &wire.Cause{Reason: tasks.WaitQueued, Description: fallback.Description + heldBackHint}
	}
	return fallback
}

// heldBackHint is added to the reason why a queued task waits. It names only a possible cause, because workers
// keep reporting a type as held back for a while after the limit or outage has ended.
const heldBackHint = "; a limit, Retry-After, outage or pause has held back this type, so the task may be scheduled for a later try"

// pickUpTime is how long a healthy worker may take to start a replayed or resolved task.
const pickUpTime = 5 * time.Second
