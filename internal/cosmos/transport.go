package cosmos

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"time"
)

// minPool is the number of idle connections retained at any concurrency.
const minPool = 100

// pool is the default transport: the SDK's settings, with enough idle connections
// that a busy process does not close and redial them between requests.
type pool struct{ *http.Transport }

func newPool(concurrency int) pool {
	return pool{&http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 5 * time.Second, KeepAlive: 30 * time.Second}).DialContext,
		ForceAttemptHTTP2:   true,
		MaxIdleConnsPerHost: minPool + 2*concurrency, // a handler's write can overlap its lease renewal
		IdleConnTimeout:     90 * time.Second,
		TLSHandshakeTimeout: 10 * time.Second,
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12, Renegotiation: tls.RenegotiateFreelyAsClient},
		HTTP2:               &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 3 * time.Second},
	}}
}

// Do sends a request. HTTP/1.1 has no ping, and whatever silenced one connection has
// usually silenced the idle ones too. They are dropped after a timeout, or each of
// them would cost another request its whole timeout.
func (p pool) Do(r *http.Request) (*http.Response, error) {
	response, err := p.RoundTrip(r)
	if err != nil && (isTimeout(err) || isTimeout(r.Context().Err())) {
		p.CloseIdleConnections()
	}
	return response, err
}

func isTimeout(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}
