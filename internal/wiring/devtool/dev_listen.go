package devtool

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"oneeffect/emulator/authority"
	"oneeffect/emulator/door"
	"oneeffect/emulator/host"
)

// serveEmulators serves the emulators, with and without TLS, until ctx is cancelled.
func (d *devSystem) serveEmulators(ctx context.Context, demo http.Handler) (err error) {
	servers := map[string]door.Door{
		"amqp":       host.ServiceBus(d.emulators.ServiceBus, d.log),
		"cosmos":     {HTTP: d.emulators.Cosmos, Log: d.log},
		"downstream": {HTTP: demo, Log: d.log},
		"control":    {HTTP: host.Control(d.emulators.Hub, d.emulators.Cosmos), Log: d.log},
	}
	if *d.addresses["control"] == "" {
		*d.addresses["control"] = d.controlAddress(ctx)
	}
	listeners := map[string]net.Listener{}
	defer func() {
		if err != nil {
			for _, listener := range listeners {
				_ = listener.Close()
			}
		}
	}()
	var hosts []string
	for name := range servers {
		listener, err := d.listen(ctx, name)
		if err != nil {
			return err
		}
		listeners[name], hosts = listener, append(hosts, listener.Addr().String())
	}
	issuer, err := authority.New(hosts, time.Now())
	if err != nil {
		return err
	}
	if d.caFile != "" {
		if err := issuer.WriteFile(d.caFile); err != nil {
			return fmt.Errorf("-ca-file: %w", err)
		}
	}
	for name, server := range servers {
		server.TLS = issuer.Server()
		d.ports.Go(func() { server.Serve(ctx, listeners[name], d.stop) })
	}
	return nil
}

// controlAddress returns the default of -control. It chooses a free port if the usual one is in use, or if another
// "oneeffect dev" on this machine may need it. The user therefore never has to set -control to start dev.
func (d *devSystem) controlAddress(ctx context.Context) string {
	const freePort = "127.0.0.1:0"
	for _, address := range d.addresses {
		if *address == defaultControl {
			return freePort
		}
	}
	if *d.addresses["amqp"] != defaultAMQP {
		return freePort
	}
	probe, err := (&net.ListenConfig{}).Listen(ctx, "tcp", defaultControl)
	if err != nil || probe.Close() != nil {
		return freePort
	}
	return defaultControl
}

// listen listens on the address given by the named flag, and updates the flag's value with the actual port.
func (d *devSystem) listen(ctx context.Context, flag string) (net.Listener, error) {
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", *d.addresses[flag])
	if err != nil {
		return nil, addressError(err, flag)
	}
	*d.addresses[flag] = listener.Addr().String()
	return listener, nil
}

func addressError(err error, flag string) error {
	if cause, ok := errors.AsType[*net.OpError](err); ok {
		err = cause
	}
	return fmt.Errorf("%w: choose another address with -%s (127.0.0.1:0 picks a free port)", err, flag)
}

func (d *devSystem) url(flag string) string { return "http://" + *d.addresses[flag] }
