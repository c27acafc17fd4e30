package outgoing

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"go.opentelemetry.io/otel/metric"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/relay"
	"oneeffect/internal/message"
)

// IndexedPath is the only path that the container's indexing policy must include for the outbox's queries.
const IndexedPath = "/" + Field + "/createdAt/?"

// The relay's queries of the outbox. They avoid ORDER BY, MIN and DISTINCT, which the Cosmos DB gateway does not
// support across partitions.
const (
	stored = "c." + Field
	due    = stored + ".createdAt > 0 AND (c._ts + " + stored + ".wait <= @now OR c._ts + " + stored + ".orderedWait <= @now)"

	storedCommit = stored + ".position.commit"

	queryOlder    = "SELECT VALUE " + stored + ".createdAt FROM c WHERE " + stored + ".createdAt > 0 AND " + stored + ".createdAt < @value"
	queryEntities = "SELECT VALUE " + stored + ".entity FROM c WHERE " + due + " AND IS_STRING(" + stored + ".entity) AND NOT ARRAY_CONTAINS(@value, " + stored + ".entity)"
	queryEntries  = "SELECT * FROM c WHERE " + due + " AND " + stored + ".entity = @value"
)

const (
	pageSize        = 100
	laneConcurrency = 64
	maxLanes        = 16
	maxAgeQueries   = 16
	lateAfter       = time.Minute // the age of the oldest entry that causes a warning, and the least time between warnings
)

// retryRejected is how long a message waits after Service Bus has rejected it. It has no jitter, so that entries which
// were rejected together become due together, and the same queries find them all.
var retryRejected = backoff.Policy{Min: 30 * time.Second, Max: 5 * time.Minute}

// Run relays the container's entries until ctx is cancelled, and then calls Close.
func (d *Dispatcher) Run(ctx context.Context) {
	defer d.Close()
	var loggedAt time.Time
	relay.Run(ctx, source{d, &visited{}}, relay.Config{
		Poll:        backoff.Policy{Min: time.Second, Max: d.RelayPeriod, Early: 0.2},
		Reservation: d.RelayAge, ReserveFrom: 1, Concurrency: laneConcurrency, MaxLanes: maxLanes, Log: d.Log,
		ReportAge: func(ctx context.Context, oldest time.Duration) {
			d.age.Record(ctx, oldest.Seconds(), metric.WithAttributes(d.container))
			if oldest >= lateAfter && time.Since(loggedAt) >= lateAfter {
				loggedAt = time.Now()
				d.Log.LogAttrs(ctx, slog.LevelWarn, "outbox has unsent messages, or cannot be read", slog.Duration("oldest_age", oldest.Round(time.Second)))
			}
		},
	})
}

// OldestAge returns the age of the oldest unsent outbox entry, or 0 if there is none. It repeatedly queries for
// entries that are older than the oldest so far. That reads a few pages instead of the whole backlog.
func (d *Dispatcher) OldestAge(ctx context.Context) (time.Duration, error) {
	var age time.Duration
	oldest := float64(math.MaxInt64)
	for range maxAgeQueries {
		older, err := firstRows[float64](ctx, d, queryOlder, oldest)
		if err != nil {
			return 0, err
		}
		if len(older) == 0 {
			break
		}
		oldest = slices.Min(older)
		// Keep the age positive even if the writer's clock is ahead, because 0 means that there is no entry.
		age = max(time.Since(time.UnixMilli(int64(oldest))), time.Millisecond)
	}
	return age, nil
}

// source presents the outbox to package relay. Each queue or topic is a lane, which is relayed independently.
type source struct {
	*Dispatcher
	visited *visited
}

func (s source) Survey(ctx context.Context) (survey relay.Survey[string], err error) {
	s.visited.reset()
	if survey.Oldest, err = s.OldestAge(ctx); survey.Oldest == 0 {
		return survey, err
	}
	known := s.senders.pausedEntities()
	for len(survey.Lanes) < maxEntities {
		more, err := firstRows[string](ctx, s.Dispatcher, queryEntities, known)
		if err != nil || len(more) == 0 {
			return survey, err
		}
		slices.Sort(more)
		more = slices.Compact(more)
		known, survey.Lanes = append(known, more...), append(survey.Lanes, more...)
	}
	return survey, nil
}

// Page returns a page of the outbox entries that are due to be sent to a queue or topic. It returns none if that
// entity cannot be reached, so that no Cosmos DB writes are spent on reserving entries during an outage.
func (s source) Page(ctx context.Context, entity, cursor string) (entries []Entry, next string, err error) {
	if !s.senders.reachable(ctx, entity) {
		return nil, "", nil
	}
	documents, next, err := s.query(ctx, queryEntries, entity, cursor)
	for _, document := range documents {
		var e Entry
		if err := json.Unmarshal(document, &e); err != nil {
			s.Log.LogAttrs(ctx, slog.LevelError, "outbox entry is damaged; correct or delete it", slog.String("entry", e.ID), slog.String("entity", entity))
			continue
		}
		entries = append(entries, e)
	}
	return entries, next, err
}

