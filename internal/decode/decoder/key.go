package decoder

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"uuid"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// Message is the input of the jq expression or Go function that derives a message's deduplication key. It is the
// same on every retry and replay.
type Message = message.Original

// key returns a message's deduplication key. It uses KeyFunc if set, otherwise the -key expression, otherwise
// the key that the message format defines.
func (c *Consumer) key(ctx context.Context, r reading) (key string, err error) {
	source := c.format.keySource
	switch {
	case c.options.KeyFunc != nil:
		source = "the result of KeyFunc"
		key, err = guard(func() (string, error) { return c.options.KeyFunc(r.d.Original(r.payload)) })
	case c.expression != nil:
		source = "-key " + c.options.Key
		key, err = evalKey(ctx, c.expression, r.d.Original(r.payload), r.text)
		if errors.Is(err, jq.ErrInternal) {
			return "", evaluatorFault(r.d, source)
		}
		if missing, ok := errors.AsType[jq.MissingError](err); ok {
			// The error does not suggest a default value, which would give unrelated messages the same key.
			return "", noKey(source + ": " + missing.Path + " is missing: correct the producer or -key")
		}
		if errors.Is(err, content.ErrUnknownAMQPType) {
			return "", noKey(err.Error())
		}
		if errors.Is(err, jq.ErrLimit) {
			return "", noKey(source + ": " + err.Error() + ": simplify -key")
		}
	default:
		key = r.key
	}
	switch {
	case err != nil:
		return "", invalid(fmt.Errorf("the message has no key: %s: %w", source, err), "the message has no key: "+source+" is invalid for this message"+seeDeadLetter)
	case strings.TrimSpace(key) == "":
		return "", noKey(source + " is missing, null or empty")
	}
	return key, nil
}

// headerID returns the id that MassTransit or NServiceBus gave a message. A sender that uses
// neither library may omit it, and then the producer's MessageId identifies the message.
func headerID(d delivery.Delivery, id string) string {
	if strings.TrimSpace(id) == "" {
		return d.OriginalID
	}
	return id
}

// unscopedKey removes the prefix that ScopedKey adds, and returns the original id.
func unscopedKey(key string) string {
	_, id, _ := strings.Cut(key, " ")
	return id
}

// noKey returns the error for a message without a key. It is logged in full, so cause must not quote the message.
func noKey(cause string) error {
	text := "the message has no key: " + cause
	return invalid(errors.New(text), text)
}

// evaluatorFault returns the error to report in place of jq.ErrInternal, which means a bug in the jq evaluator.
// It omits that error's details, because they may quote the message.
func evaluatorFault(d delivery.Delivery, flag string) error {
	return &worker.DecoderFault{Summary: fmt.Sprintf("%v (%s)", jq.ErrInternal, flag), NotAfter: d.OriginalEnqueuedAt.Add(MaxAge)}
}

// FaultOnly returns err if the jq evaluator itself has failed (see evaluatorFault), and nil if the message is at fault.
// It is for callers that tolerate an unreadable message. If they tolerated an evaluator failure too, they could derive
// a different claim id from the message than a healthy worker does.
func FaultOnly(err error) error {
	if _, ok := errors.AsType[*worker.DecoderFault](err); ok {
		return err
	}
	return nil
}

// keyInputs describes the fields of a message that the jq expression for its key can read.
func keyInputs(format string) jq.Inputs {
	in := jq.Inputs{Fields: append([]string{"body", "payload"}, content.FieldNames...), Data: "payload"}
	if format == FormatJSON || format == FormatRaw {
		in.Data = "body"
	}
	return in
}

// keyInput returns the input of -key and -type-from. text is the message's body.
func keyInput(m Message, text []byte) (jq.Value, error) {
	payload, ok := jq.Lazy(m.Payload)
	if !ok {
		return nil, errors.New("the payload is not valid JSON")
	}
	body := payload
	if !bytes.Equal(text, m.Payload) {
		body, _ = jq.Lazy(text)
	}
	input, err := content.Fields(m)
	if err != nil {
		return nil, err // treating the property as null could give unrelated messages the same key
	}
	input["body"], input["payload"] = body, payload
	return input, nil
}

func evalKey(ctx context.Context, expression *jq.Expr, m Message, text []byte) (string, error) {
	input, err := keyInput(m, text)
	if err != nil {
		return "", err
	}
	// Ignore cancellation, or a shutdown would dead-letter the message as having no key. The evaluator's own
	// limits still end the evaluation.
	value, err := expression.Eval(context.WithoutCancel(ctx), input)
	if err != nil || value == nil {
		return "", err
	}
	key, _ := jq.Text(value)
	switch kind := jq.TypeOf(value); {
	case kind == "number" && key != "" && message.Digits([]byte(key)) == message.AllDigits:
		canonical, err := message.Canonical([]byte(key)) // 42.0 and 42 are one key
		return string(canonical), err
	case kind != "string" && kind != "number":
		return "", fmt.Errorf("the value has type %s, want a string or a number", kind)
	}
	return key, nil
}

// PropertyText returns an application property as text, or "" if it is missing.
func PropertyText(properties map[string]any, name string) string {
	text, _ := jq.Text(content.Property(properties[name]))
	return text
}

// ClaimID derives the claim id, which is also the downstream's idempotency key. It is
// a version 8 UUID, which fits common limits on key length. Stored claims depend on
// this function: never change its result.
func ClaimID(consumer, messageType, key string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d:%s%d:%s%s", len(consumer), consumer, len(messageType), messageType, key))
	sum[6], sum[8] = sum[6]&0x0f|0x80, sum[8]&0x3f|0x80
	return uuid.UUID(sum[:16]).String()
}

// guard calls a user's function and turns a panic into an error.
func guard[T any](f func() (T, error)) (result T, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return f()
}
