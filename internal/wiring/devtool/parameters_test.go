package devtool

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Such a project must not be upgraded as if it had been created with -format task.
func TestReadProject_RejectsAnEmptyParametersFile(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "infra"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, mainParameters), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := readProject(dir); err == nil || !strings.Contains(err.Error(), mainParameters) {
		t.Errorf("error = %v", err)
	}
}
