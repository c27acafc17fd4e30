package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// testLimit is the timeout for one test. The slowest tests take half a minute: they wait for an identity provider,
// which they cannot reach because they run in an isolated Linux network namespace.
const testLimit = time.Minute

// wholeName compiles expression, anchored to match a full test name. An empty expression matches every
// name.
func wholeName(expression string) (*regexp.Regexp, error) {
	if expression == "" {
		expression = ".*"
	}
	whole, err := regexp.Compile("^(?:" + expression + ")$")
	if err != nil {
		return nil, fmt.Errorf("-run: %w", err)
	}
	return whole, nil
}

// runBinary runs the named tests of a package in one process and returns their results. If a test exceeds
// testLimit, the process exits with a goroutine dump and the remaining tests do not start. The raw
// test2json output is copied to events.
func runBinary(ctx context.Context, test2json string, p *testPackage, names, env []string, events io.Writer) (*transcript, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := time.AfterFunc(testLimit, func() { cancel(fmt.Errorf("a test took longer than %v", testLimit)) })
	defer watch.Stop()

	tests := exec.CommandContext(ctx, p.Binary, "-test.v=test2json", "-test.count=1", "-test.run", "^("+strings.Join(names, "|")+")$")
	tests.Dir = p.Dir
	tests.Env = append(os.Environ(), env...)
	tests.Cancel = func() error { return tests.Process.Signal(syscall.SIGQUIT) } // dumps all goroutines
	tests.WaitDelay = 10 * time.Second
	convert := exec.Command(test2json, "-t") // exits at the end of its input
	convert.Stderr = os.Stderr

	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("create pipe: %w", err)
	}
	defer reader.Close()
	defer writer.Close()
	tests.Stdout, tests.Stderr, convert.Stdin = writer, writer, reader
	output, err := convert.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("create pipe: %w", err)
	}
	if err := convert.Start(); err != nil {
		return nil, fmt.Errorf("start test2json: %w", err)
	}
	err = tests.Start()
	_ = writer.Close() // the test process has its own copy; test2json sees EOF when that process exits
	_ = reader.Close()
	if err != nil {
		_ = convert.Wait()
		return nil, fmt.Errorf("start the tests: %w", err)
	}
	t := newTranscript(func(string) { watch.Reset(testLimit) })
	readErr := t.read(io.TeeReader(output, events))
	if readErr != nil {
		cancel(readErr)
		_, _ = io.Copy(io.Discard, output)
	}
	testsErr := tests.Wait()
	convertErr := convert.Wait()
	if cause := context.Cause(ctx); cause != nil {
		return t, cause
	}
	if _, ok := errors.AsType[*exec.ExitError](testsErr); ok {
		testsErr = nil // the transcript reports failed tests individually
	}
	return t, errors.Join(testsErr, convertErr)
}
