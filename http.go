package oneeffect

import (
	"net/http"

	"go.opentelemetry.io/otel/propagation"

	"oneeffect/internal/downstream"
)

// atMostOnceKey marks the context of a call that must not be resent.
type atMostOnceKey struct{}

// transport is the RoundTripper of Worker.HTTPClient.
type transport struct{ pooled, unpooled http.RoundTripper }

func newHTTPClient(base http.RoundTripper) *http.Client {
	if base == nil {
		base = downstream.NewTransport()
	}
	return &http.Client{
		Transport:     transport{pooled: base, unpooled: downstream.Unpooled(base)},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	r = r.Clone(ctx)
	propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(r.Header))
	// If net/http resent the body, a failure to connect could hide an applied first try.
	r.GetBody = nil
	if ctx.Value(atMostOnceKey{}) != nil || r.Method != http.MethodGet && (r.Body == nil || r.Body == http.NoBody) {
		return t.unpooled.RoundTrip(r)
	}
	return t.pooled.RoundTrip(r)
}

func (t transport) CloseIdleConnections() {
	(&http.Client{Transport: t.pooled}).CloseIdleConnections()
}
