package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

const maxExcerpt = 16 << 10

// progress matches the lines of verbose output that report no failure.
var progress = regexp.MustCompile(`(?m)^` + marker + ` *(=== |--- PASS|--- SKIP).*\n`)

// excerpt returns the start and the end of a failed run's output.
func excerpt(text string) string {
	text = strings.TrimSpace(strings.ReplaceAll(progress.ReplaceAllString(text, ""), marker, ""))
	if len(text) <= maxExcerpt {
		return text
	}
	return fmt.Sprintf("%s\n[%d bytes omitted]\n%s", text[:maxExcerpt/2], len(text)-maxExcerpt, text[len(text)-maxExcerpt/2:])
}

func (t *test) headline() string {
	line := fmt.Sprintf("FAIL %s %s: %d of %d runs", t.pkg, t.name, t.failures, t.runs)
	if t.hung {
		line += "; it hung and was not repeated"
	}
	return line
}

// report prints the failed tests and a line of totals. It returns true if at least one test ran and none failed.
func report(tests []*test, out io.Writer) bool {
	var quick, slow []int
	var runs, failed, skipped, unreached int
	for _, t := range tests {
		runs += t.runs
		switch {
		case t.skipped && t.runs == 0:
			skipped++
		case t.runs == 0:
			unreached++
		case t.quick:
			quick = append(quick, t.runs)
		default:
			slow = append(slow, t.runs)
		}
		if t.failures > 0 {
			failed++
			fmt.Fprintf(out, "\n%s\n%s\nagain: make flakes PKG=%s RUN='^%s$'\n", t.headline(), t.firstFailure, t.pkg, t.name)
		}
	}
	fmt.Fprintf(out, "flakes: %d tests, %d runs, %d tests failed; %s, %s, %d skipped, %d not reached\n",
		len(tests), runs, failed, describeRuns("quick", quick), describeRuns("slow", slow), skipped, unreached)
	return runs > 0 && failed == 0
}

// describeRuns summarises how often each test of one kind ran, such as "12 quick (5 to 8 runs each)".
func describeRuns(kind string, runs []int) string {
	if len(runs) == 0 {
		return "0 " + kind
	}
	least, most := slices.Min(runs), slices.Max(runs)
	if least == most {
		return fmt.Sprintf("%d %s (%d runs each)", len(runs), kind, least)
	}
	return fmt.Sprintf("%d %s (%d to %d runs each)", len(runs), kind, least, most)
}
