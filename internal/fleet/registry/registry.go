// Package registry describes the workers that have registered themselves in Cosmos DB. Tools
// read it to learn which sources exist, how their messages are read, and whether a worker runs.
//
// All registrations share one item, so each write is charged for the size of them all: about 300 bytes per live
// worker, and up to 16 KiB of superseded configurations. Cosmos DB cannot limit a role to that item, so a
// process that registers needs write access to the whole claims container.
//
// A registration expires. A consumer's Identity does not, and has an item of its own.
//
//	I1  A worker with handlers does not register, receive or start a task until it has read its consumer's identity. It
//	    exits if its account, its namespace or a handler's -format, -key or -type-from differs. Those flags change freely
//	    only while the consumer has no claim, schedule or live worker. The first worker of a default consumer exits if
//	    a consumer outside its process has one of its handlers. A later one exits if those last ran under another
//	    consumer with claims, on its source and in its namespace.
//	I2  Flags that give messages new ids are accepted only while no task of their handlers is open, and no worker with
//	    the old flags is live. A -type-from is removed only if the handler may already run without it.
//	I3  A restore is accepted only while no worker runs on the restored account. Every open task has failed, and every
//	    schedule has moved to the present, before the identity names that account.
package registry

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

const (
	// Interval is the time between two writes of a worker's registration.
	Interval = time.Minute
	// LiveFor is how long a worker counts as live after writing its registration. It allows for one failed write.
	LiveFor = 2*Interval + Interval/2
	// Retention is how long a registration lasts after its last write.
	Retention = 30 * 24 * time.Hour
)

// The values of Setup.Service.
const (
	ServiceWorker    = "worker"
	ServiceProjector = "projector"
)

// FormatTask is the Setup.Format of a worker that receives the orchestrator's tasks.
const FormatTask = "task"

// The values of Setup.Requires. Earlier releases have also stored other values, so readers compare with >=: an exclusive
// handler may be a workflow too.
const (
	RequiresWorkflow  = 3
	RequiresExclusive = 7
)

// Setup is a worker's configuration: where it receives messages, and how it decodes them. Replicas have the same
// Setup. The fields have the values of the worker's flags, with defaults applied.
type Setup struct {
	Service      string `json:"service"`
	Queue        string `json:"queue,omitzero"`
	Topic        string `json:"topic,omitzero"`
	Subscription string `json:"subscription,omitzero"`
	RetryQueue   string `json:"retryQueue,omitzero"`
	FinishOnly   bool   `json:"finishOnly,omitzero"`  // the worker receives only from RetryQueue
	EventsTopic  string `json:"eventsTopic,omitzero"` // empty if the worker publishes no completion events

	Format    string `json:"format"`
	Consumer  string `json:"consumer,omitzero"`  // empty for FormatTask
	Namespace string `json:"namespace,omitzero"` // a standalone worker's Service Bus host
	Key       string `json:"key,omitzero"`
	KeyFunc   bool   `json:"keyFunc,omitzero"` // Go code derives the key, so tools cannot compute it
	Type      string `json:"type,omitzero"`
	TypeFrom  string `json:"typeFrom,omitzero"`

	Types       []string           `json:"types,omitempty"`           // the task types of the worker's handlers, sorted
	SendTo      []string           `json:"sendTo,omitempty"`          // the queues and topics of -send-to and -events-topic, sorted
	Projections []Projection       `json:"projections,omitempty"`     // the worker's projections, whose messages have receipts instead of claims
	Requires    map[string]int     `json:"requires,omitempty"`        // by type: RequiresWorkflow or RequiresExclusive
	Deadlines   map[string]float64 `json:"deadlineSeconds,omitempty"` // by type: the handler's own deadline, if it sets one
	// KeyWindows has each type's shortest key window in seconds, or 0 if no step has a key. It omits a workflow that
	// chooses its steps as it runs.
	KeyWindows map[string]float64 `json:"keyWindowSeconds,omitempty"`
	// Succeeding has the version of the current handler, for each type that also has a previous one.
	Succeeding map[string]string `json:"succeeding,omitempty"`
	// Exclusive has the types whose handlers have an exclusive key, sorted. A registration of release 0.7.0 lacks it.
	Exclusive []string `json:"exclusive,omitempty"`
	// Ordered has those of them whose tasks start in the order of their messages.
	Ordered []string `json:"ordered,omitempty"`
	// Remembers is set if the worker remembers keys for good. It does not with -forget, or in release 0.8.0.
	Remembers bool `json:"remembers,omitzero"`
	// Schedules has the schedules that the worker runs, by type.
	Schedules map[string]message.Schedule `json:"schedules,omitempty"`
}

