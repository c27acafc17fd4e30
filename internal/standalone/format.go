package standalone

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"mime"
	"regexp"
	"strings"
	"unicode/utf8"

	"oneeffect/internal/delivery"
	"oneeffect/internal/message"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"golang.org/x/text/encoding/htmlindex"
)

// Message formats.
const (
	FormatTask        = "task" // the orchestrator's envelope: standalone mode is off
	FormatJSON        = "json"
	FormatRaw         = "raw"
	FormatCloudEvents = "cloudevents"
	FormatEventGrid   = "eventgrid"
	FormatMassTransit = "masstransit"
	FormatNServiceBus = "nservicebus"
)

// envelope is what a format extracts from a message.
type envelope struct {
	payload jsontext.Value
	types   []string // in the producer's order
	key     string   // the default key; empty if the message lacks it
}

type format struct {
	// read gets the delivery and its body converted to UTF-8.
	read       func(d delivery.Delivery, text []byte) (envelope, error)
	keySource  string // for errors; empty if the format has no default key
	typeSource string
	dotNet     bool // types are .NET class names
}

var formats = map[string]format{
	FormatJSON:        {readJSON, "", "Subject", false},
	FormatRaw:         {readRaw, "", "Subject", false},
	FormatCloudEvents: {readCloudEvent, "source or id", "type", false},
	FormatEventGrid:   {readEventGrid, "id", "eventType", false},
	FormatMassTransit: {readMassTransit, "messageId or the Service Bus MessageId", "messageType", true},
	FormatNServiceBus: {readNServiceBus, nServiceBusID + " or the Service Bus MessageId", nServiceBusTypes, true},
}

func readJSON(d delivery.Delivery, text []byte) (envelope, error) {
	if err := message.CheckCanonical(text); err != nil {
		return envelope{}, fmt.Errorf("the body is not JSON (use -format raw for other bytes): %w", err)
	}
	return envelope{payload: text, types: []string{d.Subject}}, nil
}

func readRaw(d delivery.Delivery, _ []byte) (envelope, error) {
	payload, err := json.Marshal(d.Body) // base64, which decodes into a []byte
	return envelope{payload: payload, types: []string{d.Subject}}, err
}

// readCloudEvent follows the AMQP binding, but also accepts a structured event whose
// content type is missing or application/json.
func readCloudEvent(d delivery.Delivery, text []byte) (envelope, error) {
	attribute := func(name string) string {
		return cmp.Or(property(d.Properties, "cloudEvents_"+name), property(d.Properties, "cloudEvents:"+name))
	}
	var e struct {
		SpecVersion string         `json:"specversion"`
		ID          string         `json:"id"`
		Source      string         `json:"source"`
		Type        string         `json:"type"`
		ContentType string         `json:"datacontenttype"`
		Data        jsontext.Value `json:"data"`
		Bytes       []byte         `json:"data_base64"`
	}
	var err error
	if version := attribute("specversion"); version != "" && !strings.HasPrefix(strings.ToLower(d.ContentType), "application/cloudevents") {
		e.SpecVersion, e.ID, e.Source, e.Type = version, attribute("id"), attribute("source"), attribute("type")
		e.ContentType, e.Bytes = d.ContentType, d.Body
	} else if err = decodeEnvelope(text, &e); err != nil {
		return envelope{}, err
	}
	switch {
	case e.SpecVersion != "1.0":
		err = fmt.Errorf(`specversion is %.20q, want "1.0"`, e.SpecVersion)
	case len(e.Bytes) > 0 && !isNull(e.Data):
		err = errors.New("the event has both data and data_base64")
	case len(e.Bytes) > 0:
		e.Data, err = eventData(e.Bytes, e.ContentType)
	}
	result := envelope{payload: e.Data, types: []string{e.Type}}
	if e.Source != "" {
		result.key = scopedKey(e.Source, e.ID)
	}
	return result, err
}

// eventData converts an event's bytes to the payload that its structured form has:
// JSON unchanged, text as a string and other bytes as a base64 string.
func eventData(data []byte, contentType string) (jsontext.Value, error) {
	text := jsontext.Value(toUTF8(data, contentType))
	mediaType, _, _ := mime.ParseMediaType(contentType) // an invalid one means bytes
	switch {
	case message.IsJSON(contentType), contentType == "" && text.IsValid():
		return text, nil
	case strings.HasPrefix(mediaType, "text/"), strings.HasSuffix(mediaType, "xml"):
		return json.Marshal(string(text))
	}
	return json.Marshal(data)
}

