package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
)

const (
	// longestLease is the longest lease that a worker is assumed to have, so the search for leased claims goes back
	// this far. The default lease is at most five minutes.
	longestLease = time.Hour
	// leaseMargin is how long after its expiry a lease is still treated as held, to allow for clock differences.
	// It equals the default of the worker's -challenger-margin.
	leaseMargin = 5 * time.Second
)

// stopCheck decides whether the workers of a source have stopped. Its times are by the clock of Cosmos DB.
type stopCheck struct {
	db           *cosmos.Database
	source       string        // the queue or subscription; empty for all
	storeTimeout time.Duration // how long a Cosmos DB write of an unregistered worker is assumed to stay in flight

	since   time.Time // claims that were last written before this time have no valid lease
	quietAt time.Time // after this time, no write of an unregistered worker can still be applied
	leased  bool      // the last poll found a lease
}

// interval returns the time between two checks whether the workers have stopped. It is longer while claims are
// still leased, because searching the claims costs more than reading the workers' registrations.
func (s *stopCheck) interval() time.Duration {
	if s.leased {
		return 5 * time.Second
	}
	return time.Second
}

// poll returns the workers and leases that may still have a call or a write in flight. It searches the claims only
// once no registered worker is active, so that it sees those workers' last writes.
func (s *stopCheck) poll(ctx context.Context) ([]registry.Activity, error) {
	fleet, active, err := s.db.Active(ctx, s.source)
	if err != nil {
		return nil, err
	}
	if s.source != "" && len(fleet.Of(s.source)) == 0 {
		return nil, unknownSource(fleet, s.source)
	}
	if len(active) > 0 {
		return active, nil
	}
	// A worker may be unable to register. If such a worker may exist, wait until its last write can no longer
	// be applied. A lease that remains after all registered workers have stopped proves that there is such a worker.
	// There may also be one if the database has an earlier format version, or has no registrations.
	if first := s.since.IsZero(); s.leased || first && (fleet.Format < message.Format || len(fleet.Registrations) == 0) {
		// Add a second, because fleet.Now comes from the clock of Cosmos DB, which has only whole seconds.
		s.quietAt = fleet.Now.Add(s.storeTimeout + time.Second)
	}
	if active, err = s.leases(ctx, fleet); err != nil {
		return nil, err
	}
	if s.leased = len(active) > 0; !s.leased && fleet.Now.Before(s.quietAt) {
		active = append(active, registry.Activity{State: registry.ActivityExited, Until: s.quietAt})
	}
	return active, nil
}

// leases returns an Activity for each claim whose lease may still be valid. It advances s.since, so that the next
// search covers a shorter period.
func (s *stopCheck) leases(ctx context.Context, fleet registry.Fleet) (active []registry.Activity, err error) {
	held, err := s.db.Finder().Held(ctx, cmp.Or(s.since, fleet.Now.Add(-longestLease)))
	if err != nil {
		return nil, err
	}
	s.since = fleet.Now.Add(-leaseMargin)
	for _, stored := range held {
		c := &stored.Claim
		lease := time.Duration(c.LeaseSeconds)*time.Second + leaseMargin
		if stored.Age > lease || !fleet.MayClaim(s.source, tasks.Task{Stored: &stored}.Consumer()) {
			continue
		}
		if stored.WrittenAt.Before(s.since) {
			s.since = stored.WrittenAt
		}
		worker, _, _ := strings.Cut(c.Owner, "/")
		active = append(active, registry.Activity{State: registry.ActivityLeased, Worker: worker, Claim: c.ID, Until: stored.WrittenAt.Add(lease).UTC()})
	}
	return active, nil
}

func unknownSource(fleet registry.Fleet, source string) error {
	var sources []string
	for _, r := range fleet.Registrations {
		sources = append(sources, r.Source())
	}
	return command.Usage(
		fmt.Errorf("no worker of %q has registered; the registered sources are: %s", source, cmp.Or(plain(strings.Join(slices.Compact(sources), ", ")), "none")),
		"correct the source or --cosmos-database; for workers that do not register, omit --queue, --topic and --subscription")
}
