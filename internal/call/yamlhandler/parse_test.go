package yamlhandler

import (
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
)

func env(pairs ...string) func(string) string {
	return func(name string) string {
		for i := 0; i+1 < len(pairs); i += 2 {
			if pairs[i] == name {
				return pairs[i+1]
			}
		}
		return ""
	}
}

// settings clears the line numbers, digests and secrets of parsed handlers, so that tests can compare the rest.
func settings(all []Declared) []Declared {
	for _, d := range all {
		for i := range d.Requests {
			r := &d.Requests[i]
			r.line, r.tlsLine, r.digest, r.secrets = 0, 0, "", secrets{}
		}
	}
	return all
}

func TestReadHandlers_RepositoryFileDeclaresTheDemoHandlers(t *testing.T) {
	file, err := os.Open("../../../handlers.yaml")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	got, err := ReadHandlers(file, env("CRM_URL", "http://crm", "PRINT_URL", "https://print:8443/v1"))
	if err != nil {
		t.Fatal(err)
	}
	want := []Declared{{
		Type: "customer.create",
		Requests: []Request{{
			Method: "POST", URL: "http://crm/customers", Timeout: 20 * time.Second,
			Idempotent: true, Header: "Idempotency-Key", Form: Bare, KeyWindow: 24 * time.Hour,
			Statuses: httpcall.Rules{InProgress: 409, ReplayedHeader: "Idempotent-Replayed"}, Result: "/id",
		}},
		Retry: handler.RetryPolicy{Attempts: 50, BackoffMin: 2 * time.Second, BackoffMax: 5 * time.Minute},
	}, {
		Type:     "letter.print",
		Requests: []Request{{Method: "POST", URL: "https://print:8443/v1/letters", Timeout: 20 * time.Second, Result: "/id"}},
		Retry:    handler.RetryPolicy{Attempts: 1, Implied: true},
	}}
	if !reflect.DeepEqual(settings(got), want) {
		t.Errorf("got\n%+v, want\n%+v", got, want)
	}
}

// The example is commented out in handlers.yaml, so nothing else parses it.
func TestReadHandlers_RepositoryExampleOfStepsIsValid(t *testing.T) {
	text, err := os.ReadFile("../../../handlers.yaml")
	if err != nil {
		t.Fatal(err)
	}
	_, example, found := strings.Cut(string(text), "# - type: ")
	if !found {
		t.Fatal("there is no example")
	}
	example = strings.ReplaceAll("- type: "+example, "\n#", "\n")
	got, err := ReadHandlers(strings.NewReader(strings.ReplaceAll(example, "\n ", "\n")), env("CRM_URL", "http://crm", "PRINT_URL", "http://print"))
	if err != nil || len(got) != 1 || len(got[0].Requests) != 2 || !got[0].Requests[1].Results {
		t.Errorf("%+v, %v\nof\n%s", got, err, example)
	}
}

func TestReadHandlers_ExplicitValuesOverrideDefaults(t *testing.T) {
	got, err := ReadHandlers(strings.NewReader(`
- type: order.place
  request: { method: PUT, url: "http://h/o?v=${V}", timeout: 1500ms }
  idempotency: { honoured: yes, header: X-Request-Id, form: quoted, window: 48h, inProgress: 423, replayedHeader: X-Replay }
  auth: entra:api://orders/.default
  result: /a/0
  retry: { attempts: 3, backoff: 1s..1m }
`), env("V", "2"))
	if err != nil {
		t.Fatal(err)
	}
	want := Declared{
		Type: "order.place",
		Requests: []Request{{
			Method: "PUT", URL: "http://h/o?v=2", Timeout: 1500 * time.Millisecond,
			Idempotent: true, Header: "X-Request-Id", Form: Quoted, KeyWindow: 48 * time.Hour, Statuses: httpcall.Rules{InProgress: 423, ReplayedHeader: "X-Replay"},
			Auth: Auth{Scope: "api://orders/.default"}, Result: "/a/0",
		}},
		Retry: handler.RetryPolicy{Attempts: 3, BackoffMin: time.Second, BackoffMax: time.Minute, Declared: true},
	}
	if len(got) != 1 || !reflect.DeepEqual(settings(got)[0], want) {
		t.Errorf("got\n%+v, want\n%+v", got, want)
	}
}

// An entry with the field go is one error, which names its line (yamlhandler/D5) and the upgrade step.
func TestLoad_RejectsTheFieldGoWithTheUpgradeStep(t *testing.T) {
	for _, rest := range []string{"true", "false", "soon", "true\n  request: { url: \"http://h/\" }\n  idempotency: { honoured: true }"} {
		_, err := Load("f", strings.NewReader("- type: report.write\n  go: "+rest), Options{})
		for _, want := range []string{"f: line 2: ", "field go", "delete the entry", "dead letters", "0.8.0", "oneeffect.Handle"} {
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("go: %s\ngot %v, want one error that names %q", rest, err, want)
			}
		}
	}
}