func readEventGrid(_ delivery.Delivery, text []byte) (envelope, error) {
	var e struct {
		Topic string         `json:"topic"`
		ID    string         `json:"id"`
		Type  string         `json:"eventType"`
		Data  jsontext.Value `json:"data"`
	}
	if err := decodeEnvelope(text, &e); err != nil {
		return envelope{}, err
	}
	if e.Type == "" {
		return envelope{}, errors.New("eventType is missing (use -format cloudevents if the event subscription delivers that schema)")
	}
	return envelope{payload: e.Data, types: []string{e.Type}, key: scopedKey(e.Topic, e.ID)}, nil
}

func readMassTransit(d delivery.Delivery, text []byte) (envelope, error) {
	if types := property(d.Properties, "MT-MessageType"); types != "" && !strings.Contains(d.ContentType, "vnd.masstransit") {
		// The raw JSON serializer writes headers instead of an envelope.
		e, err := readJSON(d, text)
		e.types, e.key = strings.Split(types, ";"), headerID(d, property(d.Properties, "MessageId"))
		return e, err
	}
	var e struct {
		ID      string         `json:"messageId"`
		Types   []string       `json:"messageType"`
		Message jsontext.Value `json:"message"`
	}
	if err := decodeEnvelope(text, &e); err != nil {
		return envelope{}, err
	}
	if isNull(e.Message) {
		return envelope{}, errors.New("the envelope has no message field")
	}
	return envelope{payload: e.Message, types: e.Types, key: headerID(d, e.ID)}, nil
}

const (
	nServiceBusID    = "NServiceBus.MessageId"
	nServiceBusTypes = "NServiceBus.EnclosedMessageTypes"
)

func readNServiceBus(d delivery.Delivery, text []byte) (envelope, error) {
	e, err := readJSON(d, text)
	e.types, e.key = strings.Split(property(d.Properties, nServiceBusTypes), ";"), headerID(d, property(d.Properties, nServiceBusID))
	for i, name := range e.types {
		e.types[i] = withoutAssembly(name)
	}
	return e, err
}

// assembly matches what follows a type's name, or the name of a generic argument.
var assembly = regexp.MustCompile(`,[^\[\]]+(\]\]|\],|$)`)

// withoutAssembly returns a .NET type's full name. The assembly version changes with
// the producer's releases, and must not change a claim id.
func withoutAssembly(name string) string {
	return strings.TrimSpace(assembly.ReplaceAllString(name, "$1"))
}

// decodeEnvelope reads one JSON envelope with field names in any case. It may be the
// only element of an array, or inside a JSON string: the JavaScript SDK encodes a
// string body a second time.
func decodeEnvelope[T any](text jsontext.Value, into *T) error {
	var inner string
	if text.Kind() == '"' && json.Unmarshal(text, &inner) == nil {
		text = jsontext.Value(inner)
	}
	var batch []jsontext.Value
	if text.Kind() == '[' && json.Unmarshal(text, &batch) == nil {
		if len(batch) != 1 {
			return fmt.Errorf("the body is a batch of %d events: send one event per message", len(batch))
		}
		text = batch[0]
	}
	if text.Kind() != '{' {
		return errors.New("the body is not a JSON object")
	}
	return json.Unmarshal(text, into, json.MatchCaseInsensitiveNames(true))
}

// scopedKey joins an id with the URI in which it is unique. It is empty without an id.
func scopedKey(scope, id string) string {
	if strings.TrimSpace(id) == "" {
		return ""
	}
	return strings.ReplaceAll(scope, " ", "%20") + " " + id
}

func isNull(v jsontext.Value) bool { return v == nil || v.Kind() == 'n' }

// toUTF8 decodes text by its byte order mark, or else by the content type's charset.
func toUTF8(data []byte, contentType string) []byte {
	if text := message.UTF8(data); !strings.Contains(contentType, ";") || !bytes.Equal(text, data) {
		return text
	}
	_, parameters, _ := mime.ParseMediaType(contentType)
	encoding, err := htmlindex.Get(parameters["charset"])
	if err != nil {
		return data
	}
	text, err := encoding.NewDecoder().Bytes(data)
	if err != nil || bytes.ContainsRune(text, utf8.RuneError) {
		return data // never repair text: two damaged keys could become equal
	}
	return text
}
