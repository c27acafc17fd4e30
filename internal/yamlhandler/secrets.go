package yamlhandler

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"oneeffect/internal/httpcall"
	"oneeffect/internal/message"
)

const mask = "***"

// Shorter values occur in ordinary text by chance.
const (
	minMasked         = 4
	minMaskedInResult = 8
)

var (
	secretVariable = regexp.MustCompile(`(?i)(key|token|secret|password|pass|pwd|webhook)(_|$)`)
	credentialName = regexp.MustCompile(`(?i)(api|access|auth|subscription|functions).?key|token$|secret|password|authorization|cookie|^sig$`)
)

// secrets are values that a downstream or an error may repeat.
type secrets struct {
	credentials []string          // masked everywhere, results included
	suspects    []string          // may be ordinary settings, so results keep them
	variables   map[string]string // suspects by their ${NAME}
	parts       []urlPart         // of the variables in URLs
	hosts       []hostAlias
	address     string // the call's URL, as diagnostics show it

	pathInHostVariable bool // the variable with the call's host also has a path

	credentialVariables []string // the ${NAME} of each variable that is named like a credential
	readers             []reader // of the later steps
}

func (p *parser) hideVariables(source string) {
	for _, match := range variable.FindAllStringSubmatch(source, -1) {
		if p.secrets.variables == nil {
			p.secrets.variables = map[string]string{}
		}
		p.secrets.variables[match[0]] = strings.TrimSpace(p.getenv(match[1]))
	}
}

func (s *secrets) addQuery(u *url.URL) {
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		name, raw, _ := strings.Cut(pair, "=")
		values := []string{raw, u.Query().Get(name)}
		if credentialName.MatchString(name) {
			s.credentials = append(s.credentials, values...)
		} else if name == "code" || name == "key" {
			s.suspects = append(s.suspects, values...)
		}
	}
}

// with returns a copy that also masks a credential, whatever scheme precedes it.
func (s secrets) with(credential string) secrets {
	for _, scheme := range []string{"Bearer ", "Basic ", "Token "} {
		credential = strings.TrimPrefix(credential, scheme)
	}
	if credential != "" {
		s.credentials = append(slices.Clip(s.credentials), credential)
	}
	return s
}

// replacement is a value to hide, and the text that stands for it.
type replacement struct{ value, with string }

// longestFirst sorts values of which one may contain another.
func longestFirst(all []replacement) []replacement {
	slices.SortStableFunc(all, func(a, b replacement) int { return len(b.value) - len(a.value) })
	return all
}

func masks(values ...[]string) (all []replacement) {
	for _, value := range slices.Concat(values...) {
		all = append(all, replacement{value, mask})
	}
	return all
}

// redact hides all secrets in diagnostic text. A variable in a URL is shown by its name.
func (s secrets) redact(text string) string {
	if text == "" {
		return ""
	}
	var all []replacement
	for _, part := range s.parts {
		all = append(all, replacement{part.value, part.shown})
	}
	return replaceSecrets(text, append(all, masks(s.credentials, s.suspects, slices.Collect(maps.Values(s.variables)))...), minMasked)
}

// describe returns what telemetry shows of a URL: its origin.
func (s secrets) describe(u *url.URL) httpcall.Target {
	shown := url.URL{Scheme: u.Scheme, Host: s.shownHost(u)}
	return httpcall.Target{URL: shown.String(), Host: shown.Hostname()}
}

// describeCall is describe with the path as written. Application Insights takes a
// dependency's target from the host of that URL, so the host cannot be a variable's name.
func (s secrets) describeCall(u *url.URL, address string) httpcall.Target {
	target := s.describe(u)
	_, path, found := strings.Cut(withoutScheme(address), "/")
	if s.pathInHostVariable {
		target.URL += "/" + mask
	}
	if found {
		target.URL += "/" + path
	}
	return target
}

// replaceSecrets replaces values in their usual encodings.
func replaceSecrets(text string, all []replacement, shortest int) string {
	for _, r := range longestFirst(all) {
		if len(r.value) < shortest || !strings.Contains(text, longestRun(r.value)) {
			continue
		}
		escaped := escapeJSON(r.value)
		for _, form := range []string{
			escaped, r.value, url.QueryEscape(r.value), percentEncode(r.value),
			escapePath(r.value), unsafeInURL.ReplaceAllStringFunc(r.value, percentEncode),
			strings.ReplaceAll(escaped, "/", `\/`), strings.ReplaceAll(escaped, "+", `\u002B`), // as PHP and .NET write JSON
		} {
			if r.with != mask && len(r.value) < minMaskedInResult {
				text = replaceWord(text, form, r.with) // a setting such as "east" is part of "least"
			} else {
				text = strings.ReplaceAll(text, form, r.with)
			}
		}
	}
	return text
}

// longestRun returns the longest run of ASCII letters and digits, which no encoding changes.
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

// clean masks an outcome and then shortens it, so that no part of a secret remains.
func (s secrets) clean(o message.Outcome) message.Outcome {
	o.Description, o.Detail = message.Line(s.redact(o.Description)), message.Line(s.redact(o.Detail))
	o.Warning, o.Excerpt = message.Line(s.redact(o.Warning)), message.Clip(s.redact(o.Excerpt), message.MaxExcerpt)
	if len(s.credentials) > 0 || len(s.namedInResults()) > 0 {
		o.Ref, o.Value = s.redactRef(o.Ref), s.redactValue(o.Value)
	}
	return o
}
