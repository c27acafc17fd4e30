package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
)

// kind is a template for a fault rule of the emulators. Where and when the rule applies is chosen at random.
type kind struct {
	name     string
	ops      []string // one of these operations is chosen at random; if empty, the rule names the operation
	rule     control.Rule
	minDelay time.Duration // minimum delay of the request or response
	maxDelay time.Duration // maximum delay
}

var (
	writes = []string{"create", "replace", "replace", "patch", "batch", "delete"}
	reads  = []string{"read", "read", "query"}
	// claiming lists the Cosmos DB operations that write a claim.
	claiming    = []string{"create", "replace", "replace"}
	settlements = []string{"complete", "complete", "abandon", "dead-letter"}
)

func cosmosFault(name string, ops []string, r control.Rule) kind {
	r.Match.Service = "cosmos"
	return kind{name: "store: " + name, ops: ops, rule: r}
}

func brokerFault(name, operation string, r control.Rule) kind {
	r.Match.Service, r.Match.Operation = "servicebus", operation
	return kind{name: "broker: " + name, rule: r}
}

func settlementFault(name string, r control.Rule) kind {
	r.Match.Service = "servicebus"
	return kind{name: "broker: " + name, ops: settlements, rule: r}
}

func downstreamFault(name string, r control.Rule) kind {
	r.Match.Service, r.Match.Operation = "downstream", "call"
	return kind{name: "downstream: " + name, rule: r}
}

func (k kind) lasting(least, most time.Duration) kind {
	k.minDelay, k.maxDelay = least, most
	return k
}

const second = time.Second

