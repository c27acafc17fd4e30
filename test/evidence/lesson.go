package evidence

// Case is one test case of a probe: what it sends and the result that it expects. The probes take their
// fixtures from Cases, and Verify checks a run's records against the same table (evidence/V6).
type Case struct {
	Probe    int
	Name     string // the probe's name
	Case     string
	Sense    Sense
	Expected Class

	EventKey   string
	Entity     string
	Version    int64
	Deliveries []string // message IDs or webhook delivery IDs, in order
	Delta      int64    // the event's change to the stock
	Before     int64    // stock before the first attempt
	After      int64    // stock after the last attempt
}

// The test data that the demo's experiments (package probe) use.
const (
	SKU          = "sku-42"
	Reservation  = "R-1001"
	EventKey     = "inventory:" + SKU + ":reservation:" + Reservation
	CountKey     = "inventory:" + SKU + ":count:9"
	Opening      = 100
	OpenedAt     = 9
	LateID       = "R-1000"
	LateKey      = "inventory:" + SKU + ":reservation:" + LateID
	Source4401   = "lesson"
	Resource     = "customer-7"
	RequestID    = "req-4401"
	LaterRequest = "req-4402"
)

// The names of the probes.
const (
	Baseline    = "baseline_first_delivery"
	Redelivery  = "duplicate_redelivery_new_transport_id"
	CrashWindow = "non_atomic_crash_window"
	StaleLower  = "stale_lower_version"
	NoRisk      = "missing_residual_risk"
	Webhook     = "webhook_retry_transfer"
)

// The values of Case.Case. A probe with a single case uses TheCase.
const (
	TheCase         = "the only case"
	BrokenVariant   = "effect first, then killed"
	AtomicRepair    = "the same kill, receipt and effect in one batch"
	FirstAttempt    = "first attempt"
	RetriedAttempt  = "retry under another transport id"
	LowerUnderNewID = "lower version under a new request id"
)

// Cases returns the cases of the six probes, in the order in which they run.
func Cases() []Case {
	const (
		webhookEntity = Source4401 + ":" + Resource
		requestKey    = "webhook:" + webhookEntity + ":" + RequestID
		laterKey      = "webhook:" + webhookEntity + ":" + LaterRequest
	)
	return []Case{
		{1, Baseline, TheCase, Positive, Applied, EventKey, SKU, 10, []string{"delivery-A"}, -3, Opening, 97},
		{2, Redelivery, TheCase, Negative, Duplicate, EventKey, SKU, 10, []string{"delivery-B"}, -3, 97, 97},
		{3, CrashWindow, BrokenVariant, Negative, NonAtomic, EventKey, SKU, 10, []string{"delivery-A", "delivery-A"}, -3, Opening, 94},
		{3, CrashWindow, AtomicRepair, Positive, Duplicate, EventKey, SKU, 10, []string{"delivery-A", "delivery-A"}, -3, Opening, 97},
		{4, StaleLower, TheCase, Negative, Stale, LateKey, SKU, 9, []string{"delivery-C"}, -5, 97, 97},
		{5, NoRisk, TheCase, Negative, Incomplete, EventKey, SKU, 10, []string{"delivery-A"}, -3, 0, 0},
		{6, Webhook, FirstAttempt, ChangedContext, Applied, requestKey, webhookEntity, 7, []string{"attempt-1"}, 0, 0, 0},
		{6, Webhook, RetriedAttempt, ChangedContext, Duplicate, requestKey, webhookEntity, 7, []string{"attempt-2"}, 0, 0, 0},
		{6, Webhook, LowerUnderNewID, ChangedContext, Stale, laterKey, webhookEntity, 6, []string{"attempt-3"}, 0, 0, 0},
	}
}

