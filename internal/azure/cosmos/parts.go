package cosmos

import (
	"context"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

const (
	isDiscarded = "c.waiting.reason = '" + claim.WaitDiscarded + "'"
	isAwaiting  = "c.waiting.reason = '" + claim.WaitSignal + "'"
)

// partSearches have the query of each part. With the indexes that Table lists, Cosmos DB loads only the claims of that
// part, and for PartAbandoned the failed ones.
var partSearches = map[claim.Part]claimSearch{
	// One query covers all ages, because each retry writes the claim.
	claim.PartActive: {
		name: "search for active tasks", ages: []time.Duration{-forever, forever},
		query: queryPeriod + " AND (NOT IS_DEFINED(c.waiting.reason) OR " + isDiscarded + " OR c.waiting.reason IN ('" + claim.WaitRetrying + "', '" + claim.WaitPolling +
			"', '" + claim.WaitLookup + "', '" + claim.WaitNoHandler + "', '" + claim.WaitHandlerChanged + "'))",
	},
	// A claim has no notBefore if its signal is stored, but no worker has resumed the workflow yet. A discard replaces the
	// reason, but does not end the wait.
	claim.PartAwaiting: {
		name: "search for tasks that wait for a signal", ages: slices.Concat([]time.Duration{0}, lateAges),
		query: queryPeriod + " AND (c.notBefore > @due OR NOT IS_DEFINED(c.notBefore)) AND (" + isAwaiting + " OR " + isDiscarded + ")",
	},
	claim.PartDormant: {
		name: "search for waiting tasks", ages: []time.Duration{0, forever},
		query: queryPeriod + " AND (" + isAwaiting + " AND c.notBefore <= @due OR c.waiting.reason IN ('" + claim.WaitSleeping + "', '" + claim.WaitChildren +
			"', '" + claim.WaitQueued + "', '" + claim.WaitExclusive + "', '" + claim.WaitMessage + "'))",
	},
	claim.PartAbandoned: {
		name: "search for discarded and restored tasks", ages: []time.Duration{-forever, forever},
		query: queryWritten + " AND (c.status = @status AND " + isDiscarded + " OR c.status = '" + string(claim.StatusFailed) + "')" +
			" AND (c.status = @status OR c.failure.reason = '" + message.Restored + "' OR " + isDiscarded + " AND (c.failure.outcome = 'unknown' OR IS_DEFINED(c.parent)))",
	},
}

// Part searches one part of a consumer's claims. It requests no further page once it has found limit claims.
func (f Finder) Part(ctx context.Context, filter claim.PartFilter, limit int) (claim.Candidates, error) {
	s := partSearches[filter.Part]
	s.consumer, s.status, s.limit = filter.Consumer, claim.StatusInProgress, limit
	where := conditions{text: s.query + ownClaims}
	if len(filter.Types) > 0 {
		where.in("c.taskType", filter.Types...)
	}
	for _, name := range filter.Except {
		where.text += " AND c.taskType != " + where.parameter(name)
	}
	if filter.Signal != "" {
		where.text += " AND (c.workflow.wait.name = " + where.parameter(filter.Signal) + ` OR IS_DEFINED(c.workflow.wait["any"]))`
	}
	s.query = where.text
	return f.search(ctx, s, where.parameters...)
}