// Reserve reports whether this relay should send e. An entry that is sent on its own is postponed in Cosmos DB, so that
// other relays skip it.
//
// For entries that must be sent in order (a stream), Reserve writes nothing. It returns true only for the first entry
// that it sees of each stream. Send then finds and reserves the start of that stream.
func (s source) Reserve(ctx context.Context, e Entry) bool {
	switch {
	case s.senders.paused(e.Entity):
		return false
	case e.Position.Stream != "":
		return s.visited.add(e)
	}
	return s.reserve(ctx, e)
}

// reserve postpones an outbox entry so that other relays skip it, and reports whether the caller should send it.
// The result is false if another relay has reserved the entry. It is also false if Cosmos DB throttles, because
// the delete after the send would fail too. After any other error it is true, which risks only a duplicate.
func (s source) reserve(ctx context.Context, e Entry) bool {
	var p azcosmos.PatchOperations
	if e.Rejections > 0 {
		// Service Bus has rejected this message before, and probably will again. Store the longer wait now, which saves
		// a second write after that rejection.
		p = s.postponement(e)
	} else {
		p.AppendSet(e.waitPath(), seconds(s.RelayAge))
	}
	if e.Position.Stream != "" {
		p.AppendSet("/"+Field+"/reserved", true)
	}
	status := Status(s.patch(ctx, e, p, &azcosmos.ItemOptions{IfMatchEtag: &e.ETag}))
	return ctx.Err() == nil && !slices.Contains([]int{http.StatusPreconditionFailed, http.StatusNotFound, http.StatusTooManyRequests, statusRetryWith}, status)
}

// statusRetryWith is the response to a write that collided with another on the same item.
const statusRetryWith = 449

func (s source) Send(ctx context.Context, e Entry) (time.Duration, error) {
	if e.Position.Stream != "" {
		return 0, s.relayStream(ctx, e)
	}
	return 0, s.sendAndDelete(ctx, []Entry{e})
}

func (s source) sendAndDelete(ctx context.Context, stream []Entry) error {
	sent, err := s.sendInOrder(ctx, stream)
	if err := s.finish(context.WithoutCancel(ctx), sent, 0); err != nil {
		return fmt.Errorf("delete entry %s: %w", sent[0].ID, err)
	}
	switch {
	case errors.Is(err, errRejected):
		return relay.ErrPostponed
	case err != nil:
		return fmt.Errorf("send to %q: %w", stream[0].Entity, err)
	}
	return nil
}

// postpone logs that Service Bus has rejected a message. After the first rejection, it also updates the message's
// outbox entry: it stores the cause, and lengthens the wait before the next send.
func (d *Dispatcher) postpone(ctx context.Context, e Entry, cause error) {
	if e.Rejections == 0 { // after an earlier rejection, Reserve has already stored the longer wait
		p := d.postponement(e)
		p.AppendSet("/"+Field+"/error", message.Line(cause.Error()))
		_ = d.patch(ctx, e, p, nil) // if this fails, the next attempt only comes sooner
	}
	d.Log.LogAttrs(ctx, slog.LevelError, "message rejected; it stays in the outbox", slog.String("entity", e.Entity),
		slog.String("message_id", e.Message.ID), slog.String("entry", e.ID), slog.Bool("blocks_session", e.Position.Stream != ""),
		slog.Duration("retry_in", d.waitAfterRejection(e)), slog.Any("err", cause))
}

func (d *Dispatcher) postponement(e Entry) (p azcosmos.PatchOperations) {
	p.AppendSet(e.waitPath(), seconds(d.waitAfterRejection(e)))
	p.AppendSet("/"+Field+"/rejections", e.Rejections+1)
	return p
}

func (d *Dispatcher) waitAfterRejection(e Entry) time.Duration {
	return max(retryRejected.Delay(e.Rejections), d.RelayAge)
}

func (d *Dispatcher) patch(ctx context.Context, e Entry, p azcosmos.PatchOperations, o *azcosmos.ItemOptions) error {
	return d.onItems(inPartition(ctx, e.PartitionKey), func(ctx context.Context, items *azcosmos.ContainerClient) error {
		_, err := items.PatchItem(ctx, azcosmos.NewPartitionKeyString(e.PartitionKey), e.ID, p, o)
		return err
	})
}

// query reads one page, which may be empty even if more follow.
func (d *Dispatcher) query(ctx context.Context, query string, value any, cursor string) (documents [][]byte, next string, err error) {
	o := azcosmos.QueryOptions{PageSizeHint: pageSize, EnableScanInQuery: true, QueryParameters: []azcosmos.QueryParameter{{Name: "@value", Value: value}}}
	err = d.onItems(ctx, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		page, after, err := d.clock.Query(ctx, items, query, o, cursor)
		documents, next = page.Items, after
		return err
	})
	return documents, next, err
}

// firstRows runs a Cosmos DB query, and returns the rows of its first non-empty page, if there is one.
func firstRows[Row any](ctx context.Context, d *Dispatcher, query string, value any) ([]Row, error) {
	for cursor := ""; ; {
		documents, next, err := d.query(ctx, query, value, cursor)
		if err != nil {
			return nil, err
		}
		rows := make([]Row, len(documents))
		for i, document := range documents {
			if err := json.Unmarshal(document, &rows[i]); err != nil {
				return nil, err
			}
		}
		if cursor = next; len(rows) > 0 || cursor == "" {
			return rows, nil
		}
	}
}
