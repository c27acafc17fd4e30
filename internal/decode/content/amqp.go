package content

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"time"

	"oneeffect/internal/decode/amqpvalue"
)

// FromAMQP converts a decoded AMQP value to JSON, with sorted keys. Binary becomes base64, and a UUID or
// timestamp becomes its usual text. An AMQP described value loses its descriptor. The error does not quote the value.
func FromAMQP(v any) (jsontext.Value, error) { return new(conversion).toJSON(v) }

// ErrUnknownAMQPType means that go-amqp has changed how it represents a value. The value is rejected, because
// guessing its meaning could change a task's key or payload fingerprint.
var ErrUnknownAMQPType = errors.New("oneeffect cannot read a value that this version of go-amqp has decoded: build with the version in oneeffect's go.mod, then replay the message")

var errValueTooLarge = fmt.Errorf("its JSON would exceed %d MiB", MaxSize>>20)

// conversion converts one AMQP value to JSON. It counts the nested values in order to stop early, because one byte
// of AMQP can take many bytes in memory and in JSON.
type conversion struct{ values int }

func (c *conversion) toJSON(v any) (jsontext.Value, error) {
	plain, err := c.plainValue(v)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(plain, json.Deterministic(true))
	if err != nil {
		return nil, errors.New("it contains NaN, an infinity or invalid UTF-8")
	}
	if len(text) > MaxSize {
		return nil, errValueTooLarge
	}
	return text, nil
}

// plainValue converts a decoded AMQP value to a Go value that json.Marshal can encode. For example, a timestamp
// becomes an RFC 3339 string.
func (c *conversion) plainValue(v any) (any, error) {
	// In JSON, each value needs at least one character and a separator, so more values than this cannot fit in MaxSize.
	if c.values++; c.values > MaxSize/2 {
		return nil, errValueTooLarge
	}
	switch v := v.(type) {
	case string:
		readable := amqpvalue.Readable(v)
		if _, undecoded := readable.([]byte); undecoded {
			return nil, errors.New("it contains a type that cannot be decoded, such as a map with binary keys")
		}
		return readable, nil
	case []byte, amqpvalue.Decimal:
		return v, nil
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano), nil
	}
	switch r := reflect.ValueOf(v); r.Kind() {
	case reflect.Array: // a UUID
		return fmt.Sprint(v), nil
	case reflect.Slice:
		return c.plainList(r)
	case reflect.Map:
		return c.plainMap(r)
	case reflect.Struct, reflect.Pointer:
		if descriptor, value, ok := amqpvalue.SplitDescribed(v); ok {
			return c.plainDescribed(descriptor, value)
		}
		return nil, ErrUnknownAMQPType
	}
	return v, nil
}

func (c *conversion) plainList(r reflect.Value) (_ []any, err error) {
	list := make([]any, r.Len())
	for i := range list {
		if list[i], err = c.plainValue(r.Index(i).Interface()); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func (c *conversion) plainMap(r reflect.Value) (map[string]any, error) {
	object := make(map[string]any, r.Len())
	for key, value := range r.Seq2() {
		name, err := c.fieldName(key.Interface())
		if err != nil {
			return nil, err
		}
		if _, taken := object[name]; taken {
			return nil, errors.New("two keys of a map have the same text")
		}
		if object[name], err = c.plainValue(value.Interface()); err != nil {
			return nil, err
		}
	}
	return object, nil
}

// fieldName returns the text of a map's key, which may have any type.
func (c *conversion) fieldName(key any) (name string, err error) {
	text, err := c.toJSON(key)
	if text.Kind() == '"' {
		err = json.Unmarshal(text, &name)
		return name, err
	}
	return string(text), err
}

// .NET counts time in ticks of 100 ns, from the start of year 1.
const (
	ticksPerSecond = int64(time.Second / 100)
	yearOne        = -62135596800 // the start of year 1, in Unix seconds
)

func (c *conversion) plainDescribed(descriptor, value any) (any, error) {
	name, _ := c.plainValue(descriptor) // only the descriptor of a DateTimeOffset matters, so an error is ignored
	if ticks, ok := value.(int64); ok && name == "com.microsoft:datetime-offset" {
		value = time.Unix(yearOne+ticks/ticksPerSecond, ticks%ticksPerSecond*100)
	}
	return c.plainValue(value)
}
