package oneeffect

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"net/url"

	"go.opentelemetry.io/otel/propagation"

	"oneeffect/internal/downstream"
)

// atMostOnceKey marks the context of a call that must not be resent. Its value is the *step.
type atMostOnceKey struct{}

// transport is the RoundTripper of Worker.HTTPClient.
type transport struct {
	pooled, unpooled http.RoundTripper
	direct           bool // it uses the default dialer, so a probe can do the same
}

func newHTTPClient(base http.RoundTripper, concurrency int) *http.Client {
	direct := base == nil
	if direct {
		own := downstream.NewTransport()
		own.DisableCompression = false
		own.MaxIdleConnsPerHost = max(own.MaxIdleConnsPerHost, concurrency)
		base = own
	}
	return &http.Client{
		Transport:     transport{pooled: base, unpooled: downstream.Unpooled(base), direct: direct},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	r = r.Clone(ctx)
	propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(r.Header))
	s, atMostOnce := ctx.Value(atMostOnceKey{}).(*step)
	if !atMostOnce {
		return downstream.RoundTrip(t.pooled, r)
	}
	resp, err := downstream.RoundTrip(t.unpooled, r)
	if t.direct {
		s.unreachable.Store(dialTarget(r.URL, err))
	}
	return resp, err
}

// dialTarget returns the host and port of a request that failed to connect, or nil.
func dialTarget(u *url.URL, err error) *string {
	if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "dial" {
		return nil
	}
	return new(net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), u.Scheme)))
}

func (t transport) CloseIdleConnections() {
	(&http.Client{Transport: t.pooled}).CloseIdleConnections()
}
