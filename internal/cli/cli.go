package cli

import (
	"context"
	"io"
	"net/http"

	"oneeffect/internal/process"
)

// Run executes a taskctl command line and returns its exit code.
func Run(ctx context.Context, args []string, env process.Environment, stdout, stderr io.Writer) int {
	a := &app{env: env, stdout: stdout, stderr: stderr, client: &http.Client{Transport: http.DefaultTransport.(*http.Transport).Clone(), CheckRedirect: follows}}
	defer a.client.CloseIdleConnections()
	root := a.root()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	addCompletion(root)
	return a.exit(mistyped(root.ExecuteContextC(ctx)))
}
