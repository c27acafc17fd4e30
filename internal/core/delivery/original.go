package delivery

import (
	"maps"
	"slices"
	"strings"

	"oneeffect/internal/message"
)

// volatileProperties change when a message is retried or replayed.
var volatileProperties = []string{"traceparent", "tracestate", "Diagnostic-Id", "DeadLetterReason", "DeadLetterErrorDescription"}

// Original returns the producer's message, with the payload that was extracted from it.
func (d Delivery) Original(payload []byte) message.Original {
	properties := maps.Clone(d.Properties)
	maps.DeleteFunc(properties, func(name string, _ any) bool {
		return strings.HasPrefix(name, PropertyPrefix) || slices.Contains(volatileProperties, name)
	})
	return message.Original{
		Body: d.Body, Payload: payload, Properties: properties,
		MessageID: d.OriginalID, Subject: d.Subject, CorrelationID: d.CorrelationID, SessionID: d.SessionID, EnqueuedAt: d.FirstEnqueuedAt.UTC(),
	}
}
