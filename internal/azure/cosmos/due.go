package cosmos

import (
	"context"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/storeclock"
	"oneeffect/internal/core/execution"
)

// queryDue selects the executions that the reconciler must check. With the indexes that Setup creates, Cosmos DB
// loads no execution whose idleUntil or runAt is still ahead. Without those indexes the result is the same, but
// Cosmos DB loads every RUNNING execution whose last write was at or before @newest.
const queryDue = "SELECT c.id, c._ts FROM c WHERE c.kind = @kind AND c.status = @status AND c._ts <= @newest" +
	" AND (NOT IS_DEFINED(c.idleUntil) OR c.idleUntil <= @now)" +
	" AND (NOT IS_DEFINED(c.runAt) OR c.runAt <= @latestRunAt)"

// Due lists the RUNNING executions that the reconciler must check.
func (s *ExecutionStore) Due(ctx context.Context, age time.Duration, only execution.NewlyDue, after execution.Cursor) ([]string, execution.Cursor, error) {
	query, parameters := queryDue, []azcosmos.QueryParameter{
		{Name: "@kind", Value: execution.KindExecution}, {Name: "@status", Value: string(execution.Running)},
		{Name: "@newest", Value: storeclock.SecondsAgo(age)}, {Name: "@latestRunAt", Value: storeclock.TextAgo(age)},
	}
	switch only.By {
	case execution.DueByAge:
		query += " AND c._ts >= @oldest"
		parameters = append(parameters, azcosmos.QueryParameter{Name: "@oldest", Value: storeclock.SecondsAgo(age + only.Within)})
	case execution.DueByWait:
		query += " AND c.idleUntil >= @oldest"
		parameters = append(parameters, azcosmos.QueryParameter{Name: "@oldest", Value: storeclock.SecondsAgo(only.Within)})
	case execution.DueByRunAt:
		query += " AND c.runAt >= @earliestRunAt"
		parameters = append(parameters, azcosmos.QueryParameter{Name: "@earliestRunAt", Value: storeclock.TextAgo(age + only.Within)})
	}
	return s.listIDs(ctx, "list RUNNING executions", query, after, age, parameters)
}