// Projection is one of a worker's projections.
type Projection = wire.WorkerProjection

// Source returns the path of the queue or subscription, in lower case: entity names are
// case-insensitive.
func (s Setup) Source() string {
	if s.Topic == "" {
		return strings.ToLower(s.Queue)
	}
	return strings.ToLower(s.Topic + "/subscriptions/" + s.Subscription)
}

// Standalone reports whether the source is an existing queue or subscription.
func (s Setup) Standalone() bool { return s.Format != FormatTask }

// Reads reports whether the queue is the worker's source or its retry queue.
func (s Setup) Reads(queue string) bool {
	return queue != "" && (strings.EqualFold(s.Queue, queue) || strings.EqualFold(s.RetryQueue, queue))
}

// Worker is one process. Its times are by the clock of Cosmos DB.
type Worker struct {
	ID        string    `json:"id"`
	Version   string    `json:"version"`
	StartedAt time.Time `json:"startedAt"`
	LastSeen  time.Time `json:"lastSeen"`
	Stopped   bool      `json:"stopped,omitzero"` // the worker has stopped receiving, and may be draining; not set by a crash
	Stalled   string    `json:"stalled,omitzero"` // if the worker is finishing no work, the reason
	// OutboxSeconds is set if the worker sends the rows of package sqltx. It is how long the oldest has waited, or the
	// table has been unreadable.
	OutboxSeconds *int `json:"outboxSeconds,omitzero"`

	// A registration of release 0.3.0 lacks the fields below.
	Build
	StoreSeconds float64 `json:"storeTimeoutSeconds,omitzero"` // the worker's -store-timeout
	Exited       bool    `json:"exited,omitzero"`              // the worker has finished its graceful shutdown

	SendCheck *SendCheck `json:"sendCheck,omitzero"` // whether the worker may send to its -send-to destinations; nil before the first check
	Account   string     `json:"account,omitzero"`   // as in Identity; a registration of release 0.8.0 lacks it

	UnsentRows []UnsentRows `json:"unsentRows,omitempty"` // what the worker has found in the tables of package sqltx
}

// SendCheck is the result of a worker's last check that it may send to Setup.SendTo. It lists only the destinations
// that did not pass.
type SendCheck struct {
	Rejected []string `json:"rejected,omitempty"`
	Cause    string   `json:"cause,omitzero"`    // the cause of only the first rejection, to keep the record small
	Unknown  []string `json:"unknown,omitempty"` // entities that could not be checked: Service Bus was unreachable or throttled
}

// SendRemedy is the advice to show when Service Bus does not let a worker send to a queue or topic.
const SendRemedy = "check that the queue or topic exists and is enabled, and that the worker has the role Azure Service Bus Data Sender on it (the templates' sendTo or eventsTopic assigns it)"

// Build is what a process reports about its code, in addition to the version of its program.
type Build struct {
	Revision  string `json:"revision,omitzero"`         // the program's VCS revision
	Library   string `json:"libraryVersion,omitzero"`   // the version of oneeffect
	MaxFormat int    `json:"maxFormatVersion,omitzero"` // the highest database format version that this build supports
}

// Live reports whether the worker has written its registration within LiveFor, and had not stopped by then.
func (w Worker) Live(now time.Time) bool { return !w.Stopped && now.Sub(w.LastSeen) <= LiveFor }

// Registration is one worker configuration (Setup), together with the workers that use it.
type Registration struct {
	Setup
	Workers []Worker  // the live workers, most recently seen first; if none is live, the last worker
	Since   time.Time // when its first known worker started
	Resumed time.Time // when a worker of the source started after all had stopped
}

// Live reports whether a worker with this Setup is running.
func (r Registration) Live(now time.Time) bool { return r.Workers[0].Live(now) }

// Fleet holds the registrations of all workers seen in the last 30 days.
type Fleet struct {
	Now           time.Time      // when it was read, by the clock of Cosmos DB
	Format        int            // the database format version; 0 if the database is empty
	Registrations []Registration // sorted by source; within a source, the most recently seen first
	Elsewhere     []Registration // the registrations of other namespaces that use the database; see In
}

