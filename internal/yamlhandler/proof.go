package yamlhandler

import (
	"bytes"
	"net/http"
	"slices"
)

// verdict is what a condition states about the effect when it matches.
type verdict int

const (
	callApplied     verdict = iota // response.success
	notApplied                     // any other condition under response, such as response.rejected
	effectFound                    // lookup.found
	operationDone                  // poll.done
	operationFailed                // poll.failed
)

// proof is the part of a response that a condition must test for its match to be trusted. A condition that compares
// .status with the response's exact status satisfies every value of proof except the one named impossible.
type proof int

const (
	anyMatch       proof = iota
	bodyContent          // a field or value of the body; the status or a header also suffices
	statusOrHeader       // the status, or a header that is present
	statusRange          // a range of errors, as in .status >= 400
	statusNumber         // the status itself, as in .status == 500
	impossible
)

// requires returns which part of this response a condition must test before its verdict v is trusted (yamlhandler/D7).
// Conditions are written for the API's own responses. But a gateway also writes errors, in any format, and both
// before and after the effect.
func (r *response) requires(v verdict) proof {
	body := bytes.TrimSpace(r.Body)
	empty := len(body) == 0 || string(body) == "null"
	switch {
	case v == callApplied && r.successful():
		return anyMatch
	case v == callApplied && (fromGateway(r.Status) || empty):
		return statusOrHeader
	case v == callApplied:
		return bodyContent
	case v == operationDone && (r.Status == http.StatusNoContent || r.Status == http.StatusSeeOther): // these statuses normally have no body
		return anyMatch
	case v == operationDone, v == effectFound:
		return r.requiresOfRead(empty)
	case v == operationFailed && !r.readable():
		return r.requiresOfPollError()
	// A gateway may send such a response after the call was applied.
	case r.Status == http.StatusRequestTimeout, r.Status >= 500, r.Status < 400 && empty:
		return statusOrHeader
	case fromGateway(r.Status) && !r.structured(): // a gateway's page, not the JSON that the condition expects
		return statusOrHeader
	}
	return anyMatch
}

// requiresOfRead returns what poll.done or lookup.found must test. It is strict, because the status describes only
// the GET, and not the effect.
func (r *response) requiresOfRead(empty bool) proof {
	switch {
	case !r.successful() || r.isHTML():
		return impossible
	case empty:
		return bodyContent
	}
	return anyMatch
}

// requiresOfPollError returns what poll.failed must test on an error response. The error may concern the
// poll request and not the operation. Such an error must never count as "not applied" (worker/W4).
func (r *response) requiresOfPollError() proof {
	switch {
	case r.Status < 400, r.isHTML(), slices.Contains(pollErrors, r.Status):
		return impossible
	case r.Status >= 500, slices.Contains(ambiguousErrors, r.Status):
		return statusNumber
	}
	return statusRange
}

// readable reports whether the response to a poll describes the operation, which may also end
// with a redirect to its result.
func (r *response) readable() bool {
	return r.successful() && !r.isHTML() || r.Status == http.StatusSeeOther
}

// fromGateway reports whether a status is one with which gateways report their own failures.
func fromGateway(status int) bool { return status >= 500 || slices.Contains(gatewayErrors, status) }

var (
	gatewayErrors = []int{
		http.StatusUnauthorized, http.StatusProxyAuthRequired, http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests,
	}
	// pollErrors always mean that the poll request has failed, never that the operation has.
	pollErrors = slices.Concat(gatewayErrors, []int{
		http.StatusMisdirectedRequest, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	})
	// ambiguousErrors, like a 5xx, more often mean a failed poll request or an expired poll URL than a failed operation.
	ambiguousErrors = []int{
		http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotAcceptable, http.StatusGone,
		http.StatusRequestURITooLong, http.StatusRequestHeaderFieldsTooLarge,
	}
)
