//go:build !unix

package drill

import (
	"errors"
	"syscall"
)

const signalContinue = syscall.Signal(0)

func suspend(int) error {
	return errors.New("this operating system cannot suspend a process: run the drill on Linux or macOS")
}
