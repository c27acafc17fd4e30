package cosmos

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"strconv"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

// repairDocument stores the payload with which an operator has replaced a failed task's payload. The original
// payload stays stored too. The document never changes.
type repairDocument struct {
	companion
	Text string `json:"text"` // JSON as text, because Cosmos DB would rewrite its numbers
}

func repairID(r execution.Repair) string { return payloadID + ":" + strconv.Itoa(r.Run) }

// newRepairDocument encodes the document for the newest repair in r, which must have at least one repair.
func newRepairDocument(id string, r *execution.Reopened) ([]byte, error) {
	repair := r.Repairs[len(r.Repairs)-1]
	life := executionRetention + max(r.NotAfter.Sub(repair.At), 0)
	return encode(repairDocument{
		companion: companion{ID: repairID(repair), ExecutionID: id, Kind: kindPayload, TTL: int64(life / time.Second)},
		Text:      string(repair.After),
	})
}

// readRepairs loads the payload of each repair. The newest repair's payload becomes the execution's payload.
func (r *executionRead) readRepairs(ctx context.Context) error {
	if r.doc.Erasure != nil {
		return nil
	}
	for i := range r.doc.Repairs {
		repair := &r.doc.Repairs[i]
		var d repairDocument
		err := r.do(ctx, operation{name: "load a repaired payload of"}, readingInto(r.id, repairID(*repair), &d))
		if errors.Is(err, message.ErrNotFound) {
			d.Text, err = "null", r.missing(repairID(*repair))
		}
		if err != nil {
			return err
		}
		repair.Before, repair.After = r.doc.Payload, jsontext.Value(d.Text)
		r.doc.Payload = repair.After
	}
	return nil
}

// omitRepaired leaves out the submitted payload if a repair has replaced it.
func (r *executionRead) omitRepaired(context.Context) error {
	if len(r.doc.Repairs) > 0 {
		r.doc.Payload = nil
	}
	return nil
}
