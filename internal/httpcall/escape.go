package httpcall

import (
	"net/url"
	"regexp"
	"strings"

	"oneeffect/internal/jq"
)

var unsafeInURL = regexp.MustCompile(`[^\w\-.~!$&'()*+,;=:@\[\]/?%]+`)

// PercentEncode escapes a value for any position in a path or a query.
func PercentEncode(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

// EscapeUnsafe escapes only the characters that a URL cannot contain.
func EscapeUnsafe(text string) string { return unsafeInURL.ReplaceAllStringFunc(text, PercentEncode) }

// EscapePath escapes a path as net/url does.
func EscapePath(text string) string { return (&url.URL{Path: text}).EscapedPath() }

// EscapeJSON escapes the content of a JSON string.
func EscapeJSON(text string) string {
	quoted := jq.Encode(text)
	return string(quoted[1 : len(quoted)-1])
}
