// Command projector applies stock events and webhooks to items in Cosmos DB, once per
// event.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/projectorsvc"
)

func main() { process.Main("projector", run) }

func run(ctx context.Context, args []string, env process.Environment, stdout, stderr io.Writer) (err error) {
	cfg, err := projectorsvc.Parse(args, env, stderr)
	if err != nil {
		return err
	}
	deps, err := cfg.Start(ctx, "projector", env, stderr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, deps.Telemetry.Shutdown(context.WithoutCancel(ctx))) }()
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", cfg.Listen)
	if err != nil {
		return fmt.Errorf("listen: %w (choose another address with -listen)", err)
	}
	service, err := projectorsvc.New(cfg, deps)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	fmt.Fprintf(stdout, "http %s\nready\n", listener.Addr())
	return service.Serve(ctx, listener)
}
