package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// rig is the emulator configuration and test environment of a suite.
type rig struct {
	flags []string // emulator flags
	env   []string // environment variables for the tests
	alone bool     // start a new emulator for each test
}

// execute runs the prepared suites. It is called in the child process, inside the network namespace.
func (p plan) execute(ctx context.Context, out io.Writer) error {
	ctx, err := settle(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, p.Settings.Limit, fmt.Errorf("run timed out after %v; increase -limit", p.Settings.Limit))
	defer cancel()
	r := newReport(out, p.Settings.Verbose)
	if p.Scripts != "" {
		if err := p.runSecondClients(ctx, r); err != nil {
			return err
		}
	}
	for _, s := range p.Suites {
		if err := p.runSuite(ctx, s, r); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	return r.end(p.Settings)
}

// runSuite runs the tests of one SDK. It returns only setup errors; test failures go to the report.
func (p plan) runSuite(ctx context.Context, s suite, r *report) error {
	g, err := p.rigFor(s.Name)
	if err != nil {
		return err
	}
	events, err := os.Create(filepath.Join(p.Settings.Results, s.Name+".json"))
	if err != nil {
		return fmt.Errorf("save test output: %w", err)
	}
	defer events.Close()
	log, err := os.Create(filepath.Join(p.Settings.Results, s.Name+".log"))
	if err != nil {
		return fmt.Errorf("save emulator log: %w", err)
	}
	defer log.Close()
	for _, pkg := range s.Packages {
		start := time.Now()
		parts := [][]string{pkg.Tests}
		if g.alone {
			parts = slices.Collect(slices.Chunk(pkg.Tests, 1))
		}
		run := runner{plan: p, rig: g, pkg: pkg, label: s.Name + " " + pkg.Path, events: events, log: log, report: r}
		run.once = run.process
		for _, names := range parts {
			run.part(ctx, names)
		}
		r.endPackage(s.Name, pkg.Path, time.Since(start))
	}
	return nil
}

// runner runs tests of one package.
type runner struct {
	plan        plan
	rig         rig
	pkg         *testPackage
	label       string
	events, log io.Writer
	report      *report
	once        func(ctx context.Context, names []string) (*transcript, error)
}

// part runs the named tests in one test process with one emulator. If that process exits early, for example
// on a panic, the tests that had not started run in a new one.
func (r runner) part(ctx context.Context, names []string) {
	left := names
	for len(left) > 0 {
		t, err := r.once(ctx, left)
		if len(t.order) == 0 {
			r.missing(ctx, left, err, t.between.last())
			return
		}
		for _, name := range t.order {
			r.report.add(r.judge(t.verdicts[name], slices.Contains(left, name), err, t.between.last()))
		}
		left = slices.DeleteFunc(slices.Clone(left), func(name string) bool { return t.verdicts[name] != nil })
	}
}

// process starts an emulator and runs one test process against it. The error explains why the test process
// could not finish.
func (r runner) process(ctx context.Context, names []string) (*transcript, error) {
	e, err := startEmulator(ctx, r.plan.Emulator, r.rig.flags, r.log)
	if err != nil {
		return newTranscript(nil), err
	}
	t, err := runBinary(ctx, r.plan.Test2json, r.pkg, names, r.rig.env, r.events)
	if stopErr := e.stop(); stopErr != nil && ctx.Err() == nil {
		r.report.add(outcome{label: r.label, name: "(the emulator)", why: stopErr.Error()})
	}
	return t, err
}

// judge converts a test's result into its outcome in the report. A test passes only if it is listed in testdata, ran
// to completion and was not skipped.
func (r runner) judge(v *verdict, listed bool, err error, between []string) outcome {
	o := outcome{label: r.label, name: v.Name, took: v.Took, said: v.Said.last(), skipped: v.Skipped}
	switch {
	case !listed:
		o.why = "ran but is not listed in testdata"
	case v.Outcome == "pass":
		o.passed = true
	case v.Outcome == "skip":
		o.why = "skipped: " + reason(v.Said)
	case v.Outcome == "fail":
		o.why = "failed"
	case err != nil:
		o.why = err.Error()
	default:
		o.why = "process exited before the test finished"
		o.said = append(o.said, between...)
	}
	return o
}

// missing reports the named tests as failed because they never started. Their common cause is printed once.
func (r runner) missing(ctx context.Context, names []string, err error, said []string) {
	why := "did not start"
	switch {
	case ctx.Err() != nil:
		said = append(said, context.Cause(ctx).Error())
	case err != nil:
		said = append(said, strings.Split(err.Error(), "\n")...)
	case len(said) == 0:
		why = "no such test in this package"
	}
	for _, name := range names {
		r.report.add(outcome{label: r.label, name: name, why: why, said: said})
		said = nil
	}
}
