package measure

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// patience is the timeout for a process to become ready, and to exit after SIGTERM.
const patience = 20 * time.Second

// Server is a process under measurement.
type Server struct {
	AMQP, Cosmos, Downstream, Control, HTTP string // listener addresses; "" if the process did not print one

	program string
	process *os.Process
	end     context.CancelFunc
	stderr  tail
	ended   chan struct{} // closed when the process has exited
	err     error         // the result of cmd.Wait
}

// Launch starts a program, adding env to the current environment, and waits for it to print its addresses and
// "ready". The program runs until ctx is cancelled or Stop is called.
func Launch(ctx context.Context, env []string, program string, args ...string) (*Server, error) {
	ctx, end := context.WithCancel(ctx)
	s := &Server{program: filepath.Base(program), end: end, ended: make(chan struct{})}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Cancel = func() error {
		// Resume the process in case it is paused. If it has already exited, the next Signal call returns that error.
		_ = cmd.Process.Signal(syscall.SIGCONT)
		return cmd.Process.Signal(syscall.SIGTERM)
	}
	cmd.WaitDelay = patience
	cmd.Stderr = &s.stderr
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		end()
		return nil, fmt.Errorf("start %s: %w", s.program, err)
	}
	s.process = cmd.Process
	ready := make(chan bool, 1)
	go func() { // returns when the process exits; Stop waits for that
		defer close(s.ended)
		lines := bufio.NewScanner(stdout)
		for lines.Scan() {
			switch name, address, _ := strings.Cut(lines.Text(), " "); name {
			case "amqp":
				s.AMQP = address
			case "cosmos":
				s.Cosmos = address
			case "downstream":
				s.Downstream = address
			case "control":
				s.Control = address
			case "http":
				s.HTTP = address
			case "ready":
				ready <- true
			}
		}
		close(ready)
		s.err = cmd.Wait()
	}()
	late := time.AfterFunc(patience, end)
	defer late.Stop()
	if <-ready {
		return s, nil
	}
	end()
	<-s.ended
	return nil, fmt.Errorf("%s did not become ready: %w: %s", s.program, s.err, s.stderr.String())
}

// Stop terminates the process and waits for it. It returns an error if the process had already exited.
func (s *Server) Stop() error {
	select {
	case <-s.ended:
		return fmt.Errorf("%s exited unexpectedly: %v: %s", s.program, s.err, s.stderr.String())
	default:
	}
	s.end()
	<-s.ended
	if s.err != nil && !errors.Is(s.err, context.Canceled) { // Wait returns Canceled for a clean exit after Cancel
		return fmt.Errorf("%s did not shut down cleanly: %w: %s", s.program, s.err, s.stderr.String())
	}
	return nil
}

// Kill ends the process with SIGKILL and waits for it.
func (s *Server) Kill() error {
	defer s.end()
	if err := s.signal("kill", syscall.SIGKILL); err != nil {
		return err
	}
	<-s.ended
	return nil
}

// Goroutines terminates the process with SIGQUIT and counts the goroutines in its stack dump. It excludes those of
// the runtime and of net/http, which serves the control API.
func (s *Server) Goroutines() (int, error) {
	if err := s.process.Signal(syscall.SIGQUIT); err != nil {
		return 0, fmt.Errorf("request a goroutine dump from %s: %w", s.program, err)
	}
	<-s.ended
	s.end()
	if s.stderr.goroutines == 0 {
		return 0, fmt.Errorf("%s did not print a goroutine dump: %s", s.program, s.stderr.String())
	}
	return s.stderr.goroutines, nil
}

// Goroutines counts the current process's goroutines, except those of the runtime and of net/http.
func Goroutines() (int, error) {
	var t tail
	if err := pprof.Lookup("goroutine").WriteTo(&t, 2); err != nil {
		return 0, fmt.Errorf("count the goroutines: %w", err)
	}
	return t.goroutines, nil
}

// tail is a writer that retains the end of its input, and counts the goroutines of any stack dump in it. Read
// the count only after the last write.
type tail struct {
	mu         sync.Mutex
	text       []byte
	line       []byte
	goroutines int
}

const tailKept = 2 << 10

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range p {
		if t.line = append(t.line, c); c != '\n' {
			continue
		}
		by, ok := strings.CutPrefix(string(t.line), "created by ")
		if ok && !strings.HasPrefix(by, "runtime.") && !strings.HasPrefix(by, "net/http.") {
			t.goroutines++
		}
		t.line = t.line[:0]
	}
	t.text = append(t.text, p...)
	if len(t.text) > 2*tailKept {
		t.text = append(t.text[:0], t.text[len(t.text)-tailKept:]...)
	}
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.TrimSpace(string(t.text))
}

// ticks is the number of clock ticks per second in /proc (USER_HZ). It is the same on every Linux that Go
// supports.
const ticks = 100

// CPU returns the CPU time used by the process, in seconds.
func (s *Server) CPU() (float64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.process.Pid))
	if err != nil {
		return 0, fmt.Errorf("read the server's CPU time: %w", err)
	}
	_, rest, _ := strings.Cut(string(text), ") ") // skip the program name, which may contain spaces
	fields := strings.Fields(rest)
	if len(fields) < 13 {
		return 0, fmt.Errorf("read the server's CPU time: %q", text)
	}
	user, err1 := strconv.ParseFloat(fields[11], 64)
	system, err2 := strconv.ParseFloat(fields[12], 64)
	return (user + system) / ticks, errors.Join(err1, err2)
}

// OwnCPU returns the CPU time used by the current process, in seconds.
func OwnCPU() (float64, error) {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0, fmt.Errorf("read this process's CPU time: %w", err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Seconds(), nil
}

// Memory returns a memory statistic from /proc in megabytes: VmRSS for current usage, or VmHWM for the peak.
func (s *Server) Memory(figure string) (float64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.process.Pid))
	if err != nil {
		return 0, fmt.Errorf("read the server's memory: %w", err)
	}
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, figure+":"); ok {
			kib, err := strconv.ParseFloat(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 64)
			return kib / 1024, err
		}
	}
	return 0, fmt.Errorf("read the server's memory: no %s", figure)
}

// loadAverage returns the one-minute load average.
func loadAverage() (string, error) {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "", fmt.Errorf("benchmarks require Linux: %w", err)
	}
	first, _, _ := strings.Cut(string(text), " ")
	return first, nil
}

// profiled runs the function and writes its CPU profile and the allocation profile to the directory. If the directory
// is "", it writes no profiles.
func profiled(folder, name string, do func() error) (err error) {
	if folder == "" {
		return do()
	}
	if err := os.MkdirAll(folder, 0o777); err != nil {
		return fmt.Errorf("profile: %w", err)
	}
	times, err := os.Create(filepath.Join(folder, name+".pprof"))
	if err != nil {
		return fmt.Errorf("profile: %w", err)
	}
	defer func() { err = errors.Join(err, times.Close()) }()
	if err := pprof.StartCPUProfile(times); err != nil {
		return fmt.Errorf("profile: %w", err)
	}
	err = do()
	pprof.StopCPUProfile()
	if err != nil {
		return err
	}
	allocations, err := os.Create(filepath.Join(folder, name+"-allocs.pprof"))
	if err != nil {
		return fmt.Errorf("profile: %w", err)
	}
	return errors.Join(pprof.Lookup("allocs").WriteTo(allocations, 0), allocations.Close())
}
