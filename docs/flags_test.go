package docs_test

import (
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	codeSpan     = regexp.MustCompile("`([^`]+)`")
	flagMention  = regexp.MustCompile("(?:^|[\\s`(\\[])--?([a-z][a-z0-9-]*)")
	flagDefiner  = regexp.MustCompile(`(?i)flags?(\(\))?\.(Bool|Duration|Float64|Int|Int64|Uint|Uint64|String|Text|Time)?(Array|Slice)?(Var|Func)?P?$`)
	ourCommand   = regexp.MustCompile(`^(bin/\w+|oneeffect|taskctl|worker|orchestrator|projector|emulator|otelcheck) `)
	otherCommand = regexp.MustCompile(`^(go|perf|curl|git|az|azd|kubectl|helm|docker|date) `)
)

// builtinFlags are defined by package flag and by go test.
var builtinFlags = []string{"h", "help", "short"}

// removedFlags may appear only in the changelog, which says what replaces them.
var removedFlags = []string{"to", "evidence"}

func TestFlags_InPagesExist(t *testing.T) {
	defined := definedFlags(t)
	found := 0
	for _, p := range pages(t) {
		for _, name := range p.flags() {
			found++
			if !defined[name] && (p.name != "CHANGELOG.md" || !slices.Contains(removedFlags, name)) {
				t.Errorf("%s: no program has the flag -%s", p.name, name)
			}
		}
	}
	if found < 100 {
		t.Errorf("found only %d flags in the pages", found)
	}
}

// Every flag that internal/wiring/constraints mentions must exist, because validation errors and taskctl doctor tell
// the operator to change those flags.
func TestFlags_InValidationMessagesExist(t *testing.T) {
	defined := definedFlags(t)
	for _, text := range literals(t, filepath.Join(root, "internal", "wiring", "constraints")) {
		for _, name := range flagsIn(text) {
			if !defined[name] {
				t.Errorf("internal/wiring/constraints: %q: no program has the flag -%s", text, name)
			}
		}
	}
}

func TestFlags_AreFoundInProseAndCommands(t *testing.T) {
	p := page{text: "Set `-one=1` (-two) or `taskctl get\n--three`, not `go test -race`. A non-idempotent call.\n\n- item\n\n" +
		"```sh\nworker -four \\\n  -five # -comment\ncurl -d x\n```\n\n```console\n$ taskctl list --six | sort -r\nnext: -output\n```\n"}
	if got, want := p.flags(), []string{"one", "two", "three", "four", "five", "six"}; !slices.Equal(got, want) {
		t.Errorf("flags = %q, want %q", got, want)
	}
	defined := definedFlags(t)
	for name, want := range map[string]bool{"replay-settle": true, "lease": true, "assert-not-applied": true, "o": true, "unknown-replay-age": false, "claims": false} {
		if defined[name] != want {
			t.Errorf("-%s is defined: %t, want %t", name, defined[name], want)
		}
	}
}

// flags returns the flags that a page names in its prose and in its commands, except those of other programs.
func (p page) flags() []string {
	names := flagsIn(codeSpan.ReplaceAllStringFunc(p.prose(), func(span string) string {
		if otherCommand.MatchString(span[1:]) {
			return ""
		}
		return span
	}))
	for _, b := range p.blocks() {
		if b.language != "sh" && b.language != "console" {
			continue
		}
		for line := range strings.Lines(strings.ReplaceAll(b.text, "\\\n", " ")) {
			line, _, _ = strings.Cut(strings.TrimPrefix(line, "$ "), " #")
			for command := range strings.FieldsFuncSeq(line, func(r rune) bool { return r == '|' || r == ';' || r == '&' }) {
				if command = strings.TrimSpace(command); ourCommand.MatchString(command) {
					names = append(names, flagsIn(command)...)
				}
			}
		}
	}
	return names
}

func flagsIn(text string) (names []string) {
	for _, found := range flagMention.FindAllStringSubmatch(text, -1) {
		names = append(names, found[1])
	}
	return names
}

// allFlags caches the result of definedFlags, which inspects every Go file.
var allFlags map[string]bool

// definedFlags returns the flags of every program and test in the repository.
func definedFlags(t *testing.T) map[string]bool {
	t.Helper()
	if allFlags != nil {
		return allFlags
	}
	defined := map[string]bool{}
	for _, name := range builtinFlags {
		defined[name] = true
	}
	read := func(name string) error {
		file, err := parseGo(name)
		if err != nil {
			return err
		}
		ast.Inspect(file.File, func(n ast.Node) bool {
			for _, flag := range flagsDefinedBy(n) {
				defined[flag] = true
			}
			return true
		})
		return nil
	}
	eachGoFile(t, read)
	for _, name := range []string{"test/e2e/picture_test.go", "test/sql/backlog_bench_test.go"} { // eachGoFile skips their modules
		if err := read(name); err != nil {
			t.Fatal(err)
		}
	}
	allFlags = defined
	return defined
}

// flagsDefinedBy recognises a call such as flags.IntVar(&n, "name", …), and a table row such as {&n, "name", "usage"}.
func flagsDefinedBy(n ast.Node) []string {
	switch n := n.(type) {
	case *ast.CallExpr:
		texts := stringsOf(n.Args)
		if len(texts) == 0 {
			return nil
		}
		function := types.ExprString(n.Fun)
		if !strings.Contains(strings.ToLower(function), "flag") || !flagDefiner.MatchString(function) { // the first test saves time
			return nil
		}
		if strings.HasSuffix(function, "P") && len(texts) > 1 { // a function such as StringVarP also defines a shorthand
			return texts[:2]
		}
		return texts[:1]
	case *ast.CompositeLit:
		if texts := stringsOf(n.Elts); len(n.Elts) == 3 && len(texts) == 2 && strings.HasPrefix(types.ExprString(n.Elts[0]), "&") {
			return texts[:1]
		}
	}
	return nil
}

func stringsOf(expressions []ast.Expr) (texts []string) {
	for _, e := range expressions {
		if literal, ok := e.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			if text, err := strconv.Unquote(literal.Value); err == nil {
				texts = append(texts, text)
			}
		}
	}
	return texts
}
