package yamlhandler

import (
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/message"
)

const welcome = `
- type: customer.welcome
  steps:
    - name: customer
      request: { url: "http://crm/customers", timeout: 10s }
      idempotency: { honoured: true, window: 48h }
      result: /id
    - name: letter
      request: { url: "http://print/letters", results: true }
      idempotency: { honoured: false }
    - name: mail
      request: { url: "http://mail/send", timeout: 5s }
      idempotency: { honoured: true, window: 1h, form: quoted }
`

func TestSteps_EachSendsItsOwnRequest(t *testing.T) {
	type sent struct{ target, key, body string }
	var got []sent
	loaded, err := Load("f", strings.NewReader(welcome), Options{Transport: roundTripFunc(func(r *http.Request) (*http.Response, error) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		got = append(got, sent{r.URL.String(), r.Header.Get("Idempotency-Key"), string(body)})
		return newResponse(201, "", "Location", "/created"), nil
	})})
	if err != nil {
		t.Fatal(err)
	}
	h := loaded.Handlers[0]
	retry := handler.RetryPolicy{Attempts: 50, BackoffMin: 2 * time.Second, BackoffMax: 5 * time.Minute}
	if h.Type != "customer.welcome" || h.Retry != retry || h.Limits != (message.Limits{}) || h.Idempotent() || h.KeyWindow() != time.Hour || h.Timeout() != 20*time.Second {
		t.Errorf("handler = %+v", h)
	}
	wantSteps := []handler.Step{
		{Name: "customer", Idempotent: true, KeyWindow: 48 * time.Hour, Timeout: 10 * time.Second, HonoursContext: true},
		{Name: "letter", Timeout: 20 * time.Second, HonoursContext: true, Unread: true},
		{Name: "mail", Idempotent: true, KeyWindow: time.Hour, Timeout: 5 * time.Second, HonoursContext: true, Unread: true},
	}
	var steps []handler.Step
	for _, s := range h.Steps {
		s.Digest, s.Call, s.Probe = "", nil, nil
		s.Route, s.Expects = handler.Route{}, shape.Example{} // the root package's TestSent and TestExpected check these
		steps = append(steps, s)
	}
	if !reflect.DeepEqual(steps, wantSteps) {
		t.Errorf("steps = %+v\nwant %+v", steps, wantSteps)
	}
	results := map[string]message.StepResult{"customer": {Ref: "/customers/7"}}
	for _, step := range h.Steps {
		c := handler.Call{Step: step.Name, Payload: []byte(`{"name":"Ada"}`), Results: results}
		if step.Idempotent {
			c.Key = message.Key("82f3", step.Name)
		}
		checkOutcome(t, step.Call(t.Context(), c), handler.Applied, handler.Final)
	}
	wantSent := []sent{
		{"http://crm/customers", "82f3/customer", `{"name":"Ada"}`},
		{"http://print/letters", "", `{"payload":{"name":"Ada"},"results":{"customer":{"resultRef":"/customers/7"}}}`},
		{"http://mail/send", `"82f3/mail"`, `{"name":"Ada"}`},
	}
	if !reflect.DeepEqual(got, wantSent) {
		t.Errorf("sent %q\nwant %q", got, wantSent)
	}
}

// Invariant yamlhandler/D5: all errors in a handlers file are reported at once, each with its line.
func TestSteps_ErrorsAreReportedWithTheirLines(t *testing.T) {
	for text, want := range map[string]string{
		"- type: t\n  steps: []\n":                                                                                               "line 2: steps … at least one",
		"- type: t\n  steps: 7\n":                                                                                                "line 2: steps must be a list, not a number",
		"- type: t\n  auth: none\n" + firstStep("a", true):                                                                       "line 2: auth belongs in each step",
		"- type: t\n" + firstStep("a/b", true):                                                                                   "line 3: step contains '/'",
		"- type: t\n" + firstStep("", true):                                                                                      "line 3: step is missing",
		"- type: t\n" + firstStep("a", true) + nextStep("a", true):                                                               "line 3: step a is declared twice",
		"- type: t\n  retry: {attempts: 3}\n" + firstStep("a", false):                                                            "line 2: retry … honoured: true",
		"- type: t\n  name: x\n  request: {url: \"http://h\"}\n  idempotency: {honoured: true}\n":                                "line 2: name applies only to steps",
		"- type: t\n  request: {url: \"http://h\", results: true}\n  idempotency: {honoured: true}\n":                            "line 2: request.results applies only to steps",
		"- type: t\n  steps:\n  - name: a\n    request: {url: \"http://h\", results: true}\n    idempotency: {honoured: true}\n": "line 4: … results … first step",
	} {
		_, err := ReadHandlers(strings.NewReader(text), env())
		if err == nil || !names(err.Error(), want) {
			t.Errorf("%s\ngot %v\nwant %s", text, err, want)
		}
	}
}

// firstStep starts a list of steps, and nextStep appends to it.
func firstStep(name string, idempotent bool) string { return "  steps:\n" + nextStep(name, idempotent) }

func nextStep(name string, idempotent bool) string {
	honoured := "false"
	if idempotent {
		honoured = "true"
	}
	return "  - name: \"" + name + "\"\n    request: {url: \"http://h\"}\n    idempotency: {honoured: " + honoured + "}\n"
}
