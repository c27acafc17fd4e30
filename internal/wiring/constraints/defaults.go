package constraints

import "time"

// Defaults returns the default flag values, the values in the deployment templates, and two
// handlers as handlers.yaml declares them.
func Defaults() Settings {
	return Settings{
		Tasks:           defaultEntity("tasks"),
		Events:          defaultEntity("task-events"),
		Reservations:    defaultEntity("reservations"),
		Official:        Constant("the official emulator", false),
		Worker:          defaultWorker(),
		Handlers:        defaultHandlers(),
		Orchestrator:    defaultOrchestrator(),
		Projector:       defaultProjector(),
		Store:           defaultStore(),
		TaskLife:        Constant("the task lifetime", 21*day),
		ExecutionID:     Constant("the execution ID length", 96),
		MessageIDSuffix: Constant("the MessageID suffix length", 32),
	}
}

func defaultEntity(name string) Entity {
	return Entity{
		Lock:            Is(name+" LockDuration", 5*time.Minute),
		MaxDelivery:     Is(name+" MaxDeliveryCount", 10),
		TTL:             Is(name+" DefaultMessageTimeToLive", 14*day),
		DeadLetter:      Is(name+" DeadLetteringOnMessageExpiration", true),
		DuplicateWindow: Is(name+" DuplicateDetectionHistoryTimeWindow", 5*time.Minute),
		MaxMessage:      Is(name+" MaxMessageSizeInKilobytes", 256<<10),
	}
}

func defaultProcess(name string) Process {
	return Process{
		StoreTimeout:  Is(name+" -store-timeout", 10*time.Second),
		SettleTimeout: Is(name+" -settle-timeout", 10*time.Second),
		LockRenewal:   Is(name+" lock renewal", 100*time.Second),
		Grace:         Is(name+" -grace", 90*time.Second),
		PreStop:       Is(name+" preStop", time.Duration(0)),
		Termination:   Is(name+" terminationGracePeriodSeconds", 120*time.Second),
		ContainerApps: Constant(name+" Container Apps", true),
	}
}

func defaultWorker() Worker {
	return Worker{
		Process:          defaultProcess("worker"),
		Lease:            Is("-lease", 5*time.Minute),
		Renewal:          Is("-renewal", 100*time.Second),
		OwnerMargin:      Is("-owner-margin", 10*time.Second),
		ChallengerMargin: Is("-challenger-margin", 5*time.Second),
		BusyWait:         Is("-busy-wait", 20*time.Second),
		Buffered:         Constant("the wait for a free handler", time.Duration(0)),
		PublishTimeout:   Is("-publish-timeout", 30*time.Second),
		KeyMargin:        Is("-key-margin", 15*time.Minute),
		Keep:             Is("-keep", 30*day),
		MaxAttempts:      Is("-max-attempts", 8),
		Cooldown:         Is("KEDA cooldownPeriod", 600*time.Second),
	}
}

func defaultHandlers() []Handler {
	return []Handler{
		{
			Type: "an idempotent task", Keyed: true,
			Call: Is("an idempotent task's request.timeout", 20*time.Second), Calls: Constant("an idempotent task's steps", 1),
			KeyWindow: Is("an idempotent task's idempotency.window", day), Attempts: Is("an idempotent task's retry.attempts", 50),
			BackoffMax: Is("an idempotent task's retry.backoff", 5*time.Minute), Result: Constant("an idempotent call's result", 64<<10),
		},
		{
			Type: "a non-idempotent task",
			Call: Is("a non-idempotent task's request.timeout", 20*time.Second), Calls: Constant("a non-idempotent task's steps", 1),
			Attempts: Constant("a non-idempotent task's tries", 1), BackoffMax: Constant("a non-idempotent task's backoff", time.Duration(0)),
			Result: Constant("a non-idempotent call's result", 64<<10),
		},
	}
}

func defaultOrchestrator() Orchestrator {
	return Orchestrator{
		Process:          defaultProcess("orchestrator"),
		SendTimeout:      Is("-send-timeout", 20*time.Second),
		RelayAge:         Is("-relay-age", 30*time.Second),
		RelayPeriod:      Is("-relay-period", 30*time.Second),
		MaxMessage:       Is("-max-message", 240<<10),
		Reconciler:       Constant("the reconciler", true),
		ReconcileAge:     Is("-reconcile-age", 15*time.Minute),
		ReconcilePeriod:  Is("-reconcile-period", 5*time.Minute),
		ReconcileBudget:  Constant("the reconciler round timeout", time.Minute),
		FirstRedispatch:  Is("the first resend age (-reconcile-age)", 15*time.Minute),
		ReplayAge:        Constant("the maximum replay age", 21*day),
		UnknownReplayAge: Is("-replay-settle", 21*time.Minute),
		Outage:           Constant("the tolerated outage", 45*time.Minute),
	}
}

func defaultProjector() Projector {
	return Projector{
		Process:      defaultProcess("projector"),
		KeepReceipts: Is("-keep-receipts", 60*day),
		ReplayAge:    Is("-reservation-replay-age", 21*day),
		WebhookRetry: Is("-webhook-retry", 3*day),
	}
}

func defaultStore() Store {
	return Store{
		Skew:           Constant("Cosmos DB clock skew", 4*time.Second),
		KeepExecutions: Is("executions defaultTtl", 90*day),
		ClaimTTL:       Is("claims defaultTtl", true),
		InventoryTTL:   Is("inventory defaultTtl", true),
		WebhookTTL:     Is("webhooks defaultTtl", true),
		MultipleWrites: Is("enableMultipleWriteLocations", false),
		Session:        Is("defaultConsistencyLevel", true),
	}
}
