package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// namespace runs commands in a new Linux network namespace, which has only a loopback interface.
type namespace struct {
	unshare []string // the unshare command and its options
}

// findNamespace finds the unshare options that can create a network namespace on this machine.
func findNamespace(ctx context.Context) (namespace, error) {
	unshare, err := find("unshare", "util-linux")
	if err != nil {
		return namespace{}, err
	}
	if _, err := find("ip", "iproute2"); err != nil {
		return namespace{}, err
	}
	var said []byte
	// Try -rn first: it also creates a user namespace, and so needs no privileges. Plain -n requires root.
	for _, options := range []string{"-rn", "-n"} {
		said, err = exec.CommandContext(ctx, unshare, options, "true").CombinedOutput()
		if err == nil {
			return namespace{unshare: []string{unshare, options}}, nil
		}
	}
	return namespace{}, fmt.Errorf("cannot create a private network namespace: %w: %s\n"+
		"on Ubuntu: sysctl -w kernel.apparmor_restrict_unprivileged_userns=0; in a container: --privileged",
		err, strings.TrimSpace(string(said)))
}

// find locates an executable in PATH, /usr/sbin or /sbin. pkg is the Debian package that the error
// suggests.
func find(name, pkg string) (string, error) {
	for _, candidate := range []string{name, "/usr/sbin/" + name, "/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is missing (Debian: apt-get install %s)", name, pkg)
}

// run executes this binary again in a new network namespace and waits for it. The child gets SIGTERM when
// ctx is cancelled. It also exits if this process dies, because its standard input is a pipe that then
// closes.
func (n namespace) run(ctx context.Context, stdout, stderr io.Writer, args ...string) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate executable: %w", err)
	}
	command := append(append([]string{}, n.unshare...), self)
	cmd := exec.CommandContext(ctx, command[0], append(command[1:], args...)...)
	cmd.Stdout, cmd.Stderr = stdout, stderr
	// The signal reaches the child itself, because unshare execs it instead of forking.
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 20 * time.Second
	life, err := cmd.StdinPipe()
	if err != nil {
		return fmt.Errorf("create pipe: %w", err)
	}
	defer life.Close()
	err = cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 && ctx.Err() == nil {
		return errFailed // the child has printed the cause
	}
	if err != nil {
		return fmt.Errorf("run in a private network namespace: %w", err)
	}
	return nil
}

// settle brings up the namespace's loopback interface. The returned context is cancelled when the parent
// process exits.
func settle(ctx context.Context) (context.Context, error) {
	ip, err := find("ip", "iproute2")
	if err != nil {
		return nil, err
	}
	if said, err := exec.CommandContext(ctx, ip, "link", "set", "lo", "up").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("bring up the namespace's loopback interface: %w: %s", err, strings.TrimSpace(string(said)))
	}
	ctx, cancel := context.WithCancelCause(ctx)
	go func() { // blocks until the parent's end of the pipe closes
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel(errors.New("the parent process exited"))
	}()
	return ctx, nil
}
