package yamlhandler

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/jq"
)

const (
	secret     = "s3cret+/value"
	idempotent = `idempotency: {honoured: true}, `
	simpleCall = `request: {url: "http://api/things"}, ` + idempotent
)

var variables = env("S", secret, "N", "3", "YES", "true", "TEXT", `"{{ .id }}\(1)`)

// scripted is a step whose requests are recorded as a server would parse them.
type scripted struct {
	handler.Step
	requests []*http.Request
	bodies   []string
}

func load(t *testing.T, fields string, o Options) handler.Step {
	t.Helper()
	o.Getenv = variables
	loaded, err := Load("f", strings.NewReader("- {type: t, "+fields+"}"), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(loaded.Close)
	return loaded.Handlers[0].Steps[0]
}

// script loads a handler from the given YAML fields, with a fake downstream. The downstream records each request,
// and returns the given responses in order and then an empty 200.
func script(t *testing.T, fields string, responses ...cannedResponse) *scripted {
	t.Helper()
	s := &scripted{}
	s.Step = load(t, fields, Options{Transport: roundTripFunc(func(r *http.Request) (*http.Response, error) {
		var wire bytes.Buffer
		if err := r.Write(&wire); err != nil {
			t.Fatal(err)
		}
		parsed, err := http.ReadRequest(bufio.NewReader(&wire))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(parsed.Body)
		s.requests, s.bodies = append(s.requests, parsed), append(s.bodies, string(body))
		next := respond(200, "")
		if len(responses) > 0 {
			next, responses = responses[0], responses[1:]
		}
		return newResponse(next.status, next.body, next.header...), err
	})})
	return s
}

type cannedResponse struct {
	status int
	body   string
	header []string
}

func respond(status int, body string, header ...string) cannedResponse {
	return cannedResponse{status, body, header}
}

func task(payload string) handler.Call {
	return handler.Call{Task: "e1", Key: "e1", Payload: []byte(payload), FirstCallAt: time.Unix(86400, 0)}
}

func TestRequest_BodyAndKey(t *testing.T) {
	const payload, uuid = `{"n": 10.50, "id": 1234567890123456789}`, "c74aa902-f695-4fdc-b026-07c974c75cea"
	for _, c := range []struct{ request, idempotency, body, header, value string }{
		{``, `form: uuid`, payload, "Idempotency-Key", uuid},
		{``, `bodyField: /a/k`, `{"a":{"k":"e1"},"id":1234567890123456789,"n":10.50}`, "Idempotency-Key", ""},
		{`json: empty`, `scheme: natural`, ``, "Idempotency-Key", ""},
		{`json: '[.key, .firstCallAt]'`, `scheme: repeatability`, `["` + uuid + `","1970-01-02T00:00:00Z"]`, "Repeatability-First-Sent", "Fri, 02 Jan 1970 00:00:00 GMT"},
		{`form: '{a: {b: [.payload.n]}, c: null}'`, `bodyField: /k`, `a%5Bb%5D%5B0%5D=10.50&k=e1`, "Content-Type", "application/x-www-form-urlencoded"},
		{`json: '["${TEXT}", ${N}]', headers: {X-A: "${TEXT}"}`, ``, `["\"{{ .id }}\\(1)",3]`, "X-A", variables("TEXT")},
		{`headers: {X-A: "{{ {a: {b: .id}} | tojson }}"}`, ``, payload, "X-A", `{"a":{"b":"e1"}}`},
	} {
		s := script(t, `request: {url: "http://api", `+c.request+`}, idempotency: {honoured: true, `+c.idempotency+`}`)
		checkOutcome(t, s.Call(t.Context(), task(payload)), handler.Applied, handler.Final)
		if got := s.requests[0].Header.Get(c.header); s.bodies[0] != c.body || got != c.value {
			t.Errorf("%+v: sent %s with %s %q", c, s.bodies[0], c.header, got)
		}
	}
}

func TestRequest_PayloadTextStaysText(t *testing.T) {
	s := script(t, idempotent+`request: {url: "http://api/é x/{{.payload}}/end?q={{.payload}}&z=1", headers: {X-A: "<{{.payload}}>"}, form: '{a: {b: .payload}}'}`)
	pieces := append(strings.Fields(`/ . .. ? # & = % %2F + @ : ; \ " [ ] {{.id}} ${S} é 😀 a`), " ", "\r\nX-B: 1", "\x00")
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		text := ""
		for range random.IntN(5) {
			text += pieces[random.IntN(len(pieces))]
		}
		s.requests, s.bodies = nil, nil
		o := s.Call(t.Context(), task(string(jq.Encode(text))))
		if text == "" || text == "." || text == ".." || strings.ContainsAny(text, "\n\x00") {
			if o.Cause != handler.NotSent || o.Retry != handler.Final || len(s.requests) > 0 {
				t.Fatalf("%q was not rejected: %+v", text, o)
			}
			continue
		}
		r := s.requests[0]
		segments := strings.Split(r.URL.EscapedPath(), "/")
		segment, _ := url.PathUnescape(segments[2])
		form, _ := url.ParseQuery(s.bodies[0])
		got := fmt.Sprintln(r.Host, len(segments), segment, r.URL.Query(), r.Header["X-A"], form)
		if want := fmt.Sprintf("api 4 %s map[q:[%[1]s] z:[1]] [<%[1]s>] map[a[b]:[%[1]s]]\n", text); got != want {
			t.Fatalf("got %swant %s", got, want)
		}
	}
}

func TestRequest_BadPayloadFailsBeforeTheFirstCall(t *testing.T) {
	const steps = `steps: [{name: a, ` + simpleCall + `lookup: {url: "http://api?r={{.payload.r}}", found: "true"}}, {name: b, ` + idempotent + `
    request: {url: "http://api/{{.steps.a.ref}}/{{.payload.u}}", json: '{a: .steps.a.value.id, b: {c: .payload.j}}'}}]`
	for payload, detail := range map[string]string{
		`{"r":1,"u":1,"j":null}`: "", `{"r":1,"u":1}`: "step b: body: .payload.j is missing", `{"r":1,"u":null,"j":1}`: "the value is null", `{"r":"","u":1,"j":1}`: "lookup.url",
	} {
		s, c := script(t, steps), task(payload)
		c.Step = "a"
		o := s.Call(t.Context(), c)
		if notSent := o.Cause == handler.NotSent; notSent != (detail != "") || notSent == (len(s.requests) > 0) || !strings.Contains(o.Detail, detail) {
			t.Errorf("%s: %+v after %d requests, want %q", payload, o, len(s.requests), detail)
		}
	}
}

func TestRequest_KeyOfANonIdempotentCallFollowsANewKey(t *testing.T) {
	for newKey, want := range map[string]string{"": "e1", "e1/key/2": "e1/key/2"} {
		if got := (Request{}).input(handler.Call{Task: "e1", NewKey: newKey})["key"]; got != want {
			t.Errorf(".key is %v, want %s", got, want)
		}
	}
}
