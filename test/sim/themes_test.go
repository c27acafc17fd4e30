package sim

import "slices"

// theme is the set from which a history's faults are chosen. Most histories use all faults. Some
// concentrate on one area, because two faults would otherwise rarely occur in the same place.
type theme struct {
	kinds  []kind
	others []string // faults that are not rules
	claims bool     // Cosmos DB faults apply only to writes of claims
}

var (
	anything = theme{kinds: faultKinds, others: otherKinds}

	// Faults around calls: in the claim writes before and after, the call, and the worker.
	calling = theme{
		claims: true,
		kinds: slices.Concat(
			slices.DeleteFunc(slices.Clone(faultKinds), func(k kind) bool {
				return k.rule.Match.Service != "cosmos" || !slices.Contains(k.ops, "replace")
			}),
			slices.DeleteFunc(slices.Clone(faultKinds), func(k kind) bool { return k.rule.Match.Service != "downstream" }),
		),
		others: []string{kills, killsAt, killsAt, killsLate, pauses, pauses, jumpsAtCall, jumpsAtCall, cancelsAcquired, deadLettersLeased},
	}

	// Faults around messages: in sending, lock renewal and settlement.
	sending = theme{
		kinds: slices.DeleteFunc(slices.Clone(faultKinds), func(k kind) bool {
			ofMessages := len(k.ops) > 0 || k.rule.Match.Operation == "send" || k.rule.Match.Operation == "renew-lock" // kinds with ops are settlements
			return k.rule.Match.Service != "servicebus" || !ofMessages
		}),
		others: []string{killsAt, killsAt, killsLate, pauses, terminates, purges, deadLettersTask, deadLettersEvent, changes, disables, deadLettersLeased},
	}

	themes = []theme{anything, anything, anything, calling, sending}
)
