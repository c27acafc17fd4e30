package downstream

import (
	"strings"
	"testing"
)

func TestReadHandlers_NamesTheLikelyCause(t *testing.T) {
	for text, want := range map[string]string{
		"\n":                              "the file is empty",
		"- type: a\n\tresult: /id\n":      "line 2: indent with spaces",
		"```yaml\n- type: a\n```\n":       "line 1: remove the Markdown",
		"- type:\u00a0a\n  result: /id\n": "line 1: replace the non-breaking",
		"- type: a\n  idempotency: { honored: true }\n":                                      "write honoured",
		"- type: a\n  request: { url: 'http://h/' }\n  auth: { oauth2: { token_url: x } }\n": "write tokenUrl",
	} {
		if _, err := ReadHandlers(strings.NewReader(text), env()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error = %v, want %q", text, err, want)
		}
	}
}

func TestReadHandlers_DoesNotBlameTheURLForAnUnsetVariable(t *testing.T) {
	_, err := ReadHandlers(strings.NewReader("- type: a\n  request: { url: '${API}/{{ .id }}' }\n  idempotency: { honoured: true }\n"), env())
	if want := "read handlers: line 2: the variable API is not set"; err == nil || err.Error() != want {
		t.Errorf("error = %v, want %q", err, want)
	}
}
