package amqpfilter

import (
	"bytes"
	"fmt"
	"slices"

	av "oneeffect/internal/decode/amqpvalue"
)

// PropertyUndecodable marks a message that go-amqp cannot decode, even after this package has replaced its
// unsupported values. The property's value is the cause. The message keeps its decodable metadata, and its body is
// the whole original message.
const PropertyUndecodable = "oneeffect-undecodable"

// batchFormat is the message format whose data sections are messages.
const batchFormat = 0x80013700

func escapeTransfer(_ uint64, message []byte) []byte {
	if !isManagement(message, "statusCode", "status-code") {
		return escapeMessage(message)
	}
	return rewriteSections(message, func(s section) av.Value {
		if s.kind != value {
			return nil
		}
		return rewriteEnclosed(s.content, escapeMessage)
	})
}

func escapeMessage(message []byte) []byte {
	cause := ""
	escaped := rewriteSections(message, func(s section) av.Value {
		content, ok := s.escape()
		switch {
		case s.kind == 0:
			cause = "it contains bytes that are not an AMQP section"
		case !ok:
			cause = fmt.Sprintf("its section %s is malformed, has a field of the wrong type or has more than %d items", sectionNames[s.kind-header], maxCount)
		case s.symbolic:
			return or(content, s.content)
		}
		return content
	})
	if cause != "" {
		return undecodable(message, cause)
	}
	return escaped
}

func undecodable(message []byte, cause string) (marked []byte) {
	count, entries := int64(0), []byte(nil)
	for rest := message; len(rest) > 0; {
		var s section
		s, rest = cutSection(rest)
		escaped, ok := s.escape()
		s.content = or(escaped, s.content)
		if ok && s.kind < applicationProperties {
			marked = s.appendTo(marked)
		}
		if n, items := s.content.Items(); ok && s.kind == applicationProperties && n > 0 && n < maxCount {
			count, entries = n, items
		}
	}
	entries = slices.Concat(entries, av.Variable(av.String8, []byte(PropertyUndecodable)), av.Variable(av.String8, []byte(cause)))
	marked = section{kind: applicationProperties, content: av.Compound(av.Map8, int(count)+2, entries)}.appendTo(marked)
	return section{kind: data, content: av.Variable(av.Binary8, message)}.appendTo(marked)
}

func restoreTransfer(format uint64, message []byte) []byte {
	if !bytes.Contains(message, prefix) {
		return nil
	}
	management := isManagement(message, "operation")
	return rewriteSections(message, func(s section) av.Value {
		switch {
		case format == batchFormat && s.kind == data:
			return rewriteBinary(s.content, restoreMessage)
		case management && s.kind == value:
			return restoreRequest(s.content)
		}
		return restore(s.content, 0)
	})
}

// restoreRequest restores the AMQP values in a management request's body that the filter had replaced with strings
// (stand-ins). The session id must stay as it is, even if it looks like a stand-in: it comes from an attach frame, in
// which the filter replaces no values. So the id is escaped first, and restore only undoes that.
func restoreRequest(body av.Value) av.Value {
	body = or(rewriteEntry(body, "session-id", func(id av.Value) av.Value { return escape(id, 1) }), body)
	restored := restore(body, 0)
	return or(rewriteEnclosed(or(restored, body), restoreMessage), restored)
}

func restoreMessage(message []byte) []byte {
	return rewriteSections(message, func(s section) av.Value { return restore(s.content, 0) })
}

// rewriteSections applies change to each section of an encoded AMQP message, such as its properties or its body.
func rewriteSections(message []byte, change func(section) av.Value) (rewritten []byte) {
	copied := 0
	for rest := message; len(rest) > 0; {
		start := len(message) - len(rest)
		var s section
		s, rest = cutSection(rest)
		if s.content = change(s); s.content != nil {
			rewritten = s.appendTo(append(rewritten, message[copied:start]...))
			copied = len(message) - len(rest)
		}
	}
	if rewritten == nil {
		return nil
	}
	return append(rewritten, message[copied:]...)
}

// isManagement reports whether a message is a management request or response. Those have one of the named application
// properties. A producer may use the same names, so isManagement returns false if the message has the annotation
// x-opt-sequence-number, which Service Bus adds to a producer's message.
func isManagement(message []byte, names ...string) bool {
	for len(message) > 0 {
		var s section
		s, message = cutSection(message)
		switch {
		case s.kind == messageAnnotations && hasKey(s.content, "x-opt-sequence-number"):
			return false
		case s.kind == applicationProperties:
			return hasKey(s.content, names...)
		}
	}
	return false
}

func hasKey(m av.Value, keys ...string) (found bool) {
	m.Rewrite(func(i int, item av.Value, _ byte) av.Value {
		found = found || i%2 == 0 && slices.ContainsFunc(keys, item.Equals)
		return nil
	})
	return found
}

// rewriteEnclosed rewrites the messages in the body of a management operation that peeks, receives
// deferred messages or schedules: {"messages": [{"message": binary}]}.
func rewriteEnclosed(body av.Value, change func(message []byte) []byte) av.Value {
	return rewriteEntry(body, "messages", func(list av.Value) av.Value {
		rewritten, _ := list.Rewrite(func(_ int, entry av.Value, _ byte) av.Value {
			return rewriteEntry(entry, "message", func(v av.Value) av.Value { return rewriteBinary(v, change) })
		})
		return rewritten
	})
}

func rewriteEntry(m av.Value, key string, change func(av.Value) av.Value) av.Value {
	var previous av.Value
	rewritten, _ := m.Rewrite(func(i int, item av.Value, _ byte) av.Value {
		if i%2 == 1 && previous.Equals(key) {
			return change(item)
		}
		previous = item
		return nil
	})
	return rewritten
}

func rewriteBinary(v av.Value, change func([]byte) []byte) av.Value {
	if v.Is(binaries...) {
		if rewritten := change(v.Data()); rewritten != nil {
			return av.Variable(av.Binary8, rewritten)
		}
	}
	return nil
}
