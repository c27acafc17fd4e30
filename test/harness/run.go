package harness

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	drills "oneeffect/test/drill"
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

Commands that start no emulators:
  evidence verify FILE  check recorded evidence, offline
  evidence run          run the receipt probes on existing endpoints
  drill zombie          pause a worker of "local up" past its lease, and check that its write is fenced

Run "local COMMAND -h" for a command's flags`

// ExitError is the exit code of a command that has already printed its error.
type ExitError int

func (e ExitError) Error() string { return fmt.Sprintf("exit status %d", int(e)) }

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
	if len(args) > 1 && (args[0] == "evidence" || args[0] == "drill") && !strings.HasPrefix(args[1], "-") {
		if code := drills.Run(ctx, args, os.Environ(), stdout, stderr); code != 0 {
			return ExitError(code)
		}
		return nil
	}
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
