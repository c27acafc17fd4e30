package yamlhandler

import (
	"regexp"
	"strings"
	"testing"
)

// names reports whether one line of text has the parts of want in order. The parts are separated by " … ".
func names(text, want string) bool {
	return regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(want), " … ", ".*")).MatchString(text)
}

func TestReadHandlers_NamesTheLikelyCause(t *testing.T) {
	for text, want := range map[string]string{
		"\n":                         "no documents",
		"- type: a\n\tresult: /id\n": "L2.C1: found a tab",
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
	if err == nil || !names(err.Error(), "line 2: … API … not set") || strings.Count(err.Error(), "line ") != 1 || strings.Contains(err.Error(), "url") {
		t.Errorf("error = %v, want only one about the variable API", err)
	}
}

func TestReadHandlers_ExplainsInvalidValues(t *testing.T) {
	for text, want := range map[string]string{
		"auth: { oauth2: { scopes: read } }":             "line 2: auth.oauth2.scopes … a list … not text … scopes: [orders.read, orders.write]",
		"auth: { oauth2: { scopes: [[a]] } }":            "line 2: auth.oauth2.scopes[0] … text … not a list … scopes: [",
		"request:\n    headers:\n      - A: b":           "line 4: request.headers … a mapping … not a list … headers: { Accept:",
		"steps:\n    name: a":                            "line 3: steps … a list … not a mapping",
		"steps:\n    - idempotency: true":                "line 3: steps[0].idempotency … a mapping … not a boolean",
		"retry: { backoff: [2s, 5m] }":                   "line 2: retry.backoff … a list … 2s..5m",
		"retry: 3":                                       "line 2: retry … a mapping … not a number … retry: { attempts: 8",
		"retry: { attempts: a into b }":                  "line 2: retry.attempts … a whole number … not text … attempts: 8",
		"idempotency: { form: [uuid] }":                  "line 2: idempotency.form … text … not a list",
		"idempotency: { scheme: {} }":                    "line 2: idempotency.scheme … text … not a mapping",
		"<<: { poll: true }":                             "line 2: poll … a mapping",
		"result: &r /id\n- tls: *r":                      "line 2: tls … a mapping … not text",
		"result: &r [*r]":                                "line 2: result … text … not a list",
		"request:\n    headers: { X-K: ${V} }":           "L3 … quotes … ${NAME}",
		"auth: { oauth2: { scopes: [a, ${V}] } }":        "L2 … quotes … ${NAME}",
		`tls: { ca: "${V}" ]`:                            "invalid YAML … L2",
		`tls: { ca: "C:\certs\ca.pem" }`:                 "L2 … escape … single quotes",
		`tls: { ca: "C:\Users\ca.pem" }`:                 "L2 … single quotes",
		`tls: { ca: "C:\temp\new.pem" }`:                 "line 2: … backslash … single quotes",
		"request: { json: { a: 1 } }":                    "line 2: request.json: text is expected",
		"request:\n    url: “http://h/”":                 "line 3: url … curly quote",
		"poll: { done: '.body == “ok”' }":                "line 2: … jq … character 10 … curly quote",
		"poll: { done: '\"${V}\"\u00a0== .body' }":       "line 2: … jq … character 7 … non-breaking space",
		"request: { url: 'http://h/{{ .a\u00a0+ 1 }}' }": "line 2: … jq … character 3 … non-breaking space",
	} {
		_, err := ReadHandlers(strings.NewReader("- type: a\n  "+text), env("V", "a long value"))
		if err == nil || !names(err.Error(), want) {
			t.Errorf("%q: error = %v, want %q", text, err, want)
		}
	}
}

func TestReadHandlers_ReportsAWrongTypeOnce(t *testing.T) {
	for _, text := range []string{"- a", "- {type: a, request: 'http://h/'}", "- {type: a, " + simpleCall + "auth: {oauth2: x}}"} {
		if _, errs := parse(strings.NewReader(text), env()); len(errs) != 1 {
			t.Errorf("%q: errors = %q, want one", text, errs)
		}
	}
}

func TestReadHandlers_NamesTheLevelOfAMisplacedField(t *testing.T) {
	for text, want := range map[string]string{
		"request: { auth: env:V }": "auth … handler or step",
		"url: http://h/":           "url … request … poll … lookup",
		"honoured: true":           "honoured … idempotency",
		"oauth2: {}":               "oauth2 … auth",
		"auth: { clientId: a }":    "clientId … auth.oauth2",
		"auth: { ca: a }":          "ca … tls",
		"steps: [{ limits: {} }]":  "limits … handler",
	} {
		_, err := ReadHandlers(strings.NewReader("- type: a\n  "+text), env())
		if err == nil || !names(err.Error()+"\n", "line 2: unknown field "+want+"\n") {
			t.Errorf("%q: error = %v, want %q", text, err, want)
		}
	}
}

func TestReadHandlers_RejectsReferencesThatCannotResolve(t *testing.T) {
	for text, want := range map[string]string{
		"auth: { oauth2: { clientSecret: env:hunter2 } }":             `clientSecret does not support the env: prefix: write "${NAME}"`,
		"auth: { basic: { password: file:/hunter2 } }":                "password does not support the file: prefix",
		"auth: { basic: { password: { env: hunter2 } } }":             `(example: password: "${PASSWORD}")`,
		"request: { headers: { Authorization: Bearer env:hunter2 } }": "Authorization does not support the env: prefix",
		"request: { headers: { X-API-Key: file:hunter2 } }":           "use auth: file:PATH",
		"steps: [{ request: { url: env:API } }]":                      "url does not support the env: prefix",
		"tls: { key: file:hunter2 }":                                  "remove the prefix",
		"request: { json: '{n}' }":                                    "did you mean .payload.n?",
		"request: { url: 'http://h/{{ .body.n }}' }":                  "did you mean .payload?",
		"poll: { url: '{{ .payload.url }}' }":                         "can read only .status, .headers, .body",
		"response: { success: '.ok' }":                                "did you mean .body.ok?",
		"response: { success: '.${V}' }":                              "the input has only the fields .status",
	} {
		_, err := ReadHandlers(strings.NewReader("- type: a\n  "+text), env("V", "hunter2"))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: error = %v, want %q and no secret", text, err, want)
		}
	}
}

func TestReadHandlers_AcceptsTextThatResemblesAReference(t *testing.T) {
	declared, err := ReadHandlers(strings.NewReader(`
- type: a
  request: { url: "http://h/", headers: { X-Tags: env:prod, X-Tenant: env:TENANT } }
  auth: { oauth2: { tokenUrl: "http://h/", clientId: a, clientSecret: "${V}", scopes: [file:read] } }
  result: /id
  idempotency: { honoured: true }`), env("V", "env:SECRET"))
	if err != nil {
		t.Fatal(err)
	}
	if got := declared[0].Warnings; len(got) != 1 || !strings.Contains(got[0], "X-Tenant does not support") {
		t.Errorf("warnings = %q, want one about X-Tenant", got)
	}
}
