package servicebus

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/decode/amqpvalue"
	"oneeffect/internal/decode/content"
)

// anyBodyOf returns the body of a message that another system has sent. Besides binary data, it accepts an empty
// body, and an AMQP value that is a string or bytes. It converts any other AMQP value, or a sequence, to JSON.
func anyBodyOf(m *azservicebus.ReceivedMessage) ([]byte, error) {
	if body, err := bodyOf(m); err == nil {
		return body, nil
	}
	v := m.RawAMQPMessage.Body.Value
	if sections := m.RawAMQPMessage.Body.Sequence; len(sections) > 0 {
		v = slices.Concat(sections...)
	}
	switch v := v.(type) {
	case nil:
		return nil, nil
	case []byte:
		return v, nil
	case string:
		if text, ok := amqpvalue.Readable(v).(string); ok {
			return []byte(text), nil
		}
	}
	text, err := content.FromAMQP(v)
	if errors.Is(err, content.ErrUnknownAMQPType) { // oneeffect lacks support, so do not advise correcting the producer
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("the body is an AMQP value without a JSON form: %w: correct the producer", err)
	}
	return text, nil
}

// bodyIsText reports whether the body is an AMQP sequence or a non-binary AMQP value. anyBodyOf returns such a body
// as UTF-8, whatever charset the message declares.
func bodyIsText(m *azservicebus.ReceivedMessage) bool {
	if m.RawAMQPMessage == nil {
		return false
	}
	body := m.RawAMQPMessage.Body
	_, binary := body.Value.([]byte)
	return len(body.Sequence) > 0 || body.Value != nil && !binary
}

// bodyOf joins the data sections of a message. AMQP values and sequences are an error.
func bodyOf(m *azservicebus.ReceivedMessage) ([]byte, error) {
	if m.RawAMQPMessage == nil || len(m.Body) > 0 {
		return m.Body, nil
	}
	raw := m.RawAMQPMessage.Body
	if whole := bytes.Join(raw.Data, nil); len(whole) > 0 {
		return whole, nil
	}
	if raw.Value != nil || len(raw.Sequence) > 0 {
		return nil, errors.New("the body is an AMQP value or sequence: send the event's bytes, as a data section")
	}
	return nil, errors.New("there is no body: send the event's bytes, as a data section")
}