// Sources returns the paths of the queues and subscriptions that workers in standalone mode have registered. It
// omits the orchestrator's task queues.
func (f Fleet) Sources() (paths []string) {
	for _, r := range f.Registrations {
		if r.Standalone() {
			paths = append(paths, r.Source())
		}
	}
	return slices.Compact(paths)
}

// Types returns the task types that workers have registered, sorted. It includes every namespace, as a pause does.
func (f Fleet) Types() (names []string) {
	for _, r := range f.Everywhere().Registrations {
		names = append(names, r.Types...)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// Of returns the registrations of a source, including those without a live worker.
func (f Fleet) Of(source string) []Registration {
	return slices.DeleteFunc(slices.Clone(f.Registrations), func(r Registration) bool { return r.Source() != strings.ToLower(source) })
}

// Current returns the registrations of a source that have a live worker. If none has, it returns
// those that were in use while the last worker ran.
func (f Fleet) Current(source string) []Registration {
	all := f.Of(source)
	if live := slices.DeleteFunc(slices.Clone(all), func(r Registration) bool { return !r.Live(f.Now) }); len(live) > 0 || len(all) == 0 {
		return live
	}
	last := all[0].Workers[0]
	return slices.DeleteFunc(all, func(r Registration) bool { return r.Workers[0].LastSeen.Before(last.StartedAt) })
}

// CountOrdering returns how many live workers have an ordered handler.
func (f Fleet) CountOrdering() (n int) {
	for _, r := range f.Registrations {
		if len(r.Ordered) > 0 && r.Live(f.Now) {
			n += len(r.Workers)
		}
	}
	return n
}

// Orders reports whether a current worker of the source has an ordered handler.
func (f Fleet) Orders(source string) bool {
	return slices.ContainsFunc(f.Current(source), func(r Registration) bool { return len(r.Ordered) > 0 })
}

// Behind returns the live workers, of any namespace, that are not known to handle message.Format.
func (f Fleet) Behind() []WorkerRow {
	return slices.DeleteFunc(f.Everywhere().rows(), func(w WorkerRow) bool {
		return w.State == StateStopped || w.State == StateLost || w.MaxFormatVersion >= message.Format
	})
}

// PauseWarnings returns what a pause puts at risk.
func (f Fleet) PauseWarnings(p typestate.Pause) (warnings []string) {
	if warning := f.KeyWarning(p); warning != "" {
		warnings = append(warnings, warning)
	}
	all := f.Everywhere()
	exclusive := func(r Registration) bool { return slices.Contains(r.Exclusive, p.Type) }
	if p.Paused && slices.ContainsFunc(all.Sources(), func(source string) bool { return slices.ContainsFunc(all.Current(source), exclusive) }) {
		warnings = append(warnings, "the type is exclusive, and its started tasks keep their keys during the pause: tasks of other types with those keys wait too, and can fail as DeadlinePassed")
	}
	return warnings
}

// KeyWarning returns the warning that a pause outlasts the key window of its type on any source, or "".
func (f Fleet) KeyWarning(p typestate.Pause) string {
	var windows []time.Duration
	all := f.Everywhere() // a pause applies to the whole database
	for i, latest := range all.Registrations {
		if i > 0 && all.Registrations[i-1].Source() == latest.Source() {
			continue
		}
		for _, r := range all.Current(latest.Source()) {
			if seconds, known := r.KeyWindows[p.Type]; seconds > 0 {
				windows = append(windows, time.Duration(seconds*float64(time.Second)))
			} else if !known && slices.Contains(r.Types, p.Type) {
				windows = append(windows, typestate.UnknownWindow)
			}
		}
	}
	if windows == nil {
		return ""
	}
	return p.KeyWarning(slices.Min(windows), f.Now)
}

// Deadline returns the longest deadline that the source's current workers have for a task type, or 0 if none of them
// handles the type.
func (f Fleet) Deadline(source, taskType string) (longest time.Duration) {
	for _, r := range f.Current(source) {
		if slices.Contains(r.Types, taskType) {
			longest = max(longest, cmp.Or(time.Duration(r.Deadlines[taskType]*float64(time.Second)), message.DefaultDeadline))
		}
	}
	return longest
}
