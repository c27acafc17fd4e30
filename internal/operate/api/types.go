package api

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

// TypeStore holds the pauses and the workers' circuit breaker reports.
type TypeStore interface {
	States(ctx context.Context) (typestate.States, error)
	SetPause(ctx context.Context, p typestate.Pause) error
}

// typeStatesTTL is how long the task types' pauses and circuit breaker reports are cached. The cached copy is used
// only to explain why a task waits.
const typeStatesTTL = 2 * time.Second

// listTypes lists the task types of recent and running executions, and the types that are paused or that a worker
// has reported. If the in-memory index of executions is stale or incomplete, each listed type gets a warning. If
// there is no type to carry that warning, the request fails instead.
func (srv *Server) listTypes(w http.ResponseWriter, r *http.Request) error {
	states, err := srv.readTypeStates(r.Context())
	if err != nil {
		return err
	}
	recent, indexErr := srv.recentAndRunning(r.Context())
	known := map[string]typestate.Pause{}
	for _, name := range srv.index.droppedTypes() {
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
		return indexErr
	}
	var views []wire.TaskType
	stalled := srv.stalledTypes(r.Context(), recent)
	for _, name := range slices.Sorted(maps.Keys(known)) {
		var v wire.TaskType
		if indexErr == nil {
			v = srv.typeView(r.Context(), known[name], states)
		} else {
			v = srv.pauseView(r.Context(), known[name], states)
			v.Warnings = append(v.Warnings, "other types and waiting tasks may be missing: "+indexErr.Error())
		}
		if warning, ok := stalled[name]; ok && !v.Paused {
			v.Warnings = append(v.Warnings, warning)
		}
		views = append(views, v)
	}
	return writeJSON(w, http.StatusOK, map[string][]wire.TaskType{"types": views})
}

// Limits on how many claims stalledTypes reads to detect stalled task types: per type, and in total.
const (
	stalledSamplePerType = 3
	stalledSample        = 60
)

// stalledTypes returns a warning for each type whose oldest due tasks are retrying or have no matching handler.
// The given executions must be ordered newest first.
func (srv *Server) stalledTypes(ctx context.Context, recent []execution.Summary) map[string]string {
	var sample []Row
	sampled, now := map[string]int{}, time.Now()
	for _, s := range slices.Backward(recent) {
		if mayBeDue(s, now) && sampled[s.Type] < stalledSamplePerType && len(sample) < stalledSample {
			sampled[s.Type]++
			sample = append(sample, Row{Summary: s})
		}
	}
	_ = srv.addDetails(ctx, sample) // an unreadable claim must not hide the pauses and breakers
	warnings := map[string]string{}
	for _, row := range slices.Backward(sample) {
		if w := row.Waiting; w != nil && (w.Reason == claim.WaitRetrying || w.Reason == claim.WaitNoHandler || w.Reason == claim.WaitHandlerChanged) {
			warnings[row.Type] = fmt.Sprintf("execution %q is waiting (%s): %s", cmp.Or(row.Key, row.ExecutionID), w.Reason, cmp.Or(w.Description, row.LastError, "no error was recorded"))
		}
	}
	return warnings
}

func (srv *Server) readTypeStates(ctx context.Context) (typestate.States, error) {
	if srv.Types == nil {
		return typestate.States{}, nil
	}
	return srv.Types.States(ctx)
}

func (srv *Server) cachedTypeStates(ctx context.Context) (typestate.States, error) {
	return srv.typeCache.get("", typeStatesTTL, func() (typestate.States, error) { return srv.readTypeStates(ctx) })
}

// typeView describes a task type. It warns if a paused type has no recent execution and no worker of an existing
// queue, because the operator may have misspelled it.
func (srv *Server) typeView(ctx context.Context, p typestate.Pause, states typestate.States) wire.TaskType {
	v := srv.pauseView(ctx, p, states)
	handles := func(r registry.Registration) bool { return r.Standalone() && slices.Contains(r.Types, p.Type) }
	if !p.Paused || len(v.Expiries)+len(v.Breakers) > 0 || slices.ContainsFunc(srv.readFleet(ctx).Registrations, handles) {
		return v
	}
	if recent, _, err := srv.recent(ctx, execution.Filter{Types: []string{p.Type}}); err != nil {
		v.Warnings = append(v.Warnings, "the pause is stored, but the type's spelling was not checked: "+err.Error())
	} else if len(recent) == 0 && !slices.Contains(srv.index.droppedTypes(), p.Type) {
		v.Warnings = append(v.Warnings, fmt.Sprintf("found no recent execution of type %q: check the spelling", p.Type))
	}
	return v
}

