package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/support/prose"
)

func TestHandlers_Commands(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n := requests.Add(1)
		ids := map[string]string{"/good": "res-1", "/bad": fmt.Sprint("res-", n), "/racy": fmt.Sprint("res-", min(n, 2)), "/echo": r.Header.Get("Idempotency-Key")}
		fmt.Fprintf(w, `{"id":%q}`, ids[r.URL.Path])
	}))
	defer server.Close()
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"handlers.yaml": `[{type: t, request: {url: "${URL}/{{.payload.to}}?code=${S}", headers: {X-Signature: "${S}"}}, auth: "env:S", idempotency: {honoured: true}, result: /id}]`,
		"message.yaml":  `[{type: t, request: {url: "${URL}/{{.subject}}", json: .properties}, idempotency: {honoured: true}, result: /id}]`,
		"broken.yaml":   "- type: t\n  request: {url: 'http://h/{{ .a | }}'}\n  idempotency: {honored: true}\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		args     string
		code     int
		requests int64
		want     []string
	}{
		{`validate`, command.ExitOK, 0, []string{"valid & t"}},
		{`validate broken.yaml`, command.ExitFailed, 0, []string{"broken.yaml & line 2 & jq", "broken.yaml & line 3 & honored"}},
		{`render t {"to":"a/b"}`, command.ExitOK, 0, []string{"POST ${URL}/a%2Fb?code=${S}", "Authorization: Bearer ***", "Idempotency-Key: sample"}},
		{`render t {}`, command.ExitFailed, 0, []string{".payload.to & missing"}},
		{`render t {} -f message.yaml --message {"subject":"a","properties":{"n":9007199254740993,"s":"x"}}`, command.ExitOK, 0, []string{"${URL}/a", `{"n":9007199254740993,"s":"x"}`}},
		{`render t {} -f message.yaml`, command.ExitFailed, 0, []string{".subject & missing", "--message"}},
		{`render t {} --message {"label":"a"}`, command.ExitUsage, 0, []string{"--message & correlationId"}},
		{`verify t {} -f message.yaml --message {"subject":"good"} --yes`, command.ExitOK, 6, []string{"deduplicates & 6"}},
		{`render other {}`, command.ExitUsage, 0, []string{`"other"`}},
		{`verify t {"to":"good"}`, command.ExitUsage, 0, []string{"${URL}/good", "--yes"}},
		{`verify t {"to":"good"} --yes`, command.ExitOK, 6, []string{"deduplicates & 6"}},
		{`verify t {"to":"bad"} --yes`, command.ExitFailed, 6, []string{"deduplicate & 6 different"}},
		{`verify t {"to":"racy"} --yes`, command.ExitFailed, 6, []string{"deduplicate & 2 different"}},
		{`verify t {"to":"echo"} --yes`, command.ExitFailed, 6, []string{"result & repeats"}},
		{`verify t {"to":"silent"} --yes`, command.ExitFailed, 6, []string{"responses & identify"}},
	} {
		requests.Store(0)
		var output strings.Builder
		code := Run(t.Context(), strings.Fields("handlers "+c.args), process.Environment{"URL=" + server.URL, "S=s3cret"}, &output, &output)
		for _, want := range c.want {
			if text := output.String(); code != c.code || requests.Load() != c.requests || !prose.Names(text, want) || strings.Contains(text, "s3cret") {
				t.Errorf("%s: exit %d after %d requests, want %d after %d, and %q in:\n%s", c.args, code, requests.Load(), c.code, c.requests, want, text)
			}
		}
	}
}

func TestHandlers_RenderShowsPollAndLookup(t *testing.T) {
	const (
		call   = `type: t, request: {url: "http://h/a", headers: {X-Tenant: t1, If-Match: "*"}}, auth: "env:S", idempotency: {honoured: false}, `
		accept = "\nAccept: application/json, application/problem+json;q=0.9, */*;q=0.1\n"
		own    = accept + "Authorization: Bearer ***\nX-Tenant: t1\n\n"
	)
	t.Chdir(t.TempDir())
	for _, c := range []struct{ fields, output, want string }{
		{`poll: {done: .body}`, "table", "\nGET http://h/FROM-RESPONSE" + own},
		{`poll: {done: .body, url: "{{.body.link}}"}`, "table", "GET http://h/FROM-RESPONSE" + own},
		{`poll: {done: .body, url: "http://h/{{.payload.status}}/{{.body.id}}"}`, "table", "GET http://h/new/FROM-RESPONSE" + own},
		{`lookup: {found: .body, url: "http://h/?ref={{.id}}&code=${S}"}`, "table", "\nGET http://h/?ref=sample&code=${S}" + own},
		{`lookup: {found: .body, url: "http://other/{{.id}}", headers: {X-Api-Key: s3cret}}`, "table", "GET http://other/sample" + accept + "X-Api-Key: ***\n\n"},
		{`lookup: {found: .body, url: "http://h/{{.payload.gone}}"}`, "table", "{{ .payload.gone }}"},
		{`lookup: {found: .body, url: "http://h/{{.id}}"}`, "json", `"lookup": {`},
	} {
		if err := os.WriteFile("handlers.yaml", []byte("- {"+call+c.fields+"}"), 0o600); err != nil {
			t.Fatal(err)
		}
		got := taskctl(t, process.Environment{"S=s3cret"}, "handlers", "render", "t", `{"status":"new"}`, "-o", c.output)
		if text := got.out + got.errOut; !strings.Contains(text, c.want) || strings.Contains(text, "s3cret") {
			t.Errorf("%s: want %q in:\n%s", c.fields, c.want, text)
		}
	}
}

