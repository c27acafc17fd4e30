package catalog

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Limits of a list.
const (
	MaxListPage = 200
	maxAfter    = 8 << 10

	// A Cosmos DB query may return an empty page although more results follow. Catalog.older reads at most this many
	// such pages in a row.
	maxEmptyPages = 64
)

// continuation is the decoded Search.After. It is a position in the in-memory index or, for older
// executions, in a Cosmos DB query.
type continuation struct {
	Older   position  `json:"o,omitzero"`
	Below   time.Time `json:"b,omitzero"`
	Query   string    `json:"q,omitzero"`
	Filters string    `json:"f"` // a digest of the filters for which this continuation token was issued
}

// newest returns a page of the in-memory index. After the index's last page, the link to the next page queries Cosmos
// DB for older executions. A search by text or key gets no link to that query. It finds an older execution only by its
// complete idempotency key.
func (cat *Catalog) newest(ctx context.Context, f execution.Filter, find Search, older position, limit int) (tasks.ExecutionPage, error) {
	var page []execution.Summary
	var floor, asOf time.Time
	// Even a search by idempotency key waits for the in-memory index. An execution's id is derived from its key and
	// its API caller, and the index supplies the callers to try.
	behind := cat.readers.await(ctx, followAfterList)
	if find.Key == "" {
		if page, floor, asOf = cat.index.page(f, find.Text, older, limit); behind != nil || asOf.IsZero() {
			return tasks.ExecutionPage{}, cmp.Or[error](behind, errIndexLoading)
		}
	}
	key := cmp.Or(find.Key, find.Text)
	if key != "" {
		found, err := cat.withKey(ctx, key, find.Callers)
		if err != nil {
			return tasks.ExecutionPage{}, err
		}
		var merged index
		merged.apply(append(page, found...))
		page, _, _ = merged.page(f, "", older, limit)
	}
	next := continuation{Below: floor, Filters: digestOf(f, find)}
	if len(page) == limit {
		last := page[limit-1]
		next = continuation{Older: position{last.CreatedAt, last.ExecutionID}, Filters: next.Filters}
	} else if !older.CreatedAt.IsZero() && older.CreatedAt.Before(floor) {
		// The previous page's last execution has since left the in-memory index, so query Cosmos DB from its
		// creation time.
		next.Below = nextSecond(older.CreatedAt)
	}
	result := tasks.ExecutionPage{Executions: rowsOf(page), Order: tasks.NewestFirst, AsOf: asOf}
	if err := cat.index.warning(cat.FollowPeriod); err != nil && find.Key == "" {
		result.Warning = err.Error()
	}
	if key == "" || len(page) == limit {
		result.Next = next.String()
	} else {
		result.SearchedFrom = floor
	}
	return result, nil
}

// older returns a page of executions from a Cosmos DB query instead of the in-memory index. It skips empty
// pages.
func (cat *Catalog) older(ctx context.Context, f execution.Filter, c continuation, limit int) (tasks.ExecutionPage, error) {
	var page []execution.Summary
	for range maxEmptyPages {
		var err error
		token := c.Query
		page, c.Query, err = cat.Views.Older(ctx, c.Below, f, token, limit)
		if errors.Is(err, message.ErrRefused) && token != "" {
			return tasks.ExecutionPage{}, tasks.Invalid.New("the continuation has expired: start again without after")
		}
		if err != nil {
			return tasks.ExecutionPage{}, err
		}
		if len(page) > 0 || c.Query == "" {
			break
		}
	}
	result := tasks.ExecutionPage{Executions: rowsOf(page), Order: tasks.NoOrder}
	if c.Query != "" {
		result.Next = c.String()
	}
	return result, nil
}

// Search selects executions for a list.
type Search struct {
	Statuses []tasks.Status
	Types    []string
	Text     string   // a substring to find in recent executions, or a complete idempotency key
	Key      string   // the exact key with which an execution was submitted
	Callers  []string // API callers that may have submitted the key, in addition to those that the catalog knows
	After    string   // the previous page's Next, or ""
	Limit    int
	Details  bool
}

// List returns a page of the executions that match. Its Next is a continuation token.
func (cat *Catalog) List(ctx context.Context, s Search) (page tasks.ExecutionPage, _ error) {
	filter := execution.Filter{Statuses: s.Statuses, Types: s.Types}
	after, err := continuationOf(filter, s)
	switch {
	case err != nil:
	case after.Below.IsZero():
		page, err = cat.newest(ctx, filter, s, after.Older, s.Limit)
	default:
		page, err = cat.older(ctx, filter, after, s.Limit)
	}
	if err == nil && s.Details {
		err = cat.addDetails(ctx, page.Executions)
	}
	return page, err
}

// digestOf identifies a filter, regardless of the order of its values.
func digestOf(f execution.Filter, find Search) string {
	statuses, types := slices.Sorted(slices.Values(f.Statuses)), slices.Sorted(slices.Values(f.Types))
	digest := sha256.Sum256(fmt.Appendf(nil, "%q%q%q", slices.Compact(statuses), slices.Compact(types), find.Text+find.Key))
	return base64.RawURLEncoding.EncodeToString(digest[:6])
}

func (c continuation) String() string {
	text, _ := json.Marshal(c) // cannot fail: every field can be encoded
	return base64.RawURLEncoding.EncodeToString(text)
}

func continuationOf(f execution.Filter, find Search) (continuation, error) {
	if find.After == "" {
		return continuation{}, nil
	}
	var c continuation
	plain, err := base64.RawURLEncoding.DecodeString(find.After)
	if err == nil {
		err = json.Unmarshal(plain, &c, json.RejectUnknownMembers(true))
	}
	if err != nil || len(find.After) > maxAfter || c.Older.CreatedAt.IsZero() == c.Below.IsZero() || c.Below.IsZero() && c.Query != "" {
		return c, tasks.Invalid.New("after is not a valid continuation token: follow the previous page's next link unchanged")
	}
	if c.Filters != digestOf(f, find) {
		return c, tasks.Invalid.New("after was issued for different filters: follow the previous page's next link unchanged")
	}
	return c, nil
}
