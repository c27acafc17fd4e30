package harness

import "syscall"

// endsWithUs makes the kernel kill the child when the harness exits for any reason. An orphan would keep its
// ports and continue to receive tasks.
//
// Strictly, Linux sends the signal when the thread that started the child exits. That thread lives as long as the
// harness, unless a goroutine exits while locked to it (runtime.LockOSThread).
func endsWithUs(attributes *syscall.SysProcAttr) { attributes.Pdeathsig = syscall.SIGKILL }
