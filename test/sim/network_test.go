package sim

import (
	"context"
	"errors"
	"net"
)

// The public Config has no transport for the management API, which a worker calls when it counts
// overdue claims. This resolver fails that call without sending a query.
func init() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("the simulation has no network")
	}}
	// The first lookup creates channels that all later ones share, so it must not be in a bubble.
	_, _ = net.DefaultResolver.LookupHost(context.Background(), "bus.example")
}
