package docs_test

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"oneeffect/internal/call/yamlhandler"
)

// checkHandlers returns the errors and warnings of a handlers file.
func checkHandlers(text string) error {
	declared, err := yamlhandler.ReadHandlers(strings.NewReader(text), func(name string) string {
		if strings.HasSuffix(name, "_URL") {
			return "https://crm.example"
		}
		return "value"
	})
	for _, d := range declared {
		for _, warning := range d.Warnings {
			err = errors.Join(err, errors.New(warning))
		}
	}
	return err
}

func TestShippedHandlers_LoadWithoutAWarning(t *testing.T) {
	commentedOut := regexp.MustCompile(`(?m)^# (- type|  )`)
	for _, pattern := range []string{"handlers.yaml", "examples/*/*.yaml", "test/drill/*.yaml", "test/harness/*/handlers.yaml"} {
		files, err := filepath.Glob(filepath.Join(root, pattern))
		if len(files) == 0 {
			t.Errorf("no file matches %s: %v", pattern, err)
		}
		for _, name := range files {
			text, err := os.ReadFile(name)
			if err := errors.Join(err, checkHandlers(commentedOut.ReplaceAllString(string(text), "$1"))); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}
