package preflight

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// openConn opens a connection that notes throttling. The SDK hides it: after a throttled
// settlement it waits four seconds, and then reports success although nothing was settled.
func (b *broker) openConn(ctx context.Context, args azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
	conn, err := b.options.OpenConn(ctx, args)
	if err != nil {
		return nil, err
	}
	return throttlingConn{conn, &b.throttled}, nil
}

type throttlingConn struct {
	net.Conn
	seen *atomic.Bool
}

func (c throttlingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p) // the filter passes whole frames if they fit
	if bytes.Contains(bytes.ToLower(p[:n]), []byte("com.microsoft:server-busy")) {
		c.seen.Store(true)
	}
	return n, err
}
