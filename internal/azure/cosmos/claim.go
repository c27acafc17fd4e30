package cosmos

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/paging"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// ClaimStore stores one document per claim. The partition key is the claim's ID, so of
// two concurrent creates exactly one succeeds.
type ClaimStore struct{ d *Database }

var _ claim.Store = (*ClaimStore)(nil)

// Record returns a handle on one claim, with its own session token (K5).
func (s *ClaimStore) Record(id string) claim.Record {
	return &claimRecord{d: s.d, id: id, key: azcosmos.NewPartitionKeyString(id)}
}

// CheckFormat calls [Database.CheckFormatIfAny], because the dead letters of projections have no claims.
func (s *ClaimStore) CheckFormat(ctx context.Context) error { return s.d.CheckFormatIfAny(ctx) }

// ErrNoClock reports that responses have no Date header. Without it no lease can be seen
// to expire, so a process that relies on leases must not start (K4).
var ErrNoClock = errors.New("cannot read the Cosmos DB clock")

// CheckClock reads a claim that does not exist, and returns ErrNoClock if the response has no Date header. It then
// calls [Database.CheckFormat]. Any other error means that a request failed.
func (s *ClaimStore) CheckClock(ctx context.Context) error {
	o, err := s.d.readClock(ctx, "startup.check")
	switch {
	case err != nil:
		return err
	case o.date == "":
		return fmt.Errorf("%w: the response has no Date header: configure gateways and proxies to forward it", ErrNoClock)
	}
	return s.d.CheckFormat(ctx)
}

// readClock reads an item, which need not exist, for the Date header that the returned operation then has.
func (d *Database) readClock(ctx context.Context, id string) (*operation, error) {
	o := &operation{name: "read the Cosmos DB clock"}
	err := d.onItems(ctx, o, containerClaims, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		_, err := items.ReadItem(ctx, azcosmos.NewPartitionKeyString(id), id, nil)
		return err
	})
	return o, ignore(message.ErrNotFound, err)
}

type claimRecord struct {
	d       *Database
	id      string
	key     azcosmos.PartitionKey
	session string // the session token of the last response
}

func (r *claimRecord) Read(ctx context.Context) (claim.Stored, error) {
	var stored claim.Stored
	err := r.do(ctx, operation{name: "read claim"}, reading(r.id, r.id, func(response azcosmos.ItemResponse) (err error) {
		stored, err = storedClaim(response)
		return err
	}))
	if err == nil && stored.Forgotten(0) {
		err = claim.ErrForgotten
	}
	return stored, err
}

// Exists reports whether the claim exists on the primary replica, which never lags.
func (r *claimRecord) Exists(ctx context.Context) (bool, error) {
	err := r.do(ctx, operation{name: "read current claim"}, finding(r.id, r.id))
	return exists(err)
}

func storedClaim(response azcosmos.ItemResponse) (claim.Stored, error) {
	var document claim.Document
	if err := decode(response.Value, &document, &document.Unknown); err != nil {
		return claim.Stored{}, err
	}
	written, now, err := timestamps(response.RawResponse.Header, response.Value)
	if err != nil {
		return claim.Stored{}, err
	}
	return document.Stored(claim.ETag(response.ETag), written, now), nil
}

// claimDocuments spares each write of a claim an allocation of over 1 KB: encoding moves its argument to the heap.
var claimDocuments = sync.Pool{New: func() any { return new(claim.Document) }}

func encodeClaim(c *claim.Claim, now time.Time) ([]byte, error) {
	document := claimDocuments.Get().(*claim.Document)
	*document = c.ForStorage()
	document.SetLifetime(now)
	text, err := encode(document, json.OmitZeroStructFields(c.Expired())) // markers are stored for good
	*document = claim.Document{}                                          // the pool must not retain a task's data
	claimDocuments.Put(document)
	return text, err
}

func (r *claimRecord) Create(ctx context.Context, c claim.Claim) (claim.ETag, error) {
	return r.write(ctx, operation{name: "create claim", write: true, create: true}, c, func(ctx context.Context, items *azcosmos.ContainerClient, document []byte) (azcosmos.ItemResponse, error) {
		return items.CreateItem(ctx, r.key, document, nil)
	})
}

