// Command oneeffect is the development tool: it runs a local system and creates new worker
// modules.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"oneeffect/internal/process"
)

const usage = `Usage:
  oneeffect dev [flags]        run the emulators, the services and the dashboard
  oneeffect init [flags] DIR   create a Go module with a worker, tests and a Dockerfile
  oneeffect send ENTITY BODY   send a test message to a queue or topic of "oneeffect dev"
  oneeffect version            print the version

Add -h to a command for its flags.`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal exits at once
	if err := run(ctx, os.Args[1:], os.Environ(), os.Stdout, os.Stderr); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "oneeffect:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, env process.Environment, stdout, stderr io.Writer) error {
	if len(args) == 0 {
		args = []string{"help"}
	}
	switch args[0] {
	case "dev":
		return dev(ctx, args[1:], env, stdout, stderr)
	case "init":
		return initModule(ctx, args[1:], stdout, stderr)
	case "send":
		return send(ctx, args[1:], env, stdout, stderr)
	case "version", "-version", "--version":
		fmt.Fprintln(stdout, "oneeffect", process.Version())
	case "help", "-h", "-help", "--help":
		fmt.Fprintln(stdout, usage)
	default:
		return fmt.Errorf("unknown command %q\n\n%s", args[0], usage)
	}
	return nil
}
