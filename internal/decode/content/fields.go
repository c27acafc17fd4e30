package content

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"time"

	"oneeffect/internal/decode/amqpvalue"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// FieldNames lists what [Fields] can return.
var FieldNames = []string{"properties", "messageId", "subject", "correlationId", "sessionId"}

// Fields returns what a jq expression reads of a message, apart from its body. A property of an unknown AMQP type is
// null, and is also reported as [ErrUnknownAMQPType].
func Fields(m message.Original) (fields map[string]jq.Value, unknown error) {
	properties := make(map[string]jq.Value, len(m.Properties))
	for name, value := range m.Properties {
		if properties[name] = Property(value); properties[name] != nil {
			continue
		}
		if _, err := FromAMQP(value); errors.Is(err, ErrUnknownAMQPType) {
			unknown = err
		}
	}
	fields = map[string]jq.Value{"properties": properties}
	for name, value := range map[string]string{"messageId": m.MessageID, "subject": m.Subject, "correlationId": m.CorrelationID, "sessionId": m.SessionID} {
		if value != "" { // an empty field stays null, so that jq's alternative operator (//) skips it
			fields[name] = value
		}
	}
	return fields, unknown
}

// Property converts an AMQP application property to a JSON value.
func Property(v any) jq.Value {
	switch v := v.(type) {
	case nil, string, bool:
		return v
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano)
	case amqpvalue.Decimal, jsontext.Value: // empty on purpose: these must be encoded as JSON below, not match fmt.Stringer
	case fmt.Stringer: // a UUID
		if !isComposite(v) {
			return v.String()
		}
	}
	text, err := json.Marshal(v)
	if isComposite(v) {
		text, err = FromAMQP(v)
	}
	if err != nil {
		return nil
	}
	value, _ := jq.Decode(text) // valid, since it was just encoded
	return value
}

// isComposite reports whether v may be an AMQP described value. The String method of such a value returns
// go-amqp's diagnostic text, which must not be used as a key.
func isComposite(v any) bool { return reflect.Indirect(reflect.ValueOf(v)).Kind() == reflect.Struct }
