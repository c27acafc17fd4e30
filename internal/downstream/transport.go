package downstream

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpproxy"
)

const (
	maxResponseHeader  = 64 << 10
	defaultConcurrency = 256
)

// NewTransport is NewTransportFor with a default concurrency.
func NewTransport() *http.Transport { return NewTransportFor(defaultConcurrency) }

// NewTransportFor returns a transport that pools one connection per concurrent call
// and host. It honours HTTPS_PROXY, HTTP_PROXY and NO_PROXY. The caller closes its
// idle connections.
func NewTransportFor(concurrency int) *http.Transport {
	proxy := httpproxy.FromEnvironment().ProxyFunc()
	return &http.Transport{
		Proxy:                  func(r *http.Request) (*url.URL, error) { return proxy(r.URL) },
		DialContext:            (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLSHandshakeTimeout:    10 * time.Second,
		MaxIdleConnsPerHost:    concurrency,
		IdleConnTimeout:        30 * time.Second, // shorter than the usual timeouts of load balancers
		MaxResponseHeaderBytes: maxResponseHeader,
		DisableCompression:     true, // readResponse decompresses, whether or not it was requested
		ForceAttemptHTTP2:      true,
		// A timeout cancels only its HTTP/2 stream. Without pings, calls would keep
		// using a connection that has gone silent.
		HTTP2: &http.HTTP2Config{SendPingTimeout: 15 * time.Second, PingTimeout: 10 * time.Second, WriteByteTimeout: 25 * time.Second},
	}
}

// Unpooled returns a copy of an *http.Transport that opens a connection per request,
// and so never resends one. It uses HTTP/1, because HTTP/2 connections are shared.
func Unpooled(base http.RoundTripper) http.RoundTripper {
	t, ok := base.(*http.Transport)
	if !ok {
		return base
	}
	t = t.Clone()
	t.DisableKeepAlives = true
	t.ForceAttemptHTTP2 = false
	t.Protocols = new(http.Protocols)
	t.Protocols.SetHTTP1(true)
	if t.TLSClientConfig != nil {
		t.TLSClientConfig.NextProtos = nil
	}
	return t
}

// sendTracker records whether a request can have left this process.
type sendTracker struct {
	requested atomic.Bool // net/http looked for a connection
	connected atomic.Bool // it got one, so bytes may have been sent
}

func (t *sendTracker) observe(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { t.requested.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { t.connected.Store(true) },
	})
}

// unsent reports whether the request that failed with err never had a connection.
func (t *sendTracker) unsent(err error) bool {
	if t.requested.Load() {
		return !t.connected.Load()
	}
	return isDialError(err) // from a transport other than net/http's
}

func isDialError(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}
