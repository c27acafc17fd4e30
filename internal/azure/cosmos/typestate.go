package cosmos

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

const (
	// maxListEntries limits a list that is stored in one Cosmos DB item, such as the list of pauses, so that the item
	// stays below the size limit.
	maxListEntries = 500
	// maxOutages limits the list of downstream outages, which every worker reads at every poll. The oldest outages are
	// dropped.
	maxOutages = 200
)

// TypeStore stores the pauses and the workers' reports of all task types in two documents of the claims container,
// so that reading them needs no query.
type TypeStore struct {
	pauses  listItem[typestate.Pause]
	reports listItem[typestate.Report]
	source  string // set by TypesOf
}

// Types returns a new store for the pauses and circuit breakers of task types. Reuse the store: it caches session
// tokens, so that its reads see its own writes.
func (d *Database) Types() *TypeStore {
	return &TypeStore{
		pauses:  listItem[typestate.Pause]{d: d, id: "~paused"},
		reports: listItem[typestate.Report]{d: d, id: "~breakers"},
	}
}

// TypesOf is like Types, for a worker of one source. Its Report leaves the reports for other sources, because the
// workers of one process have the same name.
func (d *Database) TypesOf(source string) *TypeStore {
	s := d.Types()
	s.source = source
	return s
}

// Pauses returns the last pause or resume of each type, in one point read.
func (s *TypeStore) Pauses(ctx context.Context) ([]typestate.Pause, error) {
	pauses, err := s.pauses.read(ctx)
	return pauses.entries, err
}

// Share returns the pauses of task types and the outages that workers have reported, in one point read. If the
// callback returns a different list of outages, Share stores that list. After a conflict, it calls the callback
// again.
//
// Pauses and outages are in one item, so polling for the outages costs no extra request.
func (s *TypeStore) Share(ctx context.Context, change func(typestate.Shared) []typestate.Outage) (typestate.Shared, error) {
	list, err := s.pauses.modify(ctx, func(list *storedList[typestate.Pause]) (changed bool) {
		before := list.outages
		list.outages = change(typestate.Shared{Pauses: list.entries, Outages: slices.Clone(before), Now: list.at})
		list.outages = list.outages[max(len(list.outages)-maxOutages, 0):]
		return !slices.Equal(list.outages, before)
	})
	return typestate.Shared{Pauses: list.entries, Outages: list.outages, Now: list.at}, err
}

// States returns the pauses of task types and the workers' unexpired reports. A worker reports each type whose tasks it
// postpones. States costs two point reads, or three while a worker reports a circuit breaker.
//
// If a worker is no longer live, or is in another namespace, States removes the breaker state from that worker's
// report. The rest of the report stays, because the tasks that the worker postponed may still be waiting.
func (s *TypeStore) States(ctx context.Context) (typestate.States, error) {
	pauses, err := s.Pauses(ctx)
	if err != nil {
		return typestate.States{}, err
	}
	reports, err := s.reports.read(ctx)
	return typestate.States{Pauses: pauses, Reports: s.withoutLostBreakers(ctx, slices.DeleteFunc(reports.entries, reportExpired))}, err
}

// withoutLostBreakers removes the circuit breaker state from the reports of workers that are not live in this
// namespace. It changes nothing if the registrations cannot be read. It also leaves the reports of earlier
// releases unchanged, because their workers may not register.
func (s *TypeStore) withoutLostBreakers(ctx context.Context, reports []typestate.Report) []typestate.Report {
	needsWorker := func(r typestate.Report) bool {
		return !r.At.IsZero() && (r.State != typestate.Deferring || r.Cause != "" || r.Tenants > 0)
	}
	if !slices.ContainsFunc(reports, needsWorker) {
		return reports
	}
	workers, err := s.reports.d.readWorkers(ctx)
	own := workers.In(s.reports.d.options.Namespace, workers.at)
	for i, r := range reports {
		if err == nil && needsWorker(r) && !own.LiveSince(r.Worker, r.At, workers.at) {
			reports[i] = typestate.Report{Worker: r.Worker, Source: r.Source, Type: r.Type, State: typestate.Deferring, Only: r.Only, ExpiresAt: r.ExpiresAt, At: r.At}
		}
	}
	return reports
}

// SetPause pauses or resumes a type. It is safe to repeat.
func (s *TypeStore) SetPause(ctx context.Context, p typestate.Pause) error {
	p.By, p.Reason = message.Line(p.By), message.Line(p.Reason)
	return s.pauses.update(ctx, func(pauses []typestate.Pause, now time.Time) []typestate.Pause {
		before := typestate.States{Pauses: pauses}.Pause(p.Type)
		if p.ResumedAt = before.ResumedAt; before.Paused && !p.Paused {
			p.ResumedAt = now
		}
		switch {
		case p.Paused && before.Paused: // a repeated pause changes only the reason
			p.Since = cmp.Or(before.Since, before.At)
		case p.Paused:
			p.Since = now
		}
		full := len(pauses) >= maxListEntries
		pauses = append(slices.DeleteFunc(pauses, func(old typestate.Pause) bool { return old.Type == p.Type || full && !old.Paused }), p)
		slices.SortFunc(pauses, func(a, b typestate.Pause) int { return strings.Compare(a.Type, b.Type) })
		return pauses
	})
}

// Report replaces what one worker has reported about the state of its task types. All workers share one document.
// If it is full, the oldest reports of other workers are dropped.
func (s *TypeStore) Report(ctx context.Context, worker string, reports []typestate.Report) error {
	return s.reports.update(ctx, func(all []typestate.Report, now time.Time) []typestate.Report {
		all = slices.DeleteFunc(all, func(r typestate.Report) bool {
			return r.Worker == worker && (s.source == "" || r.Source == "" || r.Source == s.source) || reportExpired(r)
		})
		for _, r := range reports {
			r.At = now
			all = append(all, r)
		}
		return all[max(len(all)-maxListEntries, 0):]
	})
}

func reportExpired(r typestate.Report) bool { return time.Now().After(r.ExpiresAt) }
