package sim

import (
	"errors"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// The model assumes this of Cosmos DB. A newer attachment may belong to a new task with the same key (claim/C47).
func TestDeleteAttachmentsBefore_LeavesANewerAttachment(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		c, value := &claim.Claim{ID: "7"}, []byte(`"large"`)
		record, digest, read := w.db.Claims().Record(c.ID), message.LargeValueOf(value).Digest, w.hub.Now()
		_, err := record.StoreValue(t.Context(), digest, value, time.Hour)
		w.Must(err)
		time.Sleep(time.Minute)
		if err := record.DeleteAttachmentsBefore(t.Context(), c, read); !errors.Is(err, message.ErrConflict) {
			t.Errorf("got %v, want a conflict", err)
		}
		_, err = record.Value(t.Context(), digest)
		w.Must(err)

		w.Must(record.DeleteAttachmentsBefore(t.Context(), c, w.hub.Now()))
		if _, err := record.Value(t.Context(), digest); !errors.Is(err, message.ErrNotFound) {
			t.Errorf("an older attachment is not deleted: %v", err)
		}
	})
}
