package queues

import (
	"context"
	"errors"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// ClaimPages reads all claims that match a filter, at any cost.
type ClaimPages interface {
	// ClaimsAfter returns a page of claims. after is empty for the first page, and next is empty after the last.
	ClaimsAfter(ctx context.Context, f claim.Filter, after string) (page []claim.Stored, next string, err error)
}

// EachTask is EachClaim for the source's tasks.
func (o *Source) EachTask(ctx context.Context, f tasks.Filter, visit func(tasks.Task) error) error {
	return EachClaim(ctx, o.Records, o.ConsumerName(), f, func(s claim.Stored) error { return visit(tasks.OfClaim(s, o.now())) })
}

// EachClaim visits each of the consumer's claims that match once, in no order, until visit returns an error. It runs one
// query, and holds one page of it. A claim that starts or stops matching meanwhile may or may not be visited.
func EachClaim(ctx context.Context, store ClaimPages, consumer string, f tasks.Filter, visit func(claim.Stored) error) error {
	for after, more := "", true; more; more = after != "" {
		var page []claim.Stored
		var next string
		err := outlastThrottling(ctx, func() (err error) {
			page, next, err = store.ClaimsAfter(ctx, filterOf(f, consumer), after)
			return err
		})
		for i := 0; err == nil && i < len(page); i++ {
			if filterOf(f, consumer).MatchesWait(&page[i].Claim) { // the query selects more
				err = visit(page[i])
			}
		}
		if after = next; err != nil {
			return err
		}
	}
	return nil
}

// bulkPatience is how long one request of a long command is repeated.
const bulkPatience = 3 * time.Minute

var bulkBackoff = backoff.Policy{Min: 200 * time.Millisecond, Max: 5 * time.Second, Early: 0.5}

// outlastThrottling repeats an idempotent request while Cosmos DB throttles it or does not respond.
func outlastThrottling(ctx context.Context, request func() error) error {
	for start, retries := time.Now(), 0; ; retries++ {
		err := request()
		busy := errors.Is(err, message.ErrTransient) || errors.Is(err, message.ErrUnknown)
		if !busy || errors.Is(err, message.ErrUpgradeRequired) || time.Since(start) > bulkPatience {
			return err
		}
		if err := message.Pause(ctx, bulkBackoff.Delay(retries)); err != nil {
			return err
		}
	}
}
