package servicebus

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"

	"oneeffect/internal/delivery"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// Resubmit sends a dead letter's body and metadata under a new MessageId, which
// passes duplicate detection. A zero OriginalEnqueuedAt makes it a new message by age.
func (s *Sender) Resubmit(ctx context.Context, d delivery.Dead) error {
	properties := map[string]any{}
	maps.Copy(properties, d.Properties)
	for _, name := range []string{"DeadLetterReason", "DeadLetterErrorDescription", propertyFailures, delivery.PropertyClaim, delivery.PropertyOriginalEnqueuedAt} {
		delete(properties, name)
	}
	setOrigin(properties, d.Metadata)
	return s.sendTraced(ctx, &azservicebus.Message{
		MessageID: new("replay/" + rand.Text()), CorrelationID: optional(&d.CorrelationID), Subject: optional(&d.Subject),
		ContentType: optional(&d.ContentType), SessionID: optional(&d.SessionID), Body: d.Body, ApplicationProperties: properties,
	}, d.CorrelationID, true)
}

// maxScanned limits the dead letters that one pass of Remove locks.
const maxScanned = 10_000

// Remove deletes the dead letters with these distinct sequence numbers.
func (q *DeadLetterQueue) Remove(ctx context.Context, sequences []int64) error {
	for left := len(sequences); left > 0; {
		scan, stop := context.WithCancel(ctx)
		found := 0
		removed, err := q.Discard(scan, func(d delivery.Dead) bool {
			if found == left {
				stop() // leave the rest of the queue alone
			}
			if !slices.Contains(sequences, d.Sequence) {
				return false
			}
			found++
			return true
		}, maxScanned)
		stop()
		if removed == 0 {
			return cmp.Or(err, fmt.Errorf("%d dead letters of %s were not removed: they are locked, already gone, or behind %d others", left, q.queue, maxScanned))
		}
		left -= removed
	}
	return nil
}
