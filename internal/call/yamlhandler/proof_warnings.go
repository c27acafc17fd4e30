package yamlhandler

import (
	"context"
	"net/http"
	"slices"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/decode/jq"
)

// usualGatewayError is a sample error body, with the fields that RFC 9457, API Management and other gateways use.
const usualGatewayError = `{"message":"Forbidden","statusCode":403,"status":403,"title":"Forbidden","detail":"Forbidden","requestId":"1"}`

// checkGatewayResponses warns if a gateway's response could match the condition and so decide the call's outcome.
func (p *parser) checkGatewayResponses(line int, c *condition) {
	switch status := c.believedError(); {
	case c.expr.MayRead("id") && !c.expr.MayRead("status") && !c.expr.MayRead("headers") && !c.expr.MayRead("body"):
		p.warnf(line, "%s reads the task's .id and nothing of the response, so every response matches or none: did you mean .body.id?", c.name)
	case status != 0 && c.verdict == callApplied:
		p.warnf(line, "%s also matches a gateway's %d, which does not show an effect: name the API's own statuses, as in 'IN(.status; 200, 409) and …'", c.name, status)
	case status != 0:
		p.warnf(line, "%s also matches a gateway's %d, which may follow the effect: name only the API's own statuses, as in 'IN(.status; 200, 422) and .body.error != null'; "+
			"the API's own 400, 404 or 422 is a rejection without being listed", c.name, status)
	case c.verdict == notApplied && c.believesPage(http.StatusOK):
		p.warnf(line, "%s also matches a gateway's HTML page with the status 200, which may follow the effect: "+
			`test for what only the API's own body contains, as in '.body.error != null' or '.body == "refused"'`, c.name)
	case c.verdict != callApplied && c.expr.MayRead("body") && c.believes(http.StatusOK, ``):
		p.warnf(line, "%s also matches a 200 that has lost its body, which shows nothing: add '.body != null and …'", c.name)
	}
	for _, status := range []int{http.StatusNotFound, http.StatusMethodNotAllowed} {
		if c.verdict == notApplied && c.believesPage(status) {
			p.warnf(line, "%s also matches a gateway's HTML %d page, which may follow the effect: remove that status, because the API's own %[2]d is a rejection "+
				`without being listed unless it is HTML, or test the body too, as in '.status == %[2]d and .body.code == "unknown"'`, c.name, status)
		}
	}
}

// believedError tests the condition against typical error responses of a gateway. It returns the status of the first
// response that would be mistaken for the downstream's own result, or 0. It skips a status that the condition names
// explicitly, except 504, which only a gateway sends.
func (c *condition) believedError() int {
	statuses, bodies := []int{504, 502, 503, 500, 408}, []string{``, `<html></html>`, usualGatewayError}
	switch c.verdict {
	case callApplied:
		statuses = append(statuses, 429, 401, 403, 302)
	case notApplied:
		named := input{} // Also try an error body that has every field that the expression reads.
		for _, name := range c.expr.NamedFields("body") {
			named[name] = input{"message": "failed"}
		}
		bodies = append(bodies, string(jq.Encode(named)))
	default:
		return 0
	}
	for _, status := range statuses {
		intended := status != http.StatusGatewayTimeout && slices.Contains(c.expr.Compares("status").Equal, status)
		if !intended && slices.ContainsFunc(bodies, func(body string) bool { return c.believes(status, body) }) {
			return status
		}
	}
	return 0
}

// believes reports whether a gateway's response with this status and body would match the condition and be trusted.
func (c *condition) believes(status int, body string) bool {
	r, in := &response{Response: httpcall.Response{Status: status, Header: http.Header{}, Body: []byte(body)}}, input{}
	if body == anyPage || body == usualPage {
		r.Header.Set("Content-Type", "text/html")
	} else if status != http.StatusOK {
		r.Header = http.Header{"Content-Type": {"application/json"}, "Retry-After": {"1"}}
	}
	r.addTo(in)
	m, _ := c.test(context.Background(), r, in) // a condition that fails to evaluate counts as not matching
	return m == proven
}

// checkPollErrors warns if poll.failed tests for an HTTP status, such as 429, that counts as an error of the poll
// request itself. The condition is never evaluated for such a response.
func (p *parser) checkPollErrors(line int, failed *condition) {
	if failed == nil {
		return
	}
	statuses := failed.expr.Compares("status")
	for _, status := range statuses.Equal {
		if slices.Contains(pollErrors, status) {
			p.warnf(line, "poll.failed is never tested on status %d, which is an error of the poll request: remove it", status)
		}
	}
	if slices.ContainsFunc(statuses.AtLeast, func(from int) bool { return from >= 500 }) {
		p.warnf(line, "poll.failed is not tested on a range of 5xx statuses, which may be errors of the poll request: name one, as in '.status == 500'")
	}
	if len(statuses.Equal)+len(statuses.AtLeast) == 0 && readsStatus(failed.expr) {
		p.warnf(line, "poll.failed is not tested on any error status: name them, as in '.status >= 400'")
	}
}

// readsStatus reports whether e reads .status by name. It is false if e may read the whole input, as "." does.
func readsStatus(e *jq.Expr) bool { return e.MayRead("status") && !e.MayRead("") }
