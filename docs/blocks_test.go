package docs_test

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// heldBy lists the code blocks that a test in another package checks, by language and page. Each entry has
// that test's file, and a string whose presence in the file shows that the test still checks the block.
var heldBy = map[string]map[string][2]string{
	"go":      {"docs/reference/emulator.md": {"emulator/docs_test.go", `document(t, "go")`}},
	"console": {"docs/reference/taskctl.md": {"internal/taskctl/cli/examples_test.go", "```console"}, "docs/orchestrator/operating.md": {"internal/taskctl/cli/examples_test.go", "docs/orchestrator/operating.md"}},
	"kusto":   {"docs/reference/tracing.md": {"infra/check/contract_test.go", "kusto"}},
	"sql":     {"docs/database.md": {"test/sql/guide_test.go", "```sql"}},
	"js":      {"docs/reference/console-api.md": {"test/e2e/hosted_test.go", `manualBlock("console-api.md", "js")`}},
	"nginx":   {"docs/reference/console.md": {"test/e2e/hosted_test.go", `manualBlock("console.md", "nginx")`}},
}

func TestBlocks_AreValidInTheirLanguage(t *testing.T) {
	var code strings.Builder
	code.WriteString(withoutLayout(sqlCode(t)))
	eachGoFile(t, func(name string) error {
		text, err := os.ReadFile(filepath.Join(root, name))
		code.WriteString(withoutLayout(string(text)))
		return err
	})
	for _, p := range pages(t) {
		for i, b := range p.blocks() {
			if err := b.check(p.name, code.String()); err != nil {
				t.Errorf("%s, block %d (%q): %v\n%s", p.name, i+1, b.language, err, b.text)
			}
		}
	}
}

func withoutLayout(code string) string { return strings.Join(strings.Fields(code), " ") }

func (b block) check(name, code string) error {
	if by, ok := heldBy[b.language][name]; ok {
		text, err := os.ReadFile(filepath.Join(root, by[0]))
		if err == nil && !strings.Contains(string(text), by[1]) {
			err = fmt.Errorf("%s no longer checks this block: it does not contain %s", by[0], by[1])
		}
		return err
	}
	switch b.language {
	case "go":
		if !strings.Contains(code, withoutLayout(b.text)) {
			return fmt.Errorf("not an excerpt of a Go file: add it to an example")
		}
		return nil
	case "yaml":
		return checkHandlers(b.text)
	case "sh":
		shell := exec.Command("bash", "-n")
		shell.Stdin = strings.NewReader(b.text)
		if out, err := shell.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	case "json":
		for l := range strings.Lines(b.text) {
			if !json.Valid([]byte(l)) && !json.Valid([]byte(b.text)) {
				return fmt.Errorf("no JSON: %s", l)
			}
		}
		return nil
	case "mermaid":
		if !strings.HasPrefix(b.text, "sequenceDiagram\n") && !strings.HasPrefix(b.text, "flowchart ") && !strings.HasPrefix(b.text, "stateDiagram-v2\n") {
			return fmt.Errorf("not a sequence diagram, flowchart or state diagram")
		}
		return nil
	case "": // a block without a language shows a program's output
		return nil
	}
	return fmt.Errorf("no test checks blocks of this language on this page: add one to heldBy")
}

// The README's sequence diagram must have 14 steps, because the output of "make demo" uses the same step numbers.
func TestReadme_DiagramHasFourteenSteps(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	var numbers []string
	for _, found := range regexp.MustCompile(`(?m)^    (?:\w+--?>>\w+|Note over \w+): (\d+)\. `).FindAllSubmatch(text, -1) {
		numbers = append(numbers, string(found[1]))
	}
	for n := range 14 {
		if len(numbers) != 14 || numbers[n] != strconv.Itoa(n+1) {
			t.Fatalf("the arrows are %v, want 1 to 14", numbers)
		}
	}
}

// Every make target, bin/ command and package path that a page names, in a shell block or in prose, must exist.
// So must the command's flags.
func TestCommands_InPagesExist(t *testing.T) {
	repo := readRepository(t)
	found := 0
	for _, p := range pages(t) {
		var lines []string
		for _, b := range p.blocks() {
			if b.language == "sh" {
				lines = append(lines, strings.Split(strings.ReplaceAll(b.text, "\\\n", " "), "\n")...)
			}
		}
		for _, span := range regexp.MustCompile("`([^`\n]+)`").FindAllStringSubmatch(p.prose(), -1) {
			lines = append(lines, span[1])
		}
		for _, l := range lines {
			ours, err := repo.command(l)
			if err != nil {
				t.Errorf("%s: %s: %v", p.name, strings.TrimSpace(l), err)
			}
			if ours {
				found++
			}
		}
	}
	if found < 20 {
		t.Errorf("found %d commands of ours", found)
	}
}

func TestCommands_UnknownOnesAreReported(t *testing.T) {
	repo := readRepository(t)
	for line, wrong := range map[string]string{
		"make demo":                  "",
		"make demo KEEP=1":           "",
		"KEEP=1 make demo # stay":    "",
		"make dome":                  "target dome",
		"make demo STAY=1":           "variable STAY",
		"bin/local crash -cells 'x'": "",
		"bin/local crush":            "crush",
		"bin/local crash -cell x":    "flag cell",
		"bin/lokal up":               "cmd/lokal",
		"go test ./docs -rewrite":    "",
		"go test ./doks":             "doks",
		"curl http://127.0.0.1":      "",
	} {
		if _, err := repo.command(line); (err == nil) != (wrong == "") || err != nil && !strings.Contains(err.Error(), wrong) {
			t.Errorf("%s: %v, want %q", line, err, wrong)
		}
	}
}

