package devtool

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/decoder"
)

// The values in a sample message.
const (
	sampleKey  = "1001"
	sampleName = "Ada"
)

// sample is the message that a new project's tests and README send.
type sample struct {
	Body                                         string
	MessageID, Subject, CorrelationID, SessionID string
	Properties                                   object

	Key     string // the key that the worker reads from it
	Problem error  // why the worker would reject it, so that the user must edit it
}

// object is a JSON object.
type object = map[string]any

// newSample returns a message in the project's format, with a value at each path that -type-from and -key name. That
// cannot satisfy every jq expression, so the worker's own decoder checks the result.
func (p *project) newSample(ctx context.Context) sample {
	payload, properties := object{}, object{}
	inputs := p.sampleInputs(payload, properties)
	fillPaths(inputs, p.TypeFrom, p.handlerType())
	fillPaths(inputs, p.Key, sampleKey)
	isText := p.Format == decoder.FormatRaw && len(payload) == 0
	if payload["Name"] == nil {
		fill(payload, []string{"name"}, sampleName)
	}
	body, _ := json.Marshal(inputs["body"]) // has only objects, arrays and strings
	if isText {
		body = []byte(sampleName)
	}
	text := func(name string) string {
		value, _ := inputs[name].(string)
		return value
	}
	maps.DeleteFunc(properties, func(_ string, value any) bool {
		_, nested := value.(object) // oneeffect send sets only text properties
		return nested
	})
	s := sample{
		Body: string(body), Properties: properties,
		MessageID: text("messageId"), Subject: text("subject"), CorrelationID: text("correlationId"), SessionID: text("sessionId"),
	}
	s.Key, s.Problem = p.decodeSample(ctx, s)
	return s
}

// sampleInputs returns the smallest message of the project's format, as the input of a jq expression.
func (p *project) sampleInputs(payload, properties object) object {
	inputs := object{"body": payload, "payload": payload, "properties": properties}
	switch kind := p.handlerType(); p.Format {
	case decoder.FormatCloudEvents:
		inputs["body"] = object{"specversion": "1.0", "source": "/sample", "id": sampleKey, "type": kind, "data": payload}
	case decoder.FormatEventGrid:
		inputs["body"] = object{"topic": "/sample", "id": sampleKey, "eventType": kind, "data": payload}
	case decoder.FormatMassTransit:
		inputs["body"] = object{"messageId": sampleKey, "messageType": []string{"urn:message:" + kind}, "message": payload}
	case decoder.FormatNServiceBus:
		properties["NServiceBus.MessageId"], properties["NServiceBus.EnclosedMessageTypes"] = sampleKey, kind
	default:
		if p.TypeFrom == "" {
			inputs["subject"] = kind
		}
	}
	return inputs
}

var (
	jqField = regexp.MustCompile(`\.([A-Za-z_]\w*)|\."([^"\\]+)"|\.?\["([^"\\]+)"\]`)
	jqPath  = regexp.MustCompile(`(?:(?:` + jqField.String() + `)\??)+`)
)

// fillPaths sets each path in a jq expression, such as .body.order.id or .properties["x-kind"], to value.
func fillPaths(inputs object, expression, value string) {
	for _, path := range jqPath.FindAllString(expression, -1) {
		var names []string
		for _, field := range jqField.FindAllStringSubmatch(path, -1) {
			names = append(names, cmp.Or(field[1:]...))
		}
		fill(inputs, names, value)
	}
}

// fill sets a nested field, unless that would replace a value.
func fill(o object, path []string, value string) {
	name, rest := path[0], path[1:]
	if o[name] == nil {
		if o[name] = value; len(rest) > 0 {
			o[name] = object{}
		}
	}
	if inner, ok := o[name].(object); ok && len(rest) > 0 {
		fill(inner, rest, value)
	}
}

// decodeSample reads a message as the new project's worker will, and returns its key.
func (p *project) decodeSample(ctx context.Context, s sample) (string, error) {
	consumer, err := p.consumer()
	if err != nil {
		return "", err
	}
	d := delivery.Delivery{Body: []byte(s.Body), MessageID: s.MessageID, CorrelationID: s.CorrelationID}
	d.OriginalID, d.Subject, d.SessionID, d.Properties = s.MessageID, s.Subject, s.SessionID, s.Properties
	task, err := consumer.Decode(ctx, d)
	if rejected, ok := errors.AsType[*worker.DecodeError](err); ok {
		return "", errors.New(rejected.DeadLetter.Description) // err itself only refers to the dead letter
	} else if err != nil {
		return "", err
	}
	if task.Refusal != nil {
		return "", errors.New(task.Refusal.Description)
	}
	type customer struct{ ID, Name string } // as in the quickstart example
	if err := json.Unmarshal(task.Payload, new(customer)); err != nil && p.Format != decoder.FormatRaw {
		return "", fmt.Errorf("its payload does not fit the type customer in handler.go: %w", err)
	}
	return task.BusinessKey, nil
}

// SendArguments returns the arguments with which "oneeffect send" sends the sample, for a POSIX shell.
func (p *project) SendArguments() string {
	s := p.Sample
	flags := []string{"id", s.MessageID, "subject", s.Subject, "correlation-id", s.CorrelationID, "session", s.SessionID}
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		flags = append(flags, "property", fmt.Sprintf("%s=%s", name, s.Properties[name]))
	}
	return strings.TrimSpace(commandLine(flags...) + " " + cmp.Or(p.Source.Queue, p.Source.Topic) + " " + shellWord(s.Body))
}
