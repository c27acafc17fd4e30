//go:build unix

package harness

import (
	"errors"
	"fmt"
	"os/exec"
	"syscall"
)

// inGroupOfItsOwn keeps the terminal's Ctrl-C from reaching the child.
func inGroupOfItsOwn(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	endsWithUs(cmd.SysProcAttr)
}

// stopped sends SIGSTOP and waits until the child has stopped. The signal takes effect only when the child is
// next scheduled, and the child may do a lot until then. This wait does not interfere with a concurrent cmd.Wait.
func (c *child) stopped() error {
	if err := c.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return fmt.Errorf("pause %s: %w", c.name, err)
	}
	for {
		var status syscall.WaitStatus
		_, err := syscall.Wait4(c.cmd.Process.Pid, &status, syscall.WUNTRACED, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return fmt.Errorf("pause %s: %w", c.name, err)
		case !status.Stopped():
			return fmt.Errorf("pause %s: the process exited", c.name)
		default:
			return nil
		}
	}
}
