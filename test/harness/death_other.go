//go:build unix && !linux

package harness

import "syscall"

// endsWithUs does nothing: here, a child whose parent is killed lives on, and has to be
// killed by hand.
func endsWithUs(*syscall.SysProcAttr) {}