func TestHandlers_RenderShowsSkippedStepsAndCompensations(t *testing.T) {
	t.Chdir(t.TempDir())
	const file = `
- type: t
  steps:
    - name: charge
      when: .payload.amount > 0
      request: { url: "http://h/charges" }
      idempotency: { honoured: true }
      compensate: { request: { url: "http://h/refunds/{{ .steps.charge.ref }}" }, idempotency: { honoured: true } }
    - { name: ship, request: { url: 'http://h/ship/{{ .steps.charge.ref // "free" }}' }, idempotency: { honoured: false } }
`
	if err := os.WriteFile("handlers.yaml", []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	for payload, want := range map[string]string{
		`{"amount":0}`: "charge & skipped | POST http://h/ship/free",
		`{"amount":5}`: "undo-charge | POST http://h/refunds/REF-OF-charge",
	} {
		if got := taskctl(t, nil, "handlers", "render", "t", payload); !prose.Names(got.out, want) {
			t.Errorf("%s: want %q, got %+v", payload, want, got)
		}
	}
}

func TestHandlers_RenderDoesNotDecideAConditionWithoutItsResult(t *testing.T) {
	t.Chdir(t.TempDir())
	const call = `request: { url: "http://h/x" }, idempotency: { honoured: true }`
	const file = `
- type: t
  steps:
    - { name: a, when: .payload.a, ` + call + ` }
    - { name: b, when: '.steps.a.value.s == "x"', ` + call + ` }
    - { name: c, when: '.steps.b != null', ` + call + ` }
    - { name: d, when: '.steps.a == null', ` + call + ` }
`
	if err := os.WriteFile("handlers.yaml", []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range [][2]string{
		{`{"a":true}`, "step b & a & --steps"},
		{`{"a":true}`, "step c & b & --steps"},
		{`{"a":true}`, "step d & false"},
		{`{"a":true} --step d`, "step d & --steps"},
		{`{"a":false}`, "step b & false"},
		{`{"a":true} --steps {"a":{"ref":"r"}}`, "step b & --steps"},
		{`{"a":true} --steps {"a":{"value":{"s":"y"}}}`, "step b & false | step c & false"},
		{`{"a":true} --steps {"a":{"value":{"s":"x"}}}`, "step c"},
	} {
		if got := taskctl(t, nil, strings.Fields("handlers render t "+test[0])...); !got.names(test[1]) || test[1] == "step c" && got.names("step c & skipped") {
			t.Errorf("%s: want %q, got %+v", test[0], test[1], got)
		}
	}
}

func TestHandlers_AdviceFitsTheCause(t *testing.T) {
	t.Chdir(t.TempDir())
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct {
		ctx              context.Context
		expression, want string
	}{
		{t.Context(), `.payload + 1`, "next: & payload"},
		{interrupted, `[.payload]`, "next: & again"},
		// Misusing _required, an internal function of package jq, provokes an internal error.
		{t.Context(), `[.payload] | _required(0; 0)`, "next: & report"},
	} {
		text := `[{type: t, request: {url: "http://127.0.0.1", json: '` + c.expression + `'}, idempotency: {honoured: true}}]`
		if err := os.WriteFile("handlers.yaml", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, verb := range []string{"render", "verify"} {
			var output strings.Builder
			code := Run(c.ctx, []string{"handlers", verb, "t", "{}"}, nil, &output, &output)
			if code != command.ExitFailed || !prose.Names(output.String(), c.want) {
				t.Errorf("%s %s: exit %d, want %q in:\n%s", verb, c.expression, code, c.want, &output)
			}
		}
	}
}
