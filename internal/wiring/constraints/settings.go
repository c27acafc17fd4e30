package constraints

import "time"

// Setting is a value with the name that the operator knows it by: a flag, a field of a
// file or a template parameter. A setting without a name is unknown.
type Setting[T any] struct {
	Name     string
	Value    T
	constant bool
}

// The kinds of settings.
type (
	Duration = Setting[time.Duration]
	Count    = Setting[int] // also used for bytes
	Switch   = Setting[bool]
)

// Is returns a setting that the operator can change.
func Is[T any](name string, value T) Setting[T] {
	return Setting[T]{Name: name, Value: value}
}

// Constant returns a setting that the operator cannot change, so no error message advises changing it.
func Constant[T any](name string, value T) Setting[T] {
	return Setting[T]{Name: name, Value: value, constant: true}
}

// Settings holds the known configuration values of one deployment. Do not rename a field: infra/check supplies these
// values as JSON, by field name.
type Settings struct {
	Tasks        Entity // the task queue
	Events       Entity // the topic task-events and its subscription
	Reservations Entity // the topic reservations and its subscription
	Official     Switch // the namespace is Microsoft's emulator, which has narrower limits

	Worker       Worker
	Handlers     []Handler
	Orchestrator Orchestrator
	Projector    Projector
	Store        Store

	TaskLife        Duration // the time from a task's creation to its notAfter
	ExecutionID     Count    // maximum length in characters
	MessageIDSuffix Count    // maximum length of the suffix that a MessageId adds to an execution ID
}

// Entity is a queue, or a topic and its subscription combined.
type Entity struct {
	Lock            Duration
	MaxDelivery     Count
	TTL             Duration // message TTL; for a subscription, the shorter of its own and its topic's
	DeadLetter      Switch   // expired messages are dead-lettered
	DuplicateWindow Duration
	MaxMessage      Count // the largest message, in bytes
}

// Process holds the settings that every service has.
type Process struct {
	StoreTimeout  Duration // the timeout of one Cosmos DB operation, with its retries
	SettleTimeout Duration
	LockRenewal   Duration // the interval between renewals of a message's lock
	Grace         Duration // the time from SIGTERM to the process's exit
	PreStop       Duration // how long a container waits before SIGTERM
	Termination   Duration // the platform's grace period before it sends SIGKILL
	ContainerApps Switch   // the service runs on Azure Container Apps
}

// Worker holds the worker's settings.
type Worker struct {
	Process
	Lease            Duration
	Renewal          Duration // the interval between renewals of a lease
	OwnerMargin      Duration // the owner stops this long before its lease expires
	ChallengerMargin Duration // after a lease expires, another worker waits this long before it takes over
	BusyWait         Duration
	Buffered         Duration // how long a message may wait for a free handler
	PublishTimeout   Duration
	KeyMargin        Duration // safety margin: retries stop this long before the key window ends
	Keep             Duration // claim retention, from the last write
	MaxAttempts      Count    // a task fails after this many attempts that ended in a crash or an expired lease
	Cooldown         Duration // the autoscaler's delay before it removes workers
}

// Handler holds a handler's declared limits.
type Handler struct {
	AtLeastOnce     bool // a step is repeated without a key, so Keyed does not imply a KeyWindow
	DefaultAttempts bool // the handler does not set Attempts, so a short key window is meant to end its tries

	Type       string
	Keyed      bool
	Call       Duration // call timeout; with several steps, the longest
	Calls      Count    // the number of calls in one attempt: one for each step
	KeyWindow  Duration
	Attempts   Count    // retry.attempts: a task fails after this many calls with an unknown outcome
	BackoffMax Duration // the longest wait between two calls
	Result     Count    // bytes of a response that are stored
}

// Orchestrator holds the orchestrator's settings.
type Orchestrator struct {
	Process
	SendTimeout      Duration
	RelayAge         Duration // the age at which the relay sends an outbox entry that its creator has not sent
	RelayPeriod      Duration
	MaxMessage       Count    // the largest task message, in bytes
	Reconciler       Switch   // the reconciler is enabled
	ReconcileAge     Duration // the age of an execution at which the reconciler reads its claim
	ReconcilePeriod  Duration
	ReconcileBudget  Duration // the timeout of one pass of the reconciler
	FirstRedispatch  Duration // the wait before the reconciler first resends a task; later waits double
	ReplayAge        Duration // the maximum age at which a dead letter may be replayed
	UnknownReplayAge Duration // the minimum age for replaying an unknown outcome
	Outage           Duration // the length of a Cosmos DB outage that events must survive
}

// Projector holds the projector's settings.
type Projector struct {
	Process
	KeepReceipts Duration
	ReplayAge    Duration // the maximum age at which a dead-lettered stock reservation may be replayed
	WebhookRetry Duration // how long a webhook sender retries
}

// Store holds the Cosmos DB settings.
type Store struct {
	Skew           Duration // the difference between the clocks of the gateway and the replicas
	KeepExecutions Duration
	ClaimTTL       Switch // the container has per-item TTL enabled
	InventoryTTL   Switch
	WebhookTTL     Switch
	MultipleWrites Switch // the account has several write regions
	Session        Switch // consistency is Session or stronger
}
