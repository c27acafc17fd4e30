package agree

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
)

// Processes are the services that run on every deployment target: Container Apps, Kubernetes and Docker Compose.
var Processes = []string{"worker", "orchestrator", "projector"}

// Code holds the flag defaults and other facts that oneeffect's built binaries report about themselves.
type Code struct {
	Flags map[string]map[string]string // default values, by service and flag name
	Facts Facts

	// CheckConstraints reports which constraints the settings violate, and which cannot
	// be checked.
	CheckConstraints func(settings any) (Verdict, error)
}

// Facts is the output of infra/facts: the entities and containers that the code requires.
type Facts struct {
	Queue         string
	RetryQueue    string            // the projector's retry queue
	Sources       map[string]string // by service: the entity it consumes
	Subscriptions map[string]string
	Containers    []struct {
		ID, Key string
		TTL     int
		Indexed []string
	}
}

// Verdict lists the configuration constraints that a deployment's settings violate, and those that could not be
// checked, as `facts -horizon` reports them.
type Verdict struct{ Violations, Unchecked []string }

// Ask builds the services and infra/facts into bin, and runs them to get their flags and facts.
func Ask(ctx context.Context, root string) (Code, error) {
	folder := filepath.Join(root, "bin")
	build := exec.CommandContext(ctx, "go", "build", "-o", folder+string(filepath.Separator), "./cmd/worker", "./cmd/orchestrator", "./cmd/projector", "./infra/facts")
	build.Dir = root
	if output, err := build.CombinedOutput(); err != nil {
		return Code{}, fmt.Errorf("build the services: %w\n%s", err, output)
	}
	code := Code{Flags: map[string]map[string]string{}}
	for _, name := range Processes {
		usage, err := exec.CommandContext(ctx, filepath.Join(folder, name), "-h").CombinedOutput()
		if err != nil {
			return code, fmt.Errorf("%s -h: %w\n%s", name, err, usage)
		}
		code.Flags[name] = flagsOf(string(usage))
		if len(code.Flags[name]) == 0 {
			return code, fmt.Errorf("%s -h lists no flags:\n%s", name, usage)
		}
	}
	facts := filepath.Join(folder, "facts")
	told, err := exec.CommandContext(ctx, facts).Output()
	if err != nil {
		return code, fmt.Errorf("facts: %w", err)
	}
	if err := json.Unmarshal(told, &code.Facts); err != nil {
		return code, fmt.Errorf("facts: %w", err)
	}
	var answers sync.Map // cached by settings, since the tests repeat most queries
	code.CheckConstraints = func(settings any) (Verdict, error) {
		var verdict Verdict
		asked, err := json.Marshal(settings)
		if err != nil {
			return verdict, err
		}
		if known, ok := answers.Load(string(asked)); ok {
			return known.(Verdict), nil
		}
		command := exec.CommandContext(ctx, facts, "-horizon", filepath.Join(root, "handlers.yaml"))
		command.Stdin = bytes.NewReader(asked)
		answer, err := command.Output()
		if failed, ok := errors.AsType[*exec.ExitError](err); ok {
			return verdict, fmt.Errorf("facts -horizon: %w: %s", err, failed.Stderr)
		} else if err != nil {
			return verdict, err
		}
		if err := json.Unmarshal(answer, &verdict); err != nil {
			return verdict, err
		}
		answers.Store(string(asked), verdict)
		return verdict, nil
	}
	return code, nil
}

var (
	flagLine    = regexp.MustCompile(`^  -([a-z-]+)`)
	flagDefault = regexp.MustCompile(`\(default (.*)\)$`)
)

// flagsOf parses a usage message from package flag into default values by flag name.
func flagsOf(usage string) map[string]string {
	flags := map[string]string{}
	name := ""
	for line := range strings.Lines(usage) {
		line = strings.TrimRight(line, "\n")
		if m := flagLine.FindStringSubmatch(line); m != nil {
			name = m[1]
			flags[name] = ""
		}
		if m := flagDefault.FindStringSubmatch(line); m != nil && name != "" {
			flags[name] = strings.Trim(m[1], `"`)
		}
	}
	return flags
}
