package yamlhandler

import (
	"net/http"
	"strings"
	"testing"

	"oneeffect/internal/core/handler"
)

const gatewayPage = `<html><body>Back soon</body></html>`

// An HTML 404 or 405 is an unknown outcome unless a condition names its status (httpcall/H5, yamlhandler/D7).
func TestErrorPage_DecidesOnlyIfItsStatusIsNamed(t *testing.T) {
	for rules, want := range map[string]string{
		``: "unknown retry",
		`rejected: '.status >= 400 and .status < 500'`:                  "unknown retry",
		`rejected: '.status == 422 or .body != null'`:                   "unknown retry",
		`rejected: '.body.error != null'`:                               "unknown retry",
		`retry: '.body | test("soon")'`:                                 "unknown retry",
		`throttled: '.status != 200'`:                                   "unknown retry",
		`success: '.status < 500'`:                                      "unknown retry",
		`success: 'IN(.status; 404, 405) and (.body|type) != "string"'`: "unknown retry",
		`rejected: 'IN(.status; 404, 405)'`:                             "not applied",
		`success: '.status == 404 or .status == 405'`:                   "applied warning",
	} {
		for _, status := range []int{404, 405} {
			if o := callWith(t, rules, respond(status, gatewayPage)); summary(o) != want {
				t.Errorf("%s on %d: %s (%s), want %s", rules, status, summary(o), o.Description, want)
			}
		}
	}
	for found, want := range map[string]string{`.status == 200`: "unknown retry", `.body.id`: "unknown retry", `.status != 404`: "not applied"} {
		expect(t, script(t, simpleCall+`lookup: {url: "http://api", found: '`+found+`'}`, respond(404, gatewayPage)).Lookup(t.Context(), task(`{}`)), want)
	}
}

// A 2xx with an HTML page is an unknown outcome, unless response.success recognises its body (yamlhandler/D10).
func TestPage_CompletesACallOnlyIfRecognised(t *testing.T) {
	expect(t, callWith(t, ``, respond(200, gatewayPage)), "unknown retry")
	expect(t, callWith(t, ``, respond(200, `ok`, "Content-Type", "text/html")), "applied")
	expect(t, callWith(t, `success: '.status == 404'`, respond(404, gatewayPage)), "applied warning")
	for success, want := range map[string]string{
		`.status == 200`:              "unknown retry",
		`true`:                        "unknown retry",
		`.body | test("error") | not`: "unknown retry",
		`.body | test("<h1>") | not`:  "unknown retry",
		`.body | length > 0`:          "unknown retry",
		`.status == 200 or (.body | test("Thanks"))`: "unknown retry",
		`.body | test("soon")`:                       "applied",
		`.status == 200 and (.body | test("soon"))`:  "applied",
		`.body.id != null`:                           "unknown retry",
		`.body == "ok"`:                              "unknown retry",
	} {
		if o := callWith(t, `success: '`+success+`'`, respond(200, gatewayPage)); summary(o) != want || (o.Cause == handler.Unproven) != (o.Kind == handler.Unknown) {
			t.Errorf("%s: %s, want %s", success, summary(o), want)
		}
	}
}

// Without poll, an accepted operation completes a call only if response.success names its status (yamlhandler/D10).
func TestAccepted_CompletesACallOnlyIfItsStatusIsNamed(t *testing.T) {
	accepted := respond(202, `{"id":7}`, "Operation-Location", "/op")
	for _, c := range []struct {
		rules string
		cannedResponse
		want string
	}{
		{``, accepted, "unknown"},
		{``, respond(202, ``, "Location", "/op"), "unknown"},
		{``, respond(201, ``, "Azure-AsyncOperation", "/op"), "unknown"},
		{``, respond(202, ``), "applied"},
		{`success: '.body.id != null'`, accepted, "unknown"},
		{`success: '.status < 300'`, accepted, "unknown"},
		{`success: '.status == 202 and .body.done or .body.id != null'`, accepted, "unknown"},
		{`success: '.status == 202'`, accepted, "applied value"},
		{`success: 'IN(.status; 200, 202) and .body.id != null'`, accepted, "applied value"},
	} {
		o := callWith(t, c.rules, c.cannedResponse)
		if summary(o) != c.want || o.Kind == handler.Unknown && !names(o.Description, "poll … response.success") {
			t.Errorf("%s: %s (%s), want %s", c.rules, summary(o), o.Description, c.want)
		}
	}
}

