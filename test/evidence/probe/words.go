package probe

import "oneeffect/test/evidence"

// Indexes into evidence.Sources.
const (
	eventDriven = iota
	idempotentConsumer
	retry
)

type claim struct {
	source int
	claim  string
}

// said holds the fixed texts of a case's record: statements from Microsoft's documentation, inferences and residual
// risks.
type said struct {
	facts           []claim
	inference, risk []string
}

// words returns the fixed explanatory texts for the evidence record of case c. Their conclusions are true only if
// the case has its expected result; otherwise findings.record replaces them.
func words(c evidence.Case) said {
	switch c.Name {
	case evidence.CrashWindow:
		return windowWords(c)
	case evidence.Baseline:
		return said{
			facts:     []claim{{idempotentConsumer, "A consumer needs a stable identifier for each message and a durable record of processed messages."}},
			inference: []string{"Receipt and effect became visible together, under the event's own key."},
			risk: []string{
				"One successful delivery does not show what happens when a delivery is repeated or interrupted.",
				"Other systems that read this stock level must make their own actions idempotent.",
			},
		}
	case evidence.Redelivery:
		return said{
			facts: []claim{
				{eventDriven, "The channel may deliver an event more than once."},
				{idempotentConsumer, "The record of processed messages suppresses duplicates."},
			},
			inference: []string{"The duplicate was recognised by its event key. Keyed by delivery id, it would have counted as a second event."},
			risk: []string{
				"Receipts expire. A later duplicate changes nothing, but is reported as stale because of its version.",
				"If a producer gives one event two keys, it is treated as two events.",
			},
		}
	case evidence.StaleLower:
		return said{
			facts:     []claim{{eventDriven, "The application must handle out-of-order delivery."}},
			inference: []string{"The key was new, so deduplication did not apply. Only the version rule stopped the older event from changing newer state."},
			risk: []string{
				"A reservation is a delta. If it is rejected as stale, the stock stays too high by its quantity until a stock count corrects it.",
				"The rule requires a SKU's versions to be assigned by one producer, or by producers that coordinate.",
			},
		}
	case evidence.NoRisk:
		return said{
			inference: []string{"A passing run is not evidence unless it states what remains unproven."},
			risk:      []string{"A stated residual risk may be wrong or incomplete. A person must review it."},
		}
	}
	return webhookWords(c)
}

func windowWords(c evidence.Case) said {
	if c.Case == evidence.BrokenVariant {
		return said{
			facts: []claim{
				{retry, "Retrying a non-idempotent operation may repeat its effect."},
				{idempotentConsumer, "Under duplicate delivery a consumer needs a durable record of what it has processed."},
			},
			inference: []string{
				"Checking for a receipt is not enough. A crash between the effect and its receipt leaves no receipt, so the unavoidable redelivery applies the effect again.",
			},
			risk: []string{
				"This case records the failure itself: a consumer that writes its effect first repeats it after every crash in that window, however rare.",
				"The process was killed at one chosen point. This does not show how often a process crashes there.",
			},
		}
	}
	return said{
		facts:     []claim{{idempotentConsumer, "Under duplicate delivery a consumer needs a durable record of what it has processed."}},
		inference: []string{"With receipt and effect in one batch, both survive the same kill, and the redelivery is a duplicate. There is no crash window between them."},
		risk: []string{
			"The atomic boundary is one partition of one container. Effects outside it, such as an API call or a write to another database, are not covered.",
			"The process was killed after the batch was acknowledged. Reading back a batch whose response was lost is tested by the crash matrix, not by this case.",
		},
	}
}

func webhookWords(c evidence.Case) said {
	switch c.Case {
	case evidence.FirstAttempt:
		return said{
			facts:     []claim{{idempotentConsumer, "The identifier must stay the same in every repetition of the unit of work."}},
			inference: []string{"The receipt key consists of the source, the resource and the request id. The delivery id changes with each attempt and is only recorded."},
			risk:      []string{"The sender must reuse the request id when it retries. A retry with a new id is treated as a new request."},
		}
	case evidence.RetriedAttempt:
		return said{
			facts:     []claim{{retry, "Retries are safe only if the receiver is idempotent."}},
			inference: []string{"The sender assigns one request id to all attempts, so the retry was recognised despite its different delivery id."},
			risk:      []string{"The response to a retry reports the request's outcome. It is not an exact copy of the first response."},
		}
	}
	return said{
		facts:     []claim{{eventDriven, "The application must handle out-of-order delivery."}},
		inference: []string{"The two rules are independent: the request id was new, so nothing was suppressed; the version was lower, so nothing was changed."},
		risk: []string{
			"The sender assigns the resource's versions. If two senders do not coordinate, one's changes can be rejected as stale.",
			"The webhook carries full state, not a delta, so the rejection loses nothing: the newer state remains.",
		},
	}
}
