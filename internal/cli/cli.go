package cli

import (
	"context"
	"errors"
	"io"
	"net/http"

	"oneeffect/internal/cli/command"
	"oneeffect/internal/process"
)

// Run executes a taskctl command line and returns its exit code.
func Run(ctx context.Context, args []string, env process.Environment, stdout, stderr io.Writer) int {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	defer transport.CloseIdleConnections()
	a := &app{App: command.App{Env: env, Stdout: stdout, Stderr: stderr}, transport: transport}
	root := a.root()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	addCompletion(root)
	c, err := root.ExecuteContextC(ctx)
	if _, ok := errors.AsType[*command.Error](err); err != nil && !ok && c.HasParent() { // cobra rejected the arguments or flags
		err = command.Usage(err, "use "+c.UseLine()+"; see "+c.CommandPath()+" --help for details")
	}
	return a.Exit(err)
}
