package overview

import (
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// TypeWork counts the tasks of one type that are in progress, and have a claim.
type TypeWork struct {
	Type       string         `json:"type"`
	Running    Share          `json:"running"`
	Retrying   Share          `json:"retrying"`
	Waiting    Share          `json:"waiting"` // for what their handler has asked for, or for a worker
	Held       Share          `json:"held"`    // by a pause, a circuit breaker, an exclusive key, a missing handler or a discard
	ByReason   map[string]int `json:"byReason"`
	Incomplete bool           `json:"incomplete"` // the real numbers may be higher

	// Uncounted is set if workers postpone messages of the type before they create a claim. It names the cause.
	Uncounted string `json:"uncounted,omitzero"`

	NewestError string `json:"newestError,omitzero"`
	ErrorTask   string `json:"errorTask,omitzero"` // the claim that has it
	errorAt     time.Time
}

// Share is a part of a type's tasks.
type Share struct {
	Count   int      `json:"count"`
	Waiting []string `json:"waiting"` // the tasks.Filter.Waiting that lists them
}

// shareOf returns where a task counts, and the reason under which it does.
func (w *TypeWork) shareOf(activity string, states typestate.States) (*Share, string) {
	switch activity {
	case claim.Running:
		return &w.Running, activity
	case claim.WaitExclusive, claim.WaitNoHandler, claim.WaitHandlerChanged, claim.WaitDiscarded:
		return &w.Held, activity
	case claim.WaitSleeping, claim.WaitSignal, claim.WaitMessage, claim.WaitChildren:
		return &w.Waiting, activity
	}
	switch {
	case states.Paused(w.Type):
		return &w.Held, tasks.WaitPaused
	case activity == claim.WaitQueued && len(states.Breakers(w.Type)) > 0:
		return &w.Held, tasks.WaitBreakerOpen
	case activity == claim.WaitQueued, activity == claim.WaitPolling:
		return &w.Waiting, activity
	}
	return &w.Retrying, activity
}

func (w *TypeWork) add(c *claim.Claim, states typestate.States) {
	share, reason := w.shareOf(c.Activity(), states)
	if share.Count++; !slices.Contains(share.Waiting, c.Activity()) {
		share.Waiting = append(share.Waiting, c.Activity())
	}
	w.ByReason[reason]++
	if s := tasks.StreakOf(c); s.Last.After(w.errorAt) {
		w.NewestError, w.ErrorTask, w.errorAt = s.Error, c.ID, s.Last
	}
}

// uncounted returns why messages of a type may wait without a claim, or "".
func uncounted(states typestate.States, taskType string) string {
	switch {
	case states.Paused(taskType):
		return "the pause"
	case len(states.Breakers(taskType)) > 0:
		return "the outage"
	case states.Defers(taskType):
		return "a limit, or a recent pause or outage"
	}
	return ""
}

// countWork counts the claims of the surveys by reason and by type. A claim that has moved between them counts as in the newest.
func countWork(source *queues.Source, states typestate.States, surveys ...datedCount) (byReason map[string]int, all Finding[TypeWork]) {
	states, byReason = states.Of(source.Name()), map[string]int{}
	types, seen := map[string]*TypeWork{}, map[string]bool{}
	row := func(name string) *TypeWork {
		if types[name] == nil {
			lacks := func(c datedCount) bool { return c.Pending || c.stale || c.survey.Lacks(name) }
			types[name] = &TypeWork{Type: name, ByReason: map[string]int{}, Incomplete: slices.ContainsFunc(surveys, lacks), Uncounted: uncounted(states, name)}
		}
		return types[name]
	}
	for _, name := range source.Types() {
		row(name)
	}
	slices.SortStableFunc(surveys, func(a, b datedCount) int { return b.at.Compare(a.at) })
	for _, c := range surveys {
		all.Figure = all.plus(c.figure())
		for _, s := range c.survey.Claims {
			if !seen[s.Claim.ID] {
				row(s.Claim.TaskType).add(&s.Claim, states)
			}
			seen[s.Claim.ID] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(types)) {
		all.Items = append(all.Items, *types[name])
		for reason, n := range types[name].ByReason {
			byReason[reason] += n
		}
	}
	all.Count = len(seen)
	return byReason, all
}
