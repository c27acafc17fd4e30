package docs_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// A reader pastes the guide's blocks into one project from init, and lets the editor add the imports.
func TestGuide_GoBlocksCompileTogether(t *testing.T) {
	dir, args := t.TempDir(), []string{"list", "-export", "-test"} // compiles without linking
	add := func(name, text string) {
		name = filepath.Join(dir, name)
		args = append(args, name)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var project strings.Builder
	for _, name := range []string{"quickstart/main.go", "quickstart/env.go", "quickstart/handler.go", "guide/handler_test.go", "guide/crash_test.go"} {
		text := billInputs{t: t}.text("examples/" + name)
		project.WriteString(text)
		add(path.Base(name), text)
	}
	project.WriteString(sqlCode(t)) // their own tests compile it
	for name, p := range guidePages(t) {
		for i, b := range p.blocks() {
			if b.language == "go" && !strings.Contains(project.String(), b.text) {
				add(fmt.Sprintf("%s-block%d_test.go", strings.TrimSuffix(name, ".md"), i+1), asFile(t, b.text))
			}
		}
	}
	if out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput(); err != nil {
		t.Errorf("%v: make each block declare what it uses, under names that no other block has:\n%s", err, out)
	}
}

// sqlCode returns the code of the guide that is in other modules, which have the SQL drivers.
func sqlCode(t *testing.T) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, "examples", "clinic", "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var code strings.Builder
	code.WriteString(billInputs{t: t}.text("test/sql/guide_test.go"))
	for _, name := range files {
		code.WriteString(billInputs{t: t}.text("examples/clinic/" + filepath.Base(name)))
	}
	return code.String()
}

// asFile completes a block, which is a file, declarations, or statements for the function register.
func asFile(t *testing.T, code string) string {
	t.Helper()
	const clause = "package main\n"
	if strings.HasPrefix(code, clause) {
		return code
	}
	for _, body := range []string{code, "func _(w *oneeffect.Worker) {\n" + code + "}\n"} {
		if file, err := parser.ParseFile(token.NewFileSet(), "", clause+body, parser.SkipObjectResolution); err == nil {
			return clause + importsOf(file) + body
		}
	}
	t.Fatalf("not Go:\n%s", code)
	return ""
}

func importsOf(file *ast.File) string {
	used := map[string]bool{}
	for node := range ast.Preorder(file) {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			used[fmt.Sprint(selector.X)] = true
		}
	}
	var imports strings.Builder
	for name := range strings.FieldsSeq("bytes context database/sql encoding/json errors fmt log net/http net/url os testing time oneeffect oneeffect/oneeffecttest oneeffect/sqltx") {
		if used[path.Base(name)] {
			fmt.Fprintf(&imports, "import %q\n", name)
		}
	}
	return imports.String()
}
