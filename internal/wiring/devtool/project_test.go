package devtool

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"oneeffect/infra"
)

// These tests do not compile the generated Bicep templates. infra/check does, and expands them with their parameters.

// initIn runs "oneeffect init" for dir.
func initIn(t *testing.T, dir, flags string) error {
	t.Helper()
	return run(t.Context(), append([]string{"init", dir, "-tidy=false", "-source=git.example/r.git@v1.0.0"}, strings.Fields(flags)...), nil, io.Discard)
}

func TestInit_RejectsWhatCannotBeDeployed(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	for flags, want := range map[string]string{
		"-queue=orders":                       "set -key",
		"-format=xml":                         "use cloudevents",
		"-key=.body[":                         "-key .body[",
		"-type=a/b":                           "-type",
		"-topic=shop -key=.body":              "set together",
		"-queue=a -topic=b -subscription=c":   "one source",
		"-retry-queue=customers":              "the source itself",
		"-queue=a/ -key=.body":                `entity name "a/"`,
		"-topic=a -subscription=b/c":          "only the name of a queue or topic",
		"-servicebus-id=sb -queue=a":          "Microsoft.ServiceBus/namespaces/NAME",
		"-cosmos-id=https://db.example":       "databaseAccounts/NAME",
		"-vault-id=kv":                        "vaults/NAME",
		"-resource-group=/subscriptions/s":    "-resource-group",
		"-tag=team":                           "NAME=VALUE",
		"-tag=team=a -tag=Team=b":             "twice",
		"-format=task -contributor":           "full stack",
		"-projection=balances":                "CONTAINER:/FIELD",
		"-projection=balances:/id":            "another partition key",
		"-projection=claims:/account":         "reserves the container claims",
		"-projection=a:/one -projection=a:/b": "already has a container a",
		"-format=task -queue=orders":          "full stack",
	} {
		if err := initIn(t, dir, flags); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", flags, err, want)
		}
	}
	if exists(dir) {
		t.Error("a rejected command created the directory")
	}
}

func TestUpgrade_KeepsAContributorsEntryPoint(t *testing.T) {
	dir := t.TempDir()
	must(t, initIn(t, dir, "-contributor"))
	before := readTree(t, dir)
	must(t, run(t.Context(), []string{"upgrade", dir, "-tidy=false", "-source=git.example/r.git@v1.0.0"}, nil, io.Discard))
	after := readTree(t, dir)
	for _, name := range []string{"infra/main.bicep", mainParameters, "azure.yaml"} {
		if after[name] != before[name] || !strings.Contains(after[name], "accessGranted") {
			t.Errorf("after the upgrade, %s is\n%s", name, after[name])
		}
	}
}

func TestInit_ReservesEveryContainerOfTheTemplates(t *testing.T) {
	text, err := infra.Project.ReadFile("containers.json")
	var containers []struct{ ID string }
	if err := errors.Join(err, json.Unmarshal(text, &containers)); err != nil || len(containers) == 0 {
		t.Fatal(containers, err)
	}
	for _, c := range containers {
		if err := new(project).addProjection(c.ID + ":/x"); err == nil {
			t.Errorf("a projection may use %s", c.ID)
		}
	}
}

func TestInit_OverwritesNothing(t *testing.T) {
	for name, succeeds := range map[string]bool{"azure.yaml": false, "infra": false, "infra/modules/app.bicep": false, ".dockerignore": true, "README.md": true} {
		dir := t.TempDir()
		if err := createFile(filepath.Join(dir, name), []byte("mine")); err != nil {
			t.Fatal(err)
		}
		err := initIn(t, dir, "")
		if (err == nil) != succeeds || exists(filepath.Join(dir, "go.mod")) != succeeds {
			t.Errorf("with %s: error = %v, go.mod exists: %v", name, err, !succeeds)
		}
		if text, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(text) != "mine" {
			t.Errorf("%s = %q, %v", name, text, err)
		}
	}
}

func TestInit_AdaptsTheSampleHandler(t *testing.T) {
	dir := t.TempDir()
	if err := initIn(t, dir, "-format=raw -type=scan.store"); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "handler.go"))
	if err != nil || !strings.Contains(string(text), `"scan.store"`) || !strings.Contains(string(text), "Task[[]byte]") {
		t.Errorf("handler.go = %s, %v", text, err)
	}
	// Compile the generated files against this repository. If files are named on its command line, the go command
	// builds them as part of the module in its working directory.
	files, _ := filepath.Glob(filepath.Join(dir, "*.go"))
	compile := exec.CommandContext(t.Context(), "go", append([]string{"list", "-export", "-test"}, files...)...)
	compile.Dir = "../../.."
	if output, err := compile.CombinedOutput(); err != nil {
		t.Errorf("the module does not compile: %v\n%s", err, output)
	}
}

func TestInit_WritesNoTemplatesForTasks(t *testing.T) {
	dir := t.TempDir()
	if err := initIn(t, dir, "-format=task"); err != nil || exists(filepath.Join(dir, "infra")) || !exists(filepath.Join(dir, "Dockerfile")) {
		t.Errorf("error = %v; want a Dockerfile and no infra directory", err)
	}
}

func TestProjectName_FitsAzd(t *testing.T) {
	for name, want := range map[string]string{"My_Worker": "my-worker", "": "worker", "_a": "worker", strings.Repeat("abc-", 20): strings.Repeat("abc-", 9) + "abc"} {
		if got := projectName(name); got != want {
			t.Errorf("projectName(%q) = %q, want %q", name, got, want)
		}
	}
}
