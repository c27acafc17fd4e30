package devtool

import (
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"oneeffect/internal/wiring/process"
	"oneeffect/test/support/prose"
)

// The upgrade of a real project of release 0.8.0 is tested in test/compat.

// newRelease is the flag that selects a made-up release to upgrade to.
const newRelease = "-source=git.example/r.git@v2.0.0"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	must(t, eachFile(os.DirFS(dir), func(name string, content []byte) { files[name] = string(content) }))
	return files
}

func write(t *testing.T, dir, name, content string) {
	t.Helper()
	must(t, replaceFile(filepath.Join(dir, name), []byte(content)))
}

func upgradeIn(t *testing.T, dir, source string) error {
	return run(t.Context(), []string{"upgrade", dir, "-tidy=false", source}, nil, io.Discard)
}

// smallRelease returns a source tree with empty packages, and one more file in the root package.
func smallRelease(t *testing.T, file string) string {
	dir := t.TempDir()
	write(t, dir, "go.mod", "module "+libraryModule+"\n")
	for _, name := range []string{"go.sum", "LICENSE", "CHANGELOG.md", "dev.env"} {
		write(t, dir, name, "")
	}
	for _, pkg := range copiedPackages {
		write(t, dir, pkg+"/p.go", "package p\n")
	}
	write(t, dir, versionFile, `const SourceVersion = "`+process.SourceVersion+`"`)
	write(t, dir, file, "package p\n")
	return dir
}

func TestUpgrade_ReplacesOnlyUneditedFiles(t *testing.T) {
	const unedited, edited, conflicting = "infra/worker.bicep", "Dockerfile", "infra/main.bicep"
	dir := t.TempDir()
	must(t, initIn(t, dir, "-topic=a/b -subscription=c -retry-queue=d -key=.body -projection=stock:/sku"))
	want := readTree(t, dir)
	sums, err := readChecksums(dir)
	must(t, err)
	sums[unedited] = new(project).checksum([]byte("old\n"))
	sums[conflicting] = sums[unedited]
	write(t, dir, checksumFile, strings.ReplaceAll(string(sums.encode()), "\n", "\r\n"))
	write(t, dir, unedited, "\ufeffold\r\n")
	want[conflicting+".new"] = want[conflicting]
	for _, name := range []string{edited, conflicting, "handler.go"} {
		want[name] = "mine"
		write(t, dir, name, "mine")
	}
	must(t, os.Remove(filepath.Join(dir, devConfigFile)))
	must(t, os.Remove(filepath.Join(dir, workflowFile)))
	delete(want, devConfigFile)
	delete(want, workflowFile)
	want["go.mod"] = strings.Replace(want["go.mod"], "v1.0.0", "v2.0.0", 1)

	for range 2 {
		if err := upgradeIn(t, dir, newRelease); err == nil || !strings.Contains(err.Error(), "edited: infra/main.bicep: merge") {
			t.Errorf("error = %v, want the conflict", err)
		}
		got := readTree(t, dir)
		for name := range got {
			if got[name] != want[name] {
				t.Errorf("%s = %s\nwant %s", name, got[name], want[name])
			}
		}
		if len(got) != len(want) {
			t.Errorf("the project has %d files, want %d", len(got), len(want))
		}
	}
	must(t, os.Remove(filepath.Join(dir, conflicting+".new")))
	must(t, upgradeIn(t, dir, newRelease))
}

func TestUpgrade_ReplacesTheCopyUnlessItIsEdited(t *testing.T) {
	dir, next := t.TempDir(), "-source="+smallRelease(t, "new_plan9.go")
	must(t, initIn(t, dir, "-source="+smallRelease(t, "old.go")))
	write(t, dir, libraryDir+"/old.go", "package patched\n")
	before := readTree(t, dir)
	if err := upgradeIn(t, dir, next); err == nil || !strings.Contains(err.Error(), libraryDir+"/old.go: delete each one or move it out") || !maps.Equal(readTree(t, dir), before) {
		t.Fatalf("error = %v, want a rejection that changes nothing", err)
	}
	write(t, dir, libraryDir+"/old.go", "package p\r\n")
	must(t, upgradeIn(t, dir, next))
	for name, want := range map[string]bool{"new_plan9.go": true, "old.go": false, "dev.env": false} {
		if exists(filepath.Join(dir, libraryDir, name)) != want {
			t.Errorf("%s exists: %v", name, !want)
		}
	}

	must(t, upgradeIn(t, dir, newRelease))
	installed := Tool{Stdout: io.Discard, Stderr: io.Discard, InstalledFrom: smallRelease(t, "a.go")}
	if err := installed.Run(t.Context(), []string{"upgrade", dir}); err == nil || !strings.Contains(err.Error(), "-source git.example/r.git@TAG") {
		t.Errorf("error = %v, want a request for the tag", err)
	}
	if exists(filepath.Join(dir, libraryDir)) {
		t.Error("a project with a git URL has a copy")
	}
}

