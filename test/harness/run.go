package harness

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

const usage = `Usage: local COMMAND [flags]

Commands:
  up          run the emulators and all services until Ctrl-C
  demo        kill a worker after its call and show the recovery
  evidence    run the receipt probes and write a verifiable report
  crash       interrupt real processes at every crash point
  standalone  consume an existing queue while workers are killed
  recipes     run the YAML recipes with injected faults
  soak        run constant load with kills and faults, then count the effects
  drill       scale workers out and in, count an outage's dead letters and time takeovers

Run "local COMMAND -h" for a command's flags`

// Run executes the subcommand in args. It looks for the services' binaries in the directory of the running binary.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	if len(args) == 0 {
		return errors.New("missing command\n\n" + usage)
	}
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate the service binaries: %w", err)
	}
	bin := filepath.Dir(program)
	switch args[0] {
	case "-h", "-help", "--help", "help":
		fmt.Fprintln(stderr, usage)
		return flag.ErrHelp
	case "up":
		return up(ctx, bin, args[1:], stdout, stderr)
	case "demo":
		return demo(ctx, bin, args[1:], stdout, stderr)
	case "evidence":
		return evidence(ctx, bin, args[1:], stdout, stderr)
	case "crash":
		return crash(ctx, bin, args[1:], stdout, stderr)
	case "standalone":
		return standaloneCheck(ctx, bin, args[1:], stdout, stderr)
	case "recipes":
		return recipes(ctx, bin, args[1:], stdout, stderr)
	case "soak":
		return soak(ctx, bin, args[1:], stdout, stderr)
	case "drill":
		return drill(ctx, bin, args[1:], stdout, stderr)
	}
	return fmt.Errorf("unknown command %q\n\n%s", args[0], usage)
}
