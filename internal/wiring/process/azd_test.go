package process

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// exportedByAzd returns the names that the templates, scripts and the init project read from an
// azd environment or write to it.
func exportedByAzd(t *testing.T) (names []string) {
	use := regexp.MustCompile(`ONEEFFECT_\w+`)
	// This matches the definition of a container's environment variable, which azd does not export.
	notOfAzd := regexp.MustCompile(`"ONEEFFECT_\w+":|ONEEFFECT_\w+: |name: 'ONEEFFECT_\w+'`)
	for _, pattern := range []string{"../../../infra/*.parameters.json", "../../../infra/*.bicep", "../../../infra/scripts/*.sh", "../devtool/template/*"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("%s matches no file: %v", pattern, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, use.FindAllString(notOfAzd.ReplaceAllString(string(text), ""), -1)...)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func TestEnvironment_AcceptsAzdSettingsAndReportsTypos(t *testing.T) {
	names := exportedByAzd(t)
	for _, command := range processes {
		read := func(name string) []error {
			return fromEnvironment(flag.NewFlagSet(command, flag.ContinueOnError), Environment{name + "=x"})
		}
		for _, name := range names {
			if errs := read(name); len(errs) > 0 {
				t.Errorf("%s: add it to azdSettings: %v", command, errs)
			}
		}
		for _, typo := range []string{"ONEEFFECT_TARGETS", "ONEEFFECT_SLOTS", Variable(command, "client-idd")} {
			if len(read(typo)) != 1 {
				t.Errorf("%s does not report %s", command, typo)
			}
		}
	}
	for _, name := range azdSettings {
		if !slices.Contains(names, "ONEEFFECT_"+name) {
			t.Errorf("no template has ONEEFFECT_%s: remove it from azdSettings", name)
		}
	}
}
