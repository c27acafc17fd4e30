package yamlhandler

import (
	"context"
	"net/http"
	"slices"

	"oneeffect/internal/httpcall"
	"oneeffect/internal/jq"
)

// checkGatewayErrors warns about a condition that would be believed on a gateway's response
// although it does not name that status, such as rejected: '.status >= 400'.
func (p *parser) checkGatewayErrors(line int, c *condition) {
	statuses, consequence := []int{504, 502, 503, 408}, "may follow the effect"
	if c.verdict == callApplied {
		statuses, consequence = append(statuses, 429, 401, 403), "does not show an effect"
	}
	named := input{} // a gateway's error may have any field that the condition reads
	for _, name := range c.expr.NamedFields("body") {
		named[name] = input{"message": "failed"}
	}
	for _, status := range statuses {
		bodies := []string{``, `<html></html>`, `{"message":"Forbidden"}`}
		if c.verdict != callApplied {
			bodies = append(bodies, string(jq.Encode(named)))
		}
		if !slices.Contains(c.expr.Compares("status").Equal, status) && slices.ContainsFunc(bodies, func(body string) bool { return c.believes(status, body) }) {
			p.warnf(line, "%s also matches a gateway's %d, which %s: name the API's own statuses, as in 'IN(.status; 200, 409) and …'", c.name, status, consequence)
			return
		}
	}
	if c.verdict == notApplied && c.expr.MayRead("body") && c.believes(http.StatusOK, ``) {
		p.warnf(line, "%s also matches a 200 that has lost its body, which may follow the effect: add '.body != null and …'", c.name)
	}
}

// believes reports whether the condition would decide a gateway's response.
func (c *condition) believes(status int, body string) bool {
	r, in := &response{Response: httpcall.Response{Status: status, Header: http.Header{}, Body: []byte(body)}}, input{}
	if status != http.StatusOK {
		r.Header = http.Header{"Content-Type": {"application/json"}, "Retry-After": {"1"}}
	}
	r.addTo(in)
	m, _ := c.test(context.Background(), r, in) // an error is no match
	return m == proven
}

// checkPollErrors warns about a test of .status in poll.failed that can never be believed.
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

// readsStatus is false for an expression that may read any input, since it shows no intent.
func readsStatus(e *jq.Expr) bool { return e.MayRead("status") && !e.MayRead("") }