func TestUpgrade_AddsNoSecondPipeline(t *testing.T) {
	dir := t.TempDir()
	must(t, initIn(t, dir, "-queue=orders -key=.body"))
	sums, err := readChecksums(dir)
	must(t, err)
	delete(sums, workflowFile)
	write(t, dir, checksumFile, string(sums.encode()))
	must(t, os.Rename(filepath.Join(dir, workflowFile), filepath.Join(dir, ".github/workflows/mine.yml")))
	want := readTree(t, dir)
	want["go.mod"] = strings.Replace(want["go.mod"], "v1.0.0", "v2.0.0", 1)
	must(t, upgradeIn(t, dir, newRelease))
	if got := readTree(t, dir); !maps.Equal(got, want) {
		t.Errorf("files = %q, want only go.mod to change", slices.Sorted(maps.Keys(got)))
	}
}

func TestUpgrade_RequiresAProjectOfTheOldestRelease(t *testing.T) {
	dir := t.TempDir()
	must(t, initIn(t, dir, "-queue=orders -key=.body"))
	current := releaseKey + " " + process.SourceVersion + "\n"
	others := strings.Replace(readTree(t, dir)[checksumFile], current, "", 1)
	rejects := func(cause string) {
		t.Helper()
		before := readTree(t, dir)
		if err := upgradeIn(t, dir, newRelease); err == nil || !prose.Names(err.Error(), checksumFile+" & oneeffect upgrade & v0.8.0 & "+cause) || !maps.Equal(readTree(t, dir), before) {
			t.Errorf("error = %v, want %q and no change", err, cause)
		}
	}
	for _, release := range []string{"v0.7.0", "v0.8.0-dev"} {
		write(t, dir, checksumFile, releaseKey+" "+release+"\n"+others)
		rejects(release)
	}
	write(t, dir, checksumFile, others)
	rejects("release")
	must(t, os.Remove(filepath.Join(dir, checksumFile)))
	rejects("missing")
	write(t, dir, checksumFile, releaseKey+" v0.8.0\n"+others)
	must(t, upgradeIn(t, dir, newRelease))
}

func TestUpgrade_RestoresMissingFilesOfTheCopy(t *testing.T) {
	dir, source := t.TempDir(), "-source="+smallRelease(t, "a.go")
	must(t, initIn(t, dir, source))
	want := readTree(t, dir)
	for _, name := range []string{libraryDir + "/client", libraryDir + "/.gitignore", parentIgnoreFile} {
		must(t, os.RemoveAll(filepath.Join(dir, name)))
		must(t, upgradeIn(t, dir, source))
		if !maps.Equal(readTree(t, dir), want) {
			t.Errorf("%s was not restored", name)
		}
	}
}

func TestInit_TheCopyOverridesIgnoreRules(t *testing.T) {
	dir := t.TempDir()
	must(t, initIn(t, dir, "-source="+smallRelease(t, "a.go")))
	write(t, dir, ".gitignore", "client\noneeffect\n*.md\n.*\n")
	const stray = libraryDir + "/.DS_Store"
	write(t, dir, stray, "")
	must(t, exec.CommandContext(t.Context(), "git", "init", dir).Run())
	ignored, err := exec.CommandContext(t.Context(), "git", "-C", dir, "ls-files", "--others", "--ignored", "--exclude-standard", "third_party").Output()
	if err != nil || string(ignored) != stray+"\n" {
		t.Errorf("git ignores %q, %v; want only %s", ignored, err, stray)
	}
}

func TestUpgrade_RejectsADowngrade(t *testing.T) {
	dir, same, other := t.TempDir(), smallRelease(t, "a.go"), smallRelease(t, "b.go")
	must(t, initIn(t, dir, "-source="+same))
	rejects := func(source, want string) {
		t.Helper()
		before := readTree(t, dir)
		if err := upgradeIn(t, dir, "-source="+source); err == nil || !strings.Contains(err.Error(), want) || !maps.Equal(readTree(t, dir), before) {
			t.Errorf("error = %v, want %q and no change", err, want)
		}
	}
	write(t, other, versionFile, `const SourceVersion = "v0.3.1"`)
	rejects(other, "contains v0.3.1")
	must(t, os.Remove(filepath.Join(other, versionFile)))
	rejects(other, "contains an older release")
	write(t, dir, checksumFile, strings.Replace(readTree(t, dir)[checksumFile], process.SourceVersion, "v99.0.0", 1))
	rejects(same, "install v99.0.0 or later")
}

func TestIsNewer_OrdersReleases(t *testing.T) {
	ordered := []string{"", "v0.4.0-dev", "v0.4.0", "v0.4.1", "v0.10.0-dev", "v1.0.0"}
	for i, a := range ordered {
		for j, b := range ordered {
			if got := isNewer(a, b); got != (i > j) {
				t.Errorf("isNewer(%q, %q) = %v", a, b, got)
			}
		}
	}
}

func TestUpgrade_RejectsADeploymentWithoutItsParameters(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "go.mod", "module mine\nrequire "+libraryModule+" v0.0.0\n")
	write(t, dir, checksumFile, releaseKey+" "+oldestRelease)
	write(t, dir, workerParameters, "{}")
	err := upgradeIn(t, dir, newRelease)
	if got := readTree(t, dir); err == nil || !strings.Contains(err.Error(), mainParameters+" is missing") || len(got) != 3 || strings.Contains(got["go.mod"], "v2") {
		t.Errorf("error %v, and the files %q", err, got)
	}
}
