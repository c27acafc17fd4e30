package delivery

import "strings"

// Application properties of an ordered task's messages.
const (
	PropertyPosition   = "oneeffect-position"     // on a scheduled retry: where its original was in its source
	PropertyOutOfOrder = "oneeffect-out-of-order" // "true" on a replay that may run after later tasks with its key
)

// IsOriginal reports whether the message is as its producer or a start has sent it, or is a replay out of order, which joins
// the end of its line as they do. A scheduled retry, any other replay, a wake-up and a child's message are not.
func (d *Delivery) IsOriginal() bool {
	if d.OutOfOrder() {
		return strings.HasPrefix(d.MessageID, "replay/")
	}
	if d.StartedClaim() != "" {
		return strings.HasPrefix(d.MessageID, "start/") && d.Text(PropertyOriginalEnqueuedAt) == ""
	}
	return d.Text(PropertyOriginalID) == "" && d.OriginalID == d.MessageID
}

// WasDeadLetter reports whether the message may be a dead letter that oneeffect or another tool has sent again. It can also be
// true of a wake-up.
func (d *Delivery) WasDeadLetter() bool {
	retry := strings.Contains(d.MessageID, "copy/")
	return d.Resubmitted() || d.UnverifiedID || d.Text(PropertyReplayed) != "" || d.Text(PropertyOriginalEnqueuedAt) != "" && !retry
}

// OutOfOrder reports whether an operator has allowed this replay to run after later tasks with its key.
func (m Metadata) OutOfOrder() bool { return m.Text(PropertyOutOfOrder) == "true" && !m.Resubmitted() }
