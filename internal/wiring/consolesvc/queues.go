// Package consolesvc assembles the dashboard for existing queues, which needs no orchestrator.
//
//	Q1  A source's count that cannot be read is never shown as 0.
//	Q2  All viewers share one reading of the counts, whose cost has a limit.
//	Q3  A hosted console neither shows nor changes the claims, workers or task types of other sources.
//	Q4  A hosted console records the principal of each request with its action.
//	Q5  An overview reports that nothing needs a person only if all its searches are complete.
//	Q6  A source's totals are counted at most once a minute, whatever its viewers do.
package consolesvc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/core/typestate"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
)

// Given is a queue or subscription that the operator has named. Empty fields are filled from its workers' registrations.
type Given struct {
	decoder.Source
	Consumer, EventsTopic, ErrorQueue string
}

// Queues implements queues.Directory on Service Bus and Cosmos DB. It reads the registrations for
// every request, so it follows workers that start or change later.
type Queues struct {
	process.Connections
	Given       []Given
	Samples     []decoder.Source // the sources of samples that run next to the user's own
	Registered  bool             // also serve every source that a worker has registered
	Name        string           // the operator's name, which is recorded with each action
	Hosted      bool             // users sign in: record their names instead, and reach nothing outside Given
	SignOut     string           // the sign-out path; empty without browser sign-in
	StoreLimit  time.Duration
	ReplayDelay time.Duration
	Log         *slog.Logger

	removals      queues.Removals
	warnedOfFleet sync.Once
}

// Sources returns the queues and subscriptions that q was configured with, followed by any others that workers have
// registered.
func (q *Queues) Sources(ctx context.Context) ([]*queues.Source, error) {
	fleet, err := q.Cosmos.Fleet(ctx)
	// If only the given queues are served, continue without the registrations. They are in the claims container, which
	// need not exist if the worker has only projections.
	if !q.Registered && !q.Hosted && errors.Is(err, message.ErrRefused) {
		q.warnedOfFleet.Do(func() {
			q.Log.Warn("only the flags describe the worker, because its registration cannot be read", "err", err)
		})
	} else if err != nil {
		return nil, fmt.Errorf("read the registered workers: %w", err)
	}
	all := slices.DeleteFunc(slices.Clone(q.Given), func(g Given) bool { // a registered retry queue is not listed as a source of its own
		return q.Registered && len(fleet.Of(g.Entity())) == 0 && slices.ContainsFunc(fleet.Registrations, func(r registry.Registration) bool { return r.Reads(g.Queue) })
	})
	for _, r := range fleet.Registrations {
		if q.Registered && r.Standalone() && !slices.ContainsFunc(all, func(g Given) bool { return strings.EqualFold(g.Entity(), r.Source()) }) {
			all = append(all, Given{Source: decoder.Source{Queue: r.Queue, Topic: r.Topic, Subscription: r.Subscription}})
		}
	}
	sources := make([]*queues.Source, len(all))
	for i, g := range all {
		sources[i] = q.source(ctx, fleet, g)
	}
	return sources, nil
}

func (q *Queues) source(ctx context.Context, fleet registry.Fleet, g Given) *queues.Source {
	name := strings.ToLower(g.Entity())
	setup, err := fleet.Resolve(name, registry.Setup{Consumer: g.Consumer, RetryQueue: g.RetryQueue, EventsTopic: g.EventsTopic})
	g.RetryQueue = setup.RetryQueue
	return &queues.Source{
		From: g.Source, Consumer: setup.Consumer, ErrorQueue: g.ErrorQueue, Actor: q.actor(ctx), Announce: setup.EventsTopic != "", Fleet: fleet,
		Bus: q.ServiceBus, Claims: q.Cosmos.Claims(), Records: q.Cosmos.Finder(), Timeout: q.StoreLimit, Removals: &q.removals, Confined: q.Hosted,
		ReplayDelay: q.ReplayDelay, Log: q.Log, Err: err,
		Warn:   func(text string) { q.Log.Warn("check this source", "source", name, "warning", text) },
		Sample: slices.ContainsFunc(q.Samples, func(sample decoder.Source) bool { return strings.EqualFold(sample.Entity(), name) }),
	}
}

// Backlog counts the active messages of the source and its retry queue. After an error, it returns those it counted.
func (q *Queues) Backlog(ctx context.Context, source *queues.Source) (total int, err error) {
	entities := []string{source.From.Entity()}
	if retry := source.From.RetryQueue; retry != "" && !strings.EqualFold(retry, entities[0]) {
		entities = append(entities, retry)
	}
	for _, entity := range entities {
		n, err := q.ServiceBus.CountActive(ctx, entity)
		if errors.Is(err, message.ErrRefused) {
			q.Log.DebugContext(ctx, "cannot count the backlog", "source", source.Name(), "err", err)
			return total, fmt.Errorf("the request for the message count of %s was rejected: it requires the Manage right, which the role Azure Service Bus Data Owner has", entity)
		} else if err != nil {
			return total, err
		}
		total += n
	}
	return total, nil
}

// States returns the pauses that operators have set on task types, and the workers' circuit breakers.
func (q *Queues) States(ctx context.Context) (typestate.States, error) {
	states, err := q.Cosmos.Types().States(ctx)
	if !q.Hosted {
		return states, err
	}
	states, fleetErr := q.ownStates(ctx, states)
	return states, cmp.Or(err, fleetErr)
}

// SetPause pauses or resumes a task type on every worker that uses the database.
func (q *Queues) SetPause(ctx context.Context, taskType string, paused, early bool, reason string) error {
	by := q.actor(ctx)
	p := typestate.Pause{Type: taskType, Paused: paused, By: by, Reason: reason, At: time.Now().UTC()}
	if q.Hosted {
		if err := q.checkOwnType(ctx, &p, early); err != nil {
			return err
		}
	} else if paused && !early {
		fleet, unread := q.Cosmos.Fleet(ctx)
		if err := tasks.CheckPause(fleet, taskType); err != nil && unread == nil {
			return err
		}
	}
	operation := "resume"
	if paused {
		operation = "pause"
	}
	if err := q.Cosmos.Types().SetPause(ctx, p); err != nil {
		return err
	}
	q.Log.LogAttrs(ctx, slog.LevelInfo, "operation", slog.String("operation", operation), slog.String("type", taskType), slog.String("by", by), slog.String("reason", reason))
	return nil
}
