package cosmos

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// The id of an attachment starts with that of its claim. Cosmos DB always indexes ids, so this query scans nothing.
const queryAttachments = "SELECT c.id, c.ttl FROM c WHERE STARTSWITH(c.id, @values) OR STARTSWITH(c.id, @messages)"

// attachments returns the TTLs of a claim's attachments, by item id. It adds those that c refers to, because the query
// may reach a lagging replica.
func (r *claimRecord) attachments(ctx context.Context, c *claim.Claim) (map[string]int64, error) {
	found := map[string]int64{}
	for _, v := range c.LargeValues() {
		found[valueItem(r.id, v.Digest)] = math.MaxInt64
	}
	if c.Workflow != nil && c.Workflow.Message.ID != "" {
		found[messageItem(c.Workflow.Message.ID)] = math.MaxInt64
	}
	options := &azcosmos.QueryOptions{QueryParameters: []azcosmos.QueryParameter{
		{Name: "@values", Value: valueItem(r.id, "")}, {Name: "@messages", Value: messageItem(r.id + ":")},
	}}
	var rows []valueDocument
	err := r.d.onItems(ctx, &operation{name: "list the attachments of claim", id: r.id}, containerClaims, querying(queryAttachments, options, math.MaxInt, &rows))
	for _, row := range rows {
		found[row.ID] = row.TTL
	}
	return found, err
}

func (r *claimRecord) ExpireAttachments(ctx context.Context, c *claim.Claim, within time.Duration) error {
	found, listErr := r.attachments(ctx, c)
	for item, ttl := range found {
		if ttl <= int64(within/time.Second) {
			continue
		}
		if _, err := r.d.setTTL(ctx, item, within, nil); err != nil && !errors.Is(err, message.ErrNotFound) {
			return err
		}
	}
	return listErr
}

// setTTL restarts the time to live of an attachment, and returns when it expires. condition may be nil.
func (d *Database) setTTL(ctx context.Context, item string, ttl time.Duration, condition *azcore.ETag) (time.Time, error) {
	var p azcosmos.PatchOperations
	p.AppendSet("/ttl", int64(ttl/time.Second))
	o := &operation{name: "set the time to live of item", id: item, write: true}
	err := d.onItems(ctx, o, containerClaims, patching(item, item, p, condition))
	return dateOf(o.date).Add(ttl), err
}

// DeleteAttachments deletes the large results and stored messages of a claim, and returns their number.
func (s *ClaimStore) DeleteAttachments(ctx context.Context, c *claim.Claim) (deleted int, err error) {
	return s.Record(c.ID).DeleteAttachments(ctx, c)
}

func (r *claimRecord) DeleteAttachments(ctx context.Context, c *claim.Claim) (deleted int, err error) {
	found, listErr := r.attachments(ctx, c)
	for item := range found {
		err := r.d.onItems(ctx, &operation{name: "delete item", id: item, write: true}, containerClaims, deleting(item, item, nil))
		if err == nil {
			deleted++
		} else if !errors.Is(err, message.ErrNotFound) {
			return deleted, err
		}
	}
	return deleted, listErr
}

func (r *claimRecord) DeleteAttachmentsBefore(ctx context.Context, c *claim.Claim, before time.Time) error {
	found, listErr := r.attachments(ctx, c)
	for item := range found {
		if err := ignore(message.ErrNotFound, r.d.deleteIfWrittenBefore(ctx, item, before)); err != nil {
			return err
		}
	}
	return listErr
}

func (d *Database) deleteIfWrittenBefore(ctx context.Context, item string, before time.Time) error {
	life, err := readFromPrimary[itemLife](ctx, d, &operation{name: "read current item", id: item})
	if err != nil {
		return err
	}
	if life.Written >= before.Unix() {
		return message.ErrConflict
	}
	condition, err := ifMatch(life.ETag)
	if err != nil {
		return err
	}
	return d.onItems(ctx, &operation{name: "delete item", id: item, write: true}, containerClaims, deleting(item, item, condition))
}
