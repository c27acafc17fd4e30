package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
)

// ordinaryExamples is how many messages without a finding a Census lists.
const ordinaryExamples = 5

// Census describes the waiting messages of a queue, as a worker would decode them. It reads no claims, so it compares
// the messages only with each other.
type Census struct {
	Messages    int             `json:"messages"`
	Types       map[string]int  `json:"types"` // the valid messages by type; "" is no type
	Invalid     int             `json:"invalid"`
	NullKeys    int             `json:"nullKeys"`    // a part of the key is null or missing
	Duplicates  int             `json:"duplicates"`  // an earlier message has the same type, key and payload
	Conflicts   int             `json:"conflicts"`   // the first message with the same type and key has another payload
	Redelivered int             `json:"redelivered"` // a consumer has had it
	Copies      int             `json:"copies"`      // a worker's own retries, timers, children, started tasks and replays
	More        bool            `json:"more"`        // further messages wait
	Examples    []PeekedMessage `json:"examples"`    // every message with a finding, and the first few others

	reader   *decoder.Consumer
	first    map[string]firstPayload // by claim id
	ordinary int
}

// PeekedMessage is one message of a Census.
type PeekedMessage struct {
	Sequence    int64    `json:"sequence"`
	MessageID   string   `json:"messageId"`
	MessageType string   `json:"messageType"`
	Key         string   `json:"key"`
	Findings    []string `json:"findings"` // invalid, null key, duplicate, conflict, copy, redelivered or deferred
	Detail      string   `json:"detail,omitzero"`
}

type firstPayload struct {
	sequence            int64
	fingerprint, digits string
}

// NewCensus validates the options, and returns an empty Census.
func NewCensus(o decoder.Options) (*Census, error) {
	reader, err := ReaderOfAnyType(o)
	return &Census{Types: map[string]int{}, reader: reader, first: map[string]firstPayload{}}, err
}

// ReaderOfAnyType returns the decoder of a worker that has a handler for every message.
func ReaderOfAnyType(o decoder.Options) (*decoder.Consumer, error) {
	o.Type = cmp.Or(o.Type, "any")
	return decoder.NewConsumer(o, []string{o.Type})
}

// Add counts the queue's next message. It returns an error only if the decoder itself has failed.
func (c *Census) Add(ctx context.Context, p delivery.Waiting) error {
	m := PeekedMessage{Sequence: p.Sequence, MessageID: decoder.Storable(p.MessageID)}
	note := func(count *int, finding string) { *count, m.Findings = *count+1, append(m.Findings, finding) }
	child := p.Text(delivery.PropertyChild)
	_, isCopy := p.Properties[delivery.PropertyOriginalID]
	t, err := c.reader.Decode(ctx, p.Delivery)
	rejected, isInvalid := errors.AsType[*worker.DecodeError](err)
	switch {
	case child != "":
		m.MessageType, m.Key, isCopy, isInvalid = decoder.Storable(p.Subject), decoder.Storable(child), true, false
	case p.StartedClaim() != "":
		m.MessageType, m.Key, isCopy, isInvalid = decoder.Storable(p.Subject), decoder.Storable(p.Text(delivery.PropertyStart)), true, false
	case p.BodyErr != nil:
		m.Detail, isInvalid = message.Line(p.BodyErr.Error()), true
	case isInvalid:
		m.Detail = rejected.DeadLetter.Description
	case err != nil:
		return fmt.Errorf("decode message %d: %w", p.Sequence, err)
	case t.Refusal != nil:
		m.Detail, isInvalid = t.Refusal.Description, true
	default:
		m.MessageType, m.Key = t.Origin.Type, t.Origin.Key
	}
	if c.Messages++; isInvalid {
		note(&c.Invalid, "invalid")
	} else {
		c.Types[m.MessageType]++
	}
	switch first, seen := c.first[t.ExecutionID]; {
	case isCopy:
		note(&c.Copies, "copy")
	case isInvalid:
	case !seen:
		c.first[t.ExecutionID] = firstPayload{p.Sequence, t.Fingerprint, t.PayloadDigits()}
	case first.fingerprint == t.Fingerprint && message.SameDigits(first.digits, t.PayloadDigits()):
		note(&c.Duplicates, "duplicate")
		m.Detail = fmt.Sprintf("repeats message %d", first.sequence)
	default:
		note(&c.Conflicts, "conflict")
		m.Detail = fmt.Sprintf("message %d has this type and key with another payload", first.sequence)
	}
	if path := c.reader.NullKeyPart(ctx, p.Delivery); path != "" && p.BodyErr == nil {
		note(&c.NullKeys, "null key")
		if !isInvalid { // the cause of the rejection already names the path
			m.Detail = strings.TrimSuffix(path+" is null or missing; "+m.Detail, "; ")
		}
	}
	if p.Count > 1 || p.Deferred {
		note(&c.Redelivered, "redelivered")
	}
	if p.Deferred {
		m.Findings, m.Detail = append(m.Findings, "deferred"), cmp.Or(m.Detail, "no worker receives it: have its consumer settle it")
	}
	if m.Findings == nil {
		c.ordinary++
	}
	if m.Findings != nil || c.ordinary <= ordinaryExamples {
		c.Examples = append(c.Examples, m)
	}
	return nil
}
