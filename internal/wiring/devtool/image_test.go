package devtool

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// The test runs azd's hook and the Dockerfile's RUN instructions, with shell functions in place of go and git.
func TestImage_LinksTheProgramsVersion(t *testing.T) {
	for name, test := range map[string]struct{ git, argument, want string }{
		"from the hook":      {git: "echo v1.2.0-3-gabc", want: "v1.2.0-3-gabc"},
		"from the argument":  {git: "echo v1.2.0-3-gabc", argument: "v2", want: "v2"},
		"outside a checkout": {git: "exit 128"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "shop")
			if err := initIn(t, dir, ""); err != nil {
				t.Fatal(err)
			}
			var project struct {
				Services map[string]struct {
					Hooks map[string]map[string]struct{ Run string }
				}
			}
			text, projectErr := os.ReadFile(filepath.Join(dir, "azure.yaml"))
			dockerfile, dockerErr := os.ReadFile(filepath.Join(dir, "Dockerfile"))
			if err := errors.Join(projectErr, dockerErr, yaml.Unmarshal(text, &project)); err != nil {
				t.Fatal(err)
			}
			script := `go() { if [ "$1" = mod ]; then mkdir .vendor; else echo "$@"; fi; }` + "\ngit() ( " + test.git + " )\n"
			script += project.Services["worker"].Hooks["prebuild"]["posix"].Run + "\n"
			for _, run := range regexp.MustCompile(`(?m)^RUN (.*)$`).FindAllStringSubmatch(strings.ReplaceAll(string(dockerfile), "\\\n", ""), -1) {
				script += run[1] + "\n"
			}
			build := exec.CommandContext(t.Context(), "sh", "-ec", script)
			build.Dir, build.Env = dir, append(os.Environ(), "VERSION="+test.argument)
			output, err := build.CombinedOutput()
			if want := "/internal/process.version=" + test.want + " -o"; err != nil || !strings.Contains(string(output), want) {
				t.Errorf("got %s, %v; want %s", output, err, want)
			}
		})
	}
}

func TestImage_BuildsTheConsoleFromTheProjectsLibrary(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "shop")
	if err := initIn(t, dir, ""); err != nil {
		t.Fatal(err)
	}
	var project struct {
		Services map[string]struct {
			Project string
			Hooks   map[string]map[string]struct{ Run string }
		}
	}
	text, err := os.ReadFile(filepath.Join(dir, "azure.yaml"))
	if err := errors.Join(err, yaml.Unmarshal(text, &project)); err != nil {
		t.Fatal(err)
	}
	const stub = `go() { if [ "$1" = list ]; then echo "/the library"; else printf '%s|' "$GOOS" "$CGO_ENABLED" "$@"; fi; }` + "\n"
	console := project.Services["console"]
	hook := exec.CommandContext(t.Context(), "sh", "-ec", stub+console.Hooks["prebuild"]["posix"].Run+"cat Dockerfile .gitignore")
	hook.Dir = filepath.Join(dir, console.Project)
	output, err := hook.CombinedOutput()
	for _, want := range []string{"linux|0|build|-C|/the library|", "/infra/console/taskctl|./cmd/taskctl|", " taskctl /taskctl", "\n/taskctl"} {
		if err != nil || !strings.Contains(string(output), want) {
			t.Errorf("got %s, %v; want %s", output, err, want)
		}
	}
}
