package cosmos

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/paging"
	"oneeffect/internal/core/claim"
)

const (
	// queryLate selects the claims that may be overdue. The indexes that Table lists let Cosmos DB skip sleeping
	// workflows and claims with another status. Without them, it uses the index on _ts and loads every claim that was
	// last written in the queried period.
	queryLate = queryPeriod + " AND (c.notBefore <= @due OR NOT IS_DEFINED(c.notBefore)) AND c.origin.consumer = @consumer"
	// queryUnfinished selects the running and failed claims whose business key is @key. Unless that key is indexed,
	// Cosmos DB loads every running or failed claim.
	queryUnfinished = queryAny + " AND (c.status = @status OR c.status = '" + string(claim.StatusFailed) + "') AND c.origin.key = @key"
	queryPeriod     = queryWritten + " AND c.status = @status"
	queryAny        = queryWritten + " AND " + isClaim + " AND c.origin.consumer = @consumer"
	queryWritten    = "SELECT * FROM c WHERE c._ts <= @newest AND c._ts > @oldest"

	searchesID = "~overdue" // ID of the item that records when each consumer's claims were last searched

	// A search requests no further page once it has spent this many request units, or found this many claims.
	maxSearchUnits = 1000
	maxLateClaims  = 1000

	forever = 100 * 365 * 24 * time.Hour
)

// lateAges divide the search for overdue claims into periods, by the age of a claim's last write. The newest
// period comes first, so that even a search that stops at its limit finds the retries that have just become
// overdue.
var lateAges = []time.Duration{claim.OverdueAfter, claim.OverdueAfter + 10*time.Minute, 2 * time.Hour, 12 * time.Hour, 72 * time.Hour, forever}

// Late searches a consumer's claims with the given status for tasks that are long overdue, and whose messages may
// therefore be lost.
func (f Finder) Late(ctx context.Context, consumer string, status claim.Status) (claim.Candidates, error) {
	found, err := f.search(ctx, claimSearch{"search for overdue claims", queryLate, consumer, "", status, lateAges, maxLateClaims})
	if err == nil && len(found.Claims) > 0 {
		found.Types, err = f.d.Types().States(ctx)
	}
	return found, err
}

// Circumstances reads the Cosmos DB clock, and the pauses and outages of all task types.
func (f Finder) Circumstances(ctx context.Context) (c claim.Circumstances, err error) {
	if c.Now, err = f.now(ctx); err == nil {
		c.Types, err = f.d.Types().States(ctx)
	}
	return c, err
}

// Unfinished searches a consumer's claims for the running and failed tasks that have the given business key, whatever
// their message type.
func (f Finder) Unfinished(ctx context.Context, consumer, key string) (claim.Candidates, error) {
	// Search all ages in one query. With one query per range of ages, a concurrent write could move a claim into a
	// range that was already searched.
	ages := []time.Duration{-forever, forever}
	return f.search(ctx, claimSearch{"search for unfinished tasks with a key", queryUnfinished, consumer, key, claim.StatusInProgress, ages, maxListEntries})
}

// HasClaims reports whether it finds any claim of the consumer. The search is limited, so false does not prove
// that none exists.
func (f Finder) HasClaims(ctx context.Context, consumer string) (bool, error) {
	found, err := f.anyClaim(ctx, consumer)
	return len(found.Claims) > 0, err
}

// LacksClaims reports whether the consumer certainly has no claim, marker or mark.
func (f Finder) LacksClaims(ctx context.Context, consumer string) (bool, error) {
	found, err := f.anyClaim(ctx, consumer)
	return len(found.Claims) == 0 && found.Unsearched.IsZero() && err == nil, err
}

func (f Finder) anyClaim(ctx context.Context, consumer string) (claim.Candidates, error) {
	ages := slices.Concat([]time.Duration{0}, lateAges)
	return f.search(ctx, claimSearch{"search for a claim of the consumer", queryAny, consumer, "", "", ages, 1})
}

// claimSearch is a query for claims that runs once per range of ages, where a claim's age is the time since its
// last write. The slice ages has the boundaries of the ranges. The query parameter @due is the current time
// minus ages[0].
type claimSearch struct {
	name, query, consumer, key string
	status                     claim.Status
	ages                       []time.Duration
	limit                      int // the number of claims after which no further page is requested
}

