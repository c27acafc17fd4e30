package oneeffect

import (
	"time"

	"oneeffect/internal/decode/decoder"
)

// Values of [Config.Format]. Every format except FormatTask selects standalone mode, in
// which the worker reads another system's messages and needs no orchestrator.
const (
	FormatTask        = "task"        // submitted through the orchestrator
	FormatJSON        = "json"        // the body is the payload; needs Key or KeyFunc
	FormatRaw         = "raw"         // any bytes, for a Task[[]byte]; needs Key or KeyFunc
	FormatCloudEvents = "cloudevents" // CloudEvents, in structured or binary content mode
	FormatEventGrid   = "eventgrid"
	FormatMassTransit = "masstransit"
	FormatNServiceBus = "nservicebus"
)

// Message is a message of an existing queue, for [Config.KeyFunc] and [Task.Message]. A retry or replay has the same
// one, but a producer's resend can bring other properties: see [Task.Message]. Do not modify it. An AMQP decimal in
// Properties is a [fmt.Stringer] that returns its exact text, such as "129.50".
type Message struct {
	Body          []byte         // decompressed and without any DataContract wrapper; FormatRaw leaves it as sent
	Payload       []byte         // the JSON that the format extracted from the message
	Properties    map[string]any // application properties, without trace context
	MessageID     string         // as the producer sent it
	Subject       string
	CorrelationID string
	SessionID     string
	// EnqueuedAt is when Service Bus enqueued the producer's message, in UTC. A task gets the same time in every attempt, also
	// after a resend or a replay, so a downstream can use it as a version. Messages that are sent together can share it.
	EnqueuedAt time.Time
}

func (c Config) keyFunc() func(decoder.Message) (string, error) {
	if c.KeyFunc == nil {
		return nil
	}
	return func(m decoder.Message) (string, error) { return c.KeyFunc(Message(m)) }
}
