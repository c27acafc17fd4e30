// Command local runs the emulators and services as separate processes on one machine,
// for demos and fault tests. Run "local -h" to list its commands.
//
// The other binaries must be in the same directory; "make build" puts them all in bin/.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"oneeffect/test/harness"
)

func main() {
	err := harness.Run(signalContext(), os.Args[1:], os.Stdout, os.Stderr)
	if code, ok := errors.AsType[harness.ExitError](err); ok {
		os.Exit(int(code))
	}
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "local:", err)
		os.Exit(1)
	}
}

// signalContext returns a context that the first Ctrl-C or SIGTERM cancels. The default signal handling is restored
// before the cancellation, so a second signal kills this process even while it waits for its children to exit.
func signalContext() context.Context {
	ctx, stop := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-signals
		signal.Stop(signals)
		stop()
	}()
	return ctx
}