// faultKinds lists the fault rules from which a simulation chooses.
var faultKinds = []kind{
	cosmosFault("a write is lost", writes, control.Rule{Do: "drop"}),
	cosmosFault("a write's answer is lost", writes, control.Rule{Do: "drop", When: "after"}),
	cosmosFault("a write is not answered", writes, control.Rule{Do: "silence"}),
	cosmosFault("a write is applied and not answered", writes, control.Rule{Do: "silence", When: "after"}),
	cosmosFault("a write is slow", writes, control.Rule{Do: "delay"}).lasting(second/2, 9*second),
	cosmosFault("a write's answer is slow", writes, control.Rule{Do: "delay", When: "after"}).lasting(second/2, 9*second),
	cosmosFault("a write lands late", writes, control.Rule{Do: "delay", Late: true}).lasting(11*second, 80*second),
	cosmosFault("a write is held and lands at last", writes, control.Rule{Do: "hold", Late: true}),
	cosmosFault("503", writes, control.Rule{Do: "answer", Status: 503}),
	cosmosFault("503 after it was applied", writes, control.Rule{Do: "answer", Status: 503, When: "after"}),
	cosmosFault("408", writes, control.Rule{Do: "answer", Status: 408}),
	cosmosFault("408 after it was applied", writes, control.Rule{Do: "answer", Status: 408, When: "after"}),
	cosmosFault("a claim's write is refused", claiming, control.Rule{Match: control.Match{Entity: "claims"}, Do: "answer", Status: 403}),
	cosmosFault("429", writes, control.Rule{Do: "answer", Status: 429, RetryAfter: control.Duration(second)}),
	cosmosFault("449", []string{"replace", "patch"}, control.Rule{Do: "answer", Status: 449}),
	cosmosFault("410", writes, control.Rule{Do: "answer", Status: 410, Condition: "Gone/1002"}),
	cosmosFault("a write meets itself: 412", []string{"replace", "patch"}, control.Rule{Do: "answer", Status: 412, When: "after"}),
	cosmosFault("a write meets itself: 409", []string{"create"}, control.Rule{Do: "answer", Status: 409, When: "after"}),
	cosmosFault("a read is lost", reads, control.Rule{Do: "drop"}),
	cosmosFault("a read is not answered", reads, control.Rule{Do: "silence"}),
	cosmosFault("a read is slow", reads, control.Rule{Do: "delay"}).lasting(second/2, 9*second),
	cosmosFault("a read is answered 503", reads, control.Rule{Do: "answer", Status: 503}),
	cosmosFault("a read is throttled", reads, control.Rule{Do: "answer", Status: 429, RetryAfter: control.Duration(second)}),
	cosmosFault("a replica is behind the session", []string{"read"}, control.Rule{Do: "answer", Status: 404, Condition: "NotFound/1002"}),

	brokerFault("a message is lost with its connection", "send", control.Rule{Do: "drop"}),
	brokerFault("a message is taken and its connection lost", "send", control.Rule{Do: "drop", When: "after"}),
	brokerFault("a message is not answered", "send", control.Rule{Do: "silence"}),
	brokerFault("a message is taken and not answered", "send", control.Rule{Do: "silence", When: "after"}),
	brokerFault("a message is slow", "send", control.Rule{Do: "delay"}).lasting(second, 15*second),
	brokerFault("a message is held", "send", control.Rule{Do: "hold"}),
	brokerFault("too busy", "send", control.Rule{Do: "answer", Condition: "com.microsoft:server-busy"}),
	brokerFault("full", "send", control.Rule{Do: "answer", Condition: "amqp:resource-limit-exceeded"}),
	brokerFault("a sender is detached", "send", control.Rule{Do: "detach", Condition: "amqp:link:detach-forced"}),
	brokerFault("a connection is closed", "send", control.Rule{Do: "close", Condition: "amqp:connection:forced"}),
	settlementFault("a settlement is lost with its connection", control.Rule{Do: "reset"}),
	settlementFault("a settlement is made and its connection lost", control.Rule{Do: "drop", When: "after"}),
	settlementFault("a settlement is not answered", control.Rule{Do: "silence"}),
	settlementFault("a settlement is made and not answered", control.Rule{Do: "silence", When: "after"}),
	settlementFault("a settlement is slow", control.Rule{Do: "delay"}).lasting(second, 12*second),
	settlementFault("a settlement finds its lock lost", control.Rule{Do: "lose-lock"}),
	settlementFault("a settlement is told that its lock is lost", control.Rule{Do: "answer", Condition: "com.microsoft:message-lock-lost"}),
	settlementFault("a receiver is detached", control.Rule{Do: "detach", Condition: "amqp:link:detach-forced"}),
	brokerFault("a renewal finds its lock lost", "renew-lock", control.Rule{Do: "lose-lock"}),
	brokerFault("a renewal is refused for a while", "renew-lock", control.Rule{Do: "answer", Status: 503}),
	brokerFault("a renewal is not answered", "renew-lock", control.Rule{Do: "silence"}),
	brokerFault("a delivery is slow", "deliver", control.Rule{Do: "delay"}).lasting(second, 70*second),
	brokerFault("a delivery is lost with its connection", "deliver", control.Rule{Do: "drop"}),
	brokerFault("a delivery is swallowed", "deliver", control.Rule{Do: "silence"}),
	brokerFault("nobody may attach", "attach", control.Rule{Do: "answer", Condition: "com.microsoft:entity-disabled"}),
	brokerFault("a token is refused", "put-token", control.Rule{Do: "answer", Status: 401, Description: "InvalidSignature: the token has an invalid signature"}),

	downstreamFault("a call is lost", control.Rule{Do: "drop"}),
	downstreamFault("a call's answer is lost", control.Rule{Do: "drop", When: "after"}),
	downstreamFault("a call is not answered", control.Rule{Do: "silence"}),
	downstreamFault("a call is made and not answered", control.Rule{Do: "silence", When: "after"}),
	downstreamFault("a call is slow", control.Rule{Do: "delay"}).lasting(second, 9*second),
	downstreamFault("a call's answer is slow", control.Rule{Do: "delay", When: "after"}).lasting(second, 9*second),
	downstreamFault("a call lands late", control.Rule{Do: "delay", Late: true}).lasting(11*second, 45*second),
	downstreamFault("a call is held", control.Rule{Do: "hold"}),
	downstreamFault("503", control.Rule{Do: "answer", Status: 503, RetryAfter: control.Duration(20 * second)}),
	downstreamFault("503 for minutes", control.Rule{Do: "answer", Status: 503, RetryAfter: control.Duration(5 * time.Minute)}),
	downstreamFault("503 after it was applied", control.Rule{Do: "answer", Status: 503, When: "after"}),
	downstreamFault("500", control.Rule{Do: "answer", Status: 500}),
	downstreamFault("500 after it was applied", control.Rule{Do: "answer", Status: 500, When: "after"}),
	downstreamFault("429", control.Rule{Do: "answer", Status: 429, RetryAfter: control.Duration(5 * second)}),
	downstreamFault("409", control.Rule{Do: "answer", Status: 409}),
	downstreamFault("400", control.Rule{Do: "answer", Status: 400}),
}

