package queues

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"
	"unicode"
	"unicode/utf8"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// LetterOf describes a dead letter as a list does.
func LetterOf(m deadletter.Message) tasks.Letter {
	return tasks.Letter{Message: &m, Inherited: m.Inherited, HoldsKey: m.HoldsKey(), DeadLetter: wire.DeadLetter{
		ID: m.ID, Key: m.Key(), Preview: deadletter.Preview(decoder.Contents(m.Dead)),
		Sequence: m.Sequence, MessageID: m.OriginalID, Reason: m.Reason, Description: m.Description, EnqueuedAt: m.EnqueuedAt,
		DeliveryCount: m.DeliveryCount, Type: m.Type(), Run: m.Run, Verdict: m.Verdict, Why: m.Why, Compensation: m.Compensation, Effect: m.Effect(),
		Warning: deadletter.ReplayWarning(m.Claim),
	}}
}

// ReadableBody returns a dead letter's body as text for display. ok is false if the body is binary.
func ReadableBody(dead delivery.Dead) (text string, ok bool) {
	body := decoder.BodyText(dead)
	if !utf8.Valid(body) || bytes.ContainsFunc(body, func(r rune) bool { return r < ' ' && !unicode.IsSpace(r) }) {
		return "", false
	}
	return string(body), true
}

// Property is a system or application property of a message, as text.
type Property struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Properties returns the system properties that a dead letter has, and then its application properties.
func Properties(dead delivery.Dead) []Property {
	all := slices.DeleteFunc([]Property{
		{"MessageId", cmp.Or(dead.OriginalID, dead.MessageID)}, {"CorrelationId", dead.CorrelationID}, {"Subject", dead.Subject},
		{"ContentType", dead.ContentType}, {"SessionId", dead.SessionID}, {"EnqueuedTime", dead.OriginalEnqueuedAt.UTC().Format(time.RFC3339)},
	}, func(p Property) bool { return p.Value == "" })
	for _, name := range slices.Sorted(maps.Keys(dead.Properties)) {
		all = append(all, Property{name, decoder.PropertyText(dead.Properties, name)})
	}
	return all
}
