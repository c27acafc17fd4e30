package constraints

import (
	"cmp"
	"time"
)

// terms holds the settings as operands for the constraints. Each operand has a symbol, its short name in a
// formula.
type terms struct {
	Settings
	lock, maxDelivery, ttl, window     expr // the task queue's settings
	eventLock, eventDelivery, eventTTL expr

	lease, renewal, ownerMargin, challengerMargin expr
	busy, buffered, publish, keyMargin, keep      expr
	attempts                                      expr
	store, settle, grace                          expr // the worker's timeouts and grace period
	taskLife                                      expr

	send, relayAge, relayPeriod                                 expr
	reconcileAge, reconcilePeriod, reconcileBudget              expr
	firstRedispatch, replayAge, unknownAge, outage              expr
	reconciler, microsoftEmulator, keepExecutions, keepReceipts expr

	takeover expr // how long a crashed worker's task waits

	handlers  []handler
	processes []process
	entities  []entity
}

func termsOf(s Settings) terms {
	w, o := s.Worker, s.Orchestrator
	t := terms{
		Settings:    s,
		lock:        setting("L", "lock of the queue", "", s.Tasks.Lock),
		maxDelivery: setting("N", "max delivery count of the queue", "", s.Tasks.MaxDelivery),
		ttl:         setting("Q", "time to live of a task message", "", s.Tasks.TTL),
		window:      setting("D", "duplicate detection window of the queue", "", s.Tasks.DuplicateWindow),

		eventLock:     setting("L_ev", "lock of the subscription to task events", "", s.Events.Lock),
		eventDelivery: setting("N_ev", "max delivery count of the events subscription", "", s.Events.MaxDelivery),
		eventTTL:      setting("T_ev", "time to live of a task event", "", s.Events.TTL),

		lease:            setting("ℓ", "lease of a claim", "", w.Lease),
		renewal:          setting("R", "lease renewal interval", "", w.Renewal),
		ownerMargin:      setting("m_o", "owner margin", "", w.OwnerMargin),
		challengerMargin: setting("m_s", "challenger margin", "", w.ChallengerMargin),
		busy:             setting("w_b", "busy wait", "", w.BusyWait),
		buffered:         setting("w_l", "wait for a free handler", "", w.Buffered),
		publish:          setting("T_p", "publish timeout", "", w.PublishTimeout),
		keyMargin:        setting("m_k", "key margin", "", w.KeyMargin),
		keep:             setting("T_c", "claim retention", "", w.Keep),
		attempts:         setting("A", "maximum interruptions of one task", "", w.MaxAttempts),
		store:            setting("T_w", "Cosmos DB operation timeout", "the worker", w.StoreTimeout),
		settle:           setting("T_s", "settle timeout", "the worker", w.SettleTimeout),
		grace:            setting("G", "grace period", "the worker", w.Grace),
		taskLife:         setting("H_msg", "task lifetime, from its creation to notAfter", "", s.TaskLife),

		send:              setting("T_send", "send timeout", "", o.SendTimeout),
		relayAge:          setting("T_relay", "relay age", "", o.RelayAge),
		relayPeriod:       setting("P_relay", "relay interval", "", o.RelayPeriod),
		reconcileAge:      setting("X", "reconcile age", "", o.ReconcileAge),
		reconcilePeriod:   setting("P", "reconciler interval", "", o.ReconcilePeriod),
		reconcileBudget:   setting("T_x", "timeout of a reconciler round", "", o.ReconcileBudget),
		firstRedispatch:   setting("X_1", "age at which a task is first resent", "", o.FirstRedispatch),
		replayAge:         setting("A_dl", "age up to which a dead letter may be replayed", "", o.ReplayAge),
		unknownAge:        setting("A_u", "delay before an unknown outcome may be replayed", "", o.UnknownReplayAge),
		outage:            setting("Y", "tolerated Cosmos DB outage", "", o.Outage),
		reconciler:        setting("the reconciler", "whether the orchestrator reads the claims of old executions", "", o.Reconciler),
		microsoftEmulator: setting("the official emulator", "whether the namespace is Microsoft's emulator", "", s.Official),
		keepExecutions:    setting("T_e", "execution retention", "", s.Store.KeepExecutions),
		keepReceipts:      setting("T_r", "receipt retention", "", s.Projector.KeepReceipts),
	}
	t.takeover = longer(t.lock, t.lease.plus(t.challengerMargin))
	t.handlers, t.processes, t.entities = handlersOf(t), processesOf(s), entitiesOf(s)
	return t
}

