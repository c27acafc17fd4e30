package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// plan tells the child process in the network namespace what to run. Everything it names has already been
// downloaded and compiled.
type plan struct {
	Settings  settings
	Work      string // temporary directory, removed after the run
	Emulator  string
	Test2json string
	Suites    []suite
	Scripts   string // directory of the Node.js checks; "" if they do not run
	Node      string
}

func readPlan(path string) (plan, error) {
	var p plan
	text, err := os.ReadFile(path)
	if err != nil {
		return p, fmt.Errorf("read test plan: %w", err)
	}
	if err := json.Unmarshal(text, &p); err != nil {
		return p, fmt.Errorf("parse test plan: %w", err)
	}
	return p, nil
}

// prepare downloads and compiles the selected suites. It writes a file that tells the child process what to run,
// and returns the file's path.
func prepare(ctx context.Context, s settings, work string, stderr io.Writer) (string, error) {
	tools := toolchain{stderr: stderr}
	root, err := tools.output(ctx, "", "go", "list", "-m", "-f", "{{.Dir}}")
	if err != nil {
		return "", err
	}
	s.Results, err = filepath.Abs(s.Results)
	if err != nil {
		return "", fmt.Errorf("-results: %w", err)
	}
	if err := os.MkdirAll(s.Results, 0o755); err != nil {
		return "", fmt.Errorf("-results: %w", err)
	}
	p := plan{Settings: s, Work: work, Emulator: filepath.Join(work, "emulator")}
	if err := tools.run(ctx, root, "go", "build", "-o", p.Emulator, "./emulator"); err != nil {
		return "", err
	}
	if p.Test2json, err = tools.output(ctx, root, "go", "tool", "-n", "test2json"); err != nil {
		return "", err
	}
	// One timeout (-limit) covers both suites. The faster one runs first, so that the slower cannot use up its time.
	for _, name := range []string{"azcosmos", "azservicebus"} {
		if !s.wants(name) {
			continue
		}
		su, err := readSuite(name)
		if err != nil {
			return "", err
		}
		if err := su.choose(s.Run); err != nil {
			return "", err
		}
		if err := su.compile(ctx, tools, root, s.Results); err != nil {
			return "", fmt.Errorf("prepare %s: %w", name, err)
		}
		p.Suites = append(p.Suites, su)
	}
	if s.Run != "" && len(p.Suites) > 0 && !slices.ContainsFunc(p.Suites, func(s suite) bool { return len(s.Packages) > 0 }) {
		return "", fmt.Errorf("-run %s: no listed test matches", s.Run)
	}
	if s.wants("second") {
		if err := p.addSecondClients(ctx, tools); err != nil {
			return "", err
		}
	}
	return p.write()
}

func (p plan) write() (string, error) {
	text, err := json.MarshalIndent(p, "", "\t")
	if err != nil {
		return "", fmt.Errorf("write the plan: %w", err)
	}
	path := filepath.Join(p.Work, "plan.json")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		return "", fmt.Errorf("write the plan: %w", err)
	}
	return path, nil
}

// compile copies the suite's module from the read-only module cache to a directory under results, and compiles its
// tests. The directory's name includes the module and Go versions, so a directory that already exists can be reused.
// The build uses -trimpath, so file names in test output show the module path instead of that directory.
func (s *suite) compile(ctx context.Context, tools toolchain, root, results string) error {
	if len(s.Packages) == 0 {
		return nil
	}
	folder := filepath.Join(results, fmt.Sprintf("%s@%s-%s", s.Name, s.Version, runtime.Version()))
	if _, err := os.Stat(folder); err != nil {
		if err := s.build(ctx, tools, root, folder); err != nil {
			return err
		}
	}
	for _, p := range s.Packages {
		p.Dir = filepath.Join(folder, "src", p.Path)
		p.Binary = filepath.Join(folder, binaryName(p.Path))
	}
	return nil
}

func binaryName(path string) string {
	if path == "." {
		path = "root"
	}
	return strings.ReplaceAll(path, "/", "-") + ".test"
}

func (s *suite) build(ctx context.Context, tools toolchain, root, folder string) error {
	said, err := tools.output(ctx, root, "go", "mod", "download", "-json", s.Module+"@"+s.Version)
	if err != nil {
		return err
	}
	var module struct{ Dir string }
	if err := json.Unmarshal([]byte(said), &module); err != nil {
		return fmt.Errorf("parse output of go mod download: %w", err)
	}
	// Build every package, not only those that -run selected, because later runs reuse the directory.
	all, err := readSuite(s.Name)
	if err != nil {
		return err
	}
	half, err := os.MkdirTemp(filepath.Dir(folder), "half-")
	if err != nil {
		return fmt.Errorf("create directory: %w", err)
	}
	defer os.RemoveAll(half) // no effect after the rename below
	if err := os.CopyFS(filepath.Join(half, "src"), os.DirFS(module.Dir)); err != nil {
		return fmt.Errorf("copy the module: %w", err)
	}
	for _, p := range all.Packages {
		err := tools.run(ctx, filepath.Join(half, "src"), "go", "test", "-c", "-trimpath",
			"-o", filepath.Join(half, binaryName(p.Path)), "./"+p.Path)
		if err != nil {
			return err
		}
	}
	if err := os.Chmod(half, 0o755); err != nil {
		return fmt.Errorf("set directory permissions: %w", err)
	}
	return os.Rename(half, folder)
}

// toolchain runs the go and npm commands that download and compile.
type toolchain struct{ stderr io.Writer }

// run runs a command and prints its output only if it fails.
func (t toolchain) run(ctx context.Context, dir string, command ...string) error {
	_, err := t.output(ctx, dir, command...)
	return err
}

func (t toolchain) output(ctx context.Context, dir string, command ...string) (string, error) {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = dir
	// Without cgo, the tests use Go's DNS resolver, which behaves the same on every machine.
	cmd.Env = append(os.Environ(), "GOWORK=off", "CGO_ENABLED=0")
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		_, _ = t.stderr.Write(append(stdout.Bytes(), stderr.Bytes()...))
		return "", fmt.Errorf("%s: %w", strings.Join(command, " "), err)
	}
	return strings.TrimSpace(stdout.String()), nil
}