// Sources returns the Microsoft documentation pages that the records cite.
func Sources() []Source {
	const checked, reviewBy = Date("2026-09-16"), Date("2026-12-31")
	return []Source{
		{
			Title: "Event-driven architecture style", Locator: "https://learn.microsoft.com/azure/architecture/guide/architecture-styles/event-driven",
			Supports:     "Producers, channel and consumers are decoupled, so the application must handle delivery, ordering and eventual consistency.",
			DoesNotProve: "That any channel delivers once, or in order, or that this projection would notice if it did not.",
			Checked:      checked, ReviewBy: reviewBy,
		},
		{
			Title: "Idempotent Consumer pattern", Locator: "https://learn.microsoft.com/azure/architecture/patterns/idempotent-consumer",
			Supports:     "A consumer that receives duplicates needs a stable identifier and a durable record of processed messages.",
			DoesNotProve: "That this consumer uses the right identifier, or writes its record and its effect atomically. The probes test that.",
			Checked:      checked, ReviewBy: reviewBy,
		},
		{
			Title: "Retry pattern", Locator: "https://learn.microsoft.com/azure/architecture/patterns/retry",
			Supports:     "A retried operation must be idempotent, or the retry repeats its effect.",
			DoesNotProve: "That retrying makes an operation idempotent, or that retries close a crash window.",
			Checked:      checked, ReviewBy: reviewBy,
		},
	}
}

// Part is one element of the system under test, as the report page describes it.
type Part struct{ Name, What string }

// Parts returns the report's description of the system under test: its components, its rules and its remaining
// risk.
func (pageView) Parts() []Part {
	return []Part{
		{"Event producer", "the command local, acting as the reservation service; for the webhook, a sender that signs each attempt"},
		{"Event channel", "a Service Bus topic with a subscription; for the webhook, HTTP on this machine's loopback"},
		{"Event consumer", "the projector's production receiver, receipt logic and Cosmos DB adapter, running inside the command local"},
		{"Business entity", "the SKU " + SKU + "; for the webhook, the resource " + Resource},
		{"Stable receipt key", "the event's own key, " + EventKey + "; for the webhook, source, resource and " + RequestID},
		{"Version", "the entity's version, assigned by the producer"},
		{"Owned side effect", "the projection's stock, or its copy of the resource; nothing outside of its partition"},
		{"Atomic boundary", "receipt and effect are written in one transactional batch in one partition; the message is acknowledged afterwards"},
		{"Duplicate rule", "an event whose key has a receipt changes nothing, regardless of its delivery id"},
		{"Ordering rule", "an event with a new key is applied only if its version is greater than the last accepted version"},
		{"Residual risk", "stated in every record and at the end of this report"},
	}
}

// Forbidden is an incorrect conclusion that a reader might draw, with the probes that contradict it.
type Forbidden struct {
	Conclusion string
	Probes     []string
	Because    string
}

// ForbiddenConclusions returns the common misconceptions about message delivery that the evidence report lists,
// each with the probes that refute it.
func ForbiddenConclusions() []Forbidden {
	return []Forbidden{
		{"An event-driven architecture guarantees ordering or exactly-once side effects.", []string{StaleLower, CrashWindow},
			"The channel delivered version 9 after version 10, and delivered one message twice. The consumer's version rule and atomic write handled both."},
		{"If the broker suppresses duplicates, the consumer need not be idempotent.", []string{Redelivery, CrashWindow},
			"The same event arrived with a different transport id, which broker duplicate detection cannot recognise. After the kill, the broker itself correctly redelivered a message."},
		{"The id of a delivery is the right idempotency key.", []string{Redelivery, Webhook},
			"One event had two delivery ids. Keyed by delivery id, it would have counted as two events."},
		{"Deduplication handles stale and out-of-order events.", []string{StaleLower, Webhook},
			"The late event had a new key, so it was not a duplicate. Only its version showed that it was stale."},
		{"A passing run on one machine shows that production is reliable.", []string{NoRisk, CrashWindow},
			"A record that omits its residual risk is rejected even if the run passed. The faulty consumer also passes until it is killed in the crash window."},
	}
}
