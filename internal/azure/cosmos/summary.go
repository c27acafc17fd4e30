package cosmos

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/azure/paging"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
)

// summary holds the fields of an execution that a list needs.
type summary struct {
	Kind        string            `json:"kind"`
	ExecutionID string            `json:"executionId"`
	Type        string            `json:"type"`
	Status      execution.Status  `json:"status"`
	Run         int               `json:"run"`
	CreatedAt   time.Time         `json:"createdAt"`
	EndedAt     time.Time         `json:"endedAt"`
	RunAt       time.Time         `json:"runAt"`
	Failure     execution.Failure `json:"failure"`
	IdleUntil   int64             `json:"idleUntil"`
	ETag        execution.ETag    `json:"_etag"`
	Key         string            `json:"key"`
	History     []struct {
		By string `json:"by"`
	} `json:"history"`
}

// summaries decodes executions and skips other kinds of document.
func summaries(documents [][]byte) ([]execution.Summary, error) {
	list := make([]execution.Summary, 0, len(documents))
	for _, document := range documents {
		var s summary
		if err := unmarshal(document, &s); err != nil {
			return nil, err
		}
		if s.Kind != execution.KindExecution {
			continue
		}
		caller := ""
		if len(s.History) > 0 {
			caller = s.History[0].By
		}
		var idleUntil time.Time
		if s.IdleUntil > 0 {
			idleUntil = time.Unix(s.IdleUntil, 0)
		}
		list = append(list, execution.Summary{Caller: caller, IdleUntil: idleUntil, Summary: wire.Summary{
			Key: s.Key, ExecutionID: s.ExecutionID, Type: s.Type, Status: s.Status, Run: s.Run,
			CreatedAt: s.CreatedAt, RunAt: s.RunAt, EndedAt: s.EndedAt, Reason: s.Failure.Reason, ETag: s.ETag,
		}})
	}
	return list, nil
}

// Older lists the executions that were created before the given time, rounded down to a second.
//
// The query compares times as text, and stored times have a varying number of fractional digits. So Older omits the
// fraction and the time zone: "12:00:05" sorts before both "12:00:05Z" and "12:00:05.3Z".
func (s *ExecutionStore) Older(ctx context.Context, below time.Time, f execution.Filter, after string, limit int) (page []execution.Summary, next string, err error) {
	const second = "2006-01-02T15:04:05"
	parameters := []azcosmos.QueryParameter{
		{Name: "@kind", Value: execution.KindExecution},
		{Name: "@below", Value: below.UTC().Format(second)},
	}
	where := "c.kind = @kind AND c.createdAt < @below"
	if !f.Since.IsZero() {
		parameters = append(parameters, azcosmos.QueryParameter{Name: "@since", Value: f.Since.UTC().Format(second)})
		where += " AND c.createdAt >= @since"
	}
	if !f.DueBy.IsZero() {
		parameters = append(parameters, azcosmos.QueryParameter{Name: "@due", Value: f.DueBy.Unix()}, azcosmos.QueryParameter{Name: "@dueText", Value: f.DueBy.UTC().Format(second)})
		where += " AND (NOT IS_DEFINED(c.idleUntil) OR c.idleUntil <= @due) AND (NOT IS_DEFINED(c.runAt) OR c.runAt < @dueText)"
	}
	parameter := func(value string) string {
		name := fmt.Sprintf("@p%d", len(parameters))
		parameters = append(parameters, azcosmos.QueryParameter{Name: name, Value: value})
		return name
	}
	for _, t := range f.ExceptTypes {
		where += " AND c.type != " + parameter(t)
	}
	oneOf := func(field string, values []string) {
		var alternatives []string
		for _, v := range values {
			alternatives = append(alternatives, field+" = "+parameter(v))
		}
		if len(alternatives) > 0 {
			where += " AND (" + strings.Join(alternatives, " OR ") + ")"
		}
	}
	statuses := make([]string, len(f.Statuses))
	for i, status := range f.Statuses {
		statuses[i] = string(status)
	}
	oneOf("c.status", statuses)
	oneOf("c.type", f.Types)
	return s.querySummaries(ctx, &operation{name: "list older executions"}, where, parameters, after, limit)
}

// querySummaries reads one page of the executions that match a WHERE clause.
func (s *ExecutionStore) querySummaries(ctx context.Context, o *operation, where string, parameters []azcosmos.QueryParameter, after string, limit int) (page []execution.Summary, next string, err error) {
	err = s.d.onItems(ctx, o, containerExecutions, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		response, err := paging.Query(
			items,
			"SELECT c.kind, c.executionId, c.type, c.status, c.run, c.createdAt, c.runAt, c.endedAt, c.failure, c.idleUntil, c._etag, c.key, [c.history[0]] AS history FROM c WHERE "+where,
			azcosmos.NewPartitionKey(),
			&azcosmos.QueryOptions{PageSizeHint: int32(limit), ContinuationToken: nullable.Of(after), QueryParameters: parameters, SessionToken: latestToken(ctx)},
		).NextPage(ctx)
		if err != nil {
			return err
		}
		next = nullable.Value(response.ContinuationToken)
		page, err = summaries(response.Items)
		return err
	})
	return page, next, err
}

// Outbox lists the outbox entries of one execution, such as the entry for a task that is not sent yet, or for a
// child execution that has not started.
func (s *ExecutionStore) Outbox(ctx context.Context, id string) ([]execution.Entry, error) {
	return readKind[execution.Entry](ctx, s.newRead(id), "read the outbox of", execution.KindOutbox)
}

// readKind reads all documents of one kind in an execution's partition.
func readKind[T any](ctx context.Context, r *executionRead, name, kind string) ([]T, error) {
	var all []T
	err := r.do(ctx, operation{name: name}, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		return inSession(ctx, items, r.key(), r.id, func(token *string) error {
			all = nil
			pages := paging.Query(items, "SELECT * FROM c WHERE c.kind = @kind", r.key(), &azcosmos.QueryOptions{
				PageSizeHint: pageSize, SessionToken: token,
				QueryParameters: []azcosmos.QueryParameter{{Name: "@kind", Value: kind}},
			})
			for n := 0; pages.More() && n < maxPages; n++ {
				page, err := pages.NextPage(ctx)
				if err != nil {
					return err
				}
				err = appendRows(&all, page.Items)
				if err != nil {
					return err
				}
			}
			return nil
		})
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}
