package sim

import (
	"context"
	"errors"
	"net"
)

// A worker calls the Service Bus management API when it counts overdue claims, and oneeffect.Config cannot redirect
// that call to the emulator. This resolver makes the call fail without sending a DNS query.
func init() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("the simulation has no network")
	}}
	// The first DNS lookup creates channels that all later lookups share, so it must run outside any synctest bubble.
	_, _ = net.DefaultResolver.LookupHost(context.Background(), "bus.example")
}