func (r *claimRecord) Replace(ctx context.Context, c claim.Claim, unchanged claim.ETag) (claim.ETag, error) {
	condition, err := ifMatch(string(unchanged))
	if err != nil {
		return "", fmt.Errorf("replace claim %s: %w", r.id, err)
	}
	return r.write(ctx, operation{name: "replace claim", write: true}, c, func(ctx context.Context, items *azcosmos.ContainerClient, document []byte) (azcosmos.ItemResponse, error) {
		return items.ReplaceItem(ctx, r.key, r.id, document, &azcosmos.ItemOptions{IfMatchEtag: condition})
	})
}

func (r *claimRecord) Delete(ctx context.Context, unchanged claim.ETag) error {
	condition, err := ifMatch(string(unchanged))
	if err != nil {
		return fmt.Errorf("delete claim %s: %w", r.id, err)
	}
	return r.do(ctx, operation{name: "delete claim", write: true}, deleting(r.id, r.id, condition))
}

// write sends one version of the claim and returns its ETag.
func (r *claimRecord) write(ctx context.Context, o operation, c claim.Claim, send func(context.Context, *azcosmos.ContainerClient, []byte) (azcosmos.ItemResponse, error)) (claim.ETag, error) {
	document, err := encodeClaim(&c, r.Now())
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", o.name, r.id, err)
	}
	var etag claim.ETag
	o.body = document
	err = r.do(ctx, o, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		response, err := send(ctx, items, document)
		etag = claim.ETag(response.ETag)
		return versioned(response.ETag, err)
	})
	if err != nil {
		return "", err
	}
	return etag, nil
}

func (r *claimRecord) do(ctx context.Context, o operation, send request) error {
	o.id, o.session = r.id, r.session
	err := r.d.onItems(ctx, &o, containerClaims, send)
	r.session = o.session
	return err
}

// ifMatch returns the condition of a write. It rejects an empty ETag, which would make
// the write unconditional.
func ifMatch(unchanged string) (*azcore.ETag, error) {
	if unchanged == "" {
		return nil, fmt.Errorf("%w: a conditional write requires an ETag", message.ErrRefused)
	}
	return new(azcore.ETag(unchanged)), nil
}

// isClaim lets the index on status exclude attachments, which are expensive to load.
const isClaim = "c.status > ''"

const queryCreatedBy = "SELECT c.id, c.origin.messageId FROM c WHERE " + isClaim + " AND ARRAY_CONTAINS(@ids, c.origin.messageId)"

// searchedIDs is the maximum number of message ids in one query. It limits the query's size.
const searchedIDs = 1000

// CreatedBy finds the claims that the given messages of an existing queue have created. It returns a map from message
// id to claim ids. Message ids are not indexed, so it scans the container: give ctx a deadline.
func (s *ClaimStore) CreatedBy(ctx context.Context, messageIDs []string) (map[string][]string, error) {
	var rows []struct {
		ID        string `json:"id"`
		MessageID string `json:"messageId"`
	}
	for ids := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(messageIDs))), searchedIDs) {
		options := &azcosmos.QueryOptions{QueryParameters: []azcosmos.QueryParameter{{Name: "@ids", Value: ids}}}
		for more := true; more; more = options.ContinuationToken != nil {
			err := s.d.onItems(ctx, &operation{name: "search claims by message id"}, containerClaims, func(ctx context.Context, items *azcosmos.ContainerClient) error {
				page, err := paging.Query(items, queryCreatedBy, azcosmos.NewPartitionKey(), options).NextPage(ctx)
				if err != nil {
					return err
				}
				options.ContinuationToken = page.ContinuationToken
				return appendRows(&rows, page.Items)
			})
			if err != nil {
				return nil, err
			}
		}
	}
	found := map[string][]string{}
	for _, row := range rows {
		found[row.MessageID] = append(found[row.MessageID], row.ID)
	}
	return found, nil
}
