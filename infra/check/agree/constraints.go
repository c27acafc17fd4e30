package agree

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// set is one setting's name and value, in the JSON form that internal/wiring/constraints decodes.
type set struct {
	Name  string
	Value any
}

type group map[string]any

// constraints checks each deployment target's settings against internal/wiring/constraints. Every constraint must be
// satisfied, and none may be left unchecked.
func (w *world) constraints() error {
	for _, t := range w.targets {
		settings, err := w.constraintSettings(t)
		if err != nil {
			return err
		}
		verdict, err := w.code.CheckConstraints(settings)
		if err != nil {
			return err
		}
		for _, violation := range verdict.Violations {
			w.problem(t.file, "%s", violation)
		}
		for _, unchecked := range verdict.Unchecked {
			w.problem(t.file, "cannot be checked: %s", unchecked)
		}
	}
	return nil
}

func (w *world) constraintSettings(t *target) (group, error) {
	entities, file, err := w.entitiesOf(t)
	if err != nil {
		return nil, err
	}
	of := func(name string) group { return entitySettings(file, name, entities[name]) }
	duration := func(p *process, flag string) set {
		_, name := w.setting(p, flag)
		return set{p.target.file + ": " + name + " of " + p.name, w.lasting(p, flag)}
	}
	count := func(p *process, flag string) set {
		value, name := w.setting(p, flag)
		n, err := strconv.Atoi(value)
		if err != nil {
			w.problem(t.file, "%s of %s: %v", name, p.name, err)
		}
		return set{t.file + ": " + name, n}
	}
	worker, orchestrator, projector := t.processes["worker"], t.processes["orchestrator"], t.processes["projector"]
	common := func(p *process) group {
		return group{
			"StoreTimeout": duration(p, "store-timeout"), "SettleTimeout": duration(p, "settle-timeout"),
			"LockRenewal": set{"the lock renewal interval", w.lasting(p, "lock") / 3},
			"Grace":       duration(p, "grace"), "PreStop": set{t.file + ": preStop of " + p.name, p.preStop},
			"Termination":   set{t.file + ": the termination grace period of " + p.name, p.termination},
			"ContainerApps": set{"Container Apps", t.file == appsFile},
		}
	}
	return group{
		"Tasks": with(of(w.listened("worker")), group{
			"MaxMessage": set{"the maximum message size", 256 << 10}, // the limit of the Standard tier and of the emulators
		}),
		"Events":       of(w.listened("orchestrator")),
		"Reservations": of(w.listened("projector")),
		"Official":     set{"the official emulator", t.file == composeFile},
		"Worker": with(common(worker), group{
			"MaxAttempts": count(worker, "max-attempts"), "Cooldown": set{t.file + ": the cooldown of worker", worker.cooldown()},
		}),
		"Orchestrator": with(common(orchestrator), group{
			"SendTimeout": duration(orchestrator, "send-timeout"), "RelayAge": duration(orchestrator, "relay-age"), "RelayPeriod": duration(orchestrator, "relay-period"),
			"MaxMessage": count(orchestrator, "max-message"), "ReconcileAge": duration(orchestrator, "reconcile-age"),
			"ReconcilePeriod": duration(orchestrator, "reconcile-period"), "FirstRedispatch": duration(orchestrator, "reconcile-age"),
			"UnknownReplayAge": duration(orchestrator, "replay-settle"),
			// Completion events must survive a Cosmos DB outage of this length without being dead-lettered. This
			// applies only if no reconciler runs, because the reconciler finishes executions without their events
			// (constraints/H21).
			"Outage": set{"the tolerated outage", 45 * time.Minute},
		}),
		"Projector": with(common(projector), group{
			"KeepReceipts": duration(projector, "keep-receipts"), "ReplayAge": duration(projector, "reservation-replay-age"), "WebhookRetry": duration(projector, "webhook-retry"),
		}),
		"Timing": w.timing(worker, entities[w.listened("worker")]),
		"Store":  w.storeSettings(t),
	}, nil
}

// cooldown returns the shortest time that an autoscaler waits before it scales the service in.
func (p *process) cooldown() time.Duration {
	if len(p.cooldowns) == 0 {
		return 24 * time.Hour // stands for "never", because this deployment has no autoscaler
	}
	return slices.Min(p.cooldowns)
}

func entitySettings(file, name string, e entity) group {
	g := group{
		"MaxDelivery": set{file + ": maxDeliveryCount of " + name, number(e["maxDeliveryCount"])},
		"DeadLetter":  set{file + ": deadLetteringOnMessageExpiration of " + name, e["deadLetteringOnMessageExpiration"] == "true"},
	}
	for field, key := range map[string]string{"Lock": "lockDuration", "TTL": "defaultMessageTimeToLive", "DuplicateWindow": "duplicateDetectionHistoryTimeWindow"} {
		if d, err := iso(e[key]); err == nil {
			g[field] = set{file + ": " + key + " of " + name, d}
		}
	}
	return g
}

// with merges two groups of settings. It drops zero durations, which mean that the service derives the value.
func with(a, b group) group {
	maps.Copy(a, b)
	maps.DeleteFunc(a, func(_ string, value any) bool {
		s, _ := value.(set)
		return s.Value == time.Duration(0)
	})
	return a
}

// timing returns the worker's durations as the fields of constraints.Timing.
func (w *world) timing(worker *process, queue entity) group {
	lock, _ := iso(queue["lockDuration"]) // world.processes reports an invalid duration
	g := group{"lock": lock}
	for _, flag := range []string{
		"lease", "renewal", "owner-margin", "challenger-margin", "busy-wait", "store-timeout", "publish-timeout", "settle-timeout", "key-margin", "keep", "grace",
	} {
		g[strings.ReplaceAll(flag, "-", "")] = w.lasting(worker, flag)
	}
	return g
}

func (w *world) storeSettings(t *target) group {
	ttl := map[string]int{}
	for _, c := range w.code.Facts.Containers {
		ttl[c.ID] = c.TTL
	}
	multiple, session := false, true
	if t.real {
		for _, d := range OfType(w.resources, "databaseAccounts") {
			multiple = text(d.Body, "properties", "enableMultipleWriteLocations") == "true"
			level := text(d.Body, "properties", "consistencyPolicy", "defaultConsistencyLevel")
			session = level == "Session" || level == "BoundedStaleness" || level == "Strong"
		}
	}
	return group{
		"Skew":           set{"the clock skew within Cosmos DB", 4 * time.Second},
		"KeepExecutions": set{storeFile + ": defaultTtl of executions", time.Duration(ttl["executions"]) * time.Second},
		"ClaimTTL":       set{storeFile + ": defaultTtl of claims", ttl["claims"] == -1},
		"InventoryTTL":   set{storeFile + ": defaultTtl of inventory", ttl["inventory"] == -1},
		"WebhookTTL":     set{storeFile + ": defaultTtl of webhooks", ttl["webhooks"] == -1},
		"MultipleWrites": set{storeFile + ": enableMultipleWriteLocations", multiple},
		"Session":        set{storeFile + ": defaultConsistencyLevel", session},
	}
}
