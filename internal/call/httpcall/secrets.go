package httpcall

import (
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// Mask is the text that replaces a secret, if the secret has no name to show instead.
const Mask = "***"

// The minimum lengths of a secret that is masked. Shorter values would match ordinary text by chance.
const (
	MinMasked         = 4
	MinMaskedInResult = 8
)

// CredentialName matches the name of a header, query parameter or variable with a credential.
var CredentialName = regexp.MustCompile(`(?i)(api|access|auth|subscription|functions).?key|token$|secret|password|authorization|cookie|^sig$`)

// Secrets are the values in a request that must be masked if a response or an error repeats them.
type Secrets struct {
	Credentials []string // masked everywhere, results included
	Suspects    []string // possibly secret; not masked in results, because they may be ordinary settings
}

// secretsOf returns the values to redact for a Go handler's HTTP request. r may be nil.
func secretsOf(r *http.Request) (s Secrets) {
	if r == nil || r.URL == nil {
		return s
	}
	s.AddQuery(r.URL)
	// Mask the path here, instead of leaving it to Call.Redact. The response's excerpt is truncated before Redact runs,
	// and Redact would not recognise a partial path.
	if path := r.URL.EscapedPath(); len(path) >= minRedacted {
		s.Suspects = append(s.Suspects, path)
	}
	for name := range r.Header {
		if CredentialName.MatchString(name) {
			s.Add(strings.TrimSpace(r.Header.Get(name)))
		}
	}
	return s
}

// AddQuery records as secrets the values of u's query parameters whose names suggest a secret.
func (s *Secrets) AddQuery(u *url.URL) {
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		name, raw, _ := strings.Cut(pair, "=")
		values := []string{raw, u.Query().Get(name)}
		if CredentialName.MatchString(name) {
			s.Credentials = append(s.Credentials, values...)
		} else if name == "code" || name == "key" {
			s.Suspects = append(s.Suspects, values...)
		}
	}
}

// Add adds a credential to redact, without its prefix "Bearer ", "Basic " or "Token ". It appends to a new slice, so
// that earlier copies of the Secrets value stay unchanged.
func (s *Secrets) Add(credential string) {
	for _, scheme := range []string{"Bearer ", "Basic ", "Token "} {
		credential = strings.TrimPrefix(credential, scheme)
	}
	if credential != "" {
		s.Credentials = append(slices.Clip(s.Credentials), credential)
	}
}

func (s Secrets) redact(text string) string {
	return ReplaceSecrets(text, Masks(s.Credentials, s.Suspects), MinMasked)
}

// Clean redacts the secrets in a report, and then shortens it. Shortening first could leave part of a secret.
func Clean(r handler.Report, redact func(string) string) handler.Report {
	r.Description, r.Detail = message.Line(redact(r.Description)), message.Line(redact(r.Detail))
	r.Warning, r.Excerpt = message.Line(redact(r.Warning)), message.Clip(redact(r.Excerpt), message.MaxExcerpt)
	return r
}

// Replacement is a value to hide, and the text that stands for it.
type Replacement struct{ Value, With string }

// LongestFirst sorts replacements by descending length, so that a value is replaced before any value that it contains.
func LongestFirst(all []Replacement) []Replacement {
	slices.SortStableFunc(all, func(a, b Replacement) int { return len(b.Value) - len(a.Value) })
	return all
}

// Masks returns the replacements that hide each of the values behind [Mask].
func Masks(values ...[]string) (all []Replacement) {
	for _, value := range slices.Concat(values...) {
		all = append(all, Replacement{value, Mask})
	}
	return all
}

// ReplaceSecrets replaces each secret value in text, also in its URL and JSON encodings. It skips a value whose
// length in bytes is below the argument "shortest".
func ReplaceSecrets(text string, all []Replacement, shortest int) string {
	for _, r := range LongestFirst(all) {
		if len(r.Value) < shortest || !strings.Contains(text, longestRun(r.Value)) {
			continue
		}
		escaped := EscapeJSON(r.Value)
		for _, form := range []string{
			escaped, r.Value, url.QueryEscape(r.Value), PercentEncode(r.Value),
			EscapePath(r.Value), EscapeUnsafe(r.Value),
			strings.ReplaceAll(escaped, "/", `\/`), strings.ReplaceAll(escaped, "+", `\u002B`), // as PHP and .NET write JSON
		} {
			if r.With != Mask && len(r.Value) < MinMaskedInResult {
				text = replaceWord(text, form, r.With) // whole words only, so that "east" does not match in "least"
			} else {
				text = strings.ReplaceAll(text, form, r.With)
			}
		}
	}
	return text
}

// longestRun returns the longest sequence of ASCII letters and digits in a secret. URL and JSON escaping leave those
// unchanged, so a text without that sequence cannot contain the secret in either encoding.
func longestRun(value string) (longest string) {
	for run := range strings.FieldsFuncSeq(value, func(r rune) bool { return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		if len(run) > len(longest) {
			longest = run
		}
	}
	return longest
}

// replaceWord replaces the occurrences of word that no letter precedes or follows.
func replaceWord(text, word, with string) string {
	pieces := strings.Split(text, word)
	var b strings.Builder
	for i, before := range pieces[:len(pieces)-1] {
		previous, _ := utf8.DecodeLastRuneInString(before)
		next, _ := utf8.DecodeRuneInString(pieces[i+1])
		if b.WriteString(before); unicode.IsLetter(previous) || unicode.IsLetter(next) {
			b.WriteString(word)
		} else {
			b.WriteString(with)
		}
	}
	return b.String() + pieces[len(pieces)-1]
}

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

// minRedacted is the length of the shortest path or query that is worth hiding.
const minRedacted = 8

var absoluteURL = regexp.MustCompile(`(?i)\b(https?://)(?:[^\s"/?#]*@)?([^\s"/?#]+)(?:[/?#](?:\\"|[^\s"])*)?`)

// Redact reduces each URL in an error text to its origin, and hides the paths and queries of the call's requests.
// Recorded errors must not contain the path or query of a Go handler's URL (httpcall/H4), because any part of either
// may be a secret.
func (c *Call) Redact(text string) string {
	if text == "" {
		return ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range c.urls {
		for _, part := range []string{u.RequestURI(), u.EscapedPath(), u.Path, u.RawQuery} {
			if len(part) < minRedacted {
				continue
			}
			hidden := "***"
			if part[0] == '/' {
				hidden = "/***"
			}
			text = strings.ReplaceAll(text, part, hidden)
			text = strings.ReplaceAll(text, strings.ReplaceAll(part, "/", `\/`), hidden) // also match with escaped slashes, which PHP writes in JSON
		}
	}
	return absoluteURL.ReplaceAllString(text, "$1$2")
}

// WithoutURL removes the URL, which may contain a secret, from an error of net/url or
// http.Client.
func WithoutURL(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}
