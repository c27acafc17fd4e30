package message

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"time"
)

// ContentType is the content type of task and event messages (CloudEvents 1.0, JSON format §3).
const ContentType = "application/cloudevents+json"

// The event types, which are also the Subject of the Service Bus message.
const (
	TypeTask      = "TaskRequested"
	TypeCompleted = "TaskCompleted"
	TypeFailed    = "TaskFailed"
)

// Message is an outgoing message.
type Message struct {
	ID            string // MessageID
	CorrelationID string // the execution's id
	Subject       string // the event type
	Session       string // SessionID, for ordered delivery; empty for a message without a session
	Body          []byte
}

// envelope is a CloudEvents 1.0 event. T is the type of the event's data, which may be raw JSON.
type envelope[T any] struct {
	SpecVersion     string         `json:"specversion"`
	ID              string         `json:"id"`
	Source          string         `json:"source"`
	Type            string         `json:"type"`
	Subject         string         `json:"subject,omitzero"`
	Time            eventTime      `json:"time,omitzero"`
	DataContentType string         `json:"datacontenttype,omitzero"`
	Data            T              `json:"data"`
	DataBase64      []byte         `json:"data_base64,omitzero"`
	Unknown         jsontext.Value `json:",embed"` // CloudEvents extension attributes, which are preserved (message/M2)
}

// eventTime is a time in JSON that may lack a UTC offset, as when .NET writes a DateTime of unspecified
// kind.
type eventTime struct{ time.Time }

func (t *eventTime) UnmarshalJSON(text []byte) error {
	err := json.Unmarshal(text, &t.Time)
	if err != nil {
		if at, invalid := time.Parse(`"2006-01-02T15:04:05"`, string(text)); invalid == nil {
			t.Time, err = at, nil
		}
	}
	return err
}

// SealEvent wraps data in a structured CloudEvent. subject also becomes the CorrelationID.
func SealEvent[T any](id, source, eventType, subject string, at time.Time, data T) (Message, error) {
	body, err := json.Marshal(&envelope[T]{ // a pointer, to avoid a copy
		SpecVersion: "1.0", ID: id, Source: source, Type: eventType, Subject: subject,
		Time: eventTime{at.UTC()}, DataContentType: "application/json", Data: data,
	})
	if err != nil {
		return Message{}, fmt.Errorf("encode %s: %w", eventType, err)
	}
	return Message{ID: id, CorrelationID: subject, Subject: eventType, Body: body}, nil
}

// OpenEvent returns the type and the data object of a structured CloudEvent. Its errors wrap
// ErrPoison.
func OpenEvent(body []byte) (eventType string, data jsontext.Value, err error) {
	var e envelope[jsontext.Value]
	if err := Decode(UTF8(body), &e); err != nil {
		return "", nil, fmt.Errorf("%w: not a CloudEvents event: %w", ErrPoison, err)
	}
	if err := e.check(); err != nil {
		return "", nil, fmt.Errorf("%w: %w", ErrPoison, err)
	}
	if len(e.DataBase64) > 0 && (e.Data == nil || e.Data.Kind() == 'n') { // .NET writes BinaryData this way
		e.Data = UTF8(e.DataBase64)
		if err := CheckCanonical(e.Data); err != nil {
			return "", nil, fmt.Errorf("%w: data_base64: %w", ErrPoison, err)
		}
	}
	if e.Data.Kind() != '{' {
		return "", nil, fmt.Errorf("%w: data is not an object", ErrPoison)
	}
	return e.Type, e.Data, nil
}

func (e *envelope[T]) check() error {
	switch {
	case e.SpecVersion != "1.0":
		return fmt.Errorf("specversion is %q, want 1.0", e.SpecVersion)
	case e.ID == "", e.Source == "", e.Type == "":
		return errors.New("id, source and type are required in a CloudEvents event")
	case e.DataContentType != "" && !IsJSON(e.DataContentType):
		return fmt.Errorf("datacontenttype is %q, want application/json", e.DataContentType)
	}
	return nil
}

// openAs is the fast path that decodes a CloudEvent of the expected type in one pass. If ok is false, call
// OpenEvent and openData to get the error.
func openAs[T any](body []byte, eventType string) (data T, ok bool) {
	var e envelope[*T] // nil where data is missing or null
	if Decode(UTF8(body), &e) != nil || e.check() != nil || e.Type != eventType || e.Data == nil {
		return data, false
	}
	return *e.Data, true
}

// openData decodes an event's data into v.
func openData(eventType string, data jsontext.Value, v any) error {
	if err := json.Unmarshal(data, v); err != nil {
		return fmt.Errorf("%w: data of %s: %w", ErrPoison, eventType, err)
	}
	return nil
}
