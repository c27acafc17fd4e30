package harness

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// child is a process that the harness started. It prints a line "name address" for each of its listeners, and
// then the line "ready".
type child struct {
	name      string
	cmd       *exec.Cmd
	logPath   string
	addresses map[string]string // by listener name; complete once the child is ready
	ended     chan struct{}     // closed when the process has exited and err is set
	err       error
}

// stopGrace is how long a child may take after SIGTERM before it is killed.
const stopGrace = 15 * time.Second

// start runs a binary and waits until it is ready. Its standard error goes to name.log in dir.
func start(ctx context.Context, name, program, dir string, env []string, args ...string) (*child, error) {
	if _, err := os.Stat(program); err != nil {
		return nil, fmt.Errorf("start %s: %w (run `make build`)", name, err)
	}
	c := &child{name: name, logPath: filepath.Join(dir, name+".log"), addresses: map[string]string{}, ended: make(chan struct{})}
	logFile, err := os.Create(c.logPath)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	defer logFile.Close() // the child has a descriptor of its own
	c.cmd = exec.Command(program, args...)
	c.cmd.Env = append(os.Environ(), env...)
	c.cmd.Stderr = logFile
	inGroupOfItsOwn(c.cmd) // Ctrl-C must reach only the harness, which stops the children in order
	stdout, err := c.cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	if err := c.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	ready := make(chan struct{})
	go c.watch(stdout, ready)
	select {
	case <-ready:
		return c, nil
	case <-c.ended:
		return nil, fmt.Errorf("start %s: exited before it was ready (%w); last lines of %s:\n%s", name, c.err, c.logPath, c.lastLines())
	case <-ctx.Done():
		c.stop()
		return nil, fmt.Errorf("start %s: %w", name, context.Cause(ctx))
	}
}

// watch reads the child's standard output until the child exits. It is the only caller of Wait.
func (c *child) watch(stdout io.Reader, ready chan struct{}) {
	var once sync.Once
	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		if lines.Text() == "ready" {
			once.Do(func() { close(ready) })
			continue
		}
		select {
		case <-ready: // after "ready", other goroutines may read c.addresses, so do not write to it
		default:
			if name, address, ok := strings.Cut(lines.Text(), " "); ok {
				c.addresses[name] = address
			}
		}
	}
	// The scanner stops early at a line that is too long. Read the rest, so that the child cannot block on a full pipe.
	_, _ = io.Copy(io.Discard, stdout)
	c.err = c.cmd.Wait()
	if c.err == nil {
		c.err = errors.New("exit status 0")
	}
	close(c.ended)
}

// stop sends SIGTERM, and kills the child if it has not exited after stopGrace.
func (c *child) stop() {
	_ = c.cmd.Process.Signal(syscall.SIGTERM) // fails harmlessly if the child has already exited
	timer := time.NewTimer(stopGrace)
	defer timer.Stop()
	select {
	case <-c.ended:
	case <-timer.C:
		c.kill()
	}
}

// kill sends SIGKILL and waits until the child has exited.
func (c *child) kill() {
	_ = c.cmd.Process.Kill()
	<-c.ended
}

// killed reports whether the child was terminated by SIGKILL.
func (c *child) killed() bool {
	select {
	case <-c.ended:
		status, ok := c.cmd.ProcessState.Sys().(syscall.WaitStatus)
		return ok && status.Signaled() && status.Signal() == syscall.SIGKILL
	default:
		return false
	}
}

// lastLines returns the last five lines of the child's log, for an error message.
func (c *child) lastLines() string {
	text, err := os.ReadFile(c.logPath)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(lines[max(0, len(lines)-5):], "\n")
}
