package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"oneeffect/infra/check/arm"
)

// noTypes is Bicep's warning that it has no resource types for an API version, because the compiler is too old.
const noTypes = "BCP081"

var diagnostic = regexp.MustCompile(`(?m)^(.+)\((\d+),\d+\) : (?:Error|Warning) (.*)$`)

// bicep compiles every template. Warnings count as problems, because a misspelt property
// causes only a warning.
func (r *report) bicep(ctx context.Context, _ io.Writer) error {
	entries, entriesErr := filepath.Glob(filepath.Join(r.root, "infra", "*.bicep"))
	modules, modulesErr := filepath.Glob(filepath.Join(r.root, "infra", "modules", "*.bicep"))
	if err := errors.Join(entriesErr, modulesErr); err != nil {
		return err
	}
	templates := map[string]arm.Object{}
	for _, entry := range entries {
		template, diagnostics, err := compile(ctx, entry)
		if err != nil {
			return err
		}
		for _, m := range diagnostic.FindAllStringSubmatch(diagnostics, -1) {
			if !strings.HasPrefix(m[3], noTypes) {
				r.problem(r.relative(m[1]), "line %s: %s", m[2], m[3])
			}
		}
		if template == nil {
			r.problem(r.relative(entry), "does not compile")
			continue
		}
		templates[strings.TrimSuffix(filepath.Base(entry), ".bicep")] = template
	}
	if len(templates) == len(entries) {
		r.templates = templates
	}
	files := slices.Concat(entries, modules)
	for _, file := range files {
		r.file(r.relative(file))
	}
	if checker := os.Getenv("BICEPCHECK"); checker != "" {
		return r.secondChecker(ctx, checker, files)
	}
	return nil
}

var finding = regexp.MustCompile(`(?m)^(.+\.bicep)(?::\d+:\d+:|\(\d+,\d+\) :) (.*)$`)

// secondChecker runs the additional Bicep checker that BICEPCHECK names, such as one that knows newer resource types.
// It ignores "no types" findings, which mean only that the checker does not know an API version.
func (r *report) secondChecker(ctx context.Context, checker string, files []string) error {
	output, err := exec.CommandContext(ctx, checker, files...).CombinedOutput()
	found := finding.FindAllStringSubmatch(string(output), -1)
	if err != nil && len(found) == 0 {
		return fmt.Errorf("BICEPCHECK: %w\n%s", err, output)
	}
	for _, m := range found {
		if !strings.HasPrefix(m[2], "no types") {
			r.problem(r.relative(m[1]), "%s", m[2])
		}
	}
	return nil
}

func (r *report) relative(file string) string {
	relative, err := filepath.Rel(r.root, file)
	if err != nil || slices.Contains(filepath.SplitList(relative), "..") {
		return file
	}
	return relative
}
