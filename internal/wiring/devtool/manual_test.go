package devtool

import (
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestManual_HasEveryPageThatAProjectCites(t *testing.T) {
	dir := t.TempDir()
	must(t, initIn(t, dir, "-queue=orders -key=.body.id -source=../../.."))
	page := regexp.MustCompile(`[^/](docs/(?:reference/|orchestrator/)?[\w-]+\.md)`) // not part of a URL
	check := func(command string) {
		files, cited := readTree(t, dir), 0
		for name, text := range files {
			for _, target := range page.FindAllStringSubmatch(text, -1) {
				if cited++; files[libraryDir+"/"+target[1]] == "" {
					t.Errorf("after %s, %s cites the missing %s", command, name, target[1])
				}
			}
		}
		if cited == 0 {
			t.Errorf("after %s, no file cites a page", command)
		}
	}
	check("init")
	must(t, os.RemoveAll(filepath.Join(dir, libraryDir, "docs")))
	must(t, upgradeIn(t, dir, "-source=../../.."))
	check("upgrade")
}

func TestManual_CopyHasNoDeadLink(t *testing.T) {
	dir := t.TempDir()
	must(t, initIn(t, dir, "-queue=orders -key=.body.id -source=../../.."))
	copied := filepath.Join(dir, libraryDir)
	code, link := regexp.MustCompile("(?s)```.*?```|`[^`\n]*`"), regexp.MustCompile(`\]\(([^\s):#]+)[)#]`)
	links := 0
	for name, text := range readTree(t, copied) {
		if path.Ext(name) != ".md" {
			continue
		}
		for _, target := range link.FindAllStringSubmatch(code.ReplaceAllString(text, ""), -1) {
			if links++; !exists(filepath.Join(copied, path.Dir(name), target[1])) {
				t.Errorf("%s links to the missing %s", name, target[1])
			}
		}
	}
	if links < 500 {
		t.Errorf("the copy has only %d links", links)
	}
}

func TestManual_NamesThePathOfWhatIsNotCopied(t *testing.T) {
	const kept = "[API](../client) [worker](../a.go) [faults](internals/emulator-faults.md#x) [top](#y) [web](https://example.com/a) f[T](x)\n"
	dir, source := t.TempDir(), smallRelease(t, "a.go")
	write(t, source, "docs/internals/emulator-faults.md", "")
	write(t, source, "docs/internals/benchmarks.md", "")
	write(t, source, "clien/main.go", "package main\n")
	write(t, source, "docs/README.md", kept+"[figures](internals/benchmarks.md#totals), [`clien`](../clien)")
	must(t, initIn(t, dir, "-source="+source))
	want := kept + "figures (`docs/internals/benchmarks.md#totals` in oneeffect's checkout), `clien` (`clien` in oneeffect's checkout)"
	if got := readTree(t, dir)[libraryDir+"/docs/README.md"]; got != want {
		t.Errorf("the copy has\n%s\nwant\n%s", got, want)
	}
}

func TestInit_MarksOnlyTheCopyAsGenerated(t *testing.T) {
	dir := t.TempDir()
	must(t, initIn(t, dir, "-source="+smallRelease(t, "a.go")))
	must(t, exec.CommandContext(t.Context(), "git", "init", dir).Run())
	for name, want := range map[string]string{libraryDir + "/client/p.go": "set", "handler.go": "unspecified"} {
		got, err := exec.CommandContext(t.Context(), "git", "-C", dir, "check-attr", "linguist-generated", name).Output()
		if err != nil || !strings.HasSuffix(string(got), ": "+want+"\n") {
			t.Errorf("%s (%v), want %s", got, err, want)
		}
	}
}
