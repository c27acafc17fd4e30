package yamlhandler

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// caller sends the requests of one step.
type caller struct {
	declared  Request
	origin    *url.URL // the declared URL; only its origin receives credentials
	target    string   // the method and URL for logs, without query or payload values
	route     handler.Route
	userAgent string
	token     tokenFunc     // nil without authentication
	oauth2    *oauth2Source // the OAuth2 token cache that the token function uses; nil without OAuth2
	checks    []payloadCheck
	buffers   *bufferLimits

	inWorkflow bool
	valueRead  bool // a later step or a compensation may read the response

	pool    http.RoundTripper   // the connections, with the step's tls settings
	calls   *httpcall.Transport // sends the step's call
	reads   *httpcall.Transport // sends polls, lookups and health checks to the call's origin
	foreign *httpcall.Transport // sends polls, lookups and health checks to other origins, without the client certificate
	tokens  *httpcall.Transport // sends OAuth2 token requests to another origin, with the client certificate

	refused atomic.Pointer[httpcall.Refusal] // how the last call's client certificate was refused, if it was
}

func (d Request) caller(o Options) (*caller, error) {
	origin, err := url.Parse(d.URL)
	if err != nil {
		return nil, httpcall.WithoutURL(err)
	}
	address := d.secrets.redact(cmp.Or(d.secrets.address, shownURL(d.URL)))
	if o.buffers == nil {
		o.buffers = newBufferLimits()
	}
	h := &caller{declared: d, origin: origin, target: d.Method + " " + address, buffers: o.buffers, userAgent: o.UserAgent, valueRead: d.secrets.readLater("value")}
	if o.Transport == nil {
		o.Transport = httpcall.Unpooled(httpcall.NewPool(0))
	}
	if h.pool, err = d.TLS.apply(httpcall.Managed(o.Transport)); err != nil {
		return nil, err
	}
	anonymous, err := (TLS{CA: d.TLS.CA}).apply(httpcall.Unpooled(o.Transport))
	if err != nil {
		return nil, err
	}
	telemetry, err := httpcall.NewTelemetry(o.Tracer, o.Meter, o.Propagator)
	if err != nil {
		return nil, err
	}
	target := d.secrets.describeCall(origin, address)
	h.route = d.route(d.Method + " " + target.URL)
	h.calls = httpcall.New(h.pool, httpcall.Options{Kind: httpcall.Effects, Telemetry: telemetry, Describe: func(*url.URL) httpcall.Target { return target }})
	reads := httpcall.Options{Kind: httpcall.Reads, Telemetry: telemetry, Describe: d.secrets.describe}
	h.reads, h.foreign = httpcall.New(h.pool, reads), httpcall.New(anonymous, reads)
	if h.tokens = h.reads; d.TLS.ServerName != "" && d.Auth.OAuth2 != nil {
		unnamed, err := (TLS{Cert: d.TLS.Cert, Key: d.TLS.Key, CA: d.TLS.CA}).apply(httpcall.Unpooled(o.Transport))
		if err != nil {
			return nil, err
		}
		h.tokens = httpcall.New(unnamed, reads)
	}
	h.token, err = h.tokenSource(o)
	return h, err
}

func (h *caller) step() handler.Step {
	d := &h.declared
	s := handler.Step{
		Name: d.Step, Idempotent: d.repeatable(), AtLeastOnce: d.AtLeastOnce, KeyWindow: d.KeyWindow, Timeout: d.Timeout, Digest: d.digest,
		ReadOnly: d.ReadOnly, RetryIfNotApplied: d.RetryIfNotApplied,
		HonoursContext: true, // requests stop when their context is cancelled
		Call:           h.wrap(h.call), Probe: h.probe,
		Route: h.route, Unread: !h.valueRead,
	}
	if variable.MatchString(d.secrets.address) && !d.AtLeastOnce && !d.ReadOnly {
		s.Place = handler.PlaceOf(h.origin)
	}
	if d.expects != nil {
		s.Expects = d.expects.Example(true)
	}
	if h.oauth2 != nil && !d.repeatable() {
		s.Prepare = h.awaitToken
	}
	if d.poll != nil {
		s.Poll = h.wrap(h.poll)
	}
	if d.lookup != nil {
		s.Lookup = h.wrap(h.lookup)
	}
	return s
}

