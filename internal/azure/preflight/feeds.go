package preflight

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/paging"
	"oneeffect/internal/message"
)

// replication is how long a probe waits for replicas to catch up before a cross-partition query, because such a
// query has no session token.
const replication = 2 * time.Second

// rows returns the first few rows of a query.
func (p *partition) rows(ctx context.Context, text string, key azcosmos.PartitionKey, o azcosmos.QueryOptions) (rows [][]byte, _ error) {
	for pages := paging.Query(p.items, text, key, &o); pages.More() && len(rows) < 3; {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		rows = append(rows, page.Items...)
	}
	return rows, nil
}

func query(ctx context.Context, p *partition) (string, bool, error) {
	// The queries below select these items by id. That property is always indexed, so a large container is not scanned.
	ids := []string{"a" + p.nonce, "b" + p.nonce}
	var now time.Time
	for _, id := range ids {
		response, err := p.create(ctx, id, 1)
		if err != nil {
			return "", false, err
		}
		// An error needs no handling here: the time is then zero, so the queries find nothing and the probe fails.
		now, _ = http.ParseTime(response.RawResponse.Header.Get("Date"))
	}
	if err := message.Pause(ctx, replication); err != nil {
		return "", false, err
	}
	olderThan := func(key azcosmos.PartitionKey, age time.Duration) (int, error) {
		const text = "SELECT c.id, c._ts FROM c WHERE (c.id = @a OR c.id = @b) AND c._ts <= @now - @age"
		rows, err := p.rows(ctx, text, key, azcosmos.QueryOptions{PageSizeHint: 1, QueryParameters: []azcosmos.QueryParameter{
			{Name: "@a", Value: ids[0]}, {Name: "@b", Value: ids[1]}, {Name: "@now", Value: now.Unix()}, {Name: "@age", Value: age.Seconds()},
		}})
		return len(rows), err
	}
	within, err := olderThan(p.key, -clockSkew)
	if err != nil {
		return "", false, err
	}
	across, acrossErr := olderThan(azcosmos.NewPartitionKey(), -clockSkew)
	old, oldErr := olderThan(azcosmos.NewPartitionKey(), time.Hour)
	return fmt.Sprintf("%d items in the partition, %d across partitions, %d older than an hour", within, across, old),
		within == 2 && across == 2 && old == 0, errors.Join(acrossErr, oldErr)
}

// feedHeaders is an SDK pipeline policy that sets a request's position in the change feed through HTTP headers, as the
// orchestrator does. It takes the headers from the request's context, under the key feedHeaders{}.
type feedHeaders struct{}

func (feedHeaders) Do(r *policy.Request) (*http.Response, error) {
	if position, ok := r.Raw().Context().Value(feedHeaders{}).(http.Header); ok && strings.HasSuffix(r.Raw().URL.Path, "/docs") {
		maps.Copy(r.Raw().Header, position)
	}
	return r.Next()
}

func changeFeed(ctx context.Context, p *partition) (string, bool, error) {
	if _, err := p.create(ctx, "item", 1); err != nil {
		return "", false, err
	}
	created, _, readErr := p.read(ctx, "item", nil)
	ranges, rangesErr := p.items.ReadFeedRanges(ctx, nil)
	if err := errors.Join(readErr, rangesErr); err != nil {
		return "", false, err
	}
	positions := map[azcosmos.FeedRange]http.Header{}
	for _, r := range ranges {
		positions[r] = http.Header{"If-Modified-Since": {time.Unix(created.Stamp-1, 0).UTC().Format(http.TimeFormat)}}
	}
	first, err := p.changes(ctx, positions)
	if err == nil {
		_, err = p.replace(ctx, "item", 2, "")
	}
	if err != nil {
		return "", false, err
	}
	second, err := p.changes(ctx, positions)
	return fmt.Sprintf("values %v, then %v", first, second), slices.Equal(first, []int{1}) && slices.Equal(second, []int{2}), err
}

// changes reads the change feed from the given positions until it finds items of this probe, for up to ten seconds.
func (p *partition) changes(ctx context.Context, positions map[azcosmos.FeedRange]http.Header) (values []int, err error) {
	for deadline := time.Now().Add(10 * time.Second); err == nil && len(values) == 0 && time.Now().Before(deadline); {
		for r, position := range positions {
			page, err := p.items.ReadChangeFeed(context.WithValue(ctx, feedHeaders{}, position), &azcosmos.ChangeFeedOptions{MaxItemCount: 1000, FeedRange: &r})
			if code, _ := status(azcosmos.ItemResponse{}, err); unsupported(code) {
				return nil, fmt.Errorf("%w: the change feed returned %d, so execution lists poll with a query", errFallback, code)
			}
			if err != nil {
				return nil, err
			}
			if page.ETag != "" {
				positions[r] = http.Header{"If-None-Match": {string(page.ETag)}}
			}
			for _, text := range page.Items {
				var changed item
				if json.Unmarshal(text, &changed) == nil && changed.SKU == p.sku {
					values = append(values, changed.Value)
				}
			}
		}
		err = message.Pause(ctx, 200*time.Millisecond)
	}
	return values, err
}
