package api

import (
	"context"
	"time"

	"oneeffect/internal/execution"
)

const backfillTimeout = 1500 * time.Millisecond

// backfill extends an index that is being loaded backwards, until it can fill a list page.
// A burst can leave too many changes to read from the feed. The gateway cannot sort
// across partitions, so it bisects on the creation time. After an error or the timeout,
// the index is still complete from its floor on. It reports whether it added executions.
func (srv *Server) backfill(ctx context.Context, x *index) (added bool) {
	ctx, cancel := context.WithTimeout(ctx, backfillTimeout)
	defer cancel()
	oldest := time.Now().Add(-srv.FollowWindow)
	crowded := false // a period with too many executions has been found
	for step := max(time.Since(x.floor), 30*time.Second); len(x.entries) < maxListPage && x.floor.After(oldest); {
		step = max(min(step, x.floor.Sub(oldest)).Truncate(time.Second), time.Second)
		since, limit := x.floor.Add(-step), followPage
		if step == time.Second {
			limit = maxIndexed - len(x.entries) // the floor cannot divide a second
		}
		found, err := srv.createdBetween(ctx, since, x.floor, limit)
		switch {
		case err != nil, len(found) > limit && step == time.Second:
			return added
		case len(found) > limit:
			crowded = true
		default:
			x.floor, added = since, added || len(found) > 0
			x.apply(found)
		}
		if crowded {
			step = (step + time.Second) / 2
		} else {
			step *= 2
		}
	}
	return added
}

// createdBetween queries the executions of a period, and stops once it has more than limit.
func (srv *Server) createdBetween(ctx context.Context, since, below time.Time, limit int) (found []execution.Summary, err error) {
	for after := ""; ; {
		var page []execution.Summary
		if page, after, err = srv.Views.Older(ctx, below, execution.Filter{Since: since}, after, limit+1-len(found)); err != nil {
			return nil, err
		}
		if found = append(found, page...); after == "" || len(found) > limit {
			return found, nil
		}
	}
}