// The kinds of fault that need more than arming a control.Rule on the emulators.
const (
	kills            = "a process is killed"
	killsAt          = "a process is killed at an arrow"
	killsLate        = "a process is killed and its request lands late"
	pauses           = "a process is cut off for a while"
	terminates       = "a process is told to end"
	jumpsWorker      = "a process's clock jumps"
	jumpsAtCall      = "a process's clock jumps while it calls"
	jumpsAhead       = "the servers' clock jumps ahead"
	jumpsBack        = "the servers' clock jumps back"
	lagsCommits      = "a replica lags by commits"
	lagsTime         = "a replica lags by time"
	skews            = "a process's clock is wrong"
	drifts           = "a process's clock is slow"
	purges           = "a task's message is taken by somebody else"
	deadLettersTask  = "a task's message is given up"
	deadLettersEvent = "an event is dead-lettered by somebody else"
	changes          = "an entity is changed"
	disables         = "an entity is disabled for a while"
)

// theme is the set from which a feature chooses its faults.
type theme struct {
	kinds  []kind
	others []string // the names of further faults, such as kills and clock jumps
	claims bool     // Cosmos DB faults apply only to writes of claims
}

var containers = []string{"claims", "executions", "executions", "inventory"}

// fault chooses a random fault. Five times in eight it is from c.theme.kinds, and otherwise from c.theme.others.
func (c *choice) fault() step {
	s := step{At: c.time(0, faultPhase-30*second), For: c.time(10*second, 150*second), Target: c.process()}
	if len(c.theme.others) == 0 || len(c.theme.kinds) > 0 && c.IntN(8) < 5 {
		k := c.theme.kinds[c.IntN(len(c.theme.kinds))]
		s.Kind = k.name
		s.Rule = c.rule(k)
		if s.Rule.Match.Operation == "renew-lock" {
			s.For = c.time(4*time.Minute, 8*time.Minute) // lock renewals are rare, so the fault must last longer
		}
		if c.IntN(3) > 0 || s.Rule.Match.Operation == "renew-lock" {
			s.Target = "" // the fault affects every process
		}
		return s
	}
	s.Kind = oneOf(c, c.theme.others...)
	switch s.Kind {
	case killsAt, killsLate:
		s.For = c.time(second, 40*second) // how long the process stays down
		s.Rule = c.crashPoint(s.Target, s.Kind == killsLate)
	case kills, terminates:
		s.For = c.time(second, 40*second)
	case pauses:
		s.For = c.time(10*second, 150*second)
	case jumpsWorker:
		s.Jump = c.time(-10*time.Minute, 10*time.Minute)
	case jumpsAtCall:
		s.Target = fmt.Sprintf("worker-%d", 1+c.IntN(c.plan.Workers))
		s.Rule = &control.Rule{Match: control.Match{Service: "downstream", Operation: "call"}, Do: "delay", Delay: control.Duration(9 * second), Times: 1}
		s.Jump = c.time(2*time.Minute, 10*time.Minute)
	case jumpsAhead:
		s.Jump = c.time(20*second, 6*time.Minute)
	case jumpsBack:
		s.Jump = -c.time(20*second, 6*time.Minute)
	case lagsCommits:
		s.Entity, s.N = containers[c.IntN(len(containers))], 1+c.IntN(4)
	case lagsTime:
		s.Entity, s.Jump = containers[c.IntN(len(containers))], c.time(second, 10*second)
		if s.Entity == "executions" {
			s.Jump, s.For = 4*s.Jump, 2*s.For // lag for so long that the reconciler sees finished executions as running
		}
	case changes, disables:
		s.Entity = oneOf(c, message.Tasks, message.Tasks, message.TaskEvents, inventory.Topic)
	case purges, deadLettersTask, deadLettersEvent:
		s.For = c.time(30*second, 2*time.Minute)
	}
	return s
}

