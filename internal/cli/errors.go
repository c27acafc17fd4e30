package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"oneeffect/internal/message"

	"github.com/spf13/cobra"
)

// Exit codes. They are part of the interface: scripts rely on them.
const (
	exitOK          = 0
	exitFailed      = 1 // a check failed, or the request was rejected
	exitUsage       = 2 // the command line, a variable or a file is not as it must be
	exitUnreachable = 3 // an endpoint did not respond: nothing is known of what it holds
)

const exitHelp = `Exit codes:
  0  success
  1  a check failed, or the request was rejected
  2  invalid arguments or environment
  3  an endpoint did not respond`

// problem is an error that a person can act on.
type problem struct {
	code int
	err  error
	next string // what to do now
}

func (p *problem) Error() string { return p.err.Error() }
func (p *problem) Unwrap() error { return p.err }

// usage is a mistake of who typed the command.
func usage(err error, next string) error { return &problem{exitUsage, err, next} }

// failed is a check that did not pass, or a request that was refused.
func failed(err error, next string) error { return &problem{exitFailed, err, next} }

// unreachable is an endpoint without an answer.
func unreachable(err error, next string) error { return &problem{exitUnreachable, err, next} }

// met is an error of an endpoint, told by what the adapters say it means.
func met(endpoint string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.Canceled):
		return failed(err, "the command was interrupted: run it again")
	case unanswered(err):
		return unreachable(fmt.Errorf("no response from %s: %w", endpoint, err), "check the address (see taskctl --help), or start the emulators with oneeffect dev")
	}
	return failed(err, "check your permissions, the resource name and the key for "+endpoint)
}

// unanswered says whether an error is that of an endpoint which gave no answer.
func unanswered(err error) bool {
	return errors.Is(err, message.ErrTransient) || errors.Is(err, message.ErrUnknown) || errors.Is(err, context.DeadlineExceeded)
}

// mistyped is an error of a command. One that is cobra's own, an argument or a flag that
// is missing or too many, becomes a mistake with the form of that command.
func mistyped(c *cobra.Command, err error) error {
	if _, ok := errors.AsType[*problem](err); ok || err == nil || !c.HasParent() {
		return err
	}
	return usage(err, "use "+c.UseLine()+"; see "+c.CommandPath()+" --help for details")
}

// exit prints an error with what to do next, and turns it into the exit code.
func (a *app) exit(err error) int {
	if err == nil {
		return exitOK
	}
	p, ok := errors.AsType[*problem](err)
	if !ok { // cobra's own: an unknown command
		p = &problem{exitUsage, err, "run taskctl --help to list the commands"}
	}
	paint := painter(a.stderr, a.env)
	fmt.Fprintf(a.stderr, "%s %s\n", paint(red, "taskctl:"), strings.ReplaceAll(err.Error(), "\n", "\n  "))
	if p.next != "" {
		fmt.Fprintf(a.stderr, "%s %s\n", paint(bold, "next:"), p.next)
	}
	return p.code
}

// file is an error of a file that the command line named.
func file(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return usage(err, "specify an existing file")
	}
	return usage(err, "specify a readable file or a writable directory")
}
