package httpcall

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"

	"go.opentelemetry.io/otel/trace"

	"oneeffect/internal/message"
)

// Kind states which of a transport's HTTP requests may change something in the downstream.
type Kind int

// The values of Kind, which specify which requests may have an effect.
const (
	Mixed   Kind = iota // all requests may have an effect, except GET, HEAD and OAuth token requests
	Effects             // all requests may have an effect, whatever their method
	Reads               // no request has an effect
)

// Options configure a [Transport].
type Options struct {
	Kind      Kind
	Telemetry *Telemetry // nil: only the trace context is propagated
	// Describe returns what telemetry shows of a URL. The default is its scheme and host.
	Describe func(*url.URL) Target
}

// Transport is the http.RoundTripper of all handlers.
type Transport struct {
	pooled, unpooled http.RoundTripper
	kind             Kind
	describe         func(*url.URL) Target
	telemetry        atomic.Pointer[Telemetry]
}

// New returns a transport that sends through base. If base is an *http.Transport or [Connections], each at-most-once
// call gets a new connection, because a pooled connection may be dead and such a call is not retried.
func New(base http.RoundTripper, o Options) *Transport {
	base = Managed(base)
	t := &Transport{pooled: base, unpooled: Unpooled(base), kind: o.Kind, describe: o.Describe}
	if t.describe == nil {
		t.describe = describeOrigin
	}
	if o.Telemetry == nil {
		o.Telemetry = noTelemetry()
	}
	t.telemetry.Store(o.Telemetry)
	return t
}

// RoundTrip sends r once. If r's context belongs to a handler's Call, the request is recorded as part of that Call.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if call := callOf(r.Context()); call != nil {
		return t.send(r, owners{calls: []*Call{call}, certain: true})
	}
	return t.send(r, owners{})
}

// owners lists the running handler calls from which an HTTP request may have come.
type owners struct {
	calls   []*Call
	certain bool // calls has one element, which is known to have made the request
}

// sameStep reports whether all of o.calls have the same step name, and so call the same downstream.
func (o owners) sameStep() bool {
	return !slices.ContainsFunc(o.calls, func(c *Call) bool { return c.step.Name != o.calls[0].step.Name })
}

// trial returns the call in o that is a circuit breaker's trial, or nil.
func (o owners) trial() *Call {
	if i := slices.IndexFunc(o.calls, func(c *Call) bool { return c.step.Trial }); i >= 0 {
		return o.calls[i]
	}
	return nil
}

// route returns the RoundTripper for r, and its generation unless it is a custom one.
func (t *Transport) route(r *request, by owners) (http.RoundTripper, *generation) {
	base := t.pooled
	if t.kind != Reads && slices.ContainsFunc(by.calls, func(c *Call) bool { return c.step.AtMostOnce }) {
		base = t.unpooled
	}
	connections, ok := base.(*Connections)
	if !ok {
		return base, nil
	}
	if r.URL.Scheme != "http" && r.URL.Scheme != "https" {
		return connections.settings, nil // a copy lacks the schemes of RegisterProtocol
	}
	g := connections.generation(r.Request, by.trial())
	return g.transport, g
}

func (t *Transport) send(original *http.Request, by owners) (*http.Response, error) {
	ctx, task := original.Context(), ""
	if len(by.calls) == 1 {
		if task = by.calls[0].step.Task; !trace.SpanContextFromContext(ctx).IsValid() {
			ctx = trace.ContextWithSpanContext(ctx, by.calls[0].parent)
		}
	}
	r, err := newRequest(ctx, original, t.kind)
	if err != nil {
		return nil, err
	}
	records, err := admit(r, by)
	if err != nil {
		r.closeBody()
		return nil, err
	}
	base, g := t.route(r, by)
	span := t.telemetry.Load().start(r, t.describe(r.URL), task)
	resp, sent, err := sendOnce(base, g, r, func() {
		for _, record := range records {
			record.bodyFailed()
		}
	})
	got := newResult(r, resp, sent, err)
	if got.refusal = g.refusal(ctx, resp, sent, err); got.refusal != nil {
		if got.class = message.FailureUnauthorized; err != nil {
			err = got.refusal
		} else {
			got.refusal.asUnauthorized(resp)
		}
	} else if err != nil && g != nil {
		g.avoidHTTP2(err)
	}
	span.stop(got)
	if err != nil && r.effectful && ctx.Err() != nil {
		callOf(ctx).noteCancelled()
	}
	for _, record := range records {
		record.finish(got, by.sameStep())
	}
	if by.certain {
		by.calls[0].retainSpan(span)
	} else {
		span.end()
	}
	if redirected := r.Response != nil; !sent && !redirected {
		err = unsentError{err}
	}
	if err == nil {
		resp.Request = original
	}
	return resp, err
}

var errRepeat = errors.New("request not sent: it repeats one whose outcome is unknown, and the handler is at-most-once: turn off retries in the handler and its SDK")

// admit records the HTTP request r in each handler call that may have sent it. It fails if r would repeat an
// at-most-once call's request whose outcome is unknown (httpcall/H3), or any such call at another place (worker/W30).
func admit(r *request, by owners) ([]*record, error) {
	records := make([]*record, 0, len(by.calls))
	for _, call := range by.calls {
		record, err := call.start(r, by.certain)
		if err != nil {
			for _, started := range records {
				started.finish(result{}, false)
			}
			return nil, err
		}
		records = append(records, record)
	}
	return records, nil
}