func (f Finder) now(ctx context.Context) (time.Time, error) {
	clock, err := f.d.readClock(ctx, searchesID)
	if err != nil {
		return time.Time{}, err
	}
	return clock.serverTime(), nil
}

func (f Finder) search(ctx context.Context, s claimSearch, extra ...azcosmos.QueryParameter) (found claim.Candidates, err error) {
	if found.Now, err = f.now(ctx); err != nil {
		return found, err
	}
	units := 0.0
	for i := 1; i < len(s.ages) && found.Unsearched.IsZero(); i++ {
		newest := found.Now.Add(-s.ages[i-1])
		options := &azcosmos.QueryOptions{PageSizeHint: pageSize, QueryParameters: []azcosmos.QueryParameter{
			{Name: "@newest", Value: newest.Unix()}, {Name: "@oldest", Value: found.Now.Add(-s.ages[i]).Unix()},
			{Name: "@due", Value: found.Now.Add(-s.ages[0]).UTC().Format(time.RFC3339)}, {Name: "@consumer", Value: s.consumer},
			{Name: "@status", Value: string(s.status)}, {Name: "@key", Value: s.key},
		}}
		options.QueryParameters = append(options.QueryParameters, extra...)
		for more := true; more; more = options.ContinuationToken != nil {
			if units >= maxSearchUnits || len(found.Claims) >= s.limit {
				found.Unsearched = newest
				break
			}
			o := &operation{name: s.name}
			page, err := f.claimsPage(ctx, o, s.query, options)
			if err != nil {
				return found, err
			}
			for i := range page {
				page[i].Age -= o.serverTime().Sub(found.Now)
			}
			found.Claims, units = append(found.Claims, page...), units+max(o.charge, 1)
		}
	}
	return found, nil
}

// claimsPage reads one page of a query and advances the continuation token.
func (f Finder) claimsPage(ctx context.Context, o *operation, query string, options *azcosmos.QueryOptions) (claims []claim.Stored, err error) {
	err = f.d.onItems(ctx, o, containerClaims, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		page, err := paging.Query(items, query, azcosmos.NewPartitionKey(), options).NextPage(ctx)
		if err != nil {
			return err
		}
		claims = make([]claim.Stored, len(page.Items))
		for i, item := range page.Items {
			var version itemLife // a page has no ETag of its own
			claims[i], err = storedClaim(azcosmos.ItemResponse{Value: item, Response: page.Response})
			if err = cmp.Or(err, unmarshal(item, &version)); err != nil {
				return err
			}
			claims[i].ETag = claim.ETag(version.ETag)
		}
		options.ContinuationToken = page.ContinuationToken
		return nil
	})
	return claims, err
}

// overdueSearch records when a worker last started to search a consumer's claims.
type overdueSearch struct {
	Consumer string    `json:"consumer"`
	At       time.Time `json:"at"`
}

// ReserveSearch reports whether the calling worker should search the consumer's claims now. In each interval, only
// one of the consumer's workers gets true. For the other workers, the call costs one point read.
func (f Finder) ReserveSearch(ctx context.Context, consumer string, interval time.Duration) (reserved bool, err error) {
	searches := &listItem[overdueSearch]{d: f.d, id: searchesID}
	own := func(s overdueSearch) bool { return s.Consumer == consumer }
	due := func(all []overdueSearch, now time.Time) bool {
		i := slices.IndexFunc(all, own)
		// Abs is needed because the first entry ever written is dated by a worker's clock, which may be ahead.
		return i < 0 || now.Sub(all[i].At).Abs() >= interval
	}
	if stored, err := searches.read(ctx); err != nil || !due(stored.entries, stored.at) {
		return false, err
	}
	err = searches.update(ctx, func(all []overdueSearch, now time.Time) []overdueSearch {
		if reserved = due(all, now); reserved {
			all = append(slices.DeleteFunc(all, own), overdueSearch{consumer, now})
		}
		return all[max(len(all)-maxListEntries, 0):]
	})
	return reserved && err == nil, err
}
