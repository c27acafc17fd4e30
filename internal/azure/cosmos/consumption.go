package cosmos

import (
	"context"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

// RecordConsumption records which claim consumes a signal. After a change of -type-from, several claims can have the
// same task.TaskID, and only one of them may consume it (claim/C31). The first call for a signal stores the record, and
// every call returns that record. The record is retained for longer than a workflow can sleep, because a sleeping
// workflow may have the same signal in its claim.
func (s *ClaimStore) RecordConsumption(ctx context.Context, task claim.BusinessKeyEntry, signal journal.Signal) (claim.Consumption, error) {
	item := &listItem[claim.Consumption]{d: s.d, id: "~signal:" + task.TaskID + ":" + signal.ID}
	stored, err := item.modify(ctx, func(list *storedList[claim.Consumption]) (changed bool) {
		if len(list.entries) > 0 {
			return false
		}
		list.entries = []claim.Consumption{{ClaimID: task.ClaimID, Shared: signal.Shared, At: list.at}}
		list.retention = claim.EarlyRetention
		return true
	})
	if err != nil {
		return claim.Consumption{}, err
	}
	return stored.entries[0], nil
}
