package client

import (
	"context"
	"fmt"
	"iter"
	"net/url"
	"strings"

	"oneeffect/internal/core/wire"
)

// Filter selects dead letters. An empty field matches every dead letter, so the zero value selects all. To set a field
// from a variable, use a method such as WithType instead of assigning it. These methods make a bulk action fail if the
// value is empty, so that it cannot match every dead letter by accident.
type Filter = wire.Filter

// BulkRequest acts on up to 1,000 dead letters. Reason is required unless DryRun is set.
type BulkRequest = wire.BulkRequest

// BulkResponse reports the results of a bulk action. If Next is set, send Next as a new request to continue.
type BulkResponse = wire.BulkResponse

// BulkResult is the outcome for one dead letter.
type BulkResult = wire.BulkResult

// DeadLetter is a dead-lettered task message with its replay verdict. Its ID selects it in Filter.IDs.
type DeadLetter = wire.DeadLetter

// DeadLetterPage is one page of the dead-letter queue.
type DeadLetterPage = wire.DeadLetterPage

// ListDeadLetters returns up to limit dead letters, at most 100, starting at a sequence number.
func (c *Client) ListDeadLetters(ctx context.Context, from int64, limit int) (DeadLetterPage, error) {
	return call[DeadLetterPage](ctx, c, request{Path: fmt.Sprintf("/v1/dead-letters?from=%d&limit=%d", from, limit), Retry: true})
}

// AllDeadLetters iterates over the dead letters, starting at a sequence number. It reads one page at a
// time, and stops after it has yielded an error.
func (c *Client) AllDeadLetters(ctx context.Context, from int64) iter.Seq2[DeadLetter, error] {
	return c.deadLetters(ctx, fmt.Sprintf("from=%d&limit=100", from))
}

// DeadLettersWithKey is like [Client.AllDeadLetters], but yields only the dead letters with the given
// idempotency key or execution id.
func (c *Client) DeadLettersWithKey(ctx context.Context, key string, from int64) iter.Seq2[DeadLetter, error] {
	return c.deadLetters(ctx, fmt.Sprintf("from=%d&key=%s&limit=100", from, url.QueryEscape(key)))
}

// deadLetters iterates over all pages of dead letters. first is the query for the first page.
func (c *Client) deadLetters(ctx context.Context, first string) iter.Seq2[DeadLetter, error] {
	return func(yield func(DeadLetter, error) bool) {
		for query := first; query != ""; { // do not stop at an empty page: with a filter, more pages may follow
			page, err := call[DeadLetterPage](ctx, c, request{Path: "/v1/dead-letters?" + query, Retry: true})
			_, query, _ = strings.Cut(page.Next, "?")
			if err != nil {
				yield(DeadLetter{}, err)
				return
			}
			for _, d := range page.DeadLetters {
				if !yield(d, nil) {
					return
				}
			}
		}
	}
}

// ReplayDeadLetters replays the matching dead letters whose verdict is safe. It also replays those with
// the verdict "handler changed" if the filter sets IDs, Sequences, Verdict or Reason.
func (c *Client) ReplayDeadLetters(ctx context.Context, r BulkRequest) (BulkResponse, error) {
	return c.bulk(ctx, "replay", r)
}

// DiscardDeadLetters permanently removes the matching dead letters. It skips those with the verdict
// "outcome unknown", "handler changed" or "horizon expired", unless the filter sets IDs, Sequences,
// Verdict or Reason. It also skips a dead letter whose verdict is "safe" but whose call may have
// succeeded, unless the filter sets IDs, Sequences or Reason.
func (c *Client) DiscardDeadLetters(ctx context.Context, r BulkRequest) (BulkResponse, error) {
	return c.bulk(ctx, "discard", r)
}

func (c *Client) bulk(ctx context.Context, verb string, r BulkRequest) (BulkResponse, error) {
	if err := wire.CheckFilter(r.Filter); err != nil {
		return BulkResponse{}, err
	}
	return call[BulkResponse](ctx, c, request{Path: "/v1/dead-letters/" + verb, Body: r, Retry: r.DryRun})
}
