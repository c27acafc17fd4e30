package outgoing

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/paging"
)

// Position is the place of an entry in its stream: the entries for one entity and session, which are sent in
// order. It is zero for an entry that is sent on its own.
type Position struct {
	Stream string `json:"stream"`
	// Commit is the number of the transactional batch that stored the entry, or 0 if the outbox is not ordered. It
	// comes from a counter item in the partition. Concurrent batches may get the same number.
	Commit int64  `json:"commit"`
	Batch  string `json:"batch"`
	Index  int    `json:"index"` // the entry's index in its batch
}

func byPosition(a, b Entry) int {
	p, q := a.Position, b.Position
	return cmp.Or(cmp.Compare(p.Commit, q.Commit), cmp.Compare(p.Batch, q.Batch), cmp.Compare(p.Index, q.Index))
}

// CheckOrdered rejects a message without a SessionID, which an outbox with the Ordered option requires.
func (m Message) CheckOrdered() error {
	if m.Session == "" {
		return fmt.Errorf("message for %q: has no SessionID, and Service Bus keeps order only within a session: set SessionID, for example to the partition key, or turn Ordered off", m.Entity)
	}
	return nil
}

// stream returns the name of the group within which the message is sent in order: its queue or topic, and its session
// ID. It lowercases the entity name, because Service Bus ignores its case. An entity name contains no spaces, so a
// space is a safe separator.
func (m Message) stream() string { return strings.ToLower(m.Entity) + " " + m.Session }

func batchID(entries []Entry) string { return strings.TrimPrefix(entries[0].ID, IDPrefix) }

// OrderWithinBatch sets Position on those outbox entries of one batch that go to the same queue or topic and the
// same session, so that they are sent in order.
func OrderWithinBatch(entries []Entry) {
	sizes := map[string]int{}
	for _, e := range entries {
		sizes[e.stream()]++
	}
	for i, e := range entries {
		if e.Session != "" && sizes[e.stream()] > 1 {
			entries[i].Position = Position{Stream: batchID(entries) + ":" + e.stream(), Index: i}
		}
	}
}

// splitStreams groups outbox entries by stream (one entity and session), and keeps their order.
func splitStreams(entries []Entry) (streams [][]Entry) {
	index := map[string]int{}
	for _, e := range entries {
		if i, known := index[e.Position.Stream]; known && e.Position.Stream != "" {
			streams[i] = append(streams[i], e)
			continue
		}
		index[e.Position.Stream] = len(streams)
		streams = append(streams, []Entry{e})
	}
	return streams
}

// sendInOrder sends the outbox entries for one queue or topic and session, in order. It stops at the first failure
// (outgoing/Q1).
func (d *Dispatcher) sendInOrder(ctx context.Context, stream []Entry) (sent []Entry, err error) {
	for i, e := range stream {
		if err := d.send(ctx, e); err != nil {
			return stream[:i], err
		}
	}
	return stream, nil
}

// selection describes a query for the ordered entries of one partition.
type selection struct {
	partitionKey string
	token        string   // the Cosmos DB session token from reading the partition's commit counter
	first, last  int64    // the range of commit numbers to select
	streams      []string // nil selects all
	limit        int      // selecting more rows than this fails with errBacklog; 0 is no limit
}

var errBacklog = errors.New("too many unsent entries")

// selectEntries returns the selected entries in order. It sorts them itself, because ORDER BY
// would need another path in the container's index.
func (d *Dispatcher) selectEntries(ctx context.Context, s selection) ([]Entry, error) {
	entries, err := selectRows[Entry](ctx, d, "*", s)
	slices.SortFunc(entries, byPosition)
	return entries, err
}

// selectRows queries the given columns of the outbox entries that s selects. It returns errBacklog if there are more
// than s.limit.
func selectRows[Row any](ctx context.Context, d *Dispatcher, columns string, s selection) (rows []Row, err error) {
	query := "SELECT " + columns + " FROM c WHERE " + stored + ".createdAt > 0 AND " + storedCommit + " >= @first AND " + storedCommit + " <= @last"
	o := azcosmos.QueryOptions{PageSizeHint: pageSize, EnableScanInQuery: true, QueryParameters: []azcosmos.QueryParameter{{Name: "@first", Value: s.first}, {Name: "@last", Value: s.last}}}
	if s.streams != nil {
		query += " AND ARRAY_CONTAINS(@streams, " + stored + ".position.stream)"
		o.QueryParameters = append(o.QueryParameters, azcosmos.QueryParameter{Name: "@streams", Value: s.streams})
	}
	if s.token != "" {
		o.SessionToken = &s.token
	}
	// Only an ordered outbox has commit numbers above 0. It relies on the session token, which works only with session
	// consistency.
	if s.first > 0 {
		o.ConsistencyLevel = new(azcosmos.ConsistencyLevelSession)
	}
	for {
		var page azcosmos.QueryItemsResponse
		if err := d.onItems(ctx, func(ctx context.Context, items *azcosmos.ContainerClient) (err error) {
			page, err = paging.Query(items, query, azcosmos.NewPartitionKeyString(s.partitionKey), &o).NextPage(ctx)
			return err
		}); err != nil {
			return nil, fmt.Errorf("read the unsent entries of a partition: %w", err)
		}
		for _, document := range page.Items {
			var row Row
			if err := json.Unmarshal(document, &row); err != nil {
				return nil, fmt.Errorf("an entry is damaged, and blocks its session: correct or delete it: %w", err)
			}
			rows = append(rows, row)
		}
		switch o.ContinuationToken = page.ContinuationToken; {
		case o.ContinuationToken == nil || *o.ContinuationToken == "":
			return rows, nil
		case s.limit > 0 && len(rows) >= s.limit:
			return nil, errBacklog
		}
	}
}
