package content

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"unicode"
	"unicode/utf8"
)

// maxIndentDepth is the deepest nesting that is indented. Without a limit, the output would grow with the square
// of the depth.
const maxIndentDepth = 32

// IndentJSON formats untrusted JSON for a reader, with two spaces per level and prefix before
// every line but the first. An array or object that is nested more than 32 deep stays on one
// line. The result has passed through [EscapeControls]. Invalid JSON is only escaped.
func IndentJSON(text []byte, prefix string) []byte {
	compact := jsontext.Value(bytes.Clone(text))
	if compact.Compact() != nil {
		return EscapeControls(text)
	}
	out := make([]byte, 0, 2*len(compact))
	depth := 0
	newLine := func(levels int) {
		if depth > maxIndentDepth {
			return
		}
		out = append(append(out, '\n'), prefix...)
		for range levels {
			out = append(out, "  "...)
		}
	}
	for i := 0; i < len(compact); i++ {
		switch c := compact[i]; c {
		case '"':
			start := i
			for i++; compact[i] != '"'; i++ {
				if compact[i] == '\\' {
					i++
				}
			}
			out = append(out, compact[start:i+1]...)
		case '{', '[':
			out = append(out, c)
			if next := compact[i+1]; next == '}' || next == ']' {
				out, i = append(out, next), i+1
				continue
			}
			depth++
			newLine(depth)
		case '}', ']':
			newLine(depth - 1)
			depth--
			out = append(out, c)
		case ',':
			out = append(out, c)
			newLine(depth)
		case ':':
			out = append(out, ": "...)
		default:
			out = append(out, c)
		}
	}
	return EscapeControls(out)
}

// EscapeControls replaces the characters that control a terminal or reorder text with \uXXXX. These are the C0 and C1
// controls, DEL, and Unicode's bidirectional controls and line separators. Tab, CR and LF are kept. Valid JSON has the
// replaced characters only in strings, so escaping does not change its value.
func EscapeControls(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if isControl(r) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = append(out, text[:size]...)
		}
		text = text[size:]
	}
	return out
}

func isControl(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsControl(r) && r != '\n' && r != '\r' && r != '\t'
	}
	return unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}
