package downstream

import (
	"strings"
	"testing"
	"time"
)

const (
	authenticated = `request: {url: "http://api/things", headers: {X-Key: k}}, auth: "env:S", result: /id, ` + idempotent
	conditions    = `done: .body.done, failed: .body.error`
)

func TestPoll_Outcomes(t *testing.T) {
	for _, c := range []struct {
		reply
		want string
	}{
		{respond(200, `{"done":false}`), "accepted"},
		{respond(200, `{"done":true,"id":7}`), "applied 7 value"},
		{respond(200, `{"done":true}`), "applied /things/1 value"},
		{respond(200, `{"done":true,"error":"quota"}`), "not applied"},
		{respond(404, `{"error":"no such operation"}`), "unknown retry"},
		{respond(200, `<html>`), "unknown retry"},
		{respond(200, `[]`), "unknown retry"},
	} {
		s := script(t, authenticated+`poll: {`+conditions+`}`, respond(202, "", "Operation-Location", "/op", "Location", "/things/1", "Retry-After", "7"), c.reply)
		call := task(`{}`)
		o := s.Call(t.Context(), call)
		if expect(t, o, "accepted"); o.After != 7*time.Second {
			t.Errorf("first poll after %v", o.After)
		}
		call.Operation = o.Operation
		expect(t, s.Poll(t.Context(), call), c.want)
	}
	expect(t, script(t, plainCall+`poll: {`+conditions+`}`, respond(202, "")).Call(t.Context(), task(`{}`)), "unknown retry")
}

func TestPoll_CredentialsStayWithTheOrigin(t *testing.T) {
	for _, c := range []struct {
		url, location, want string
		credentials         bool
	}{
		{``, "op/1", "api/op/1", true},
		{``, "http://API:80/op", "API:80/op", true},
		{``, "http://api:81/op", "api:81/op", false},
		{``, "http://other/op?x=${S}", "other/op?x=$%7BS%7D", false},
		{`url: "{{ .body.link }}"`, "", "api/a/b", true},
		{`url: "http://api/op/{{ .body.link }}?code=${S}"`, "", "api/op/a%2Fb?code=" + secret, true},
	} {
		s, call := script(t, authenticated+`poll: {`+conditions+`, `+c.url+`}`, respond(202, `{"link":"a/b"}`, "Location", c.location)), task(`{}`)
		call.Operation = s.Call(t.Context(), call).Operation
		expect(t, s.Poll(t.Context(), call), "accepted")
		r := s.requests[1]
		if r.Method != "GET" || r.Host+r.RequestURI != c.want || strings.Contains(call.Operation, "s3cret") || r.Header.Get("Idempotency-Key") != "" ||
			(r.Header.Get("Authorization") != "") != c.credentials || (r.Header.Get("X-Key") != "") != c.credentials {
			t.Errorf("%+v: stored %s, sent %s%s with %v", c, call.Operation, r.Host, r.RequestURI, r.Header)
		}
	}
}

func TestLookup_Outcomes(t *testing.T) {
	for _, c := range []struct {
		found string
		reply
		want string
	}{
		{".body | length > 0", respond(200, `[{"id":7}]`), "applied 7 value"},
		{".body | length > 0", respond(200, `[]`), "not applied"},
		{".body | length > 0", respond(404, `{"error":1}`), "not applied"},
		{".body | length > 0", respond(500, `{"error":1}`), "unknown retry"},
		{".status == 200", respond(200, `<html>Sign in`), "unknown retry"},
		{".body | length", respond(200, `[]`), "unknown retry"},
	} {
		s := script(t, authenticated+`lookup: {url: "http://api?r={{.id}}", result: /0/id, found: '`+c.found+`'}`, c.reply)
		if expect(t, s.Lookup(t.Context(), task(`{}`)), c.want); len(s.requests) != 1 || s.requests[0].Method+s.requests[0].RequestURI != "GET/?r=e1" {
			t.Errorf("sent %+v", s.requests)
		}
	}
}
