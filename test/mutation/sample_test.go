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
	return sample(table, strings.Fields(string(changed)), commitCount(t))
}

// commitCount returns the number of commits up to HEAD, which selects the samples.
func commitCount(t *testing.T) int {
	t.Helper()
	count, err := exec.CommandContext(t.Context(), "git", "rev-list", "--count", "HEAD").Output()
	if err != nil {
		t.Fatalf("a sample needs a git checkout: git rev-list: %v", err)
	}
	commits, err := strconv.Atoi(strings.TrimSpace(string(count)))
	if err != nil {
		t.Fatal(err)
	}
	return commits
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

// A simulation does not repeat exactly, so a mutant that only a rare history catches may be missed. A sample must not
// fail by chance. It has only mutants that simulated.md lists as caught within quickHistories, and plays up to
// sampleHistories. That limit costs nothing in a run that passes, which stops at the first failed history.
const (
	quickHistories  = 10
	sampleHistories = 3 * maxHistories
)

// simulatedSample returns size of the mutants that are caught quickly. Consecutive commits select the next ones.
func simulatedSample(all []mutant, known map[string]simResult, size, commits int) (chosen []mutant) {
	quick := slices.DeleteFunc(slices.Clone(all), func(m mutant) bool {
		histories := known[m.description].histories
		return histories == 0 || histories > quickHistories
	})
	for i := range min(size, len(quick)) {
		chosen = append(chosen, quick[(commits*size+i)%len(quick)])
	}
	return chosen
}

func TestSimulatedSample_RotatesThroughTheQuickMutants(t *testing.T) {
	const size = 3
	all, known := simulatedMutants(t), documented(t)
	seen := map[mutant]bool{}
	for commits := range len(all)/size + 1 {
		chosen := simulatedSample(all, known, size, 500+commits)
		if len(chosen) != size {
			t.Fatalf("the sample has %d mutants, want %d", len(chosen), size)
		}
		for _, m := range chosen {
			seen[m] = true
		}
	}
	for _, m := range all {
		if n := known[m.description].histories; seen[m] != (n > 0 && n <= quickHistories) {
			t.Errorf("%q, which history %d catches, is in a sample: %t", m.description, n, seen[m])
		}
	}
}
