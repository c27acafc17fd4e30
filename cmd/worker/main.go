// Command worker runs tasks from a Service Bus queue without repeating their side effects.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
)

func main() {
	process.LimitGarbage()
	process.Main("worker", run)
}

func run(ctx context.Context, args []string, env process.Environment, stdout, stderr io.Writer) (err error) {
	cfg, err := workersvc.Parse(args, env, stderr)
	if err != nil {
		return err
	}
	deps, err := cfg.Start(ctx, "worker", env, stderr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, deps.Telemetry.Shutdown(ctx)) }()
	service, err := workersvc.New(cfg, deps)
	if err != nil {
		return err
	}
	return service.Serve(ctx, func(probes net.Addr) {
		if probes != nil {
			fmt.Fprintln(stdout, "probes", probes)
		}
		fmt.Fprintln(stdout, "ready")
	})
}
