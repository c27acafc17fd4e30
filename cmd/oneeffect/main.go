// Command oneeffect is the development tool: it runs a local system and creates new worker
// modules.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"oneeffect/internal/wiring/devtool"
)

var installedFrom string // the checkout in which "make install" ran; set by the linker

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal exits at once
	tool := devtool.Tool{Env: os.Environ(), Stdout: os.Stdout, Stderr: os.Stderr, InstalledFrom: installedFrom}
	if err := tool.Run(ctx, os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "oneeffect:", err)
		os.Exit(1)
	}
}
