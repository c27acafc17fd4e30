// Package yamlhandler turns the entries of handlers.yaml into handlers that call HTTP APIs.
//
//	handlers.yaml ──parse──▶ Declared ──Load──▶ handler.Handler
//	handler.Call  ──templates──▶ request ──▶ response ──rules──▶ handler.Outcome
//
// A handler whose steps use when or compensate becomes a handler.Workflow.
//
// # Secrets
//
// Credentials are masked in logs, spans and claims. Errors also mask variables that are used in
// a header, or whose name has KEY, TOKEN, SECRET, PASSWORD or WEBHOOK. A secret that a response
// repeats is not masked if it is shorter than four characters or, in a result, eight.
//
// Logs, errors and "taskctl handlers" show the name of a URL's variable instead of its value.
// Spans still show the URL's host, and stored results the variable's value, unless a word of the
// variable's name ends in HOOK, TOKEN, SECRET, PASSWORD or API_KEY. A variable in a request body
// is replaced by its name in results if it is named like an API key, token, secret or password.
//
// These variables are not replaced in the parts of a result that a later step may read. If a step
// is changed so that it reads a value that has already been replaced, it fails without a call.
//
// The claim stores a poll URL with variable names in place of some values: those of secret variables, and those of
// variables in the request's query or headers. If such a value changes while the operation runs, polls use the new
// value. The URL may then be wrong, so no error status counts as poll.failed.
//
// # Responses
//
// gzip, deflate, byte order marks and charsets are decoded, whatever the content type. A JSON
// body is stored up to 100 levels deep. The claim stores 512 bytes of an error body, and
// telemetry gets only its problem title.
//
// # Invariants
//
//	D1  A call sends at most one request. Redirects are not followed, and neither this
//	    package nor net/http resends it.
//	D2  A non-idempotent call carries no Idempotency-Key or X-Idempotency-Key header.
//	    It uses a new connection, because a pooled one may be dead and its first failure
//	    is final.
//	D3  An outcome is "not applied" only if the request was never sent or the response
//	    rejects it. Any other call without a response has an unknown outcome.
//	D4  A response is read up to a size limit and within the call's timeout. Unless a
//	    rule needs the body, an unreadable body does not change what the status means.
//	D5  All errors in a handlers file are reported at once, each with its line.
//	D6  Time and load never decide that a payload is invalid. A call that cannot be built
//	    in time is retried.
//	D7  A gateway may have written a response, so a condition that tests neither the status nor a
//	    header has limited effect. It cannot turn a 401, 407, 408, 425, 429 or 5xx into a success.
//	    It turns any other error into a success only if it recognises the body. It cannot prove "not
//	    applied" from a 408, a 5xx or an empty 2xx. On an error status, poll.failed counts only if
//	    it names that status or its range. An error of the poll request itself never counts as a
//	    failed operation.
//	D8  A response that matches response.throttled or response.unauthorized has the outcome
//	    of a 429 or 401, for calls, polls, lookups and health checks.
//	D9  A non-idempotent call does not start with an OAuth2 token that this worker is replacing
//	    or may have replaced. A refresh waits for the responses to such calls, up to 30 s.
package yamlhandler
