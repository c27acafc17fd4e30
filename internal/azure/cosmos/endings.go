package cosmos

import (
	"context"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/paging"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

const (
	queryEndings = "SELECT c.taskType, c.status, c.origin.consumer, c._ts, (c.holderWrite.w = c.w OR c.waiting.reason = '" + claim.WaitExpired + "' OR c.waiting.ageSeconds > 0) AS older" +
		" FROM c WHERE c._ts >= @from AND c._ts < @to"

	maxEndingUnits = 500
	// endingReserve is the part of maxEndingUnits that no page is planned to spend. It pays for the two reads that precede
	// the queries, and for a last page that costs more than expected.
	endingReserve = 50

	// A period with more items than maxPeriodItems is split, and one with fewer than fewPeriodItems is followed by a longer one.
	maxPeriodItems, fewPeriodItems = 1000, 400
	minEndingPage, maxEndingPage   = 25, 500
)

// Endings returns the consumer's completed and failed tasks of the period that ends now. If they cost more than
// maxEndingUnits, it returns those of a shorter period.
//
// The gateway rejects COUNT, GROUP BY and ORDER BY across partitions. So Endings steps back through periods of _ts, reads
// a few fields of each claim, and keeps only the periods that it has read to their end.
func (f Finder) Endings(ctx context.Context, consumer string, period time.Duration) (found claim.Endings, _ error) {
	container, err := f.d.readContainer(ctx, f.d.options.Containers.resolve(containerClaims))
	if err != nil {
		return found, err
	}
	s := endingSearch{f: f, consumer: consumer, units: maxEndingUnits - endingReserve, pageSize: minEndingPage}
	// With a condition that no index serves, Cosmos DB would load any number of claims to fill one page. So read applies those.
	if indexes(container, pathStatus) {
		s.where.in("c.status", string(claim.StatusCompleted), string(claim.StatusFailed))
	}
	if indexes(container, pathConsumer) {
		s.where.in("c.origin.consumer", consumer)
	}
	if s.where.text != "" && indexes(container, pathWaiting) {
		s.where.text += " AND " + noMarker
	}
	now, err := f.now(ctx)
	if err != nil {
		return found, err
	}
	now = now.UTC().Truncate(time.Second) // the current second can still get more writes
	found.From, found.To = now, now
	for floor, length := now.Add(-period), time.Minute; found.From.After(floor) && s.units > 0; {
		from := message.Latest(found.From.Add(-length), floor)
		tasks, items, whole, err := s.read(ctx, from, found.From)
		switch {
		case err != nil:
			return claim.Endings{}, err
		case !whole:
			length = max((length / 4).Truncate(time.Second), time.Second)
			continue
		case items < fewPeriodItems:
			length *= 2
		}
		found.From, found.Tasks = from, append(found.Tasks, tasks...)
	}
	return found, nil
}

// endingSearch is the state of one call of Finder.Endings.
type endingSearch struct {
	f        Finder
	consumer string
	where    conditions
	units    float64 // the request units that are left
	pageSize int
}

// read returns the endings of one period, and how many items its query has returned. It stops early, with whole unset,
// once no request units are left, or the period should be split.
func (s *endingSearch) read(ctx context.Context, from, to time.Time) (tasks []claim.Ending, items int, whole bool, _ error) {
	options := &azcosmos.QueryOptions{QueryParameters: append([]azcosmos.QueryParameter{
		{Name: "@from", Value: from.Unix()}, {Name: "@to", Value: to.Unix()},
	}, s.where.parameters...)}
	for !whole && s.units > 0 && (items < maxPeriodItems || to.Sub(from) == time.Second) {
		rows, err := s.page(ctx, options)
		if err != nil {
			return nil, 0, false, err
		}
		for _, r := range rows {
			if r.Consumer == s.consumer && !r.Older && (r.Status == claim.StatusCompleted || r.Status == claim.StatusFailed) {
				tasks = append(tasks, claim.Ending{Type: r.TaskType, Failed: r.Status == claim.StatusFailed, At: time.Unix(r.Written, 0)})
			}
		}
		items, whole = items+len(rows), options.ContinuationToken == nil
	}
	return tasks, items, whole, nil
}

// endingRow is a result of queryEndings.
type endingRow struct {
	TaskType string       `json:"taskType"`
	Status   claim.Status `json:"status"`
	Consumer string       `json:"consumer"`
	Written  int64        `json:"_ts"`
	Older    bool         `json:"older"` // the task had ended before this write
}

// page reads one page, and advances the continuation token. The price of a page is known only afterwards, and grows with
// the size of its claims. So page sizes the next one to cost about endingReserve/2 at most, at this one's price per claim.
func (s *endingSearch) page(ctx context.Context, options *azcosmos.QueryOptions) (rows []endingRow, err error) {
	query := queryEndings
	if s.where.text != "" {
		query += " AND " + s.where.text
	}
	options.PageSizeHint = int32(s.pageSize)
	o := &operation{name: "count finished tasks"}
	err = s.f.d.onItems(ctx, o, containerClaims, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		page, err := paging.Query(items, query, azcosmos.NewPartitionKey(), options).NextPage(ctx)
		if err != nil {
			return err
		}
		options.ContinuationToken = page.ContinuationToken
		return appendRows(&rows, page.Items)
	})
	charge := max(o.charge, 1)
	if s.units -= charge; len(rows) > 0 {
		s.pageSize = min(max(int(float64(len(rows))*endingReserve/2/charge), minEndingPage), maxEndingPage)
	}
	return rows, err
}