// handler holds one handler's settings as expressions.
type handler struct {
	idempotent, atLeastOnce      bool
	defaultTries                 bool
	call, window, tries, backoff expr
	result                       expr
	attempt                      expr // one attempt, from acquiring the claim to storing the result; T_h in formulas
	retryPeriod                  expr // the longest automatic retry period; S in formulas
}

// handlersOf returns the declared handlers' settings as expressions. If none is declared, it returns an
// idempotent and a non-idempotent handler with unknown values, so that their constraints are reported as
// unchecked.
func handlersOf(t terms) []handler {
	declared := t.Handlers
	if len(declared) == 0 {
		declared = []Handler{{Keyed: true}, {}}
	}
	all := make([]handler, len(declared))
	for i, d := range declared {
		h := handler{
			idempotent: d.Keyed,
			call:       setting("T_call", "call timeout", "the handlers", d.Call),
			window:     setting("W_k", "key window", "the handlers", d.KeyWindow),
			tries:      setting("a", "maximum tries of one task", "the handlers", d.Attempts),
			backoff:    setting("B", "longest wait between two calls", "the handlers", d.BackoffMax),
		}
		h.atLeastOnce, h.defaultTries = d.AtLeastOnce, d.DefaultAttempts
		calls := setting("k", "calls of one attempt, one for each step", "the handlers", d.Calls)
		h.result = sizeSetting("V", "stored result size", "the handlers", d.Result).times(calls)
		h.attempt = t.store.plus(h.call.plus(t.store).times(calls)).
			define("T_h", "one attempt, from acquiring the claim to storing the result", "an attempt", h.call, t.store)
		// Worst case: every attempt crashes at its end, waits for a takeover, and backs off.
		h.retryPeriod = h.attempt.plus(t.publish).plus(t.takeover).plus(t.busy).plus(h.backoff).times(t.attempts).
			define("S", "longest automatic retry period", "the longest retry period of "+cmp.Or(d.Type, "a task"), t.attempts, h.backoff)
		all[i] = h
	}
	return all
}

// process holds one service's settings as expressions.
type process struct {
	store, settle, renewal, grace, preStop, term expr
	containerApps                                expr
}

func processesOf(s Settings) []process {
	var all []process
	for _, p := range []struct {
		owner  string
		config Process
	}{{"the worker", s.Worker.Process}, {"the orchestrator", s.Orchestrator.Process}, {"the projector", s.Projector.Process}} {
		all = append(all, process{
			store:         setting("T_w", "", p.owner, p.config.StoreTimeout),
			settle:        setting("T_s", "", p.owner, p.config.SettleTimeout),
			renewal:       setting("r", "lock renewal interval", p.owner, p.config.LockRenewal),
			grace:         setting("G", "", p.owner, p.config.Grace),
			preStop:       setting("preStop", "how long a container waits before SIGTERM", p.owner, p.config.PreStop),
			term:          setting("T_term", "terminationGracePeriodSeconds: time until SIGKILL", p.owner, p.config.Termination),
			containerApps: setting("Container Apps", "whether the service runs on Azure Container Apps", p.owner, p.config.ContainerApps),
		})
	}
	return all
}

// entity holds the settings of one queue or subscription, as operands for the configuration constraints.
type entity struct {
	lock, maxDelivery, ttl expr
	deadLetter             expr
}

func entitiesOf(s Settings) []entity {
	var all []entity
	for _, e := range []struct {
		owner  string
		config Entity
	}{{"tasks", s.Tasks}, {"task-events", s.Events}, {"reservations", s.Reservations}} {
		all = append(all, entity{
			lock:        setting("L", "", e.owner, e.config.Lock),
			maxDelivery: setting("N", "", e.owner, e.config.MaxDelivery),
			ttl:         setting("Q", "", e.owner, e.config.TTL),
			deadLetter:  setting("DeadLetteringOnMessageExpiration", "expired messages are dead-lettered", e.owner, e.config.DeadLetter),
		})
	}
	return all
}

// Assumptions about the platform. They are not configurable.
const (
	maxDriftPPM = 500                    // the largest clock drift that the kernel corrects
	maxStall    = 250 * time.Millisecond // the longest process pause: a few CPU quota periods, or a garbage collection

	// Closing is the time that a process needs to close its connections and flush its telemetry.
	Closing = 5 * time.Second
	// ClockResolution is the resolution of Cosmos DB timestamps.
	ClockResolution = time.Second
)
