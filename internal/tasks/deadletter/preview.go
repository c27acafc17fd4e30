package deadletter

import (
	"strings"
	"unicode"

	"oneeffect/internal/message"
)

// maxPreview limits a preview, in bytes.
const maxPreview = 120

// Preview returns the start of a payload as one line of printable text.
func Preview(payload []byte) string {
	start := strings.ToValidUTF8(string(payload[:min(len(payload), 16*maxPreview)]), "") // read extra, because white space is collapsed
	words := strings.FieldsFunc(start, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	return message.Clip(strings.Join(words, " "), maxPreview)
}
