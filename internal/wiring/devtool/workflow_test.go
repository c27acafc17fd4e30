package devtool

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// The test runs the scripts of the generated GitHub Actions deploy job, with a shell function in place of azd.
// The workflow file itself is linted by infra/check.
func TestWorkflow_DeploysOnlyWithTheEnvironmentsSettings(t *testing.T) {
	dir := t.TempDir()
	must(t, initIn(t, dir, ""))
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	must(t, yaml.Unmarshal([]byte(readTree(t, dir)[workflowFile]), &workflow))
	script := `azd() { if [ "$3" = --file ]; then cat "$4"; else echo "ran $1"; fi; }`
	for _, step := range workflow.Jobs["deploy"].Steps {
		script += "\n" + step.Run
	}
	const settings = "\r\nONEEFFECT_DATABASE=\"kept\"\r\nSERVICE_WORKER_TEMPLATE_HASH=\"stale\""
	for values, deploys := range map[string]bool{"": false, `AZURE_ENV_NAME="test"` + settings: false, `AZURE_ENV_NAME="prod"` + settings: true} {
		job := exec.CommandContext(t.Context(), "sh", "-ec", script)
		job.Env = append(os.Environ(), "AZURE_ENV_NAME=prod", "RUNNER_TEMP="+dir, "VALUES="+values)
		output, err := job.CombinedOutput()
		if (err == nil) != deploys || strings.HasSuffix(string(output), "=\"kept\"\nran up\n") != deploys {
			t.Errorf("with %q: error = %v, want deploys = %v\n%s", values, err, deploys, output)
		}
	}
}
