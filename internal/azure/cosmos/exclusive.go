package cosmos

import (
	"context"
	"errors"
	"time"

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
	document, err := encode(exclusiveDocument{ID: o.id, Holder: item.Holder, Since: item.Since, TTL: -1, Line: item.Line, Through: item.Through, Pace: item.Pace.Milliseconds()})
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

// KeyHolder returns the id of the claim that took an exclusive key last, or "". The result may be outdated.
func (f Finder) KeyHolder(ctx context.Context, key string) (string, error) {
	item, err := f.d.ExclusiveKeys().Read(ctx, key, false)
	return item.Holder, err
}
