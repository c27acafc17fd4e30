package wire

import "time"

// Workers lists the registered workers, and the work that none of them can run.
type Workers struct {
	AsOf          time.Time  `json:"asOf"`
	FormatVersion int        `json:"formatVersion"` // the database's format version
	Workers       []Worker   `json:"workers"`
	Unserved      []Unserved `json:"unserved"`
	Warnings      []string   `json:"warnings,omitempty"` // work that could not be checked
}

// Worker is a live worker or projector, or the last one that had its configuration. The fields
// from Queue to TypeFrom have the values of its flags.
type Worker struct {
	ID        string    `json:"id"`
	Version   string    `json:"version"`        // the version of the worker's program
	State     string    `json:"state"`          // live, stalled, stopped or lost
	Cause     string    `json:"cause,omitzero"` // why it is stalled, or may be lost
	StartedAt time.Time `json:"startedAt"`
	LastSeen  time.Time `json:"lastSeen"`
	Source    string    `json:"source"` // QUEUE or TOPIC/subscriptions/NAME, in lower case

	// A worker of 0.3.0 lacks these three fields. When it starts, it also erases them from the other workers'
	// registrations, for up to a minute.
	Revision         string `json:"revision,omitzero"`         // the program's VCS revision, if its build recorded one
	LibraryVersion   string `json:"libraryVersion,omitzero"`   // the version of oneeffect
	MaxFormatVersion int    `json:"maxFormatVersion,omitzero"` // the highest database format version that it handles

	Service      string `json:"service"` // worker or projector; orchestrator for the responding replica, while it is stalled
	Queue        string `json:"queue,omitzero"`
	Topic        string `json:"topic,omitzero"`
	Subscription string `json:"subscription,omitzero"`
	RetryQueue   string `json:"retryQueue,omitzero"`
	EventsTopic  string `json:"eventsTopic,omitzero"`
	Format       string `json:"format"`
	Consumer     string `json:"consumer,omitzero"`
	Key          string `json:"key,omitzero"`
	KeyFunc      bool   `json:"keyFunc,omitzero"` // Go code derives the key
	Type         string `json:"type,omitzero"`
	TypeFrom     string `json:"typeFrom,omitzero"`

	Types           []string           `json:"types,omitempty"` // the task types of its handlers
	Projections     []WorkerProjection `json:"projections,omitempty"`
	Requires        map[string]int     `json:"requires,omitempty"`        // by type: the database format version, if above 1
	Deadlines       map[string]float64 `json:"deadlineSeconds,omitempty"` // by type: the handler's own deadline, if it sets one
	UpgradeRequired []string           `json:"upgradeRequired,omitempty"` // the types that it postpones until taskctl upgrade

	Namespace string   `json:"namespace,omitzero"` // the Service Bus host of a standalone worker
	SendTo    []string `json:"sendTo,omitempty"`   // the queues and topics of its -send-to
}

// WorkerProjection is one of a worker's projections.
type WorkerProjection struct {
	Type      string `json:"type,omitzero"` // empty: every message that has no other route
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
