package drill

import (
	"strings"

	"oneeffect/internal/taskctl/command"
	"oneeffect/test/evidence"
	"oneeffect/test/evidence/probe"
)

// PreflightRecords converts the results of a preflight to records.
var PreflightRecords = preflightRecords

// FinishRun runs the last stage of "local evidence run", and returns the exit code and the output.
func FinishRun(results []probe.Result, report evidence.Report) (code int, stdout, stderr string) {
	var out, errOut strings.Builder
	a := &app{App: command.App{Stdout: &out, Stderr: &errOut}}
	code = a.exit(a.finishRun(results, report, "index.html"))
	return code, out.String(), errOut.String()
}
