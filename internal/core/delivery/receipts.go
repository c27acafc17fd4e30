package delivery

import "encoding/json/v2"

// ReceiptRef identifies the receipt that an event would have had, if its projection had not rejected it. A
// duplicate of the event may still create that receipt.
type ReceiptRef struct {
	Container string `json:"container"`
	Entity    string `json:"entity"`
	Key       string `json:"key"`
	Digest    string `json:"digest"`
}

// Receipts decodes PropertyReceipts. The first reference is to the event as a projection first rejected it. If
// the event was edited and rejected again, a second refers to the last edit. Replays and repairs keep the property.
func (m Metadata) Receipts() (refs []ReceiptRef) {
	if text := m.Text(PropertyReceipts); text == "" || json.Unmarshal([]byte(text), &refs) != nil {
		return nil
	}
	return refs
}

// Replaces reports whether the message's event is an edited version of one that a projection rejected. The parameter
// "event" identifies the event as it is now. The result "original" identifies it as it was first rejected. An event
// that was edited back to its original content still counts as edited.
func (m Metadata) Replaces(event ReceiptRef) (original ReceiptRef, edited bool) {
	refs := m.Receipts()
	// A message that is resubmitted to a topic also reaches other projections, so ignore another container's
	// receipt.
	if len(refs) == 0 || refs[0].Container != event.Container {
		return ReceiptRef{}, false
	}
	return refs[0], refs[0] != event || len(refs) > 1 || m.Text(PropertyRepair) != ""
}

// ReceiptsWith returns the value of PropertyReceipts for the dead letter of a rejected event. The value is a JSON list
// of receipt references: [event], or [original, event] if an operator has edited the event.
func (m Metadata) ReceiptsWith(event ReceiptRef) string {
	refs := []ReceiptRef{event}
	if original, edited := m.Replaces(event); edited {
		refs = []ReceiptRef{original, event}
	}
	text, _ := json.Marshal(refs) // cannot fail: an event's entity and key are valid UTF-8
	return string(text)
}
