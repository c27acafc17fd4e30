//go:build !unix

package cli

import (
	"errors"
	"syscall"
)

const signalContinue = syscall.Signal(0)

// standStill cannot be done here, and says so.
func standStill(int) error {
	return errors.New("this operating system cannot suspend a process: run the drill on Linux or macOS")
}