// Invariant yamlhandler/D5: all errors in a handlers file are reported at once, each with its line.
func TestReadHandlers_ReportsAllErrorsWithTheirLines(t *testing.T) {
	_, err := ReadHandlers(strings.NewReader(`# line 1
- type: a b
  request: { method: GET, url: "ftp://x" }
  idempotency: { honoured: false, window: 1h }
  retry: { attempts: 2 }
- type: ok
  request: { url: "${NOWHERE}/x", timeout: 5x, colour: red }
  idempotency: { honoured: true, form: round, inProgress: 200, header: "a b", replayedHeader: "c:" }
  auth: basic
  result: id
  retry: { attempts: 0, backoff: 5m..2s }
- type: ok
  request: { method: post, url: "http://u:p@h/" }
- type: x
  request: { url: "http://h/${" }
  idempotency: { honoured: maybe }
  auth: env:MISSING
`), env())
	if err == nil {
		t.Fatal("no error")
	}
	for _, want := range []string{
		`line 2: task type contains ' '`,
		`line 3: GET without a key may be sent twice`,
		`line 3: url is not of the form`,
		`line 4: idempotency.window has no meaning`,
		`line 5: retry has no meaning`,
		`line 7: the variable NOWHERE is not set`,
		`line 7: request.timeout: "5x" is not a positive duration`,
		`line 7: unknown field colour`,
		`line 8: form is "round": use bare, quoted or uuid`,
		`line 8: inProgress is 200`,
		`line 8: "a b" is not a header name`,
		`line 8: "c:" is not a header name`,
		`line 9: auth must be none, env:NAME, file:PATH`,
		`line 10: "id" is not a JSON pointer`,
		`line 11: attempts is 0`,
		`line 11: retry.backoff: "5m..2s" is not a range of durations`,
		`line 12: type ok is already declared on line 6`,
		`line 13: "post" is not a method`,
		`line 13: url is not of the form`,
		`line 12: idempotency: { honoured: true or false } is missing`,
		`line 15: "${" is not a variable`,
		`line 16: idempotency.honoured must be true or false, not text`,
		`line 17: auth: the variable MISSING is not set`,
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("missing error: %s", want)
		}
	}
	if t.Failed() {
		t.Logf("errors:\n%v", err)
	}
}

func TestReadHandlers_VariableCannotChangeTheStructure(t *testing.T) {
	got, err := ReadHandlers(strings.NewReader("- type: a\n  request: { url: \"${U}\" }\n  idempotency: { honoured: false }\n"),
		env("U", "http://h/\" }\n- type: b"))
	if err == nil || !strings.Contains(err.Error(), "line 2: url") {
		t.Errorf("accepted: %+v, %v", got, err)
	}
}

func TestReadHandlers_RejectsAFileThatIsNotAListOfHandlers(t *testing.T) {
	const one = "- type: a\n  request: { url: \"http://h/\" }\n  idempotency: { honoured: false }\n"
	filled := one + "#" + strings.Repeat("x", maxFile-len(one)-1)
	if got, err := ReadHandlers(strings.NewReader(filled), env()); err != nil || len(got) != 1 {
		t.Errorf("a file of the maximum size: %+v, %v", got, err)
	}
	for text, want := range map[string]string{
		"": "no documents in stream",
		strings.ReplaceAll(one[2:], "\n  ", "\n"):         "line 1: a list is expected",
		one + "---\n" + strings.Replace(one, "a", "b", 1): "expected single document, found multiple",
		"- type: [a\n": "did not find expected ',' or ']'",
		one + "- a\n":  "line 4: a handler must be a mapping, not text",
		filled + "x":   "the file is larger than 1048576 bytes",
	} {
		if got, err := ReadHandlers(strings.NewReader(text), env()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.100q: %+v, %v, want %q", text, got, err, want)
		}
	}
}

// An error must not quote an invalid value, because the value may be a secret and errors are logged.
func TestReadHandlers_ErrorDoesNotQuoteASecret(t *testing.T) {
	for name, text := range map[string]string{
		"credentials in a URL": "- type: t\n  request: { url: \"http://user:${SECRET}@h/\" }\n  idempotency: { honoured: true }\n",
		"a query in a bad URL": "- type: t\n  request: { url: \"http://h/?code=${SECRET}#x\" }\n  idempotency: { honoured: true }\n",
		"a token as auth":      "- type: t\n  request: { url: \"http://h/\" }\n  auth: ${SECRET}\n  idempotency: { honoured: true }\n",
		"a token as bearer":    "- type: t\n  request: { url: \"http://h/\" }\n  auth: Bearer ${SECRET}\n  idempotency: { honoured: true }\n",
	} {
		_, err := ReadHandlers(strings.NewReader(text), env("SECRET", "s3cret"))
		if err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A header such as Host cannot carry the idempotency key. The error must name the line (yamlhandler/D5).
func TestReadHandlers_RejectsAReservedHeaderForTheKey(t *testing.T) {
	for _, header := range []string{"Host", "content-length", "Authorization", "Transfer-Encoding"} {
		text := "- type: t\n  request: { url: \"http://h/\" }\n  idempotency: { honoured: true, header: " + header + " }\n"
		if _, err := ReadHandlers(strings.NewReader(text), env()); err == nil || !strings.Contains(err.Error(), "line 3: "+header+" is a reserved header") {
			t.Errorf("%s: %v", header, err)
		}
	}
}
