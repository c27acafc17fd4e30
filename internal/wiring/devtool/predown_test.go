package devtool

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

func TestPredown_RejectsAnExistingResourceDespiteStaleOutputs(t *testing.T) {
	const namespace = "/subscriptions/s/resourceGroups/theirs/providers/Microsoft.ServiceBus/namespaces/sb"
	const account = "/subscriptions/s/resourceGroups/theirs/providers/Microsoft.DocumentDB/databaseAccounts/db"
	for name, test := range map[string]struct {
		flags, variable string
		edits           []string // text replacements to make in the parameters file
		allowed         bool
		sharedGroup     bool // the hook must not advise deleting the group
	}{
		"self-contained":           {allowed: true},
		"reformatted parameters":   {edits: []string{"{ ", "{\r\n\t", " }", "\r\n}", "${ONEEFFECT_COSMOS_ID}", ""}, allowed: true},
		"namespace by setting":     {variable: "ONEEFFECT_SERVICEBUS_ID=" + namespace},
		"account by setting":       {variable: "ONEEFFECT_COSMOS_ID=" + account},
		"namespace by flag":        {flags: "-queue=in -key=.body -servicebus-id=" + namespace},
		"account by flag":          {flags: "-cosmos-id=" + account},
		"namespace in the file":    {edits: []string{"${ONEEFFECT_SERVICEBUS_ID}", namespace}},
		"account by another name":  {edits: []string{"ONEEFFECT_COSMOS_ID", "SHARED_ACCOUNT"}},
		"registry by setting":      {variable: "ONEEFFECT_REGISTRY_ID=theirs"},
		"vault in the file":        {edits: []string{"${ONEEFFECT_VAULT_ID}", "theirs"}},
		"group by setting":         {variable: "ONEEFFECT_RESOURCE_GROUP=rg-shop-pilot", sharedGroup: true},
		"group by flag":            {flags: "-resource-group=rg-shop-pilot", sharedGroup: true},
		"group by output":          {variable: "ONEEFFECT_RESOURCE_TAG=shop-pilot-abcde", sharedGroup: true},
		"group of a contributor":   {flags: "-contributor", sharedGroup: true},
		"outputs of an existing":   {variable: "ONEEFFECT_SELF_CONTAINED=false"},
		"another project's output": {variable: "AZURE_RESOURCE_GROUP=rg-other-pilot"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "shop")
			if err := initIn(t, dir, test.flags); err != nil {
				t.Fatal(err)
			}
			var project struct {
				Hooks map[string]map[string]struct{ Shell, Run string }
			}
			path := filepath.Join(dir, "infra/main.parameters.json")
			parameters, parametersErr := os.ReadFile(path)
			text, projectErr := os.ReadFile(filepath.Join(dir, "azure.yaml"))
			edited := strings.NewReplacer(test.edits...).Replace(string(parameters))
			if err := errors.Join(parametersErr, projectErr, yaml.Unmarshal(text, &project), os.WriteFile(path, []byte(edited), 0o600)); err != nil {
				t.Fatal(err)
			}
			for _, platform := range []string{"posix", "windows"} {
				t.Run(platform, func(t *testing.T) {
					hook := project.Hooks["predown"][platform]
					if _, err := exec.LookPath(hook.Shell); err != nil && hook.Shell == "pwsh" {
						t.Skip(err)
					}
					az := map[string]string{"sh": `az() { echo "$@"; }`, "pwsh": `function az { "$args" }`}[hook.Shell]
					run := exec.CommandContext(t.Context(), hook.Shell, "-c", az+"\n"+hook.Run)
					run.Dir = dir
					run.Env = append(os.Environ(), "ONEEFFECT_SERVICEBUS_ID=", "ONEEFFECT_COSMOS_ID=", "POWERSHELL_TELEMETRY_OPTOUT=1", "POWERSHELL_UPDATECHECK=Off",
						"AZURE_ENV_NAME=pilot", "AZURE_RESOURCE_GROUP=rg-shop-pilot", "ONEEFFECT_SELF_CONTAINED=true")
					run.Env = append(run.Env, strings.Fields(test.variable)...)
					output, err := run.CombinedOutput()
					if (err == nil) != test.allowed || strings.Contains(string(output), "delete --name rg-shop-pilot") == (test.allowed || test.sharedGroup) {
						t.Errorf("error = %v, want allowed = %v\n%s", err, test.allowed, output)
					}
					if tag, ok := strings.CutPrefix(test.variable, "ONEEFFECT_RESOURCE_TAG="); ok && !strings.Contains(string(output), "tags.oneeffect=='"+tag+"'") {
						t.Errorf("the resources are not listed:\n%s", output)
					}
				})
			}
		})
	}
}
