package decoder

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"mime"
	"regexp"
	"strings"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/message"
)

// Message formats.
const (
	FormatTask        = "task" // the orchestrator's own task messages; this format turns standalone mode off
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
	types   []string // the message's type names, in the order in which the producer listed them
	key     string   // the deduplication key to use if none is configured; empty if the message lacks it
}

type format struct {
	// read decodes a delivery. text is the delivery's body, converted to UTF-8. In JSON that is nested in text, half
	// of a surrogate pair reads as half.
	read       func(d delivery.Delivery, text []byte, half rune) (envelope, error)
	keySource  string // where the default key comes from, for error messages; empty if the format has none
	typeSource string
	typePaths  []string // the values of -type-from that give the format's own type, the most common first
	half       rune     // what half of a surrogate pair reads as; zero means U+FFFD
	dotNet     bool     // types are .NET class names
	// opaque, if set, reports whether read needs the message's bytes as they were sent.
	opaque func(delivery.Delivery) bool
}

var formats = map[string]format{
	FormatJSON: {read: readJSON, typeSource: "Subject", typePaths: []string{".subject"}},
	FormatRaw:  {read: readRaw, typeSource: "Subject", typePaths: []string{".subject"}, opaque: func(delivery.Delivery) bool { return true }},
	FormatCloudEvents: {
		read: readCloudEvent, keySource: "source or id", typeSource: "type", opaque: isBinaryEvent,
		typePaths: []string{".body.type", ".properties.cloudEvents_type", `.properties["cloudEvents:type"]`, ".body.Type", ".body[0].type"},
	},
	FormatEventGrid: {
		read: readEventGrid, keySource: "id", typeSource: "eventType",
		typePaths: []string{".body.eventType", ".body.EventType", ".body[0].eventType"},
	},
	FormatMassTransit: {
		read: readMassTransit, keySource: "messageId or the Service Bus MessageId", typeSource: "messageType", dotNet: true,
		typePaths: []string{".body.messageType[0]", `.properties["MT-MessageType"] | split(";")[0]`},
	},
	FormatNServiceBus: {
		read: readNServiceBus, keySource: nServiceBusID + " or the Service Bus MessageId", typeSource: nServiceBusTypes, dotNet: true,
		typePaths: []string{`.properties["` + nServiceBusTypes + `"] | split(";")[0] | split(",")[0]`},
	},
}

func readJSON(d delivery.Delivery, text []byte, _ rune) (envelope, error) {
	if err := message.CheckCanonical(text); err != nil {
		return envelope{}, fmt.Errorf("the body is not JSON (use -format raw for other bytes): %w", err)
	}
	return envelope{payload: text, types: []string{d.Subject}}, nil
}

func readRaw(d delivery.Delivery, _ []byte, _ rune) (envelope, error) {
	payload, err := json.Marshal(d.Body) // base64, which decodes into a []byte
	return envelope{payload: payload, types: []string{d.Subject}}, err
}

func eventAttribute(d delivery.Delivery, name string) string {
	return cmp.Or(PropertyText(d.Properties, "cloudEvents_"+name), PropertyText(d.Properties, "cloudEvents:"+name))
}

func isBinaryEvent(d delivery.Delivery) bool {
	return eventAttribute(d, "specversion") != "" && !strings.HasPrefix(strings.ToLower(d.ContentType), "application/cloudevents")
}

// readCloudEvent decodes a message according to the CloudEvents AMQP binding. It also accepts a structured-mode
// event whose content type is missing or application/json.
func readCloudEvent(d delivery.Delivery, text []byte, half rune) (envelope, error) {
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
	binary := isBinaryEvent(d)
	if binary {
		e.SpecVersion, e.ID, e.Source, e.Type = eventAttribute(d, "specversion"), eventAttribute(d, "id"), eventAttribute(d, "source"), eventAttribute(d, "type")
		e.ContentType, e.Bytes = d.ContentType, d.Body
	} else if err = decodeEnvelope(text, half, &e); err != nil {
		return envelope{}, err
	}
	switch {
	case e.SpecVersion != "1.0":
		err = fmt.Errorf(`specversion is %.20q, want "1.0"`, e.SpecVersion)
	case len(e.Bytes) > 0 && !isNull(e.Data):
		err = errors.New("the event has both data and data_base64")
	case len(e.Bytes) > 0:
		e.Data, err = eventData(content.Body{Data: e.Bytes, ContentType: e.ContentType, IsText: binary && d.BodyIsText}, half)
	}
	result := envelope{payload: e.Data, types: []string{e.Type}}
	if e.Source != "" {
		result.key = ScopedKey(e.Source, e.ID)
	}
	return result, err
}

