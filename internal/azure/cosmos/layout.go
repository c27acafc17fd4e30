package cosmos

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"

	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
)

// layout converts a projection's state documents (items) and receipts to and from their stored JSON.
type layout receipt.Layout

// maxExactState is the size of the largest projection state that is also stored as text, in itemFields.Exact. Cosmos DB
// cannot round the numbers in that copy. The state and its escaped copy together stay below the 2 MB limit of a batch.
const maxExactState = 512 << 10

// itemFields are the fields of a projection's state document whose names are fixed, rather than configured.
type itemFields struct {
	Version int64 `json:"version"`
	// Exact is the state as JSON text. It is set only if Cosmos DB might round a number in the state.
	Exact   string         `json:"exactState,omitzero"`
	TTL     int            `json:"ttl,omitzero"`
	Unknown jsontext.Value `json:",embed"`
}

func (l layout) encodeItem(entity string, item receipt.Item) ([]byte, error) {
	fields := itemFields{Version: item.Version, Unknown: item.Unknown}
	if l.Custom {
		fields.TTL = -1
	}
	if s := item.State; len(s) <= maxExactState && (message.HasLargeInteger(s) || message.Digits(s) != message.AllDigits) {
		fields.Exact = string(s)
	}
	return joinObjects(map[string]string{"id": itemID}, map[string]string{l.KeyField: entity}, map[string]jsontext.Value{l.StateField: item.State}, fields)
}

func (l layout) encodeReceipt(entity string, r receipt.Receipt) ([]byte, error) {
	return joinObjects(map[string]string{"id": receipt.ID(r.Key)}, map[string]string{l.KeyField: entity}, r)
}

// joinObjects encodes the fields of several non-empty objects as one, in order.
func joinObjects(objects ...any) ([]byte, error) {
	document := []byte{'{'}
	for _, object := range objects {
		text, err := encode(object)
		if err != nil {
			return nil, err
		}
		document = append(append(document, text[1:len(text)-1]...), ',')
	}
	document[len(document)-1] = '}'
	return document, nil
}

func (l layout) decodeItem(text []byte) (receipt.Item, error) {
	var stored struct {
		Version int64                     `json:"version"`
		Exact   string                    `json:"exactState"`
		Fields  map[string]jsontext.Value `json:",embed"`
	}
	if err := json.Unmarshal(text, &stored); err != nil {
		return receipt.Item{}, fmt.Errorf("decode item: %w: %w", message.ErrRefused, err)
	}
	item := receipt.Item{State: stored.Fields[l.StateField], Version: stored.Version}
	// Exact is a copy of the state as text, whose numbers Cosmos DB cannot round. If it differs from the state field
	// by more than rounding, another writer has changed the state, and Exact is outdated.
	if stored.Exact != "" && equalWhenRounded(jsontext.Value(stored.Exact), item.State.Clone()) {
		item.State = jsontext.Value(stored.Exact)
	}
	delete(stored.Fields, l.StateField)
	if l.Custom {
		delete(stored.Fields, "ttl")
	}
	var err error
	item.Unknown, err = l.unknown(stored.Fields)
	return item, err
}

// equalWhenRounded compares two values with their numbers as float64. It modifies both.
func equalWhenRounded(a, b jsontext.Value) bool {
	return a.Canonicalize() == nil && b.Canonicalize() == nil && bytes.Equal(a, b)
}

func (l layout) decodeReceipt(text []byte) (r receipt.Receipt, err error) {
	var fields map[string]jsontext.Value
	if err = json.Unmarshal(text, &r); err == nil {
		err = json.Unmarshal(r.Unknown, &fields)
	}
	if err != nil {
		return receipt.Receipt{}, fmt.Errorf("decode receipt: %w: %w", message.ErrRefused, err)
	}
	r.Unknown, err = l.unknown(fields)
	return r, err
}

// unknown returns the fields to preserve: all but the id, the partition key and the
// system properties.
func (l layout) unknown(fields map[string]jsontext.Value) (jsontext.Value, error) {
	delete(fields, "id")
	delete(fields, l.KeyField)
	return withoutSystemProperties(fields)
}
