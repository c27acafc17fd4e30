package main

import (
	"strings"
	"testing"
	"time"
)

func TestRepeat_ReportsEachKindOfResult(t *testing.T) {
	built, err := buildTests(t.Context(), t.TempDir(), options{packages: []string{"./testdata/sample"}, run: "."})
	if err != nil {
		t.Fatal(err)
	}
	if len(built) != 7 {
		t.Fatalf("listed %d tests, want 7", len(built))
	}
	for _, c := range []struct {
		name           string
		limit, timeout time.Duration
		passed         bool
		want           []string
	}{
		{name: "TestPasses", passed: true, want: []string{"flakes: 1 tests, 11 runs, 0 tests failed; 1 quick (11 runs each), 0 slow, 0 skipped, 0 not reached\n"}},
		{name: "Example", passed: true, want: []string{"11 runs, 0 tests failed"}},
		{name: "TestSkips", want: []string{"0 runs, 0 tests failed", "1 skipped"}},
		{name: "TestPasses", limit: time.Nanosecond, want: []string{"0 runs", "1 not reached"}},
		{name: "TestFailsEveryThirdRun", want: []string{"3 of 11 runs", "wrong in run 3\n", "/testdata/sample RUN='^TestFailsEveryThirdRun$'\n", "1 tests failed"}},
		{name: "TestPanicsInTheFourthRun", want: []string{"2 of 11 runs", "panic: broken"}},
		{name: "TestFailsInTestMain", want: []string{"2 of 11 runs", "a goroutine leaked"}},
		{name: "TestHangs", timeout: 50 * time.Millisecond, want: []string{"1 of 1 runs; it hung", "test timed out"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := options{count: 11, jobs: 1, limit: c.limit, timeout: time.Minute}
			if c.timeout > 0 {
				o.timeout = c.timeout
			}
			// A test is classed as quick by its duration minus the binary's startup time. Pretend that startup takes
			// an hour, so that this test is quick even on a busy machine.
			b := *built[0].binary
			b.startup = time.Hour
			tests := []*test{{binary: &b, name: c.name}}
			var out strings.Builder
			repeat(t.Context(), tests, o, &out)
			if passed := report(tests, &out); passed != c.passed {
				t.Errorf("passed = %v, want %v", passed, c.passed)
			}
			for _, want := range c.want {
				if !strings.Contains(out.String(), want) {
					t.Errorf("the output lacks %q:\n%s", want, &out)
				}
			}
		})
	}
}

func TestDue_RepeatsQuickTestsMoreOften(t *testing.T) {
	for _, c := range []struct {
		test        test
		count, want int
	}{
		{test{}, 0, 1},
		{test{quick: true, runs: 1}, 0, 10},
		{test{quick: true, runs: 91}, 0, 9},
		{test{quick: true, runs: 100}, 0, 0},
		{test{runs: 4}, 0, 1},
		{test{runs: 5}, 0, 0},
		{test{runs: 5}, 20, 1},
	} {
		if got := c.test.due(c.count); got != c.want {
			t.Errorf("%+v with -count=%d: %d runs are due, want %d", c.test, c.count, got, c.want)
		}
	}
}
