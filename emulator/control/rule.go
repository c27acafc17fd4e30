package control

import "time"

// Op describes a client operation for matching against fault rules.
type Op struct {
	Service   string // "servicebus", "cosmos" or "downstream"
	Operation string // such as "send" or "create"; docs/reference/emulator.md lists them
	Entity    string // lower case: "tasks", "task-events/subscriptions/orchestrator", "claims", "/customers"
	Client    string // the caller's ApplicationID, or ""
	Key       string // Service Bus: MessageID; Cosmos: item id; downstream: Idempotency-Key
	Body      []byte // the JSON document, if any; do not modify it after passing the Op to the Hub
}

// operations lists each service's operation names. A rule that names any other operation could never fire,
// so Arm rejects it.
var operations = map[string][]string{
	"servicebus": {
		"put-token", "attach", "send", "schedule", "deliver", "complete", "abandon",
		"dead-letter", "release", "defer", "renew-lock", "cancel-scheduled", "peek",
		"receive-deferred", "renew-session-lock", "get-session-state", "set-session-state", "list-sessions",
		"add-rule", "remove-rule", "list-rules",
		"admin-create", "admin-update", "admin-read", "admin-list", "admin-delete",
	},
	"cosmos": {
		"create", "upsert", "read", "replace", "patch", "delete", "batch", "query",
		"change-feed", "account", "metadata",
	},
	"downstream": {"call"},
}

// Kind is the action that an emulator must take for an operation.
type Kind int

const (
	// Proceed continues the operation normally.
	Proceed Kind = iota
	// Drop closes the connection without responding. If Before returns it, the operation is not applied.
	Drop
	// Answer responds with the decision's Status or Condition instead of the real response. If Before returns it, the
	// operation is not applied.
	Answer
	// Detach detaches the AMQP link, with Decision.Condition as the error condition.
	Detach
	// Reset has the same effect as Drop, over both AMQP and HTTP.
	Reset
	// Close closes the AMQP connection with the decision's Condition.
	Close
	// LoseLock expires the lock of the operation's message or session, then continues the operation.
	LoseLock
	// Silence leaves the connection open and never responds. If Before returns it, the operation is not applied.
	Silence
	// End ends the AMQP session of the link with the decision's Condition.
	End
)

// String returns the name of the kind, as used in Rule.Do.
func (k Kind) String() string {
	switch k {
	case Proceed:
		return "proceed"
	case Drop:
		return "drop"
	case Answer:
		return "answer"
	case Detach:
		return "detach"
	case End:
		return "end"
	case Reset:
		return "reset"
	case Close:
		return "close"
	case LoseLock:
		return "lose-lock"
	case Silence:
		return "silence"
	}
	return "unknown"
}

// Decision is the result of evaluating the fault rules for an operation. The zero value means proceed.
type Decision struct {
	Kind        Kind
	Status      int    // HTTP status of an Answer
	Condition   string // AMQP error condition of an Answer or Detach
	Description string
	RetryAfter  time.Duration
	Gateway     string // Rule.Gateway: the body format if the Answer comes from a gateway, or ""
}

// Rule describes a fault: the operations it affects (Match, Nth, Times, Probability), its timing (When) and its
// action (Do). POST /control/rules accepts its JSON form.
//
// Rules are evaluated in the order they were armed. If a rule lets the operation proceed (a delay elapses, or a
// hold is released with "go"), the next rule is evaluated. Any other result stops evaluation, and later rules do
// not count the operation.
type Rule struct {
	Name  string `json:"name,omitempty"` // unique; "rule-1", "rule-2", … if empty
	Match Match  `json:"match,omitzero"`
	When  string `json:"when,omitempty"` // "before" (default) or "after" the operation is applied
	Do    string `json:"do"`             // "hold", "drop", "delay", "answer", "detach", "end", "close", "reset", "lose-lock" or "silence"

	Delay       Duration `json:"delay,omitzero"`        // used if Do is "delay"
	Status      int      `json:"status,omitempty"`      // HTTP status, used if Do is "answer"
	Condition   string   `json:"condition,omitempty"`   // AMQP error condition, used if Do is "answer", "detach", "end" or "close"
	Description string   `json:"description,omitempty"` // error text, used if Do is "answer", "detach", "end" or "close"
	RetryAfter  Duration `json:"retryAfter,omitzero"`   // used over HTTP if Do is "answer"

	// Gateway makes the response that an "answer" rule injects into the downstream look as if it came from a gateway in
	// front of the API. The value selects the body: "json", "json-error", "html" or "empty".
	Gateway string `json:"gateway,omitempty"`

	// Late continues a "hold" or "delay" after the client disconnects, and then applies the operation. It simulates a
	// request that was in flight when its sender crashed.
	Late bool `json:"late,omitempty"`

	Nth         int     `json:"nth,omitempty"`         // fire only on the nth matching operation; 0 means every one
	Times       int     `json:"times,omitempty"`       // maximum number of firings; 0 means unlimited
	Probability float64 `json:"probability,omitempty"` // probability of firing; 0 means always
	Seed        uint64  `json:"seed,omitempty"`        // random seed for Probability
}

// Match selects the operations that a rule affects. An empty field matches anything.
//
// The fields are compared with those of [Op]. For a downstream, Client is the first word of the User-Agent. For a
// batch, Key is that of its first element. The operations of the Service Bus administration client, whose names start
// with "admin-", have no Key or Body. The Body of a peek is {"from-sequence-number": N}.
type Match struct {
	Service   string `json:"service,omitempty"`
	Operation string `json:"operation,omitempty"`
	Entity    string `json:"entity,omitempty"`
	Client    string `json:"client,omitempty"`
	Key       string `json:"key,omitempty"`

	// Body maps JSON pointers (RFC 6901) to required values. The segment "*" matches any array element or object field,
	// so "/*/resourceBody/status" matches any operation in a batch.
	Body map[string]any `json:"body,omitempty"`

	// Contains maps JSON pointers, as in Body, to text that the string there must contain. "" matches any string.
	Contains map[string]string `json:"contains,omitempty"`
}

// Release specifies how to release held operations. Action is "go", "drop" or "answer". The other fields apply only
// to "answer".
type Release struct {
	Action      string   `json:"action"`
	Status      int      `json:"status,omitempty"`
	Condition   string   `json:"condition,omitempty"`
	Description string   `json:"description,omitempty"`
	RetryAfter  Duration `json:"retryAfter,omitzero"`
}

// Firing records an operation on which a fault rule fired.
type Firing struct {
	Op       Op
	PeerGone bool // the client disconnected during the hold or delay
}

// RuleState is an active fault rule and its counters.
type RuleState struct {
	Rule     Rule `json:"rule"`
	Matched  int  `json:"matched"`  // operations that matched
	Fired    int  `json:"fired"`    // operations on which the rule fired
	Held     int  `json:"held"`     // operations currently held
	Reached  bool `json:"reached"`  // the rule has fired since held operations were last released
	PeerGone bool `json:"peerGone"` // a client disconnected while the rule held its operation; reset when the rule is released
}

// Duration is a time.Duration encoded in JSON as a string, such as "1.5s".
type Duration time.Duration

// String formats d like a time.Duration.
func (d Duration) String() string { return time.Duration(d).String() }

// MarshalText writes the duration as time.Duration.String does.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText parses text with time.ParseDuration.
func (d *Duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = Duration(parsed)
	return err
}
