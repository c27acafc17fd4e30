package wire

import (
	"time"

	"oneeffect/internal/message"
)

// Workers lists the registered workers, and the work that none of them can run.
type Workers struct {
	AsOf          time.Time  `json:"asOf"`
	FormatVersion int        `json:"formatVersion"` // the database's format version
	Workers       []Worker   `json:"workers"`
	Unserved      []Unserved `json:"unserved"`
	Warnings      []string   `json:"warnings,omitempty"` // why the lists may be incomplete, such as a failed check

	UnsentRows []UnsentRows `json:"unsentRows,omitempty"`
}

// UnsentRows describes one consumer's stored starts and signals, in a table of package sqltx, that no worker sends.
type UnsentRows struct {
	Source   string    `json:"source,omitzero"` // of the worker that reports them
	Consumer string    `json:"consumer"`
	GivenUp  int       `json:"givenUp,omitzero"`  // rows that are not tried again
	NoWorker int       `json:"noWorker,omitzero"` // rows that no worker of their consumer has tried for five minutes
	Oldest   time.Time `json:"oldest"`            // when the consumer's oldest row was stored
}

// Worker describes a registered worker or projector. One that is no longer live is listed if it was the last to
// run with its configuration. The fields from Queue to TypeFrom hold the values of its flags.
type Worker struct {
	ID        string    `json:"id"`
	Version   string    `json:"version"`        // the version of the worker's program
	State     string    `json:"state"`          // live, stalled, stopped or lost
	Cause     string    `json:"cause,omitzero"` // why the worker is stalled, or may be lost
	StartedAt time.Time `json:"startedAt"`
	LastSeen  time.Time `json:"lastSeen"`
	Source    string    `json:"source"` // QUEUE or TOPIC/subscriptions/NAME, in lower case

	Revision         string `json:"revision,omitzero"`         // the program's VCS revision, if its build recorded one
	LibraryVersion   string `json:"libraryVersion,omitzero"`   // the version of oneeffect
	MaxFormatVersion int    `json:"maxFormatVersion,omitzero"` // the highest database format version that the worker supports

	// Service is "worker" or "projector". The orchestrator that serves the request lists itself too, as
	// "orchestrator", while it is stalled.
	Service      string `json:"service"`
	Queue        string `json:"queue,omitzero"`
	Topic        string `json:"topic,omitzero"`
	Subscription string `json:"subscription,omitzero"`
	RetryQueue   string `json:"retryQueue,omitzero"`
	FinishOnly   bool   `json:"finishOnly,omitzero"`
	Remembers    bool   `json:"remembers,omitzero"`
	EventsTopic  string `json:"eventsTopic,omitzero"`
	Format       string `json:"format"`
	Consumer     string `json:"consumer,omitzero"`
	Key          string `json:"key,omitzero"`
	KeyFunc      bool   `json:"keyFunc,omitzero"` // Go code derives the key
	Type         string `json:"type,omitzero"`
	TypeFrom     string `json:"typeFrom,omitzero"`

	Types       []string           `json:"types,omitempty"` // the task types of its handlers
	Projections []WorkerProjection `json:"projections,omitempty"`
	Requires    map[string]int     `json:"requires,omitempty"`         // by task type: 3 if its handler is a workflow, and 7 if it is exclusive
	Deadlines   map[string]float64 `json:"deadlineSeconds,omitempty"`  // by type: the handler's own deadline, if it sets one
	KeyWindows  map[string]float64 `json:"keyWindowSeconds,omitempty"` // by type: the shortest key window, if the handler declares its steps; 0 without keys

	Namespace string   `json:"namespace,omitzero"` // the host name of the Service Bus namespace; set for a worker on an existing queue
	SendTo    []string `json:"sendTo,omitempty"`   // the queues and topics in the worker's -send-to flag

	Schedules  map[string]message.Schedule `json:"schedules,omitempty"`  // by type: the schedule that the worker has
	Exclusive  []string                    `json:"exclusive,omitempty"`  // the types that have an exclusive key
	Ordered    []string                    `json:"ordered,omitempty"`    // those whose tasks start in the order of their messages
	Succeeding map[string]string           `json:"succeeding,omitempty"` // by type that has a previous handler: the version of the current one
}

// WorkerProjection is one of a worker's projections.
type WorkerProjection struct {
	Type      string `json:"type,omitzero"` // the message type; empty for all messages that no handler or other projection matches
	Container string `json:"container"`
}

// Unserved is a task type or source that has work and no live worker.
type Unserved struct {
	Source      string    `json:"source"`
	Type        string    `json:"type,omitzero"`
	Since       time.Time `json:"since"`
	LastSeen    time.Time `json:"lastSeen,omitzero"` // when a worker that could run the work was last seen
	Description string    `json:"description"`
}