// rule turns the template k into a fault rule, with a random operation, entity, delay and frequency.
func (c *choice) rule(k kind) *control.Rule {
	r := k.rule
	if len(k.ops) > 0 {
		r.Match.Operation = k.ops[c.IntN(len(k.ops))]
	}
	if r.Match.Service == "cosmos" && c.theme.claims {
		r.Match.Operation, r.Match.Entity = claiming[c.IntN(len(claiming))], "claims"
	} else if r.Match.Service == "cosmos" && r.Match.Entity == "" && c.IntN(2) == 0 {
		r.Match.Entity = map[string]string{"create": "claims", "replace": "claims", "patch": "executions", "batch": "executions", "delete": "executions"}[r.Match.Operation]
	}
	if r.Match.Service == "servicebus" && r.Match.Operation == "send" && c.IntN(2) == 0 {
		r.Match.Entity = []string{message.Tasks, message.TaskEvents}[c.IntN(2)]
	}
	if k.maxDelay > 0 {
		r.Delay = control.Duration(c.time(k.minDelay, k.maxDelay))
	}
	switch c.IntN(3) { // the rule fires once, a few times, or for the step's whole duration
	case 0:
		r.Times = 1
	case 1:
		r.Times = 2 + c.IntN(3)
	default:
		if c.IntN(2) == 0 {
			r.Probability, r.Seed = 0.4, c.Uint64()|1
		}
	}
	return &r
}

// crashPoints lists, for each kind of process, the requests at which it may be killed. A feature that starts another
// kind of process adds an entry.
var crashPoints = map[string][]control.Match{
	"worker": {
		{Service: "cosmos", Operation: "create", Entity: "claims"},
		{Service: "cosmos", Operation: "replace", Entity: "claims"},
		{Service: "cosmos", Operation: "replace", Entity: "claims", Body: map[string]any{"/status": "IN_PROGRESS", "/callStarted": true}},
		{Service: "cosmos", Operation: "replace", Entity: "claims", Body: map[string]any{"/status": "COMPLETED"}},
		{Service: "cosmos", Operation: "replace", Entity: "claims", Body: map[string]any{"/status": "FAILED"}},
		{Service: "downstream", Operation: "call"},
		{Service: "downstream", Operation: "call"},
		{Service: "servicebus", Operation: "send", Entity: message.TaskEvents},
		{Service: "servicebus", Operation: "send", Entity: message.Tasks},
		{Service: "servicebus", Operation: "complete"},
		{Service: "servicebus", Operation: "dead-letter"},
	},
	"orchestrator": {
		{Service: "cosmos", Operation: "create", Entity: "executions"},
		{Service: "cosmos", Operation: "batch", Entity: "executions"},
		{Service: "cosmos", Operation: "patch", Entity: "executions"},
		{Service: "cosmos", Operation: "delete", Entity: "executions"},
		{Service: "cosmos", Operation: "replace", Entity: "claims"},
		{Service: "cosmos", Operation: "create", Entity: "claims"},
		{Service: "servicebus", Operation: "send", Entity: message.Tasks},
		{Service: "servicebus", Operation: "complete"},
	},
}

// roleOf returns the role in a process's name, such as "worker" for "worker-1".
func roleOf(process string) string {
	role, _, _ := strings.Cut(process, "-")
	return role
}

// crashPoint chooses an operation at which a process dies, either before or after that operation is applied.
func (c *choice) crashPoint(target string, late bool) *control.Rule {
	places := crashPoints[roleOf(target)]
	r := control.Rule{Match: places[c.IntN(len(places))], Do: "hold", Times: 1}
	if late && r.Match.Service != "servicebus" {
		r.Late = true
	} else if c.IntN(2) == 0 {
		r.When = "after"
	}
	return &r
}

// choice is the seeded random source with which a feature adds tasks and faults to a plan.
type choice struct {
	*rand.Rand
	plan    *plan
	feature string // the name of the feature that is adding to the plan
	theme   theme
}

func (c *choice) time(least, most time.Duration) time.Duration {
	return least + time.Duration(c.Int64N(int64(most-least)+1))
}
