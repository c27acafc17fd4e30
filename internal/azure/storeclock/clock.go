// Package storeclock runs queries that compare with the time of Cosmos DB. It passes that time as
// a parameter, because not every implementation of Cosmos DB has GetCurrentTimestampStatic().
package storeclock

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/paging"
)

// Clock estimates the time of a Cosmos DB account from the Date headers of its responses. The zero Clock starts with
// the local time. It is safe for concurrent use.
type Clock struct {
	offset atomic.Int64 // nanoseconds by which Cosmos DB is ahead
}

// Now estimates the time of Cosmos DB from the responses to Query.
func (c *Clock) Now() time.Time { return time.Now().Add(time.Duration(c.offset.Load())) }

// SecondsAgo and TextAgo are values for query parameters. Query replaces each with the time that long before @now.
// The subtraction is not left to the query, because Cosmos DB is documented to use an index for a comparison with a
// parameter, but not for one with "@now minus a duration".
type (
	SecondsAgo time.Duration // in Unix seconds, like _ts
	TextAgo    time.Duration // in UTC and RFC 3339, which compares correctly to within a second
)

// Query reads one page across partitions. It sets the query parameter @now to the estimated Unix time of Cosmos
// DB, in seconds, and uses the same value for all pages. It requests the first page again if the response shows
// that the estimate was wrong. cursor is empty for the first page, and next is empty after the last.
func (c *Clock) Query(ctx context.Context, items *azcosmos.ContainerClient, query string, o azcosmos.QueryOptions, cursor string) (page azcosmos.QueryItemsResponse, next string, err error) {
	parameters := o.QueryParameters
	for repeated := false; ; repeated = true {
		sent := c.Now()
		now := sent.Unix()
		if at, token, continued := strings.Cut(cursor, " "); continued {
			if now, err = strconv.ParseInt(at, 10, 64); err != nil {
				return page, "", err
			}
			o.ContinuationToken = &token
		}
		o.QueryParameters = parametersAt(now, parameters)
		start := time.Now()
		if page, err = paging.Query(items, query, azcosmos.NewPartitionKey(), &o).NextPage(ctx); err != nil {
			return page, "", err
		}
		if c.correct(page.RawResponse.Header, sent, sent.Add(time.Since(start))) && cursor == "" && !repeated {
			continue
		}
		if page.ContinuationToken != nil && *page.ContinuationToken != "" {
			next = strconv.FormatInt(now, 10) + " " + *page.ContinuationToken
		}
		return page, next, nil
	}
}

func parametersAt(now int64, parameters []azcosmos.QueryParameter) []azcosmos.QueryParameter {
	all := append(slices.Clone(parameters), azcosmos.QueryParameter{Name: "@now", Value: now})
	for i, p := range all {
		switch ago := p.Value.(type) {
		case SecondsAgo:
			all[i].Value = float64(now) - time.Duration(ago).Seconds()
		case TextAgo:
			all[i].Value = time.Unix(now, 0).Add(-time.Duration(ago)).UTC().Format(time.RFC3339)
		}
	}
	return all
}

// correct sets the clock to a response's Date header, unless that date falls within the time of the request. The
// arguments "sent" and "received" are the request's start and end, by this clock. correct reports whether the clock was
// wrong by over a second.
func (c *Clock) correct(header http.Header, sent, received time.Time) (wrong bool) {
	date, err := http.ParseTime(header.Get("Date"))
	if err != nil || sent.Unix() <= date.Unix() && date.Unix() <= received.Unix() {
		return false
	}
	c.offset.Store(int64(time.Until(date)))
	return date.Sub(received).Abs() > time.Second
}
