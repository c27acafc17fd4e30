package amqpfilter

import (
	"slices"

	av "oneeffect/internal/decode/amqpvalue"
)

// The sections of a message, from section 3.2 of AMQP 1.0.
const (
	header = 0x70 + iota
	deliveryAnnotations
	messageAnnotations
	properties
	applicationProperties
	data
	sequence
	value
	footer
)

// sectionNames are the names by which a message may identify its sections instead of by numeric codes. go-amqp
// rejects these names.
var sectionNames = []string{
	"amqp:header:list", "amqp:delivery-annotations:map", "amqp:message-annotations:map", "amqp:properties:list",
	"amqp:application-properties:map", "amqp:data:binary", "amqp:amqp-sequence:list", "amqp:amqp-value:*", "amqp:footer:map",
}

// section is one section of an AMQP message. Its kind is 0 if the data is not a valid section.
type section struct {
	kind     byte
	content  av.Value
	symbolic bool // the section's descriptor is a name from sectionNames instead of a number
}

func cutSection(message []byte) (s section, rest []byte) {
	v, rest := av.Cut(message)
	descriptor, content := v.Parts()
	if code := descriptor.Unsigned(); descriptor.Is(av.SmallUlong, av.Ulong) && code >= header && code <= footer {
		return section{kind: byte(code), content: content}, rest
	}
	if i := slices.IndexFunc(sectionNames, descriptor.Equals); i >= 0 {
		return section{kind: byte(header + i), content: content, symbolic: true}, rest
	}
	return section{}, nil
}

func (s section) appendTo(message []byte) []byte {
	return append(append(message, av.Described, av.SmallUlong, s.kind), s.content...)
}

// The AMQP format codes (types) that each field or key of a message may have. A nil list allows every type.
var (
	booleans   = []byte{av.True, av.False, av.Boolean}
	uints      = []byte{av.Uint0, av.SmallUint, av.Uint}
	unsigned   = append([]byte{av.Ubyte, av.Ushort, av.Ulong0, av.SmallUlong, av.Ulong}, uints...)
	longs      = []byte{av.SmallLong, av.Long}
	timestamps = []byte{av.Timestamp}
	binaries   = []byte{av.Binary8, av.Binary32}
	texts      = []byte{av.String8, av.String32, av.Symbol8, av.Symbol32}
	textOrNull = append([]byte{av.Null}, texts...)

	headerFields   = [][]byte{booleans, {av.Ubyte}, unsigned, booleans, uints}
	propertyFields = [][]byte{nil, binaries, texts, texts, texts, nil, texts, texts, timestamps, timestamps, texts, uints, texts}
)

// The AMQP types that the values of these properties and annotations may have. The Service Bus SDK panics on a value of
// any other type. The empty list for PropertyUndecodable makes escapeEntries always rename a producer's property of
// that name, so that it is not mistaken for this package's own.
var (
	typedProperties  = map[string][]byte{"DeadLetterReason": texts, "DeadLetterErrorDescription": texts, PropertyUndecodable: {}}
	typedAnnotations = map[string][]byte{
		"x-opt-locked-until": timestamps, "x-opt-enqueued-time": timestamps, "x-opt-scheduled-enqueue-time": timestamps,
		"x-opt-sequence-number": longs, "x-opt-enqueue-sequence-number": longs,
		"x-opt-partition-key": textOrNull, "x-opt-deadletter-source": textOrNull,
	}
)

// escape returns the section's content, with stand-in strings for the values that go-amqp cannot handle. ok is
// false if the section is undecodable even then.
func (s section) escape() (escaped av.Value, ok bool) {
	switch v := s.content; {
	case s.kind == 0:
		return nil, false
	case s.kind == header:
		return escapeFields(v, headerFields)
	case s.kind == properties:
		return escapeFields(v, propertyFields)
	case s.kind == value, v.Is(av.Null):
		return escape(v, 0), true
	case s.kind == data:
		return nil, v.Is(binaries...)
	case s.kind == sequence:
		escaped, ok = escapeItems(v, 0)
		return escaped, ok && !v.Is(av.Map8, av.Map32)
	case s.kind == applicationProperties:
		return escapeEntries(v, typedProperties)
	case s.kind == messageAnnotations:
		return escapeEntries(v, typedAnnotations)
	default:
		return escapeEntries(v, nil)
	}
}

func escapeFields(list av.Value, fields [][]byte) (escaped av.Value, ok bool) {
	if count, _ := list.Items(); count > int64(len(fields)) || list.Is(av.Map8, av.Map32) {
		return nil, false
	}
	valid := true
	escaped, ok = list.Rewrite(func(i int, field av.Value, _ byte) av.Value {
		if fields[i] == nil || field.Is(av.Null) || field.Is(fields[i]...) {
			return escapeName(field, 1)
		}
		valid = valid && slices.Contains(fields[i], av.String8)
		return standIn(field)
	})
	return escaped, ok && valid
}

// escapeEntries replaces what go-amqp cannot handle in a map whose keys must be text. The parameter "typed" lists the
// AMQP types that are allowed for the values of certain keys. The SDK would panic on a value of another type. To hide
// such a value from the SDK, escapeEntries renames its key to a stand-in string.
func escapeEntries(m av.Value, typed map[string][]byte) (escaped av.Value, ok bool) {
	if count, _ := m.Items(); count > maxCount || !m.Is(av.Map8, av.Map32) {
		return nil, false
	}
	return m.Rewrite(func(i int, item av.Value, next byte) av.Value {
		if i%2 == 1 {
			return escape(item, 1)
		}
		if !item.IsText() {
			return standIn(item)
		}
		if codes := typed[string(item.Data())]; codes != nil && !slices.Contains(codes, next) {
			return standIn(item)
		}
		return escapeName(item, 1)
	})
}
