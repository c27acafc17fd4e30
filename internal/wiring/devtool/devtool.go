// Package devtool implements the oneeffect command: dev, init, upgrade and send.
package devtool

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"oneeffect/internal/wiring/process"
)

const usage = `Usage:
  oneeffect dev [flags]        run the emulators, the services and the dashboard
  oneeffect init [flags] DIR   create a Go module with a worker, tests and its deployment
  oneeffect upgrade [DIR]      move a project from "oneeffect init" to this release
  oneeffect send ENTITY BODY   send a test message to a queue or topic of "oneeffect dev"
  oneeffect version            print the release and the commit

Add -h to a command for its flags.`

// Tool is one invocation of the command.
type Tool struct {
	Env            process.Environment
	Stdout, Stderr io.Writer
	InstalledFrom  string // the checkout in which "make install" ran, if any

	sendTimeout time.Duration // replaces the constant sendTimeout in tests
}

// Run runs the subcommand that args name.
func (t Tool) Run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		args = []string{"help"}
	}
	switch args[0] {
	case "dev":
		return t.dev(ctx, args[1:])
	case "init":
		return t.initModule(ctx, args[1:])
	case "upgrade":
		return t.upgrade(ctx, args[1:])
	case "send":
		return t.send(ctx, args[1:])
	case "version", "-version", "--version":
		build := process.CurrentBuild()
		fmt.Fprintln(t.Stdout, strings.TrimSpace("oneeffect "+build.Version+" "+build.Revision))
	case "help", "-h", "-help", "--help":
		fmt.Fprintln(t.Stdout, usage)
	default:
		return fmt.Errorf("unknown command %q\n\n%s", args[0], usage)
	}
	return nil
}
