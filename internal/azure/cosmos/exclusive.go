package cosmos

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/message"
)

// ExclusiveKeys stores one item per exclusive key in the claims container.
type ExclusiveKeys struct{ d *Database }

// ExclusiveKeys returns the store of exclusive keys.
func (d *Database) ExclusiveKeys() ExclusiveKeys { return ExclusiveKeys{d} }

type exclusiveDocument struct {
	ID     string     `json:"id"`
	Holder string     `json:"holder"`
	Since  time.Time  `json:"since"`
	TTL    int        `json:"ttl"` // -1: never expires
	ETag   claim.ETag `json:"_etag,omitzero"`

	Line    []exclusive.Entry    `json:"line,omitempty"`
	Through []exclusive.Position `json:"through,omitempty"`
	Pace    int64                `json:"paceMillis,omitzero"`
}

func (d *exclusiveDocument) item() exclusive.Item {
	return exclusive.Item{Holder: d.Holder, Since: d.Since, ETag: d.ETag, Line: d.Line, Through: d.Through, Pace: time.Duration(d.Pace) * time.Millisecond}
}

func exclusiveID(key string) string { return "~exclusive:" + key }

// Read implements [exclusive.Store].
func (s ExclusiveKeys) Read(ctx context.Context, key string, primary bool) (_ exclusive.Item, err error) {
	o := &operation{name: "read exclusive key", id: exclusiveID(key)}
	var document exclusiveDocument
	if primary {
		document, err = readFromPrimary[exclusiveDocument](ctx, s.d, o)
	} else {
		err = s.d.onItems(ctx, o, containerClaims, readingInto(o.id, o.id, &document))
	}
	if errors.Is(err, message.ErrNotFound) {
		return exclusive.Item{}, nil
	}
	return document.item(), err
}

// Write implements [exclusive.Store].
func (s ExclusiveKeys) Write(ctx context.Context, key string, item exclusive.Item) (claim.ETag, error) {
	o := &operation{name: "take exclusive key", id: exclusiveID(key), write: true, create: item.ETag == ""}
	document, err := encode(exclusiveDocument{ID: o.id, Holder: item.Holder, Since: item.Since.UTC(), TTL: -1, Line: item.Line, Through: item.Through, Pace: item.Pace.Milliseconds()})
	if err != nil {
		return "", err
	}
	return s.d.saveVersion(ctx, o, document, item.ETag)
}

// Delete implements [exclusive.Store].
func (s ExclusiveKeys) Delete(ctx context.Context, key string, unchanged claim.ETag) error {
	condition, err := ifMatch(string(unchanged))
	if err != nil {
		return err
	}
	o := &operation{name: "free exclusive key", id: exclusiveID(key), write: true}
	return s.d.onItems(ctx, o, containerClaims, deleting(o.id, o.id, condition))
}

// KeyItem returns the item of an exclusive key, or the zero value. The result may be outdated.
func (f Finder) KeyItem(ctx context.Context, key string) (exclusive.Item, error) {
	return f.d.ExclusiveKeys().Read(ctx, key, false)
}

// KeyItems returns up to limit items of keys that were last taken before a time, by key. If withLine is set, they have a line.
// The search loads the items of all keys that are in use, and no claim.
func (f Finder) KeyItems(ctx context.Context, before time.Time, withLine bool, limit int) (map[string]exclusive.Item, error) {
	query := "SELECT * FROM c WHERE STARTSWITH(c.id, @prefix) AND c.since < @before"
	if withLine {
		query += " AND IS_DEFINED(c.line)"
	}
	options := &azcosmos.QueryOptions{PageSizeHint: pageSize, QueryParameters: []azcosmos.QueryParameter{
		{Name: "@prefix", Value: exclusiveID("")}, {Name: "@before", Value: before.UTC().Format(time.RFC3339)},
	}}
	var documents []exclusiveDocument
	err := f.d.onItems(ctx, &operation{name: "search for exclusive keys"}, containerClaims, querying(query, options, limit, &documents))
	items := map[string]exclusive.Item{}
	for _, d := range documents {
		items[strings.TrimPrefix(d.ID, exclusiveID(""))] = d.item()
	}
	return items, err
}
