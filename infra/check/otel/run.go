// Package otel captures and checks what the collector sends to Application Insights. The contract test uses
// [Ingestion], and the command otelcheck calls [Run].
package otel

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"time"
)

// bound is the timeout of the whole check. The demo that the check runs has a shorter timeout, and the other
// steps take seconds.
const bound = 2 * time.Minute

// Run implements the command otelcheck.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	var p programs
	flags := flag.NewFlagSet("otelcheck", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&p.collector, "collector", "bin/collector", "`path` of the OpenTelemetry Collector binary")
	flags.StringVar(&p.config, "config", "infra/collector/config.yaml", "collector configuration `file`")
	flags.StringVar(&p.local, "local", "bin/local", "`path` of the binary that runs the demo")
	read := flags.String("read", "", "check the envelopes in this `file` instead of running the demo")
	keep := flags.String("keep", "", "save the envelopes to this `file`, without host names and repeated metrics")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q: see otelcheck -h", flags.Arg(0))
	}
	ctx, cancel := context.WithTimeoutCause(ctx, bound, fmt.Errorf("timed out after %v", bound))
	defer cancel()
	var all []envelope
	var err error
	if *read != "" {
		all, err = readFile(*read)
	} else {
		all, err = p.capture(ctx, stdout, stderr)
	}
	if err != nil {
		return err
	}
	if *keep != "" {
		if err := keepFile(*keep, all); err != nil {
			return err
		}
	}
	found := examine(all)
	for _, line := range found.problems {
		fmt.Fprintln(stdout, line)
	}
	fmt.Fprintln(stdout, found.summary())
	if len(found.problems) > 0 {
		return errors.New("the exported telemetry does not match docs/reference/tracing.md")
	}
	return nil
}
