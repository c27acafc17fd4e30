// Command taskctl is the operator's command line. It works with Azure and with the
// emulators, and connects to `oneeffect dev` or `make run` by default.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"oneeffect/internal/taskctl/cli"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(cli.Run(ctx, os.Args[1:], os.Environ(), os.Stdout, os.Stderr))
}