func (srv *Server) pauseView(ctx context.Context, p typestate.Pause, states typestate.States) wire.TaskType {
	v := wire.TaskType{Type: p.Type, Paused: p.Paused, By: p.By, Reason: p.Reason, At: p.At, Breakers: BreakersOf(states, p.Type), HeldTenants: states.HeldTenants(p.Type)}
	if !p.Paused {
		return v
	}
	v.Warnings = srv.readFleet(ctx).PauseWarnings(states.Pause(p.Type))
	var err error
	if v.Expiries, err = srv.expiriesOf(ctx, p); err != nil {
		v.Warnings = append(v.Warnings, "could not read the waiting tasks from Cosmos DB to check when they expire")
	}
	for _, e := range v.Expiries {
		if time.Until(e.At) < typestate.ExpiryNotice {
			v.Warnings = append(v.Warnings, fmt.Sprintf(expiryEffects[e.Limit], e.ExecutionID, e.At.Format(time.RFC3339)))
		}
	}
	return v
}

// BreakersOf returns the circuit breakers that hold back a task type.
func BreakersOf(states typestate.States, taskType string) (open []wire.Breaker) {
	for _, r := range states.Breakers(taskType) {
		open = append(open, wire.Breaker{Worker: r.Worker, Type: r.Type, Step: r.Step, State: r.State, Cause: string(r.Cause), Since: r.Since, ExpiresAt: r.ExpiresAt, Adopted: r.Adopted})
	}
	return open
}

func (srv *Server) setPause(paused bool) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		ctx := r.Context()
		p, err := readPause(r, paused)
		if err == nil {
			err = srv.Types.SetPause(ctx, p)
		}
		if err != nil {
			return err
		}
		states, err := srv.Types.States(ctx) // only for the response, so an error does not fail the request
		if err == nil {
			srv.typeCache.set("", typeStatesTTL, states)
		}
		v, name := srv.typeView(ctx, p, states), "resume"
		if paused {
			name = "pause"
			v.Warnings = append(v.Warnings, "a pause does not extend idempotency key windows, the message TTL or notAfter")
		}
		srv.Orchestrator.Log.LogAttrs(ctx, slog.LevelInfo, "operation", slog.String("operation", name), slog.String("type", p.Type), slog.String("by", p.By), slog.String("reason", p.Reason))
		return writeJSON(w, http.StatusOK, v)
	}
}

func readPause(r *http.Request, paused bool) (typestate.Pause, error) {
	p := typestate.Pause{Type: r.PathValue("type"), Paused: paused, At: time.Now().UTC()}
	if err := message.CheckHandlerName(p.Type); err != nil {
		return p, problem{InvalidRequest, err.Error()}
	}
	var body wire.Action
	if err := readBody(r, &body, reasonForm, false); err != nil {
		return p, err
	}
	by, err := operator(r, body.Reason, paused)
	p.By, p.Reason = by.Name, by.Reason
	return p, err
}

// blockedByType returns a pause or an open circuit breaker as the reason why a task waits. If there is neither,
// it returns the fallback reason. justReopened means that the task was replayed so recently that even a healthy
// worker may not have received it.
func (srv *Server) blockedByType(ctx context.Context, taskType string, fallback *wire.Cause, justReopened bool) *wire.Cause {
	states, err := srv.cachedTypeStates(ctx)
	if err != nil {
		return fallback // the fallback reason is still true, only less specific
	}
	states = states.Of(srv.Orchestrator.Queue)
	if held := HeldBack(states, taskType, fallback, time.Now()); held != fallback {
		return held
	}
	if fallback.Reason == WaitQueued && states.Defers(taskType) && !justReopened {
		return &wire.Cause{Reason: WaitQueued, Description: fallback.Description + heldBackHint}
	}
	return fallback
}

// HeldBack returns the pause or circuit breaker that delays a task, or else fallback, which is why it waits otherwise.
func HeldBack(states typestate.States, taskType string, fallback *wire.Cause, now time.Time) *wire.Cause {
	if p := states.Pause(taskType); p.Paused {
		return &wire.Cause{Reason: WaitPaused, Description: fmt.Sprintf("paused by %s: %s", p.By, p.Reason)}
	}
	due := fallback == nil || fallback.Reason == WaitQueued || !fallback.Until.IsZero() && fallback.Until.Before(now)
	if open := BreakersOf(states, taskType); len(open) > 0 && due {
		why := fmt.Sprintf("%s: %v", open[0].State, open[0].Cause)
		if open[0].State == typestate.Throttled {
			why = "throttled: the downstream's Retry-After has not elapsed"
		}
		return &wire.Cause{Reason: WaitBreakerOpen, Description: fmt.Sprintf("worker %s is holding back this type (%s)", open[0].Worker, why)}
	}
	return fallback
}

// heldBackHint is added to the reason why a queued task waits. It names only a possible cause, because workers
// keep reporting a type as held back for a while after the limit or outage has ended.
const heldBackHint = "; a limit, Retry-After, outage or pause has held back this type, so the task may be scheduled for a later try"

// pickUpTime is how long a healthy worker may take to start a replayed or resolved task.
const pickUpTime = 5 * time.Second
