package yamlhandler

import (
	"compress/gzip"
	"fmt"
	"io"
	"strings"
	"testing"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// summary lists the fields of an outcome that the worker acts on.
func summary(o handler.Outcome) string {
	words := []string{o.Kind.String(), o.Result.Ref, string(o.Class)}
	for i, set := range []bool{o.Retry != handler.Final, o.Retry == handler.Free, o.Cause == handler.Conflict, o.Cause == handler.Stored, o.Cause == handler.NotSent, o.Result.Value != nil, o.Warning != ""} {
		if set {
			words = append(words, []string{"retry", "free", "conflict", "stored", "notsent", "value", "warning"}[i])
		}
	}
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}

func expect(t *testing.T, o handler.Outcome, want string) {
	t.Helper()
	if got := summary(o); got != want {
		t.Errorf("outcome %q, want %q: %s", got, want, o.Text())
	}
}

func TestResponse_Outcomes(t *testing.T) {
	var zipped strings.Builder
	w := gzip.NewWriter(&zipped)
	if _, err := io.WriteString(w, `{"id":"c7"}`); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	const ct = "Content-Type"
	const rules = `response: {success: '.body.s == "ok"', rejected: '.body.s == "no"', retry: '.headers["x-busy"]'}`
	large := `{"a":"` + strings.Repeat("x", maxEvaluated) + `","id":"c7"}`
	for name, c := range map[string]struct {
		fields string
		cannedResponse
		want string
	}{
		"int64":                  {"", respond(201, `{"id":1234567890123456789}`), "applied 1234567890123456789 value"},
		"int64 in another field": {"", respond(201, `{"t":638712864000000000,"id":"c7"}`), "applied c7 value"},
		"BOM":                    {"", respond(201, "\ufeff"+`{"id":"c7"}`), "applied c7 value"},
		"UTF-16":                 {"", respond(201, "\xff\xfe"+strings.Join(strings.Split(`{"id":7}`, ""), "\x00")+"\x00"), "applied 7 value"},
		"gzip":                   {"", respond(201, zipped.String(), "Content-Encoding", "gzip"), "applied c7 value"},
		"Latin-1":                {"", respond(201, "{\"id\":\"Zo\xeb\"}", ct, "text/json; charset=iso-8859-1"), "applied Zoë value"},
		"mislabelled":            {"", respond(201, `{"id":"<ë>"}`, ct, "text/html; charset=iso-8859-1"), "applied <ë> value"},
		"large":                  {"", respond(201, large), "applied c7"},
		"deep":                   {"", respond(201, `{"a":`+strings.Repeat("[", 130)+strings.Repeat("]", 130)+`,"id":"c7"}`), "applied c7"},
		"cut number":             {"", respond(201, `{"id":123`), "applied warning"},
		"other case":             {"", respond(201, `{"Id":"c7"}`), "applied value warning"},
		"null":                   {"", respond(201, `{"id":null}`), "applied value warning"},
		"XML":                    {"", respond(201, `<a>c7</a>`, ct, "application/xml"), "applied warning"},
		"HTML":                   {"", respond(200, `<h1>Sign in</h1>`, ct, "text/html"), "unknown retry"},
		"HTML, Location":         {"", respond(201, `<h1>Done</h1>`, ct, "text/html", "Location", "/7"), "unknown retry"},
		"202, no poll":           {"", respond(202, ``, "Location", "/op"), "unknown"},
		"401":                    {"", respond(401, ``), "not applied unauthorized retry free"},
		"409":                    {"", respond(409, ``), "not applied conflict"},
		"stored 402":             {"", respond(402, ``, "Replayed", "true"), "not applied stored"},
		"stored 500":             {"", respond(500, ``, "Replayed", "true"), "unknown stored"},
		"500":                    {"", respond(500, ``, "Replayed", "false"), "unknown retry"},
		"504":                    {"", respond(504, ``), "unknown unavailable retry"},
		"success":                {rules, respond(409, `{"s":"ok","id":7}`, "X-Busy", "1"), "applied 7 value"},
		"rejected":               {rules, respond(200, `{"s":"no"}`), "not applied"},
		"retry":                  {rules, respond(200, `{}`, "X-Busy", "1"), "not applied retry free"},
		"no match":               {rules, respond(200, `{"id":7}`), "unknown retry"},
		"no match, 400":          {rules, respond(400, `{}`), "not applied"},
		"rule fails":             {rules, respond(400, `[]`), "unknown retry"},
		"gateway page":           {rules, respond(429, `slow down`), "not applied throttled retry free"},
		"empty 503":              {`response: {success: '.body.error == null'}`, respond(503, ``), "unknown unavailable retry free"},
		"unread body":            {`response: {rejected: '.body.id == null'}`, respond(200, large), "unknown retry"},
	} {
		t.Run(name, func(t *testing.T) {
			s := script(t, `request: {url: "http://api"}, idempotency: {honoured: true, replayedHeader: Replayed}, result: /id, `+c.fields, c.cannedResponse)
			expect(t, s.Call(t.Context(), task(`{}`)), c.want)
		})
	}
}

func TestResponse_ErrorBodyIsStoredButNotLogged(t *testing.T) {
	o := script(t, simpleCall, respond(400, `{"error":{"message":"email is missing"}}`+strings.Repeat("x", 9000))).Call(t.Context(), task(`{}`))
	if o.Status != 400 || !strings.Contains(o.Text(), "email is missing") || len(o.Excerpt) != message.MaxExcerpt || strings.Contains(o.Description, "email") {
		t.Errorf("%+v", o)
	}
}

func TestResponse_EchoedSecretIsMasked(t *testing.T) {
	for _, fields := range []string{
		simpleCall + `auth: "env:S"`, simpleCall + `auth: {basic: {username: u, password: "${S}"}}`,
		idempotent + `request: {url: "http://api", headers: {X-API-Key: "${S}"}}`, idempotent + `request: {url: "http://api?api_key=${S}"}`,
	} {
		for _, status := range []int{200, 400} {
			body := fmt.Sprintf(`{"title":%q,"id":%q}`, secret, httpcall.PercentEncode(secret))
			o := script(t, fields+", result: /id", respond(status, body)).Call(t.Context(), task(`{}`))
			if text := fmt.Sprint(o, string(o.Result.Value)); strings.Contains(text, "s3cret") || !strings.Contains(text, httpcall.Mask) && !strings.Contains(text, "${S}") {
				t.Errorf("%s: %s", fields, text)
			}
		}
	}
}
