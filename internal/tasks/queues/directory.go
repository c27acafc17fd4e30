package queues

import (
	"context"
	"slices"
	"strings"

	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
)

// Directory lists the existing queues and subscriptions that a console serves.
type Directory interface {
	// Sources returns them for the caller in ctx.
	Sources(ctx context.Context) ([]*Source, error)
	// Backlog counts the active messages of the source and its retry queue. After an error, it returns those it counted.
	Backlog(ctx context.Context, source *Source) (int, error)
	States(ctx context.Context) (typestate.States, error)
	// SetPause applies tasks.CheckPause, unless early is set.
	SetPause(ctx context.Context, taskType string, paused, early bool, reason string) error
}

// Named returns the source that has the name, with its Err. d may be nil.
func Named(ctx context.Context, d Directory, name string) (_ *Source, err error) {
	var all []*Source
	if d != nil {
		if all, err = d.Sources(ctx); err != nil {
			return nil, err
		}
	}
	return Among(all, name)
}

// Among is Named for a caller that has the sources.
func Among(all []*Source, name string) (*Source, error) {
	if i := slices.IndexFunc(all, func(s *Source) bool { return strings.EqualFold(s.Name(), name) }); i >= 0 {
		return all[i], all[i].Err
	}
	return nil, tasks.NotFound.Errorf("this console does not serve the source %+.100q", name)
}

// Name returns QUEUE or TOPIC/subscriptions/NAME, in lower case.
func (o *Source) Name() string { return strings.ToLower(o.From.Entity()) }

// Types returns the task types that the source's registered workers handle.
func (o *Source) Types() (types []string) {
	for _, r := range o.Fleet.Current(o.Name()) {
		types = append(types, r.Types...)
	}
	return slices.Compact(slices.Sorted(slices.Values(types)))
}

// Projects reports whether a registered worker of the source has a projection.
func (o *Source) Projects() bool {
	return slices.ContainsFunc(o.Fleet.Current(o.Name()), func(r registry.Registration) bool { return len(r.Projections) > 0 })
}

// CheckRegistered returns an error unless the source has a current worker.
func (o *Source) CheckRegistered() error {
	if len(o.Fleet.Current(o.Name())) == 0 {
		return tasks.Later.Errorf("no worker of %s is registered: start the worker", o.From.Entity())
	}
	return nil
}
