package cosmos_test

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/message"
)

// Every write and delete of a key's item is conditional (exclusive/X1, exclusive/X4).
func TestExclusiveKeys_WritesAreConditional(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		keys, ctx := w.db.ExclusiveKeys(), t.Context()
		first, err := keys.Write(ctx, "k", exclusive.Item{Holder: "a"})
		w.Must(err)
		_, err = keys.Write(ctx, "k", exclusive.Item{Holder: "b"})
		wantError(t, err, message.ErrExists)
		_, err = keys.Write(ctx, "another", exclusive.Item{Holder: "b"})
		w.Must(err)

		second, err := keys.Write(ctx, "k", exclusive.Item{Holder: "a", ETag: first}) // the same content gets a new ETag
		w.Must(err)
		_, err = keys.Write(ctx, "k", exclusive.Item{Holder: "b", ETag: first})
		wantError(t, err, message.ErrConflict)
		wantError(t, keys.Delete(ctx, "k", first), message.ErrConflict)
		if keys.Delete(ctx, "k", "") == nil {
			t.Error("a delete without an ETag has succeeded")
		}

		w.Must(keys.Delete(ctx, "k", second))
		wantError(t, keys.Delete(ctx, "k", second), message.ErrNotFound)
		_, err = keys.Write(ctx, "k", exclusive.Item{Holder: "b", ETag: second})
		wantError(t, err, message.ErrNotFound)
	})
}

// A read from the primary replica returns an item that a lagging replica lacks, and misses a deleted one (exclusive/X2).
func TestExclusiveKeys_PrimaryReadIgnoresLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		keys := w.db.ExclusiveKeys()
		want := func(primary bool, want exclusive.Item) {
			t.Helper()
			got, err := w.open(nil).ExclusiveKeys().Read(t.Context(), "k", primary)
			if w.Must(err); !reflect.DeepEqual(got, want) {
				t.Errorf("primary %t: got %+v, want %+v", primary, got, want)
			}
		}
		w.Must(w.Hub.SetLag("", control.Lag{Commits: 100}))
		item := exclusive.Item{Holder: "a", Since: time.Now().UTC()}
		etag, err := keys.Write(t.Context(), "k", item)
		w.Must(err)
		item.ETag = etag
		want(false, exclusive.Item{})
		want(true, item)
		w.Must(keys.Delete(t.Context(), "k", etag))
		want(true, exclusive.Item{})
	})
}

func TestExclusiveKeys_ItemNeverExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		etag, err := w.db.ExclusiveKeys().Write(t.Context(), "k", exclusive.Item{Holder: "a"})
		w.Must(err)
		time.Sleep(400 * 24 * time.Hour)
		got, err := w.db.ExclusiveKeys().Read(t.Context(), "k", false)
		if w.Must(err); got.Holder != "a" || got.ETag != etag {
			t.Errorf("got %+v, want the item of a", got)
		}
	})
}
