package downstream

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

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

// redact masks all secrets in diagnostic text, in their usual encodings.
func (s secrets) redact(text string) string {
	if text == "" {
		return ""
	}
	all := slices.AppendSeq(slices.Concat(s.credentials, s.suspects), maps.Values(s.variables))
	slices.SortFunc(all, func(a, b string) int { return len(b) - len(a) }) // one may contain another
	return replaceSecrets(text, all, minMasked)
}

// describe returns what telemetry shows of a URL: its origin.
func (s secrets) describe(u *url.URL) httpcall.Target {
	return httpcall.Target{URL: s.redact(u.Scheme + "://" + u.Host), Host: s.redact(u.Hostname())}
}

func replaceSecrets(text string, values []string, shortest int) string {
	for _, value := range values {
		if len(value) < shortest {
			continue
		}
		escaped := escapeJSON(value)
		for _, form := range []string{
			escaped, value, url.QueryEscape(value), percentEncode(value),
			strings.ReplaceAll(escaped, "/", `\/`), strings.ReplaceAll(escaped, "+", `\u002B`), // as PHP and .NET write JSON
		} {
			text = strings.ReplaceAll(text, form, mask)
		}
	}
	return text
}

// clean masks an outcome and then shortens it, so that no part of a secret remains.
func (s secrets) clean(o message.Outcome) message.Outcome {
	o.Description, o.Detail = message.Line(s.redact(o.Description)), message.Line(s.redact(o.Detail))
	o.Warning, o.Excerpt = message.Line(s.redact(o.Warning)), message.Clip(s.redact(o.Excerpt), message.MaxExcerpt)
	if len(s.credentials) == 0 {
		return o
	}
	o.Ref = replaceSecrets(o.Ref, s.credentials, minMaskedInResult)
	if value := replaceSecrets(string(o.Value), s.credentials, minMaskedInResult); value != string(o.Value) {
		if o.Value = []byte(value); !o.Value.IsValid() {
			o.Value = nil
		}
	}
	return o
}

// conceal replaces variables' values by their names, in text that a claim stores.
func (s secrets) conceal(text string) string {
	for reference, value := range s.variables {
		if len(value) >= minMaskedInResult {
			text = strings.ReplaceAll(text, value, reference)
		}
	}
	return text
}

// reveal reverses conceal, with the variables' current values.
func (s secrets) reveal(text string) string {
	for reference, value := range s.variables {
		text = strings.ReplaceAll(text, reference, value)
	}
	return text
}
