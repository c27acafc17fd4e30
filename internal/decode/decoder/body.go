package decoder

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/content"
)

// reading is one way to decode a message. There can be several: the body as sent, the JSON inside a body that is a
// quoted string, and the body as release 0.2.0 decoded it.
type reading struct {
	d    delivery.Delivery
	text []byte // the body as UTF-8
	half rune   // what half of a surrogate pair reads as
	envelope
}

func bodyOf(d delivery.Delivery) content.Body {
	return content.Body{Data: d.Body, ContentType: d.ContentType, IsText: d.BodyIsText}
}

// open decodes a message's body and reads its envelope. In the result, the delivery's body is decompressed, and
// stripped of the XML element that .NET's DataContractSerializer adds.
func (f format) open(d delivery.Delivery) (reading, error) { return f.openWith(d, bodyOf(d).Unwrap) }

// openWith decodes the message body that unwrap returns, and reads its envelope. A caller that tries several
// formats can cache the result of unwrap.
func (f format) openWith(d delivery.Delivery, unwrap func() (content.Body, error)) (reading, error) {
	if f.opaque != nil && f.opaque(d) {
		text := bodyOf(d).Text()
		if replaced := f.replaceHalves(text); !bytes.Equal(replaced, text) && jsontext.Value(replaced).IsValid() {
			text = replaced // only for jq, which reads other text as it is
		}
		return f.readText(d, text)
	}
	body, err := unwrap()
	if err != nil {
		return reading{}, err
	}
	d.Body, d.BodyIsText = f.replaceHalves(body.Data), body.IsText
	return f.readText(d, f.replaceHalves(body.JSON()))
}

func (f format) readText(d delivery.Delivery, text []byte) (reading, error) {
	e, err := f.read(d, text, f.halfRune())
	if e.payload == nil {
		e.payload = jsontext.Value("null")
	}
	return reading{d, text, f.halfRune(), e}, err
}

// unquoted undoes double encoding: if the body or payload is a JSON string that contains JSON, it is replaced by
// the inner JSON. changed reports whether anything was replaced.
func (r reading) unquoted() (_ reading, changed bool) {
	isBody := bytes.Equal(r.text, r.payload)
	if r.payload, changed = content.UnquoteWith(r.payload, r.half); isBody && !changed {
		return r, false
	}
	if text, ok := content.UnquoteWith(r.text, r.half); ok {
		r.text, r.d.Body, changed = text, text, true
	}
	return r, changed
}

// checkUsable returns an error if the message lacks a required key, or is not a valid event for its projection.
func (c *Consumer) checkUsable(ctx context.Context, m parsed) error {
	var key string
	var err error
	p := c.routes[m.route]
	if p == nil || !p.OwnKey {
		key, err = c.key(ctx, m.reading)
	}
	if p != nil && err == nil {
		_, err = p.event(m.payload, m.messageType, key)
	}
	return err
}

// unquotes reports whether the payload is JSON inside a JSON string, and its handler decodes the inner JSON itself.
func (c *Consumer) unquotes(m parsed) bool { return m.quoted && c.options.Unquoting[m.route] }

// warnOfQuotedPayload logs a warning, once per handler, if the handler receives a string that contains JSON
// instead of the decoded value.
func (c *Consumer) warnOfQuotedPayload(ctx context.Context, m parsed) {
	if !m.quoted || c.unquotes(m) {
		return
	}
	if _, warned := c.warnedOfQuoted.LoadOrStore(m.route, true); !warned {
		c.Log.LogAttrs(ctx, slog.LevelWarn, "the payload is a string that holds JSON, and the handler receives it as a string",
			slog.String("handler", m.route), slog.String("message", m.d.MessageID),
			slog.String("remedy", "have the producer send the object itself, or read it with .payload | fromjson in YAML or a struct in Go"))
	}
}

// BodyText returns a dead letter's body for display: decoded if possible, and otherwise as sent.
func BodyText(dead delivery.Dead) []byte {
	return bodyOf(delivery.Delivery{Metadata: dead.Metadata, Body: dead.Body}).Readable()
}

// Contents returns a dead letter's payload, without its envelope if that is a known one.
func Contents(dead delivery.Dead) []byte {
	d := delivery.Delivery{Metadata: dead.Metadata, Body: dead.Body}
	unwrap := sync.OnceValues(bodyOf(d).Unwrap)
	for _, name := range []string{FormatCloudEvents, FormatEventGrid, FormatMassTransit} {
		if r, err := formats[name].openWith(d, unwrap); err == nil && !isNull(r.payload) {
			return r.payload
		}
	}
	return BodyText(dead)
}

// HasPayload reports whether the message, read in any format, has a payload for which matches returns true.
func HasPayload(dead delivery.Dead, matches func(jsontext.Value) bool) bool {
	d := delivery.Delivery{Metadata: dead.Metadata, MessageID: dead.MessageID, CorrelationID: dead.CorrelationID, Body: dead.Body}
	unwrap := sync.OnceValues(bodyOf(d).Unwrap)
	return slices.ContainsFunc(slices.Collect(maps.Values(formats)), func(f format) bool {
		r, err := f.openWith(d, unwrap)
		unquoted, quoted := r.unquoted()
		released, differs := f.releasedReading(d)
		return err == nil && (matches(r.payload) || quoted && matches(unquoted.payload)) || differs && matches(released.payload)
	})
}
