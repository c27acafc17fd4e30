// Package yamlhandler turns the entries of handlers.yaml into handlers that call HTTP APIs.
//
//	handlers.yaml ──parse──▶ Declared ──Load──▶ handler.Handler
//	handler.Call  ──templates──▶ request ──▶ response ──rules──▶ handler.Outcome
//
// A handler whose steps use the field "when", "compensate" or "readOnly" becomes a handler.Workflow.
//
// # Secrets
//
// Credentials are masked in logs, spans and claims. Errors also mask the value of a ${NAME} variable that is used in a
// header, or whose name has KEY, TOKEN, SECRET, PASSWORD, PASS, PWD or WEBHOOK. A secret that a response repeats is
// masked only if it has at least four characters. In a result, the minimum is eight.
//
// If a URL uses a variable, its name is shown instead of its value in logs, errors and "taskctl handlers". Spans still
// show the URL's host, and stored results still show the value. The host and value are hidden there too if a word of
// the variable's name ends in HOOK, TOKEN, SECRET, PASSWORD, API_KEY, ACCESS_KEY or AUTH_KEY. For a variable in a
// request body, results show the name instead of the value if the variable is named like an API key, token, secret or
// password.
//
// In the parts of a result that a later step may read, values are not replaced by variable names. If a step is changed
// so that it reads a value that has already been replaced, the step fails without a call.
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
//	    failed operation. On an HTML 404 or 405, a call's condition counts only if it names that status.
//	D8  A response that matches response.throttled or response.unauthorized has the outcome
//	    of a 429 or 401, for calls, polls, lookups and health checks.
//	D9  A non-idempotent call does not start with an OAuth2 token that this worker is replacing
//	    or may have replaced. A refresh waits for the responses to such calls, up to 30 s.
//	D10 A 2xx with an HTML page completes a call only if response.success recognises its body. Without
//	    poll, a response that starts an operation and gives its URL completes a call only if
//	    response.success names its status.
package yamlhandler
