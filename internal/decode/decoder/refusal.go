package decoder

import (
	"context"
	"strings"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/message"
)

// refusal returns the objection to a message whose type and key may not identify it, or nil (worker/W17). key is empty
// for a projection that computes its own keys. It is separate from key and classify, which also decide how a message
// is read and which former claims it has: a refusal must change neither.
func (c *Consumer) refusal(ctx context.Context, d delivery.Delivery, m parsed, key string) (*worker.Refusal, error) {
	if continuesWork(d) {
		return nil, nil
	}
	description, err := c.objection(ctx, d, m, key)
	if description == "" || err != nil {
		return nil, err
	}
	formers, err := c.formerClaims(ctx, d, m, key)
	r := &worker.Refusal{Description: description, MessageID: Storable(d.OriginalID), ClaimID: ClaimID(c.options.Consumer, m.messageType, key), Key: key, Formers: formers, Payload: m.payload}
	if c.unquotes(m) {
		r.Payload, _ = content.Unquote(m.payload)
	}
	return r, err
}

// objection returns the description of a refusal, or "".
func (c *Consumer) objection(ctx context.Context, d delivery.Delivery, m parsed, key string) (string, error) {
	if key != "" && !c.options.AllowNullKeyParts {
		if path := c.nullPart(ctx, m.reading); path != "" {
			return "the message has an incomplete key: " + message.Clip(path, message.MaxDescription/2) + " is null or missing in -key, so different messages could be duplicates: " +
				"correct the producer, and replay the message with a corrected payload; " +
				"if the part is optional, set -strict-key=false (Config.AllowNullKeyParts), which keeps the keys, and replay it unchanged", nil
		}
	}
	if description := c.idInType(ctx, d, m); description != "" {
		return description, nil
	}
	return c.halfInKey(ctx, d, m, key)
}

// NullKeyPart returns the path of a null or missing value that -key builds into a message's key, or "".
func (c *Consumer) NullKeyPart(ctx context.Context, d delivery.Delivery) string {
	if c.nullParts == nil || isOwnEnvelope(d) {
		return ""
	}
	m, err := c.read(ctx, d)
	if err == nil {
		_, err = c.key(ctx, m.reading)
	}
	if err != nil {
		return ""
	}
	return c.nullPart(ctx, m.reading)
}

// nullPart is NullKeyPart for a message that has a key.
func (c *Consumer) nullPart(ctx context.Context, r reading) string {
	if c.nullParts == nil {
		return ""
	}
	input, _ := keyInput(r.d.Original(r.payload), r.text) // cannot fail: the key was derived from the same input
	return c.nullParts.Find(context.WithoutCancel(ctx), input)
}

// continuesWork reports whether a worker has already accepted the message: it is a scheduled retry, a wake-up or the
// replay of a claim. Its task may be half done, and a repair of a rejected copy would start it again under another key.
func continuesWork(d delivery.Delivery) bool {
	_, wakeUp := d.WakeUp()
	replayed, _ := d.ReplayIDs()
	retry := strings.HasPrefix(d.MessageID, "copy/") && d.MessageID != d.OriginalID
	return retry || wakeUp != "" || replayed != "" || d.FailedRun().Run > 0
}
