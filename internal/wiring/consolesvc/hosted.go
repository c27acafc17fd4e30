package consolesvc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"oneeffect/internal/core/typestate"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/api"
)

// ParseSources reads the paths of queues and subscriptions.
func ParseSources(paths []string) (all []Given, _ error) {
	for _, path := range paths {
		name := strings.ToLower(strings.TrimSpace(path))
		g := Given{Source: decoder.Source{Queue: name}}
		if topic, subscription, ok := strings.Cut(name, "/subscriptions/"); ok {
			g.Source = decoder.Source{Topic: topic, Subscription: subscription}
		}
		if g.Validate() != nil || strings.ContainsFunc(name, unicode.IsSpace) {
			return nil, fmt.Errorf("%q is neither QUEUE nor TOPIC/subscriptions/NAME", path)
		}
		if !slices.Contains(all, g) {
			all = append(all, g)
		}
	}
	return all, nil
}

// actor returns the name to record with the actions of a request.
func (q *Queues) actor(ctx context.Context) string {
	if q.Hosted {
		return api.PrincipalOf(ctx).Label()
	}
	return q.Name
}

// serves reports whether the console may show a queue or subscription.
func (q *Queues) serves(source string) bool {
	return !q.Hosted || slices.ContainsFunc(q.Given, func(g Given) bool { return strings.EqualFold(g.Entity(), source) })
}

// ownFleet returns the registrations that the console may show.
func (q *Queues) ownFleet(ctx context.Context) (registry.Fleet, error) {
	fleet, err := q.Cosmos.Fleet(ctx)
	if q.Hosted {
		fleet.Registrations = slices.DeleteFunc(fleet.Registrations, func(r registry.Registration) bool { return !q.serves(r.Source()) })
		fleet.Elsewhere = nil
	}
	return fleet, err
}

// handlersOf reports whether workers of the console's sources handle a task type, and whether any others do.
func (q *Queues) handlersOf(fleet registry.Fleet, taskType string) (own, others bool) {
	handles := func(r registry.Registration) bool { return slices.Contains(r.Types, taskType) }
	for _, r := range fleet.Registrations {
		if q.serves(r.Source()) && r.Standalone() {
			own = own || handles(r)
		} else {
			others = others || handles(r)
		}
	}
	return own, others || slices.ContainsFunc(fleet.Elsewhere, handles)
}

// ownStates removes the pauses and reports of other sources.
func (q *Queues) ownStates(ctx context.Context, s typestate.States) (typestate.States, error) {
	fleet, err := q.Cosmos.Fleet(ctx)
	s.Reports = slices.DeleteFunc(s.Reports, func(r typestate.Report) bool { return !q.serves(r.Source) })
	s.Pauses = slices.DeleteFunc(s.Pauses, func(p typestate.Pause) bool {
		own, _ := q.handlersOf(fleet, p.Type)
		return !own && !q.serves(p.Source)
	})
	return s, err
}

var errOutsideSources = errors.New("this console acts only on its own sources")

// checkOwnType returns an error unless only the console's sources have the task type, because a pause applies to the
// whole database. The console may pause a type that no worker has early, and marks p so that it can end that pause.
func (q *Queues) checkOwnType(ctx context.Context, p *typestate.Pause, early bool) error {
	fleet, err := q.Cosmos.Fleet(ctx)
	taskType := p.Type
	own, others := q.handlersOf(fleet, taskType)
	if err == nil && !own && !others {
		var states typestate.States
		states, err = q.Cosmos.Types().States(ctx)
		before := states.Pause(taskType)
		if p.Source = q.Given[0].Entity(); before.Paused {
			own = q.serves(before.Source) && (early || !p.Paused)
		} else {
			own = early && p.Paused
		}
	}
	switch {
	case err != nil:
		return err
	case !own:
		return tasks.NotPermitted.Errorf("%w: none of their workers has registered the type %q; check its spelling, or pause it early if no worker has it yet", errOutsideSources, taskType)
	case others:
		return tasks.NotPermitted.Errorf("%w: workers of another source have also registered the type %q; use taskctl pause or resume", errOutsideSources, taskType)
	}
	return nil
}
