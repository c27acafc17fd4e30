// Package service_test generates the flag reference from the services' flags.
package service_test

import (
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the flag tables in docs/reference/configuration.md")

const (
	page  = "../../docs/reference/configuration.md"
	begin = "<!-- begin: flags, made by: go test ./internal/wiring -rewrite -->\n"
	end   = "<!-- end: flags -->\n"
)

// describedDefault matches a default that a flag's help states in words.
var describedDefault = regexp.MustCompile(`^(.*) \(default:? (.*)\)$`)

func rows(register func(*flag.FlagSet)) (rows []string) {
	flags := flag.NewFlagSet("service", flag.ContinueOnError)
	register(flags)
	flags.VisitAll(func(f *flag.Flag) {
		usage, value := f.Usage, f.DefValue
		if m := describedDefault.FindStringSubmatch(usage); m != nil {
			usage, value = m[1], strings.Trim(m[2], `"`)
		}
		if f.Name == "id" {
			value = "the host name"
		}
		value = strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(value)
		rows = append(rows, fmt.Sprintf("| `-%s` | %s | %s |\n", f.Name, value, strings.ReplaceAll(usage, "|", `\|`)))
	})
	return rows
}

func TestConfigurationPage_ListsEveryFlagOfAWorker(t *testing.T) {
	worker, _ := workersvc.Parse(nil, nil, io.Discard) // only the defaults are needed, so missing endpoints do not matter
	common := rows(new(process.Settings).Register)
	table := func(title string, rows []string) string {
		return "\n## " + title + "\n\n| Flag | Default | Description |\n|---|---|---|\n" + strings.Join(rows, "")
	}
	own := func(register func(*flag.FlagSet)) []string {
		return slices.DeleteFunc(rows(register), func(row string) bool { return slices.Contains(common, row) })
	}
	want := table("All services", common) + table("Worker", own(worker.Register)) + "\n"

	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(text), begin)
	got, after, found := strings.Cut(rest, end)
	switch {
	case !found:
		t.Fatalf("%s has no section between %q and %q", page, begin, end)
	case *rewrite:
		if err := os.WriteFile(page, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	case got != want:
		t.Error("docs/reference/configuration.md is out of date: run go test ./internal/wiring -rewrite")
	}
}
