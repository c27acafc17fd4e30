package cosmos

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// valueDocument stores a step's large result. Even an incompressible one fits into an item of 2 MB.
type valueDocument struct {
	ID    string `json:"id"`
	Claim string `json:"claim"`
	Gzip  []byte `json:"gzip"`
	TTL   int64  `json:"ttl"`
}

// valueItem returns the item ID of a value. No claim's ID contains "~", so no other claim's values have its prefix.
func valueItem(claimID, digest string) string { return "~value:" + claimID + "~" + digest }

// maxValueTransfers limits how many values a process encodes, sends or reads at once. Each needs several copies.
const maxValueTransfers = 4

// transferValue runs f when the limit allows. The wait is short, because every transfer has a timeout.
func (d *Database) transferValue(ctx context.Context, f func() error) error {
	select {
	case d.transfers <- struct{}{}:
		defer func() { <-d.transfers }()
		return f()
	case <-ctx.Done():
		return fmt.Errorf("wait for the transfers of other large results: %w: %w", message.ErrTransient, context.Cause(ctx))
	}
}

var compressors = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // fails only for an invalid level
	return w
}}

func compress(value []byte) ([]byte, error) {
	var packed bytes.Buffer
	w := compressors.Get().(*gzip.Writer)
	defer compressors.Put(w)
	w.Reset(&packed)
	_, err := w.Write(value)
	err = errors.Join(err, w.Close())
	w.Reset(nil) // so that the pool does not retain the output
	return packed.Bytes(), err
}

func decompress(packed []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(r, message.MaxStepResult))
}

// dateOf parses a Date header. No process that writes claims works without one (K4).
func dateOf(header string) time.Time {
	date, _ := http.ParseTime(header)
	return date
}

func (r *claimRecord) Now() time.Time { return time.Now().Add(r.d.ClockSkew()) }

// StoreValue creates the item. An upsert that arrived late could undo an extension.
func (r *claimRecord) StoreValue(ctx context.Context, digest string, value []byte, retention time.Duration) (time.Time, error) {
	o := &operation{name: "store value", id: valueItem(r.id, digest), write: true, create: true}
	err := r.d.transferValue(ctx, func() error {
		packed, err := compress(value)
		if err != nil {
			return err
		}
		document, err := encode(valueDocument{ID: o.id, Claim: r.id, Gzip: packed, TTL: int64(retention / time.Second)})
		if err != nil {
			return err
		}
		err = r.d.onItems(ctx, o, containerClaims, creating(o.id, document))
		if errors.Is(err, message.ErrExists) {
			return cmp.Or(r.d.restoreValue(ctx, o.id, packed), err)
		}
		return err
	})
	if errors.Is(err, message.ErrExists) {
		return r.ExtendValue(ctx, digest, retention)
	}
	return dateOf(o.date).Add(retention), err
}

// restoreValue rewrites an item that was altered, so that a resolve can supply the original value. It keeps the TTL.
func (d *Database) restoreValue(ctx context.Context, item string, packed []byte) error {
	stored, err := readAttachment[valueDocument](ctx, d, "value", item)
	if err != nil || bytes.Equal(stored.Gzip, packed) {
		return err
	}
	var p azcosmos.PatchOperations
	p.AppendSet("/gzip", packed)
	return d.onItems(ctx, &operation{name: "restore value", id: item, write: true}, containerClaims, patching(item, item, p, nil))
}

// itemLife has the fields that decide when an item expires.
type itemLife struct {
	Written int64  `json:"_ts"`
	TTL     int64  `json:"ttl"`
	ETag    string `json:"_etag"`
}

func (r *claimRecord) ExtendValue(ctx context.Context, digest string, retention time.Duration) (time.Time, error) {
	var life itemLife
	o := &operation{name: "read current value", id: valueItem(r.id, digest)}
	err := r.d.transferValue(ctx, func() (err error) {
		life, err = readFromPrimary[itemLife](ctx, r.d, o)
		return err
	})
	if until := time.Unix(life.Written+life.TTL, 0).UTC(); err != nil || until.Sub(dateOf(o.date)) >= retention-claim.ValueSlack {
		return until, err
	}
	condition, err := ifMatch(life.ETag)
	if err != nil {
		return time.Time{}, fmt.Errorf("extend value %s: %w", o.id, err)
	}
	return r.d.setTTL(ctx, o.id, retention, condition)
}

func (r *claimRecord) Value(ctx context.Context, digest string) (value []byte, err error) {
	err = r.d.transferValue(ctx, func() error {
		document, err := readAttachment[valueDocument](ctx, r.d, "value", valueItem(r.id, digest))
		if err != nil {
			return err
		}
		if value, err = decompress(document.Gzip); err != nil {
			return fmt.Errorf("decompress item %s: %w: %w", document.ID, message.ErrNotFound, err)
		}
		return nil
	})
	return value, err
}
