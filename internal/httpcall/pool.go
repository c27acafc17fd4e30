package httpcall

import (
	"net"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/net/http/httpproxy"
)

const (
	maxResponseHeader = 64 << 10
	minIdlePerHost    = 256
)

// NewPool returns a transport that pools at least one connection per concurrent call and
// host. It honours HTTPS_PROXY, HTTP_PROXY and NO_PROXY. The caller closes its idle
// connections.
func NewPool(concurrency int) *http.Transport {
	proxy := httpproxy.FromEnvironment().ProxyFunc()
	return &http.Transport{
		Proxy:                  func(r *http.Request) (*url.URL, error) { return proxy(r.URL) },
		DialContext:            (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLSHandshakeTimeout:    10 * time.Second,
		MaxIdleConnsPerHost:    max(concurrency, minIdlePerHost),
		IdleConnTimeout:        30 * time.Second, // shorter than the usual timeouts of load balancers
		MaxResponseHeaderBytes: maxResponseHeader,
		DisableCompression:     true, // YAML handlers decompress, whether or not they requested it
		ForceAttemptHTTP2:      true,
		// A timeout cancels only its HTTP/2 stream. Without pings, calls would keep
		// using a connection that has gone silent.
		HTTP2: &http.HTTP2Config{
			SendPingTimeout: 15 * time.Second, PingTimeout: 10 * time.Second, WriteByteTimeout: 25 * time.Second,
			MaxReceiveBufferPerStream: 512 << 10, // by default, every unread response may buffer 4 MiB
		},
	}
}

// Unpooled returns a copy of an *http.Transport that opens a connection per request, and
// any other transport unchanged. It uses HTTP/1, because HTTP/2 connections are shared.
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
