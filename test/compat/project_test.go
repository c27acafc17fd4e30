package compat

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"oneeffect/internal/wiring/process"
)

func TestProject_UpgradeKeepsItsParameters(t *testing.T) {
	begin(t, last)
	create := func(by version) version {
		dir := filepath.Join(t.TempDir(), "worker")
		by.run(t, by.bin("oneeffect"), "init", dir, "-tidy=false", "-retry-queue=retry", "-projection=stock:/sku")
		return version(dir)
	}
	upgraded, fresh := create(last), create(current)
	parameters := map[string]string{}
	for _, name := range upgraded.glob(t, "infra/*.parameters.json") {
		parameters[name] = upgraded.read(t, name)
	}
	upgraded.run(t, current.bin("oneeffect"), "upgrade", "-tidy=false")

	same := []string{"go.mod", "Dockerfile", "azure.yaml", "oneeffect.sum", "oneeffect-dev.json", ".github/workflows/azure-dev.yml", "third_party/oneeffect/worker.go"}
	for _, name := range slices.Concat(same, fresh.glob(t, "infra/*.bicep"), fresh.glob(t, "infra/*/*")) {
		if upgraded.read(t, name) != fresh.read(t, name) {
			t.Errorf("%s differs from that of a new project", name)
		}
	}
	const manual = "third_party/oneeffect/docs/*/*.md"
	if got, want := upgraded.glob(t, manual), fresh.glob(t, manual); len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("the manual has the pages %q, and that of a new project %q", got, want)
	}
	for name, old := range parameters {
		for line := range strings.Lines(old) {
			if !strings.Contains(upgraded.read(t, name), line) {
				t.Errorf("%s has lost the line %s", name, line)
			}
		}
		keys := func(project version) []string {
			return slices.Sorted(slices.Values(matches(`"(\w+)":`, project.read(t, name))))
		}
		// The last release's projects set a variable to what is now its default.
		got := slices.DeleteFunc(keys(upgraded), func(key string) bool { return key == "ONEEFFECT_WORKER_STRICT_KEY" })
		if want := keys(fresh); !slices.Equal(got, want) {
			t.Errorf("%s has %q, and that of a new project %q: oneeffect upgrade must add the new parameters", name, got, want)
		}
	}
}

// The linker ignores an -X flag whose variable does not exist. So only a linked binary shows that a project's
// Dockerfile, which its user may have edited and kept, still sets the version.
func TestProject_DockerfileStampsTheVersion(t *testing.T) {
	begin(t, last)
	dir := filepath.Join(t.TempDir(), "worker")
	last.run(t, last.bin("oneeffect"), "init", dir, "-tidy=false")
	variable := matches(`-X (\S+?)=`, version(dir).read(t, "Dockerfile"))
	if want := process.VersionVariable(); !slices.Equal(variable, []string{want}) {
		t.Fatalf("the Dockerfile sets %q, and that of a new project %s", variable, want)
	}
	if got := current.run(t, "go", "run", "-ldflags=-w -X "+variable[0]+"=v7", "./test/compat/testdata/version"); got != "v7\n" {
		t.Errorf("with -X %s=v7, the version is %q", variable[0], got)
	}
}
