package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// outcome is the result of one test in the report.
type outcome struct {
	label   string // suite and package
	name    string
	passed  bool
	why     string // reason for a failure
	took    time.Duration
	said    []string
	skipped []string // skipped subtests
}

type count struct{ passed, failed int }

func (c *count) add(passed bool) {
	if passed {
		c.passed++
	} else {
		c.failed++
	}
}

func (c count) String() string { return fmt.Sprintf("%d passed, %d failed", c.passed, c.failed) }

// report counts outcomes, and prints failures and skipped subtests as they arrive.
type report struct {
	out     io.Writer
	verbose bool
	labels  map[string]*count // by suite and package
	suites  map[string]*count
	seconds map[string]*count // the results of each "second client" (a Node.js script), by its title
}

func newReport(out io.Writer, verbose bool) *report {
	return &report{out: out, verbose: verbose, labels: make(map[string]*count), suites: make(map[string]*count), seconds: make(map[string]*count)}
}

func (r *report) add(o outcome) {
	suite, _, _ := strings.Cut(o.label, " ")
	r.countOf(r.labels, o.label).add(o.passed)
	r.countOf(r.suites, suite).add(o.passed)
	switch {
	case !o.passed:
		fmt.Fprintf(r.out, "FAIL %s %s (%.1f s): %s\n", o.label, o.name, o.took.Seconds(), o.why)
	case r.verbose:
		fmt.Fprintf(r.out, "ok   %s %s (%.1f s)\n", o.label, o.name, o.took.Seconds())
	}
	if !o.passed || r.verbose {
		for _, line := range o.said {
			fmt.Fprintln(r.out, "     |", line)
		}
	}
	for _, subtest := range o.skipped {
		fmt.Fprintf(r.out, "skip %s %s\n", o.label, subtest)
	}
}

func (r *report) countOf(counts map[string]*count, name string) *count {
	if counts[name] == nil {
		counts[name] = &count{}
	}
	return counts[name]
}

func (r *report) endPackage(suite, path string, took time.Duration) {
	fmt.Fprintf(r.out, "%s %s: %v (%.0f s)\n", suite, path, r.countOf(r.labels, suite+" "+path), took.Seconds())
}

// end prints the summary line and returns errFailed if anything failed. A run limited by -run or -suite is
// marked "(in part)", so that it cannot be mistaken for a full run.
func (r *report) end(s settings) error {
	var failed int
	var counts []string
	for _, title := range slices.Sorted(maps.Keys(r.seconds)) {
		failed += r.seconds[title].failed
		if s.Suite == "second" {
			counts = append(counts, fmt.Sprintf("%s %v", title, r.seconds[title]))
		}
	}
	for _, name := range []string{"azservicebus", "azcosmos"} {
		if s.wants(name) {
			c := r.countOf(r.suites, name)
			failed += c.failed
			counts = append(counts, fmt.Sprintf("%s %v", name, c))
		}
	}
	var part string
	if !s.complete() {
		part = " (in part)"
	}
	fmt.Fprintf(r.out, "conformance%s: %s\n", part, strings.Join(counts, "; "))
	if failed > 0 {
		return errFailed
	}
	return nil
}
