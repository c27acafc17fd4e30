package oneeffect_test

import (
	"go/doc/comment"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each code block of the package documentation must match consecutive lines of an example file, so it compiles.
func TestTutorial_QuotesTheExamples(t *testing.T) {
	files, err := filepath.Glob("example*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var examples string
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		examples += unindented(string(text))
	}
	file, err := parser.ParseFile(token.NewFileSet(), "doc.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	blocks := 0
	for _, block := range new(comment.Parser).Parse(file.Doc.Text()).Content {
		if code, ok := block.(*comment.Code); ok {
			blocks++
			if !strings.Contains(examples, unindented(code.Text)) {
				t.Errorf("doc.go has code that is in none of %v:\n%s", files, code.Text)
			}
		}
	}
	if blocks == 0 {
		t.Error("doc.go has no code")
	}
}

// unindented returns the lines of code without their indentation, with a newline before and after each.
func unindented(code string) string {
	text := []byte("\n")
	for line := range strings.Lines(code) {
		text = append(append(text, strings.TrimSpace(line)...), '\n')
	}
	return string(text)
}