// exchange is the state of one call, poll, lookup or health check.
type exchange struct {
	handler.Call
	secrets secrets // the request's declared secrets, and the access token that was sent
	buffers *reservation
	token   string // the access token that was sent, if any
	status  int    // the response's status, or 0
	called  bool   // the exchange is the step's call
}

// wrap turns do into a handler.Func that runs under the declared timeout, and whose outcome has its secrets removed.
func (h *caller) wrap(do func(context.Context, *exchange) handler.Outcome) handler.Func {
	return func(ctx context.Context, c handler.Call) handler.Outcome {
		ctx, cancel := message.WithinCause(ctx, h.declared.Timeout, httpcall.ErrTimeout)
		defer cancel()
		ctx, call := httpcall.Begin(ctx, httpcall.Step{Task: c.Task, AtMostOnce: !h.declared.repeatable(), Trial: c.Trial})
		x := &exchange{Call: c, secrets: h.declared.secrets, buffers: h.buffers.open(ctx)}
		defer x.buffers.release()
		o := call.Explain(do(ctx, x))
		if x.called {
			h.refused.Store(call.Refusal())
		}
		// With scheme: natural, only the request shows the handler's own key.
		if sent := call.Sent(); h.declared.Scheme == Natural && x.secrets.redact(sent.Key) == sent.Key {
			o.Sent.Key, o.Sent.KeyIn = sent.Key, sent.KeyIn
		}
		o = x.secrets.clean(o)
		o.Status = x.status
		call.End(o)
		return o
	}
}

// notSent is the outcome of a call that attempted no request.
func notSent(m httpcall.Meaning, reason string) handler.Outcome {
	o := m.Outcome("nothing sent: " + reason)
	o.Cause = handler.NotSent
	return o
}

func (h *caller) call(ctx context.Context, x *exchange) handler.Outcome {
	d := &h.declared
	x.called = true
	if d.Idempotent && x.Key == "" {
		return httpcall.Rejected.Outcome("nothing sent: the handler needs a key and the task has none")
	}
	if lacking, lacks := d.lackingInput(x.Call, nil); lacks {
		return handler.Outcome{Kind: handler.NotApplied, Cause: handler.NotSent, Report: lacking}
	}
	if hidden := d.hiddenInput(x.Call); hidden != "" {
		return notSent(httpcall.Rejected, hidden+", and replay")
	}
	var in input
	if d.hasExpressions() || h.checks != nil {
		in = d.input(x.Call)
	}
	request, err := h.prepare(ctx, x, in)
	if err != nil {
		return unprepared(err)
	}
	raw, o := h.send(ctx, x, h.calls, request, h.target)
	if raw != nil {
		defer raw.Body.Close()
		o = h.classify(ctx, x, raw, request.url, in)
	}
	// A non-idempotent call that was sent is not retried. In a workflow or with retryIfNotApplied, leave that decision
	// to package journal, which must first see whether the downstream rejected the call or only asked the worker to wait.
	if !d.retried() && o.Cause != handler.NotSent && !h.inWorkflow {
		if o.Retry = handler.Final; o.Cause == handler.Conflict {
			o.Cause = 0
		}
	}
	return o
}

