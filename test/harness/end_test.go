package harness

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// standing is a running `local up` process and its children.
type standing struct {
	t     *testing.T
	dir   string
	cmd   *exec.Cmd
	lines *bufio.Scanner
	ended chan error // receives once per child, when the child's log is closed
}

// children are the processes that `local up` starts, named after their log files.
var children = []string{"emulator", "orchestrator", "worker-1", "worker-2", "projector"}

// stand starts `local up`. The log files are named pipes, so EOF on one shows that its child has exited.
func stand(t *testing.T) *standing {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skipf("on %s nothing ends a process whose parent is gone", runtime.GOOS)
	}
	s := &standing{t: t, dir: t.TempDir(), ended: make(chan error, len(children))}
	for _, name := range children {
		path := filepath.Join(s.dir, name+".log")
		if err := syscall.Mkfifo(path, 0o600); err != nil {
			t.Fatal(err)
		}
		go func() {
			log, err := os.Open(path) // blocks until the pipe has a writer
			if err == nil {
				_, err = io.Copy(io.Discard, log)
				err = errors.Join(err, log.Close())
			}
			s.ended <- err
		}()
	}
	bin := programsOnly(t)
	s.cmd = exec.Command(filepath.Join(bin, "local"), "up", "-dir="+s.dir, "-data=", "-handlers="+filepath.Join("..", "..", "handlers.yaml"),
		"-amqp="+anywhere, "-cosmos="+anywhere, "-downstream="+anywhere, "-control="+anywhere, "-api="+anywhere, "-projector="+anywhere)
	out, err := s.cmd.StdoutPipe()
	if err == nil {
		err = s.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // also kills children that wrongly survived
		_ = s.cmd.Process.Kill()
		for _, pid := range s.pids("") {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	s.lines = bufio.NewScanner(out)
	s.until("everything runs")
	return s
}

// until reads the output up to a line that starts with prefix.
func (s *standing) until(prefix string) {
	s.t.Helper()
	for s.lines.Scan() {
		if strings.HasPrefix(s.lines.Text(), prefix) {
			return
		}
	}
	s.t.Fatalf("it ended without %q", prefix)
}

func (s *standing) signal(how os.Signal) {
	s.t.Helper()
	if err := s.cmd.Process.Signal(how); err != nil {
		s.t.Fatal(err)
	}
}

// pids returns the processes that write the named child's log, or any child's log if the name is empty.
func (s *standing) pids(child string) (all []int) {
	for _, found := range running(s.t, filepath.Join(s.dir, child)) {
		process, _, _ := strings.Cut(found, " ")
		if pid, err := strconv.Atoi(filepath.Base(process)); err == nil {
			all = append(all, pid)
		}
	}
	return all
}

// wantEnded checks that `local up` was terminated by the signal, and that all of its children exit.
func (s *standing) wantEnded(by syscall.Signal) {
	s.t.Helper()
	began := time.Now()
	_ = s.cmd.Wait()
	if status, ok := s.cmd.ProcessState.Sys().(syscall.WaitStatus); !ok || !status.Signaled() || status.Signal() != by {
		s.t.Errorf("it ended with %v after %v, want %v at once", s.cmd.ProcessState, time.Since(began), by)
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for range children {
		select {
		case err := <-s.ended:
			if err != nil {
				s.t.Error(err)
			}
		case <-ctx.Done():
			s.t.Fatalf("still there: %q", running(s.t, s.dir))
		}
	}
}

// The child processes exit even if their parent gets SIGKILL and so cannot stop them.
func TestStop_SIGKILLLeavesNoProcess(t *testing.T) {
	t.Parallel()
	s := stand(t)
	if n := len(s.pids("")); n != len(children) {
		t.Fatalf("%d processes run, want %d", n, len(children))
	}
	s.signal(syscall.SIGKILL)
	s.wantEnded(syscall.SIGKILL)
}

// After one interrupt signal, the harness waits for a worker that does not exit. A second signal ends every
// process at once.
func TestStop_SecondInterruptExitsAtOnce(t *testing.T) {
	t.Parallel()
	s := stand(t)
	for _, pid := range s.pids("worker-1") {
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
	}
	s.signal(os.Interrupt)
	s.until("stopping")
	s.signal(os.Interrupt)
	s.wantEnded(syscall.SIGINT)
}
