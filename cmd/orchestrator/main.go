// Command orchestrator serves the HTTP API and the dashboard, dispatches tasks and
// records their results.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"oneeffect/internal/process"
	"oneeffect/internal/service/orchestratorsvc"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	process.TuneGC(os.Environ())
	if err := run(ctx, os.Args[1:], os.Environ(), os.Stdout, os.Stderr); err != nil && !errors.Is(err, process.ErrUsage) {
		fmt.Fprintln(os.Stderr, "orchestrator:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, env process.Environment, stdout, stderr io.Writer) (err error) {
	cfg, err := orchestratorsvc.Parse(args, env, stderr)
	if err != nil {
		return err
	}
	deps, err := cfg.Start(ctx, "orchestrator", env, stderr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, deps.Telemetry.Shutdown(context.WithoutCancel(ctx))) }()
	service, err := orchestratorsvc.New(cfg, deps)
	if err != nil {
		return err
	}
	address, err := service.Listen(ctx)
	if err != nil {
		return errors.Join(err, service.Close(ctx))
	}
	fmt.Fprintf(stdout, "http %s\nready\n", address)
	return service.Run(ctx)
}
