package cosmos

import (
	"context"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/claim"
)

// queryOtherVersion selects the running and failed claims of the task type @key whose handler's version is not
// @version, or that wait for another handler. Cosmos DB loads every running or failed claim.
const queryOtherVersion = queryWritten + " AND (c.status = @status OR c.status = '" + string(claim.StatusFailed) + "') AND c.taskType = @key" +
	" AND (NOT IS_DEFINED(c.handler) OR c.handler != @version OR c.waiting.reason = '" + claim.WaitHandlerChanged + "')"

// NeedingPrevious returns the ids of the tasks of a type that may need another handler than the current version.
// consumer is empty for the orchestrator's tasks. complete is false if the search has reached its limit.
func (f Finder) NeedingPrevious(ctx context.Context, consumer, taskType, current string) (ids []string, complete bool, err error) {
	query := queryOtherVersion + " AND c.origin.consumer = @consumer"
	if consumer == "" {
		query = queryOtherVersion + " AND NOT IS_DEFINED(c.origin)"
	}
	s := claimSearch{"search for tasks of a previous handler", query, consumer, taskType, claim.StatusInProgress, []time.Duration{-forever, forever}, maxLateClaims}
	found, err := f.search(ctx, s, azcosmos.QueryParameter{Name: "@version", Value: current})
	for i := range found.Claims {
		if c := &found.Claims[i].Claim; c.NeedsPrevious(current) {
			ids = append(ids, c.ID)
		}
	}
	return ids, found.Unsearched.IsZero(), err
}