// send authenticates and sends one request. It returns the response, or nil and the
// outcome of the failure.
func (h *caller) send(ctx context.Context, x *exchange, transport http.RoundTripper, r outgoing, name string) (*http.Response, handler.Outcome) {
	token, done, err := h.authenticate(ctx, r, transport == h.calls && !h.declared.repeatable())
	if err != nil {
		return nil, unauthenticated(ctx, err)
	}
	defer done()
	if x.Barred != nil {
		if why := x.Barred(); why != "" {
			return nil, notSent(httpcall.Deferred, why)
		}
	}
	x.token = token
	x.secrets.Add(token)
	request := (&http.Request{Method: r.method, URL: r.url, Host: r.header.Get("Host"), Header: r.header, Body: http.NoBody}).WithContext(ctx)
	delete(request.Header, "Host")
	if len(r.body) > 0 {
		request.Body, request.ContentLength = io.NopCloser(bytes.NewReader(r.body)), int64(len(r.body))
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, httpcall.NoResponse(ctx, name, err)
	}
	x.status = response.StatusCode
	return response, handler.Outcome{}
}

// authenticate adds the handler's access token to r. Call done once the response has arrived: until then, an
// at-most-once call delays any OAuth2 refresh, which might revoke its token.
func (h *caller) authenticate(ctx context.Context, r outgoing, atMostOnce bool) (token string, done func(), err error) {
	done = func() {}
	if h.token == nil || r.url != h.origin && !sameOrigin(r.url, h.origin) {
		return "", done, nil
	}
	ctx, cancel := context.WithTimeout(ctx, h.declared.Timeout/2) // getting the token may use only half of the call's timeout
	defer cancel()
	if atMostOnce && h.oauth2 != nil {
		token, done, err = h.oauth2.reserve(ctx)
	} else {
		token, err = h.token(ctx)
	}
	if err == nil {
		r.header.Set(h.declared.Auth.header(), h.declared.Auth.prefix()+token)
	}
	return token, done, err
}

// awaitToken refreshes the access token if necessary, so that the downstream call does not have to wait for one.
func (h *caller) awaitToken(ctx context.Context) (o handler.Outcome, ready bool) {
	_, done, err := h.authenticate(ctx, outgoing{url: h.origin, header: http.Header{}}, true)
	if err != nil {
		return h.declared.secrets.clean(unauthenticated(ctx, err)), false
	}
	done()
	return o, true
}

// read describes a GET that belongs to a step: a poll, a lookup or a health check.
type read struct {
	name    string
	url     *url.URL
	headers []header // sent in addition to the headers of the step's call
	result  string
}

// get sends a poll, lookup or health check. If that fails, it returns nil and an outcome that causes a retry, because a
// failed GET shows nothing about the effect. The call's headers and credentials go only to the call's origin.
func (h *caller) get(ctx context.Context, x *exchange, r read, in input) (*response, handler.Outcome) {
	request, transport := outgoing{method: http.MethodGet, url: r.url, header: baseHeader(h.userAgent)}, h.foreign
	own := sameOrigin(r.url, h.origin)
	if own {
		transport = h.reads
	}
	if err := renderHeaders(ctx, h.declared.readHeaders(r, own, in), in, request.header); err != nil {
		return nil, unbuilt(httpcall.UnknownRetry.Outcome(r.name+": cannot build the request"), err)
	}
	raw, o := h.send(ctx, x, transport, request, "GET")
	if raw == nil {
		if o.Description = r.name + ": " + o.Description; o.Cause != handler.NotSent {
			o = httpcall.UnknownRetry.Outcome(o.Description)
		}
		return nil, o
	}
	defer raw.Body.Close()
	if in == nil { // a health check has no task
		in = input{}
	}
	// Ignore errors from the step's jq conditions that classify a response. They were written for the response to the
	// step's main request, not for this GET.
	got, _, _ := h.receive(ctx, x, raw, r.name, r.result, in, true)
	return got, o
}

// readHeaders returns the headers for a poll, lookup or health check. Besides its own headers, such a GET inherits
// headers from the step's main request, but only if both go to the same origin.
func (d Request) readHeaders(r read, ownOrigin bool, in input) (headers []header) {
	for _, declared := range d.headers {
		forWrite := strings.HasPrefix(declared.name, "Content-") || strings.HasPrefix(declared.name, "If-")
		if ownOrigin && !forWrite && (in != nil || len(declared.value.exprs) == 0) {
			headers = append(headers, declared)
		}
	}
	return append(headers, r.headers...)
}
