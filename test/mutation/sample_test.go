package mutation

import (
	"flag"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var since = flag.String("since", "", "with -variants: run only the mutants of packages changed since this git revision, and a rotating sample of the rest")

// rotation sets which mutants of unchanged packages also run with -since: one in this many. Each commit selects
// different ones, so every mutant runs within this many consecutive commits.
const rotation = 10

// selected returns the mutants to run.
func selected(t *testing.T) []mutant {
	t.Helper()
	if *since == "" {
		return table
	}
	changed, err := exec.CommandContext(t.Context(), "git", "diff", "--name-only", *since, "--").Output()
	if err != nil {
		t.Logf("running every mutant: git diff %s: %v", *since, err)
		return table
	}
	count, err := exec.CommandContext(t.Context(), "git", "rev-list", "--count", "HEAD").Output()
	if err != nil {
		t.Fatal(err)
	}
	commits, err := strconv.Atoi(strings.TrimSpace(string(count)))
	if err != nil {
		t.Fatal(err)
	}
	return sample(table, strings.Fields(string(changed)), commits)
}

func sample(all []mutant, changedFiles []string, commits int) (chosen []mutant) {
	for i, m := range all {
		changed := slices.ContainsFunc(changedFiles, func(file string) bool {
			dir := path.Dir(file)
			return dir == path.Join("internal", path.Dir(m.file)) || dir == path.Join("internal", m.pkg())
		})
		if changed || (i+commits)%rotation == 0 {
			chosen = append(chosen, m)
		}
	}
	return chosen
}

func TestSample_RotatesThroughEveryMutant(t *testing.T) {
	var seen []mutant
	for commits := range rotation {
		seen = append(seen, sample(table, nil, 500+commits)...)
	}
	for _, m := range table {
		if !slices.Contains(seen, m) {
			t.Errorf("%q is in no sample", m.description)
		}
	}
	if len(seen) != len(table) {
		t.Errorf("one rotation ran %d mutants, want %d", len(seen), len(table))
	}
}

func TestSample_IncludesChangedPackages(t *testing.T) {
	chosen := sample(table, []string{"emulator/disk/log_test.go"}, 1)
	for _, m := range diskMutants {
		if !slices.Contains(chosen, m) {
			t.Errorf("%q is missing", m.description)
		}
	}
}
