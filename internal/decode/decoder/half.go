package decoder

import (
	"bytes"
	"cmp"
	"context"
	"strings"
	"unicode/utf8"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/content"
)

// otherHalf replaces half of a surrogate pair in a second reading of a message. Whatever differs between the two
// readings depends on such a half.
const otherHalf = '\uFFFC'

// halfInKey returns the description of a refusal if what identifies the message depends on half of a surrogate pair, and
// otherwise "". Every half reads as U+FFFD, so different messages could be duplicates.
func (c *Consumer) halfInKey(ctx context.Context, d delivery.Delivery, m parsed, key string) (string, error) {
	has := func(r reading, escape string) bool {
		return bytes.Contains(r.text, []byte(escape)) || bytes.Contains(r.payload, []byte(escape))
	}
	plain := m.reading
	if has(plain, `\u`) {
		plain, _ = plain.unquoted() // a half in JSON inside a string is replaced only then
	}
	if !has(plain, `\ufffd`) && !strings.ContainsRune(m.messageType+key, utf8.RuneError) {
		return "", nil
	}
	f := c.format
	f.half = otherHalf
	other, err := c.readAs(ctx, f, d)
	otherKey := ""
	if err == nil && key != "" {
		otherKey, err = c.key(ctx, other.reading)
	}
	same := err == nil && otherKey == key && other.messageType == m.messageType
	if p := c.routes[m.route]; same && p != nil {
		otherPlain, _ := other.unquoted()
		// If an event is invalid, its key is empty, and the projection rejects it.
		e, _ := p.event(plain.payload, m.messageType, key)
		otherEvent, _ := p.event(otherPlain.payload, m.messageType, key)
		same = e.Key == otherEvent.Key && e.Entity == otherEvent.Entity
	}
	if same {
		return "", nil
	}
	return "the message's key, type or partition key has half of a surrogate pair, such as a cut emoji, so different messages could be duplicates: " +
		"correct the producer, and replay the message with a corrected payload", FaultOnly(err)
}

// replaceHalves returns JSON text in which each half of a surrogate pair reads as f specifies.
func (f format) replaceHalves(text []byte) []byte { return content.ReplaceHalves(text, f.halfRune()) }

func (f format) halfRune() rune { return cmp.Or(f.half, utf8.RuneError) }
