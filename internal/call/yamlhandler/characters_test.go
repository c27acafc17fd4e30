package yamlhandler

import (
	"strings"
	"testing"
	"unicode"
)

const validEntry = "- type: a\n  idempotency: { honoured: true }\n  result: /id\n"

func TestReadHandlers_TrimsCredentialsAndAddresses(t *testing.T) {
	for _, end := range []string{"\n", "\r\n"} {
		declared, err := ReadHandlers(strings.NewReader(validEntry+`  request: { url: "${API}/orders" }
  auth: { basic: { username: "${U}", password: "${P}" } }
  health: |
    http://h/health
- type: b
  idempotency: { honoured: true }
  request: { url: "http://h/" }
  auth: { oauth2: { tokenUrl: "${API}/token", clientId: "${U}", clientSecret: "${P}" } }
`), env("API", "http://h"+end, "U", "shop"+end, "P", " secret "+end))
		if err != nil {
			t.Fatal(err)
		}
		a, b := declared[0].Requests[0], declared[1].Requests[0].Auth.OAuth2
		if a.URL != "http://h/orders" || a.Health != "http://h/health" || *a.Auth.Basic != (Basic{"shop", " secret "}) ||
			b.TokenURL != "http://h/token" || b.ClientID != "shop" || b.ClientSecret != " secret " {
			t.Errorf("got %q, %q, %q, %+v", a.URL, a.Health, a.Auth.Basic, b)
		}
	}
}

func TestReadHandlers_KeepsTheLineBreakOfDataInABody(t *testing.T) {
	declared, err := ReadHandlers(strings.NewReader(validEntry+`  request:
    url: http://h/
    json: '["${API_KEY}", "${CALLBACK}", "${KEY_PREFIX}", "${SECRET_PEM}"]'
`), env("API_KEY", "k\n", "CALLBACK", "https://h/\r\n", "KEY_PREFIX", "eu\n", "SECRET_PEM", "a\nb\n"))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := declared[0].Requests[0].body.String(), `["k", "https://h/", "eu\n", "a\nb\n"]`; got != want {
		t.Errorf("the body is %s, want %s", got, want)
	}
	if w := declared[0].Warnings; len(w) != 1 || !names(w[0], "line 6 … KEY_PREFIX … line break") {
		t.Errorf("warnings = %q", w)
	}
}

func TestReadHandlers_NamesThePlaceAndCauseOfABadCharacter(t *testing.T) {
	const entry = validEntry + "  request: { url: 'http://h/' }\n  "
	for text, want := range map[string]string{
		entry + "# K\xf6ln\n":                               "invalid YAML … UTF-8 octet",
		"-\x00 \x00t\x00":                                   "control character … UTF-8",
		entry + "# \x1b[0m\n":                               "control character … 27",
		entry + `"a\e[0m": 1`:                               `line 5 … unknown field a\x1b`,
		entry + `response: { success: ".a \e\n b" }`:        `line 5 … jq`,
		entry + "limits: [\n\n- type: b\n":                  "YAML … L7",
		entry + `retry: { attempts: "5" }`:                  "line 5 … retry.attempts … whole number … text",
		entry + `auth: { basic: { password: "${INNER}" } }`: `line 5 … password … INNER … '\n'`,
		strings.Replace(entry, "h/", "h/${INNER}", 1):       `line 4 … url … INNER … '\n'`,
		strings.Replace(entry, "true", `"true"`, 1):         "line 2 … idempotency.honoured … true or false … text",
	} {
		_, errs := parse(strings.NewReader(text), env("INNER", "hidden\nvalue"))
		if len(errs) != 1 || !names(errs[0].Error(), want) || strings.ContainsFunc(errs[0].Error(), unicode.IsControl) || strings.Contains(errs[0].Error(), "hidden") {
			t.Errorf("%q: errors = %q, want only %q", text, errs, want)
		}
	}
	if _, err := ReadHandlers(strings.NewReader(strings.Replace(entry, "type: a", "type: ${T}", 1)), env("T", "a\n")); err == nil || !names(err.Error(), `line 1 … type … T … '\n'`) {
		t.Errorf("a type with a line break: %v", err)
	}
}
