package cosmos

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

// maxInlinePayload is the size in bytes above which payloads get their own document.
// Every patch is charged for the whole document; below about 6 KB a second document
// costs more than it saves.
const maxInlinePayload = 8 << 10

const (
	payloadID   = "~payload" // cannot collide with an execution's ID, which never contains "~"
	kindPayload = "payload"
)

// executionDocument is an execution as it is stored.
type executionDocument struct {
	execution.Execution
	// Numbers has, for each payload in this document, the original text of its numbers, which Cosmos DB may rewrite.
	Numbers []string `json:"payloadNumbers,omitzero"`
	TTL     int64    `json:"ttl,omitzero"` // TTL is set if the execution must be retained longer, because it is scheduled or its workflow waits.

	// If a workflow waits for a long time, the reconciler stores an execution.Extension. That sets Extended, even if
	// the Extension changes nothing else. The reconciler then skips the execution until IdleUntil, which is in Unix
	// seconds so that a query can compare it.
	Extended  bool  `json:"extended,omitzero"`
	IdleUntil int64 `json:"idleUntil,omitzero"`

	KeyDocument bool `json:"keyDocument,omitzero"`

	// Format version 1 has neither field: it stores the payloads and all children in this document.
	SeparatePayload bool `json:"separatePayload,omitzero"`
	ChildGroups     int  `json:"partGroups,omitzero"` // how many extra documents (childGroup) hold the results of the child executions

	// UnsentRun and MarkedETag store the unsent mark: see execution.Stored.
	UnsentRun  int            `json:"unsentRun,omitzero"`
	MarkedETag execution.ETag `json:"markedETag,omitzero"`
}

// companion has the common fields of the extra documents in an execution's partition, such as a large payload.
type companion struct {
	ID          string `json:"id"`
	ExecutionID string `json:"executionId"`
	Kind        string `json:"kind"`
	TTL         int64  `json:"ttl"`
}

// companionOf returns the common fields of an extra document in an execution's partition. The document's TTL
// lasts until the execution's notAfter plus the retention of executions.
func companionOf(e execution.Execution, id, kind string) companion {
	life := executionRetention + max(e.NotAfter.Sub(e.CreatedAt), 0)
	return companion{ID: id, ExecutionID: e.ExecutionID, Kind: kind, TTL: int64(life / time.Second)}
}

// payloadDocument stores the payload of a task, or the payloads of a parent execution's children. It never
// changes.
type payloadDocument struct {
	companion
	Payloads []jsontext.Value `json:"payloads"`
	Numbers  []string         `json:"payloadNumbers,omitzero"`
}

// payloads returns a pointer to the execution's payload or, if it has children, to each child's payload.
func (d *executionDocument) payloads() []*jsontext.Value {
	if len(d.Children) == 0 {
		return []*jsontext.Value{&d.Payload}
	}
	all := make([]*jsontext.Value, len(d.Children))
	for i := range d.Children {
		all[i] = &d.Children[i].Payload
	}
	return all
}

func (d *executionDocument) respell(numbers []string) {
	for i, payload := range d.payloads() {
		if i < len(numbers) {
			*payload = respell(*payload, numbers[i])
		}
	}
}

// documents encodes a new execution and the extra documents of its partition. A keyDocument, if there is one,
// comes last.
func (s *ExecutionStore) documents(ctx context.Context, d executionDocument) (main []byte, companions [][]byte, err error) {
	d.Children = slices.Clone(d.Children)
	e, size := d.Execution, 0
	if e.RunAt.After(e.CreatedAt) {
		d.TTL = int64((executionRetention + e.RunAt.Sub(e.CreatedAt)) / time.Second)
	}
	for _, payload := range d.payloads() {
		d.Numbers, size = append(d.Numbers, spellings(*payload)), size+len(*payload)
	}
	if slices.Max(d.Numbers) == "" {
		d.Numbers = nil
	}
	if companions, err = d.newChildGroups(); err != nil {
		return nil, nil, err
	}
	if size > maxInlinePayload {
		separate, err := encode(d.takePayloads())
		if err != nil {
			return nil, nil, err
		}
		companions = append(companions, separate)
	}
	if d.KeyDocument = s.needsKeyDocument(ctx, e); d.KeyDocument {
		key, err := encode(keyDocument{companionOf(e, keyID, kindKey), keyDigest(e.Key)})
		if err != nil {
			return nil, nil, err
		}
		companions = append(companions, key)
	}
	main, err = encode(d)
	return main, companions, err
}

func (d *executionDocument) takePayloads() payloadDocument {
	p := payloadDocument{companion: companionOf(d.Execution, payloadID, kindPayload), Numbers: d.Numbers}
	for _, payload := range d.payloads() {
		p.Payloads, *payload = append(p.Payloads, *payload), nil
	}
	d.SeparatePayload, d.Numbers = true, nil
	return p
}

// readPayloads fills in payloads that are stored separately.
func (r *executionRead) readPayloads(ctx context.Context) error {
	if !r.doc.SeparatePayload {
		return nil
	}
	var p payloadDocument
	err := r.do(ctx, operation{name: "load the payload of"}, readingInto(r.id, payloadID, &p))
	if err != nil && !errors.Is(err, message.ErrNotFound) {
		return err
	}
	into := r.doc.payloads()
	if len(p.Payloads) != len(into) {
		return r.missing(payloadID)
	}
	for i, payload := range p.Payloads {
		*into[i] = payload
	}
	r.doc.respell(p.Numbers)
	return nil
}

// missing returns the error for an execution's extra document, such as its payload, that does not exist. After
// the execution's notAfter it returns nil: the document may then have expired, and no task can run that needs
// it.
func (r *executionRead) missing(id string) error {
	if r.at.After(r.doc.NotAfter) {
		return nil
	}
	return fmt.Errorf("load execution %s: %w: item %s is missing from its partition", r.id, message.ErrTransient, id)
}
