// Package harness implements the subcommands of cmd/local. It runs the emulators
// and the services as separate processes, injects faults and checks the results.
package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

const usage = "give a command: up (everything, until Ctrl-C), demo (the fourteen arrows), evidence (the receipt probes), crash (the crash matrix), standalone (an existing queue, with kills), recipes (the YAML recipes, with faults), soak (load, kills and faults) or drill (scaling out and in under load); -h after it lists its flags"

// Run executes the subcommand in args with the binaries next to the current one.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	if len(args) == 0 {
		return errors.New(usage)
	}
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the other programs: %w", err)
	}
	bin := filepath.Dir(program)
	switch args[0] {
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
	return fmt.Errorf("%q is no command: %s", args[0], usage)
}
