package registry

import (
	"context"
	"strings"
	"time"

	"oneeffect/internal/core/wire"
)

// The values of WorkerRow.State.
const (
	StateLive    = "live"
	StateStalled = "stalled" // the worker renews its registration, but finishes no work
	StateStopped = "stopped"
	StateLost    = "lost" // the worker stopped renewing its registration without shutting down
)

// lostCause is the cause shown for a lost worker. It names two possibilities, because they look the same from outside:
// in both, the worker just stops writing its registration.
const lostCause = "it crashed, or cannot write to the claims container: if it is running, check its Cosmos DB role and its log"

// Report is what taskctl workers, GET /v1/workers and the dashboard show.
type Report = wire.Workers

// WorkerRow describes one worker in a Report. A stopped worker is listed only if it was the last to run with its
// configuration (Setup).
type WorkerRow = wire.Worker

// Monitor compares the registered workers with the work that waits.
type Monitor struct {
	Fleet func(context.Context) (Fleet, error)

	// Tasks returns the orchestrator's due tasks by type. It is nil without an orchestrator.
	Tasks func(context.Context, Fleet) ([]Work, error)

	// Oldest returns the time since which a message has been waiting in a source or its retry queue, or zero if no
	// message waits. It is called only for sources without a live worker. It may be nil.
	Oldest func(ctx context.Context, entities ...string) (time.Time, error)
}

// Report lists the workers, and the waiting work that no worker can run. It fails only if the workers'
// registrations cannot be read.
func (m Monitor) Report(ctx context.Context) (Report, error) {
	f, err := m.Fleet(ctx)
	if err != nil {
		return Report{}, err
	}
	r := Report{AsOf: f.Now, FormatVersion: f.Format, Workers: f.rows(), UnsentRows: f.UnsentRows("")}
	for _, host := range namespacesOf(f.Elsewhere) {
		r.Warnings = append(r.Warnings, "workers of the namespace "+host+" also use this database: connect to that namespace to list them")
	}
	var work []Work
	if m.Tasks != nil {
		if work, err = m.Tasks(ctx, f); err != nil {
			r.Warnings = append(r.Warnings, "cannot check for waiting tasks: "+err.Error())
		}
	}
	for i, latest := range f.Registrations {
		source := latest.Source()
		checked := i > 0 && f.Registrations[i-1].Source() == source || m.Tasks != nil && !latest.Standalone()
		if checked || m.Oldest == nil || f.Serves(source, "") {
			continue
		}
		since, err := m.Oldest(ctx, source, latest.RetryQueue)
		if err != nil {
			r.Warnings = append(r.Warnings, "cannot check "+source+" for waiting messages: "+err.Error())
		}
		if !since.IsZero() {
			work = append(work, Work{Source: source, Since: since})
		}
	}
	for _, w := range work {
		if alarm, unserved := f.Unserved(w); unserved {
			r.Unserved = append(r.Unserved, alarm)
		}
	}
	return r, nil
}

func (f Fleet) rows() (rows []WorkerRow) {
	for _, r := range f.Registrations {
		for _, w := range r.Workers {
			row := w.Row(r.Setup, StateLost)
			switch {
			case w.Live(f.Now):
				row.State = StateLive
				if row.Cause = w.Stalled; w.Stalled != "" {
					row.State = StateStalled
				}
			case w.Stopped:
				row.State = StateStopped
			case !f.Serves(row.Source, ""):
				row.Cause = lostCause
			}
			rows = append(rows, row)
		}
	}
	return rows
}

// Row returns the worker as a report lists it.
func (w Worker) Row(s Setup, state string) WorkerRow {
	return WorkerRow{
		ID: w.ID, Version: w.Version, State: state, StartedAt: w.StartedAt, LastSeen: w.LastSeen, Source: s.Source(),
		Revision: w.Revision, LibraryVersion: w.Library, MaxFormatVersion: w.MaxFormat,
		Service: s.Service, Queue: s.Queue, Topic: s.Topic, Subscription: s.Subscription, RetryQueue: s.RetryQueue, EventsTopic: s.EventsTopic,
		Format: s.Format, Consumer: s.Consumer, Key: s.Key, KeyFunc: s.KeyFunc, Type: s.Type, TypeFrom: s.TypeFrom,
		Types: s.Types, Projections: s.Projections, Requires: s.Requires, Deadlines: s.Deadlines, KeyWindows: s.KeyWindows, Namespace: s.Namespace, SendTo: s.SendTo,
		FinishOnly: s.FinishOnly, Schedules: s.Schedules, Exclusive: s.Exclusive, Ordered: s.Ordered, Remembers: s.Remembers, Succeeding: s.Succeeding,
	}
}

// Program returns the version of the worker's program, and its short revision unless the version includes that.
func Program(w WorkerRow) string {
	short := w.Revision[:min(len(w.Revision), 12)]
	if strings.Contains(w.Version, short) {
		return w.Version
	}
	return w.Version + " " + short
}

// Runs returns the types of the worker's handlers, and the containers of its projections.
func Runs(w WorkerRow) []string {
	names := append([]string(nil), w.Types...)
	for _, p := range w.Projections {
		names = append(names, "projection into "+p.Container)
	}
	return names
}
