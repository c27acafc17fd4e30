package cli

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf16"

	"oneeffect/client"
	"oneeffect/internal/message"

	"golang.org/x/text/unicode/norm"
)

// row has the values from which an idempotency key is derived for a line of a file that has no id or key.
type row struct {
	Type    string         `json:"type,omitzero"`
	Payload jsontext.Value `json:"payload,omitzero"`
	Tasks   []row          `json:"tasks,omitzero"`
	RunAt   time.Time      `json:"runAt,omitzero"`
}

// rowKeys returns the idempotency key of a file's line, which depends only on the line's values and on scope, the value
// of --idempotency-key. s is the decoded line. text is the line as it was written, or nil if the line is only a
// payload.
//
// Earlier versions of taskctl derived the key from the line's text. The second result has the keys that they would have
// derived: for this text, and for the ways in which common JSON encoders would format the same line.
func rowKeys(scope string, text []byte, s client.Submission) (key string, previous []string, err error) {
	r := row{Type: s.Type, Payload: jsontext.Value(s.Payload), RunAt: s.RunAt.UTC()}
	for _, t := range s.Tasks {
		r.Tasks = append(r.Tasks, row{Type: t.Type, Payload: jsontext.Value(t.Payload)})
	}
	typeFirst, err := json.Marshal(r)
	if err != nil {
		return "", nil, err
	}
	if text == nil {
		text = typeFirst
	}
	if r, err = r.canonical(); err != nil {
		return "", nil, fmt.Errorf("payload: %w", err)
	}
	value, err := json.Marshal(r)
	if err != nil {
		return "", nil, err
	}
	compact := jsontext.Value(bytes.Clone(text))
	if err := compact.Format(); err != nil { // removes whitespace and needless escapes in strings
		return "", nil, err
	}
	// Lines that differ only in Unicode normalisation get the same idempotency key. The API then rejects the second
	// line as a reused key, instead of running the task again.
	key = lineKey(scope, norm.NFC.Bytes(value))
	forms := [][]byte{text}
	for _, form := range [][]byte{compact, typeFirst} {
		forms = append(forms, form, withSpaces(form),
			escapeNonASCII(form, lowerHex), escapeNonASCII(withSpaces(form), lowerHex),
			[]byte(goEscapes.Replace(string(form))),
			escapeNonASCII([]byte(phpEscapes.Replace(string(form))), lowerHex),
			escapeNonASCII([]byte(dotNetEscapes.Replace(string(form))), upperHex))
	}
	for _, form := range forms {
		if k := lineKey(scope, form); k != key && !slices.Contains(previous, k) {
			previous = append(previous, k)
		}
	}
	return key, previous, nil
}

// lineKey derives an idempotency key from a line's text and from scope, the value of --idempotency-key. It leaves out
// the line number, so that deleting or moving a line changes no key.
func lineKey(scope string, text []byte) string {
	return fmt.Sprintf("line-%x", sha256.Sum256(fmt.Appendf(nil, "%q%s", scope, text)))
}

// canonical normalises the row's JSON, so that rows with equal values become identical. Its output must never change,
// because idempotency keys are derived from it.
func (r row) canonical() (c row, err error) {
	c = row{Type: r.Type, RunAt: r.RunAt}
	for _, task := range r.Tasks {
		if task, err = task.canonical(); err != nil {
			return row{}, err
		}
		c.Tasks = append(c.Tasks, task)
	}
	if len(r.Tasks) == 0 {
		c.Payload, err = message.CanonicalExact([]byte(cmp.Or(string(r.Payload), "{}")))
	}
	return c, err
}

// withSpaces adds a space after each colon and comma of compact JSON, as Python's json.dumps does.
func withSpaces(compact []byte) []byte {
	text := jsontext.Value(bytes.Clone(compact))
	_ = text.Format(jsontext.SpaceAfterColon(true), jsontext.SpaceAfterComma(true)) // cannot fail: the JSON is valid
	return text
}

// These replace the ASCII characters that the JSON encoders of Go, PHP and .NET escape by default.
var (
	goEscapes     = strings.NewReplacer("<", `\u003c`, ">", `\u003e`, "&", `\u0026`)
	phpEscapes    = strings.NewReplacer("/", `\/`)
	dotNetEscapes = strings.NewReplacer(`\\`, `\\`, `\"`, `\u0022`, "<", `\u003C`, ">", `\u003E`, "&", `\u0026`, "'", `\u0027`, "+", `\u002B`, "`", `\u0060`)
)

const lowerHex, upperHex = `\u%04x`, `\u%04X`

func escapeNonASCII(text []byte, format string) (escaped []byte) {
	for _, r := range string(text) {
		if r < 0x80 {
			escaped = append(escaped, byte(r))
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			escaped = fmt.Appendf(escaped, format, unit)
		}
	}
	return escaped
}
