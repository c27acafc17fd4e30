package servicebus

import (
	"bytes"
	"errors"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// anyBodyOf is bodyOf for other producers' messages. It also accepts an empty body,
// and an AMQP value that is a string or bytes.
func anyBodyOf(m *azservicebus.ReceivedMessage) ([]byte, error) {
	body, err := bodyOf(m)
	if err == nil || len(m.RawAMQPMessage.Body.Sequence) > 0 {
		return body, err
	}
	switch v := m.RawAMQPMessage.Body.Value.(type) {
	case nil:
		return nil, nil
	case string:
		return []byte(v), nil
	case []byte:
		return v, nil
	}
	return nil, err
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
