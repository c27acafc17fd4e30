package cli

import (
	"os"
	"testing"
	"testing/synctest"

	"oneeffect/internal/taskctl/command"
	"oneeffect/test/support/prose"
)

// Virtual time starts on Saturday 1 January 2000, at 01:00 in Berlin.
func TestHandlers_ValidateShowsTheNextTimes(t *testing.T) {
	t.Chdir(t.TempDir())
	const file = `- type: report
  request: {url: "http://h/x"}
  idempotency: {honoured: true}
  schedule: {cron: "30 0 * * TUE#1,WED-SAT", zone: Europe/Berlin, missed: all}`
	if err := os.WriteFile("handlers.yaml", []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		for format, want := range map[string]string{
			"table": "report & Tue 2000-01-04 00:30 CET & Wed 2000-01-05 & Thu 2000-01-06",
			"json":  `"upcoming" | "2000-01-04T00:30:00+01:00" | "2000-01-06T00:30:00+01:00"`,
		} {
			got := taskctl(t, nil, "handlers", "validate", "-o", format)
			if got.code != command.ExitOK || !prose.Names(got.out, want) {
				t.Errorf("got %+v, want %s", got, want)
			}
		}
	})
}
