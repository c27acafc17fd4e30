// Package httpcall sends, classifies and traces the HTTP requests of Go and YAML handlers.
//
// A [Call] is one invocation of a handler. A [Transport] adds each request to the call in
// the request's context. A [Client] also finds the call of a request without that context.
// [Rules] turn a response into an outcome, and [Secrets] are removed from its text.
// [Connections] replace connections and observe client certificates. A custom RoundTripper
// bypasses them, so it does without H6, and H7 covers only the alerts that it returns.
//
// Invariants:
//
//	H1  net/http never resends a request that it has started to write, unless the request
//	    is a read without an idempotency key.
//	H2  A call is not reported as "not applied" if one of its requests has no response. Nor
//	    is it if a request may have been applied, other than the request whose response the
//	    handler interprets. Reads, token requests and requests that were never sent do not
//	    count.
//	H3  An at-most-once call does not repeat a request whose outcome is unknown.
//	H4  Spans and recorded errors contain no path or query of a Go handler's URL.
//	H5  An HTML page with the status 404 or 405 is an unknown outcome, unless it is marked as
//	    the API's stored response or a YAML condition names that status.
//	H6  No request starts on a connection that is older than 30 seconds, and a circuit
//	    breaker's trial uses a new one. Replacing a connection cuts off no request.
//	H7  A TLS alert about the client certificate, or a 400 or 403 for a certificate that is
//	    not valid, has the outcome of a 401. A reset does not.
//	H8  PostJSON does not send two requests of one call to one URL under one key, if the handler
//	    has passed different Idempotency-Key headers for them, unless the first has failed.
//	H9  A request that cannot be sent, because its URL has no host or a header is invalid, has
//	    the outcome of a refused connection.
//	H10 CheckResponse reports a 2xx with an HTML page as an unknown outcome, unless the request is
//	    a GET or HEAD, or accepts text/html.
package httpcall
