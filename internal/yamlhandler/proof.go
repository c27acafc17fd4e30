package yamlhandler

import (
	"bytes"
	"context"
	"net/http"
	"slices"

	"oneeffect/internal/httpcall"
	"oneeffect/internal/jq"
)

// verdict is what a condition states about the effect when it matches.
type verdict int

const (
	callApplied     verdict = iota // response.success
	notApplied                     // the other conditions of response
	effectExists                   // poll.done and lookup.found
	operationFailed                // poll.failed
)

// proof is what a condition must test before its match is believed. A condition that
// compares .status with the response's own number meets all but the last.
type proof int

const (
	anyMatch       proof = iota
	bodyContent          // something that an empty body lacks, or else statusOrHeader
	statusOrHeader       // the status, or a header that is present
	statusRange          // a range of errors, as in .status >= 400
	statusNumber         // the status itself, as in .status == 500
	impossible
)

// requires is the rule for what a response can prove (D7). Conditions are written for the API's
// own responses, but a gateway writes errors too, before or after the effect and in any format.
func (r *response) requires(v verdict) proof {
	empty := len(bytes.TrimSpace(r.Body)) == 0
	switch {
	case v == callApplied && r.successful(), v == effectExists && r.readable():
		return anyMatch
	case v == callApplied && (fromGateway(r.Status) || empty):
		return statusOrHeader
	case v == callApplied:
		return bodyContent
	case v == effectExists:
		return impossible
	case v == operationFailed && !r.readable():
		return r.requiresOfPollError()
	case r.Status == http.StatusRequestTimeout, r.Status >= 500, r.Status < 400 && empty: // it may follow the effect
		return statusOrHeader
	case fromGateway(r.Status) && !r.structured(): // not the body that the condition was written for
		return statusOrHeader
	}
	return anyMatch
}

// requiresOfPollError is stricter, because the error may concern the poll request and not
// the operation (worker/W4).
func (r *response) requiresOfPollError() proof {
	switch {
	case r.Status < 400, r.isHTML(), slices.Contains(pollErrors, r.Status):
		return impossible
	case r.Status >= 500, slices.Contains(ambiguousErrors, r.Status):
		return statusNumber
	}
	return statusRange
}

// readable reports whether the response to a poll or lookup describes the resource. An
// operation may also end with a redirect to its result.
func (r *response) readable() bool {
	return r.successful() && !r.isHTML() || r.Status == http.StatusSeeOther
}

// fromGateway reports whether a status is one with which gateways report their own failures.
func fromGateway(status int) bool { return status >= 500 || slices.Contains(gatewayErrors, status) }

var (
	gatewayErrors = []int{
		http.StatusUnauthorized, http.StatusProxyAuthRequired, http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests,
	}
	// pollErrors always concern the poll request.
	pollErrors = slices.Concat(gatewayErrors, []int{
		http.StatusMisdirectedRequest, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	})
	// ambiguousErrors are, like a 5xx, more often about the poll request or an expired monitor.
	ambiguousErrors = []int{
		http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotAcceptable, http.StatusGone,
		http.StatusRequestURITooLong, http.StatusRequestHeaderFieldsTooLarge,
	}
)

// checkGatewayErrors warns about a condition that would be believed on a gateway's error
// without naming its status, such as rejected: '.status >= 400'.
func (p *parser) checkGatewayErrors(line int, c *condition) {
	statuses, consequence := []int{http.StatusGatewayTimeout, http.StatusBadGateway}, "may follow the effect"
	if c.verdict == callApplied {
		statuses, consequence = append(statuses, http.StatusServiceUnavailable, http.StatusTooManyRequests, http.StatusUnauthorized), "does not show an effect"
	}
	for _, status := range statuses {
		for _, body := range []string{`{"message":"failed"}`, `{"error":{"message":"failed"}}`} {
			r, in := &response{Response: httpcall.Response{Status: status, Header: http.Header{"Content-Type": {"application/json"}}, Body: []byte(body)}}, input{}
			r.addTo(in)
			if m, _ := c.test(context.Background(), r, in); m == proven && !slices.Contains(c.expr.Compares("status").Equal, status) {
				p.warnf(line, "%s also matches a gateway's %d, which %s: name the API's own statuses, as in 'IN(.status; 200, 422) and …'", c.name, status, consequence)
				return
			}
		}
	}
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
