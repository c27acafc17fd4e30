package servicebus

import (
	"context"
	"net"
	"net/http"
	"time"
)

// Microsoft's emulator serves management on a port of its own. Ours uses the AMQP port.
const (
	emulatorAMQPPort       = "5672"
	emulatorManagementPort = "5300"
)

// emulatorTransport sends management requests without TLS, which the SDK cannot.
type emulatorTransport struct {
	dial func(ctx context.Context, network, address string) (net.Conn, error)
}

func (t emulatorTransport) Do(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme = "http"
	host, port := r.URL.Hostname(), r.URL.Port()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: t.dial}
	if port == "" || port == emulatorAMQPPort {
		transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
			brief, cancel := context.WithTimeout(ctx, 2*time.Second) // a firewall may drop the attempt
			defer cancel()
			if conn, err := t.dial(brief, network, net.JoinHostPort(host, emulatorManagementPort)); err == nil {
				return conn, nil
			}
			return t.dial(ctx, network, net.JoinHostPort(host, emulatorAMQPPort))
		}
	}
	return transport.RoundTrip(r)
}
