package devtool

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"oneeffect/internal/wiring/process"
)

const envHeader = "# Variables for your worker and for taskctl, from oneeffect dev\n"

// powerShellQuote matches what ends a single-quoted string in PowerShell, which includes typographic quotes.
var powerShellQuote = regexp.MustCompile(`['\x{2018}-\x{201B}]`)

// envScript returns the commands that set the variables: for PowerShell if the file's name ends in .ps1, and otherwise
// for a POSIX shell.
func envScript(file string, variables process.Environment) string {
	script := envHeader
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		if strings.EqualFold(filepath.Ext(file), ".ps1") {
			script += fmt.Sprintf("$env:%s = '%s'\n", name, powerShellQuote.ReplaceAllString(value, "$0$0"))
		} else {
			script += fmt.Sprintf("export %s='%s'\n", name, strings.ReplaceAll(value, "'", `'\''`))
		}
	}
	return script
}

// writeEnvFile writes the script, unless that would overwrite a file of the user's.
func writeEnvFile(file, script string) error {
	// An editor on Windows may have added a byte order mark, or changed the line ends.
	if old, err := os.ReadFile(file); err == nil && len(old) > 0 && !strings.HasPrefix(strings.TrimPrefix(string(old), "\ufeff"), strings.TrimSpace(envHeader)) {
		return fmt.Errorf("-env-file %s exists and was not written by oneeffect dev: choose another name", file)
	}
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		return fmt.Errorf("-env-file: %w", err)
	}
	return nil
}
