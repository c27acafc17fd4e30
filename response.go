package oneeffect

import (
	"errors"
	"net/http"

	"oneeffect/internal/call/httpcall"
)

// CheckResponse turns the results of [http.Client.Do] into the error that a handler should return, so that the worker
// knows whether the call may have been applied. For a success it returns nil, and you read and close the body.
// Otherwise it closes the body, and classifies the failure as a YAML handler does:
//
//   - 2xx with an HTML page: outcome unknown, because a gateway may send one without calling the API. An
//     [AtLeastOnce] call is then not repeated. The page is a success for a GET or HEAD, or if the request's
//     Accept header names text/html. Any other 2xx is a success.
//   - 425 and 429: not applied. Retry after the Retry-After header.
//   - 401: not applied. Retry until the credential is fixed. [Worker.HTTPClient] also reports
//     a 400 or 403 as 401 if it has presented a client certificate that is not valid.
//   - [Worker.HTTPClient] could not connect, was given an invalid URL or header, or got a TLS alert
//     about its certificate: not applied. Retry.
//   - 408, 5xx and other transport errors: outcome unknown.
//   - 404 and 405 with an HTML page: outcome unknown, because a gateway may send one after a timeout.
//   - Other 4xx: [Permanent]. But a gateway's own repeat of a request may get a 409, so the worker
//     first repeats an [Idempotent] call after its timeout. If your API's 409 is always a
//     rejection, wrap the error in [Permanent].
//
// The worker retries no [AtMostOnce] call without [RetryIfNotApplied]. The start of an error body is stored with the
// task, but is not logged.
func CheckResponse(resp *http.Response, err error) error {
	if err != nil || resp.StatusCode/100 != 2 {
		return fromResponse(resp, err, err)
	}
	if o, body, isPage := httpcall.CheckPage(resp); isPage {
		return &CallError{err: errors.New(o.Description), outcome: o, body: string(body)}
	}
	return nil
}

// FromStatus classifies an SDK's error by the rules of [CheckResponse]. status and header are
// those of the response that caused err. header may be nil, and status is 0 if there was no
// response. An error with a 2xx status is an unknown outcome. So is a 404 or 405 whose
// Content-Type is HTML.
//
// The result wraps err. It is nil if err is nil and status is 0 or 2xx.
func FromStatus(status int, header http.Header, err error) error {
	switch {
	case status/100 == 2, status == 0 && err == nil:
		return err
	case status == 0:
		return CheckResponse(nil, err)
	}
	return fromResponse(&http.Response{StatusCode: status, Header: header}, nil, err)
}

// fromResponse classifies resp and sendErr, the results of sending a request, as a *CallError. That error wraps err or,
// if err is nil, a description of the outcome.
func fromResponse(resp *http.Response, sendErr, err error) error {
	o, body := httpcall.Classify(resp, sendErr)
	if err == nil {
		err = errors.New(o.Description)
	}
	return &CallError{err: err, outcome: o, body: string(body)}
}
