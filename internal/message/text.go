package message

import (
	"strings"
	"unicode"
)

// IsJSON reports whether a content type names JSON, whatever its parameters.
func IsJSON(contentType string) bool {
	media, _, _ := strings.Cut(contentType, ";")
	media = strings.ToLower(strings.TrimSpace(media))
	return strings.HasSuffix(media, "/json") || strings.HasSuffix(media, "+json")
}

// MaxDepth limits the nesting of a stored JSON value. Cosmos DB accepts 128 levels,
// and the enclosing document and batch use some of them.
const MaxDepth = 100

// TooDeep reports whether a valid JSON text is nested more than MaxDepth levels.
func TooDeep(text []byte) bool { return deeperThan(text, MaxDepth) }

func deeperThan(text []byte, limit int) bool {
	depth := 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i = closing(text, i)
		case '{', '[':
			if depth++; depth > limit {
				return true
			}
		case '}', ']':
			depth--
		}
	}
	return false
}

// Line makes any text safe to store, send and log: one line of valid UTF-8, of at most
// MaxDescription bytes.
func Line(text string) string { return Clip(text, MaxDescription) }

// Clip returns text as one line of valid UTF-8, of at most limit bytes.
func Clip(text string, limit int) string {
	text = strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "")))
	const cut = "…"
	if len(text) > limit {
		return strings.ToValidUTF8(text[:limit-len(cut)], "") + cut
	}
	return text
}

// Excerpt returns the start of a body as valid UTF-8 of at most limit bytes. Unlike Clip, it
// keeps control characters.
func Excerpt(body []byte, limit int) string {
	const cut = "…"
	text := strings.ToValidUTF8(string(body[:min(len(body), 2*limit)]), "\uFFFD")
	if len(text) > limit || len(body) > 2*limit {
		return strings.ToValidUTF8(text[:min(len(text), limit-len(cut))], "") + cut
	}
	return text
}