// repository holds what the commands in the documentation are checked against: the make targets, and the string
// literals in each binary's source, which include the names of its flags.
type repository struct {
	targets  []string
	makefile string              // the text of the Makefile and of the scripts in .ci
	words    map[string][]string // the string literals of each binary
}

func readRepository(t *testing.T) *repository {
	t.Helper()
	r := &repository{words: map[string][]string{}}
	scripts, err := filepath.Glob(filepath.Join(root, ".ci", "*"))
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range append([]string{filepath.Join(root, "Makefile")}, scripts...) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		r.makefile += string(text)
		if i == 0 {
			for _, found := range regexp.MustCompile(`(?m)^([a-z0-9-]+):[^=]`).FindAllSubmatch(text, -1) {
				r.targets = append(r.targets, string(found[1]))
			}
		}
	}
	programs, err := filepath.Glob(filepath.Join(root, "cmd", "*"))
	if err != nil {
		t.Fatal(err)
	}
	shared := literals(t, filepath.Join(root, "internal", "wiring", "process"))
	shared = append(shared, literals(t, filepath.Join(root, "internal", "ui", "auth"))...)
	shared = append(shared, literals(t, filepath.Join(root, "measure"))...)
	for _, folder := range append(programs, filepath.Join(root, "emulator")) {
		r.words[filepath.Base(folder)] = append(literals(t, folder), shared...)
	}
	for binary, dir := range map[string]string{
		"taskctl": "internal/taskctl/cli", "local": "test/harness", "bench": "test/bench", "otelcheck": "infra/check/otel", "worker": "internal/wiring/workersvc",
		"orchestrator": "internal/wiring/orchestratorsvc", "projector": "internal/wiring/projectorsvc", "oneeffect": "internal/wiring/devtool",
	} {
		r.words[binary] = append(literals(t, filepath.Join(root, dir)), shared...)
	}
	r.words["local"] = append(r.words["local"], literals(t, filepath.Join(root, "test", "drill"))...)
	return r
}

// literals returns the string literals in a directory's Go files, except its tests.
func literals(t *testing.T, folder string) (all []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(folder, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if text, ok := n.(*ast.BasicLit); ok && text.Kind == token.STRING {
				if s, err := strconv.Unquote(text.Value); err == nil {
					all = append(all, s)
				}
			}
			return true
		})
	}
	return all
}

var assignment = regexp.MustCompile(`^([A-Z][A-Z0-9_]*)=`)

// command checks one command line. Its first result is false if the line runs something other than make, go or a
// binary in bin/.
func (r *repository) command(line string) (ours bool, err error) {
	line, _, _ = strings.Cut(line, " #")
	words := strings.Fields(line)
	var before []string
	for len(words) > 0 && assignment.MatchString(words[0]) {
		before, words = append(before, words[0]), words[1:]
	}
	switch {
	case len(words) == 0:
		return false, nil
	case words[0] == "make":
		return true, r.target(append(before, words[1:]...))
	case strings.HasPrefix(words[0], "bin/") && words[0] != "bin/":
		return true, r.program(strings.TrimPrefix(words[0], "bin/"), words[1:])
	case words[0] == "go" && len(words) > 2 && (words[1] == "run" || words[1] == "test" || words[1] == "build"):
		for _, w := range words[2:] {
			if folder, ok := strings.CutPrefix(w, "./"); ok && folder != "..." {
				if _, err := os.Stat(filepath.Join(root, folder)); err != nil {
					return true, err
				}
			}
		}
		return true, nil
	}
	return false, nil
}

func (r *repository) target(words []string) error {
	for _, w := range words {
		if variable := assignment.FindStringSubmatch(w); variable != nil {
			if !regexp.MustCompile(`\b` + variable[1] + `\b`).MatchString(r.makefile + strings.Join(r.words["local"], " ") + " REPORTS OTEL_EXPORTER_OTLP_ENDPOINT ") {
				return fmt.Errorf("no target or script reads the variable %s", variable[1])
			}
		} else if !slices.Contains(r.targets, w) && regexp.MustCompile(`^[a-z0-9-]+$`).MatchString(w) {
			return fmt.Errorf("the Makefile has no target %s", w)
		}
	}
	return nil
}

func (r *repository) program(name string, words []string) error {
	known, ok := r.words[name]
	if !ok {
		return fmt.Errorf("there is no cmd/%s", name)
	}
	if len(words) > 0 && regexp.MustCompile(`^[a-z-]+$`).MatchString(words[0]) && !strings.HasPrefix(words[0], "-") {
		if !slices.ContainsFunc(known, func(s string) bool { first, _, _ := strings.Cut(s, " "); return first == words[0] }) {
			return fmt.Errorf("%s has no %s", name, words[0])
		}
	}
	for _, w := range words {
		given := regexp.MustCompile(`^--?([a-z][a-z0-9-]*)`).FindStringSubmatch(w)
		if given != nil && !slices.Contains(known, given[1]) {
			return fmt.Errorf("%s has no flag %s", name, given[1])
		}
	}
	return nil
}
