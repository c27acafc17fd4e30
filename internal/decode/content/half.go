package content

import (
	"bytes"
	"fmt"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

const escapeSize = len(`\ud83d`)

// ReplaceHalves returns JSON text in which each escape of half a surrogate pair is replaced by the escape of with,
// which must be below U+10000. JSON.stringify writes such an escape for a string that was cut inside an emoji. Text
// without one is returned as it is.
func ReplaceHalves(text []byte, with rune) []byte {
	result, copied := text, false
	for i := 0; i < len(text); {
		next := bytes.IndexByte(text[i:], '\\')
		if next < 0 {
			break
		}
		i += next
		switch first := escapedUnit(text[i:]); {
		case !utf16.IsSurrogate(first):
			i += 2 // the second byte may be an escaped backslash
		case utf16.DecodeRune(first, escapedUnit(text[i+escapeSize:])) != utf8.RuneError:
			i += 2 * escapeSize
		default:
			if !copied {
				result, copied = bytes.Clone(text), true
			}
			i += copy(result[i:], fmt.Sprintf(`\u%04x`, with))
		}
	}
	return result
}

// escapedUnit returns the UTF-16 code unit of the escape with which text starts, or 0.
func escapedUnit(text []byte) rune {
	if len(text) < escapeSize || text[0] != '\\' || text[1] != 'u' {
		return 0
	}
	unit, _ := strconv.ParseUint(string(text[2:escapeSize]), 16, 16) // 0 unless these are four hexadecimal digits
	return rune(unit)
}
