package devtool

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"oneeffect/internal/wiring/process"
)

func TestEnvFile_QuotesForItsShell(t *testing.T) {
	const value = "a=b;$HOME `n\\ \"it's\" it’s"
	for file, c := range map[string]struct{ line, shell, print string }{
		"dev.env": {"export V='a=b;$HOME `n\\ \"it'\\''s\" it’s'", "sh", `printf %s "$V"`},
		"dev.PS1": {"$env:V = 'a=b;$HOME `n\\ \"it''s\" it’’s'", "pwsh", "[Console]::Write($env:V)"},
	} {
		t.Run(file, func(t *testing.T) {
			t.Chdir(t.TempDir())
			script := envScript(file, process.Environment{"V=" + value})
			if script != envHeader+c.line+"\n" {
				t.Errorf("got %q, want the line %q", script, c.line)
			}
			resaved := "\ufeff" + strings.ReplaceAll(envHeader, "\n", "\r\n")
			for _, text := range []string{resaved, script} {
				if err := writeEnvFile(file, text); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := exec.LookPath(c.shell); err != nil {
				t.Logf("the file was not run: %v", err)
				return
			}
			shell := exec.CommandContext(t.Context(), c.shell, "-c", ". ./"+file+"; "+c.print)
			shell.Env = append(os.Environ(), "POWERSHELL_TELEMETRY_OPTOUT=1", "POWERSHELL_UPDATECHECK=Off")
			if got, err := shell.CombinedOutput(); err != nil || string(got) != value {
				t.Errorf("%s read %q, %v", c.shell, got, err)
			}
		})
	}
}