func TestLoad_WarnsOfAConditionThatAPageMatches(t *testing.T) {
	for rules, want := range map[string]string{
		`success: '.status == 200'`:                   "",
		`success: '.status == 201'`:                   "",
		`success: '.status == 204'`:                   "",
		`success: '.status == 200 and .body == null'`: "",
		`success: '.body.id != null'`:                 "",
		`success: '.body == "ok"'`:                    "",
		`success: '.body | test("<shipped")'`:         "",

		`success: .body.id, rejected: 'IN(.status; 400, 404, 422)'`:                                "response.rejected … HTML 404 … without being listed … body",
		`success: .body.id, rejected: '.status == 404 and (.body | test("Not Found"))'`:            "response.rejected … HTML 404",
		`success: .body.id, rejected: 'IN(.status; 200, 422)'`:                                     "response.rejected … HTML … 200",
		`success: .body.id, rejected: 'IN(.status; 200, 422) and .body != null and .body != "ok"'`: "response.rejected … HTML … 200",
		`success: .body.id, rejected: 'IN(.status; 200, 422) and .body.error != null'`:             "",
		`success: .body.id, rejected: '.body == "refused"'`:                                        "",
		`success: .body.id, retry: '.status == 405'`:                                               "response.retry … HTML 405",
		`success: .body.id, rejected: 'IN(.status; 400, 422)'`:                                     "",
		`success: .body.id, rejected: '.status == 404 and .body.code == "unknown"'`:                "",
		`success: .body.id, rejected: '.status == 404 and (.body | test("order"))'`:                "",
	} {
		if got := diagnostics("- {type: t, " + simpleCall + "response: {" + rules + "}}"); !names(got, want) || want == "" && got != "" {
			t.Errorf("%s\ngot  %s\nwant %s", rules, got, want)
		}
	}
}

func TestVerify_CountsNoPageAsASuccess(t *testing.T) {
	d, responses := idempotentAt("http://api"), []*http.Response{newResponse(201, `{}`), newResponse(200, gatewayPage)}
	d.Result = ""
	v, err := d.Verify(t.Context(), Options{Transport: roundTripFunc(func(*http.Request) (*http.Response, error) {
		next := responses[0]
		responses = responses[1:]
		return next, nil
	})}, handler.Call{Key: "k", Payload: []byte(`{}`)}, 0, 2)
	if err != nil || v.Finding != Inconclusive || !strings.Contains(v.Trials[1].Error, "HTML") {
		t.Errorf("%+v, %v", v, err)
	}
}

func TestLoad_WarnsOfWhatAGatewayCanDoUnseen(t *testing.T) {
	const once, get = `result: /id, idempotency: {honoured: false}, `, `request: {url: "http://h"}, `
	for fields, want := range map[string]string{
		simpleCall: "",
		simpleCall + `result: /id, response: {success: '.status == 200'}`:            "",
		simpleCall + `response: {success: '.status == 204'}`:                         "",
		once + `request: {url: "http://h", method: PUT}`:                             "repeats … PUT",
		once + `request: {url: "http://h", method: DELETE}`:                          "repeats … DELETE",
		once + `request: {url: "http://h", method: PATCH}`:                           "",
		idempotent + `result: /id, request: {url: "http://h", method: PUT}`:          "",
		get + `result: /id, idempotency: {honoured: true, header: request_id}`:       "request_id … underscore",
		get + `result: /id, idempotency: {honoured: true, bodyField: /request_id}`:   "",
		once + `request: {url: "http://h", headers: {x_tenant: a}}`:                  "x_tenant … underscore",
		once + get + `auth: {env: S, header: api_key}`:                               "api_key … underscore",
		once + get + `lookup: {url: "http://h", found: .body.id, headers: {a_b: c}}`: "a_b … underscore",
	} {
		for _, file := range []string{
			"- {type: t, " + fields + "}",
			stepsFile("name: a, "+once+get+"compensate: {"+fields+"}", "name: b, "+once+get),
		} {
			if got := diagnostics(file); !names(got, want) || want == "" && got != "" || strings.HasPrefix(got, "error") {
				t.Errorf("%s\ngot  %s\nwant %s", file, got, want)
			}
		}
	}
}

// diagnostics returns the errors of a handlers file, or else the warnings of its first handler.
func diagnostics(file string) string {
	declared, err := ReadHandlers(strings.NewReader(file), variables)
	if err != nil {
		return "error " + err.Error()
	}
	return strings.Join(declared[0].Warnings, "\n")
}
