package cli

import (
	"fmt"

	"oneeffect/internal/azure/servicebus"
)

// partitionedPeek is the warning for a partitioned queue or topic. Service Bus serves a peek from one partition,
// and does not document that further peeks reach the other partitions.
const partitionedPeek = "a list of its dead letters may be incomplete, and a bulk action may skip some: " +
	"repeat an action until the dead-letter count in Azure stops falling"

// warnIfPartitioned warns if a dead letter's sequence number reveals a partitioned entity.
// Reading the setting itself would require management rights.
func (a *app) warnIfPartitioned(entity string, sequence int64) {
	if sequence > servicebus.LastSequence {
		fmt.Fprintf(a.Stderr, "warning: %s is partitioned, so %s\n", entity, partitionedPeek)
	}
}