// eventData converts an event's data bytes to the payload that the same event would have in CloudEvents'
// structured mode. JSON is unchanged, text becomes a string, and other bytes become a base64 string.
func eventData(data content.Body, half rune) (_ jsontext.Value, err error) {
	mediaType, _, _ := mime.ParseMediaType(data.ContentType) // an invalid content type is treated as binary
	switch {
	case message.IsJSON(data.ContentType):
		data, err = data.Unwrap()
		return content.ReplaceHalves(data.JSON(), half), err
	case data.ContentType == "" && jsontext.Value(data.Text()).IsValid():
		return data.Text(), nil
	case strings.HasPrefix(mediaType, "text/"), strings.HasSuffix(mediaType, "xml"):
		// Look for the gzip header in the text after charset decoding, not in the raw bytes. If decoding has destroyed
		// the header, the garbled text must remain the payload, because existing claims were created with that text.
		if content.IsGzip(data.Text()) {
			if data, err = data.Decompress(); err != nil {
				return nil, err
			}
		}
		return json.Marshal(string(data.Text()))
	}
	return json.Marshal(data.Data)
}

func readEventGrid(_ delivery.Delivery, text []byte, half rune) (envelope, error) {
	var e struct {
		Topic string         `json:"topic"`
		ID    string         `json:"id"`
		Type  string         `json:"eventType"`
		Data  jsontext.Value `json:"data"`
	}
	if err := decodeEnvelope(text, half, &e); err != nil {
		return envelope{}, err
	}
	if e.Type == "" {
		return envelope{}, errors.New("eventType is missing (use -format cloudevents if the event subscription delivers that schema)")
	}
	return envelope{payload: e.Data, types: []string{e.Type}, key: ScopedKey(e.Topic, e.ID)}, nil
}

func readMassTransit(d delivery.Delivery, text []byte, half rune) (envelope, error) {
	if types := PropertyText(d.Properties, "MT-MessageType"); types != "" && !strings.Contains(d.ContentType, "vnd.masstransit") {
		// MassTransit's raw JSON serializer puts the types and the id in message properties, and sends no envelope.
		e, err := readJSON(d, text, half)
		e.types, e.key = strings.Split(types, ";"), headerID(d, PropertyText(d.Properties, "MessageId"))
		return e, err
	}
	var e struct {
		ID      string         `json:"messageId"`
		Types   []string       `json:"messageType"`
		Message jsontext.Value `json:"message"`
	}
	if err := decodeEnvelope(text, half, &e); err != nil {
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

func readNServiceBus(d delivery.Delivery, text []byte, half rune) (envelope, error) {
	e, err := readJSON(d, text, half)
	e.types, e.key = strings.Split(PropertyText(d.Properties, nServiceBusTypes), ";"), headerID(d, PropertyText(d.Properties, nServiceBusID))
	for i, name := range e.types {
		e.types[i] = withoutAssembly(name)
	}
	return e, err
}

// assembly matches the assembly name and version that follow a .NET type name, including those of generic arguments.
var assembly = regexp.MustCompile(`,[^\[\]]+(\]\]|\],|$)`)

// withoutAssembly returns a .NET type's full name. The assembly version changes with
// the producer's releases, and must not change a claim id.
func withoutAssembly(name string) string {
	return strings.TrimSpace(assembly.ReplaceAllString(name, "$1"))
}

// decodeEnvelope reads one JSON envelope, and matches its field names case-insensitively. The envelope may be the only
// element of an array. It may also be inside a JSON string, because the JavaScript SDK encodes a string body again.
func decodeEnvelope[T any](text jsontext.Value, half rune, into *T) error {
	var inner string
	if text.Kind() == '"' && json.Unmarshal(text, &inner) == nil {
		text = content.ReplaceHalves([]byte(inner), half)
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

// ScopedKey returns a key from an event's id and the source or topic within which that id is unique.
// It returns "" if the id is blank.
func ScopedKey(scope, id string) string {
	if strings.TrimSpace(id) == "" {
		return ""
	}
	return ScopePrefix(scope) + id
}

// ScopePrefix returns the start of every key that ScopedKey returns for the scope.
func ScopePrefix(scope string) string { return strings.ReplaceAll(scope, " ", "%20") + " " }

func isNull(v jsontext.Value) bool { return v == nil || v.Kind() == 'n' }
