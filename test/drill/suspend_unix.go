//go:build unix

package drill

import (
	"errors"
	"fmt"
	"syscall"
)

// signalContinue resumes a suspended process.
const signalContinue = syscall.SIGCONT

// suspend sends SIGSTOP to a child process and waits until the child has stopped. The wait is needed because the
// signal takes effect only when the child is next scheduled.
func suspend(pid int) error {
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return fmt.Errorf("suspend the worker: %w", err)
	}
	var status syscall.WaitStatus
	_, err := syscall.Wait4(pid, &status, syscall.WUNTRACED, nil)
	for errors.Is(err, syscall.EINTR) {
		_, err = syscall.Wait4(pid, &status, syscall.WUNTRACED, nil)
	}
	if err == nil && !status.Stopped() {
		err = errors.New("the process exited")
	}
	if err != nil {
		return fmt.Errorf("suspend the worker: %w", err)
	}
	return nil
}
