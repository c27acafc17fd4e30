package cosmos

import (
	"context"
	"slices"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// The queries for claims that may have a chore (claim.Upkeep). The indexes that Table lists serve every condition but
// those on ttl, parent and forget, so no query but queryUnforgetting loads a marker, or a finished claim that is not due.
const (
	noMarker   = "(NOT IS_DEFINED(c.waiting.reason) OR c.waiting.reason < '~')"
	ofFinished = "SELECT * FROM c WHERE c.status IN ('" + string(claim.StatusCompleted) + "', '" + string(claim.StatusCancelled) + "')"
	ofFailed   = "SELECT * FROM c WHERE c.status = '" + string(claim.StatusFailed) + "'"
	ofRunning  = "SELECT * FROM c WHERE c.status = '" + string(claim.StatusInProgress) + "'"
	lasting    = " AND c.origin.consumer > '' AND c.ttl = @maxTTL"
	ownClaims  = " AND c.origin.consumer = @consumer"

	queryDueFinished = ofFinished + " AND c.notBefore <= @due"
	queryDueFailed   = ofFailed + lasting
	queryDueRunning  = ofRunning + lasting + " AND c._ts <= @old AND (c.notBefore <= @due OR NOT IS_DEFINED(c.notBefore))"

	queryExpiringFinished = ofFinished + ownClaims + " AND NOT IS_DEFINED(c.notBefore) AND " + noMarker
	queryExpiringFailed   = ofFailed + ownClaims + " AND c.ttl < @maxTTL"
	queryExpiringRunning  = ofRunning + ownClaims + " AND c.ttl < @maxTTL"
	queryUnforgetting     = ofFinished + ownClaims + " AND NOT IS_DEFINED(c.parent) AND (NOT IS_DEFINED(c.forget) OR c.forget > @forget)"
)

var upkeepQueries = map[claim.Search][]string{
	claim.SearchDue:          {queryDueFinished, queryDueFailed, queryDueRunning},
	claim.SearchEnded:        {queryExpiringFinished, queryExpiringFailed},
	claim.SearchRunning:      {queryExpiringRunning},
	claim.SearchUnforgetting: {queryUnforgetting},
}

// EachForUpkeep passes each page of a search to visit, until that returns an error. forget is the consumer's -forget.
func (f Finder) EachForUpkeep(ctx context.Context, search claim.Search, consumer string, forget time.Duration, visit func([]claim.Stored) error) error {
	now, err := f.now(ctx)
	for _, query := range upkeepQueries[search] {
		options := &azcosmos.QueryOptions{PageSizeHint: pageSize, QueryParameters: []azcosmos.QueryParameter{
			{Name: "@due", Value: now.UTC().Format(time.RFC3339)}, {Name: "@old", Value: now.Add(-message.TaskLifetime).Unix()},
			{Name: "@maxTTL", Value: claim.MaxTTL}, {Name: "@consumer", Value: consumer}, {Name: "@forget", Value: forget.Seconds()},
		}}
		for more := true; more && err == nil; more = options.ContinuationToken != nil {
			var page []claim.Stored
			if page, err = f.claimsPage(ctx, &operation{name: "search for claims to which -keep applies"}, query, options); err == nil {
				err = visit(page)
			}
		}
	}
	return err
}

// Throttles returns how many requests of this process Cosmos DB has throttled.
func (f Finder) Throttles() int64 { return f.d.throttles.Load() }

// sweep records when a worker last worked on a search, and whether it reached its end.
type sweep struct {
	Name string    `json:"name"`
	At   time.Time `json:"at"`
	Done bool      `json:"done,omitzero"`
}

// RecordSweep records that the calling worker works on the named search, or has finished it, if allowed returns true.
// allowed gets the age of the last record, and whether that search was finished.
func (f Finder) RecordSweep(ctx context.Context, name string, done bool, allowed func(age time.Duration, done bool) bool) (recorded bool, _ error) {
	item := &listItem[sweep]{d: f.d, id: "~sweeps"}
	_, err := item.modify(ctx, func(list *storedList[sweep]) bool {
		own := func(s sweep) bool { return s.Name == name }
		i := slices.IndexFunc(list.entries, own)
		if recorded = i < 0 || allowed(list.at.Sub(list.entries[i].At).Abs(), list.entries[i].Done); recorded {
			all := append(slices.DeleteFunc(list.entries, own), sweep{name, list.at, done})
			list.entries = all[max(len(all)-maxListEntries, 0):]
		}
		return recorded
	})
	return recorded && err == nil, err
}
