package cosmos

import (
	"context"

	"oneeffect/internal/claim"
	"oneeffect/internal/journal"
)

// RecordConsumption records that a task consumes a signal, unless a task with the same TaskID has recorded that
// already. It returns the stored record (claim/C31). The record outlasts the longest sleep of another task that has
// the signal too.
func (s *ClaimStore) RecordConsumption(ctx context.Context, task claim.KeyEntry, signal journal.Signal) (claim.Consumption, error) {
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
