//go:build linux

package cli

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"oneeffect/client"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/test/support/prose"

	"golang.org/x/sys/unix"
)

// console is an interactive shell in a pseudo-terminal.
type console struct {
	t      *testing.T
	ctx    context.Context
	master *os.File

	mu      sync.Mutex
	shown   string        // all output so far
	updated chan struct{} // closed and replaced on new output
	from    int           // offset of the output that expect has not consumed
}

// prompt is the shell's prompt, chosen so that it appears in no other output.
const prompt = "<ready>"

func openTerminal(t *testing.T, columns uint16) (master, slave *os.File) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatalf("a pseudo terminal: %v", err)
	}
	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	err = errors.Join(err, unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0),
		unix.IoctlSetWinsize(int(master.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: columns}))
	if err != nil {
		t.Fatalf("a pseudo terminal: %v", err)
	}
	slave, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatalf("a pseudo terminal: %v", err)
	}
	return master, slave
}

func openConsole(t *testing.T, p *binaries, columns uint16) *console {
	t.Helper()
	master, slave := openTerminal(t, columns)
	shell := exec.Command("bash", "--norc", "--noprofile", "-i")
	shell.Dir, shell.Env = "../../..", slices.Concat(p.env, []string{"PS1=", "INPUTRC=/dev/null"})
	shell.Stdin, shell.Stdout, shell.Stderr = slave, slave, slave
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := errors.Join(shell.Start(), slave.Close()); err != nil {
		t.Fatalf("a shell: %v", err)
	}
	c := &console{t: t, ctx: p.ctx, master: master, updated: make(chan struct{})}
	var reading sync.WaitGroup
	reading.Go(c.read)
	t.Cleanup(func() {
		_ = shell.Process.Kill() // an interactive shell ignores SIGTERM
		_ = shell.Wait()
		_ = master.Close()
		reading.Wait()
	})
	c.line("bind 'set enable-bracketed-paste off'; PS1='<rea''dy>'")
	c.expect(prompt)
	return c
}

// read collects output until the terminal is closed.
func (c *console) read() {
	buffer := make([]byte, 4096)
	for {
		n, err := c.master.Read(buffer)
		c.mu.Lock()
		c.shown += string(buffer[:n])
		close(c.updated)
		c.updated = make(chan struct{})
		c.mu.Unlock()
		if err != nil {
			return
		}
	}
}

const expectTimeout = 40 * time.Second

// expect waits for texts to appear in order, and returns the output that it consumed.
func (c *console) expect(texts ...string) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.ctx, expectTimeout)
	defer cancel()
	for start := c.from; len(texts) > 0; {
		c.mu.Lock()
		at, updated := strings.Index(c.shown[c.from:], texts[0]), c.updated
		if at >= 0 {
			c.from += at + len(texts[0])
			texts = texts[1:]
		}
		shown := c.shown[start:c.from]
		rest := c.shown[c.from:]
		c.mu.Unlock()
		if len(texts) == 0 {
			return shown
		}
		if at >= 0 {
			continue
		}
		select {
		case <-updated:
		case <-ctx.Done():
			c.t.Fatalf("%q did not appear after %q; the rest is %q", texts[0], shown, rest)
		}
	}
	return ""
}

func (c *console) keys(text string) {
	c.t.Helper()
	if _, err := c.master.WriteString(text); err != nil {
		c.t.Fatal(err)
	}
}

func (c *console) line(text string) {
	c.t.Helper()
	c.keys(text + "\n")
}

// run runs a command and returns its output and exit code.
func (c *console) run(line string) (shown, code string) {
	c.t.Helper()
	c.line(line)
	shown = c.expect(prompt)
	c.line("echo code=$?.")
	c.expect("code=$?.")
	code = strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(c.expect(".")), "code="), ".")
	c.expect(prompt)
	return shown, code
}

// completeInATerminal checks that the bash completion script completes commands, flag values and execution ids,
// including an id with a colon. It must work without the bash-completion package.
func (p *binaries) completeInATerminal(t *testing.T) {
	for _, id := range []string{"pick-this", "pick:that:0"} {
		if got := taskctl(t, p.env, "submit", "customer.create", "--execution-id="+id, "--watch"); got.code != command.ExitOK {
			t.Fatalf("%+v", got)
		}
	}
	p.until(t, "listed", func() bool { return strings.Contains(taskctl(t, p.env, "list").out, "pick:that:0") })
	c := openConsole(t, p, 120)
	if shown, code := c.run("type _init_completion; eval \"$(taskctl completion bash)\""); code != "0" || !strings.Contains(shown, "not found") {
		t.Fatalf("code %s, %q", code, shown)
	}
	c.keys("taskctl vers\t")
	c.expect("taskctl version ")
	c.line("")
	c.expect("revision", prompt)
	c.keys("taskctl version -o js\t")
	c.expect("taskctl version -o json ")
	c.line("")
	c.expect(`"revision"`, prompt)
	c.keys("taskctl get pick-\t")
	c.expect("taskctl get pick-this ")
	c.line("")
	c.expect("COMPLETED", prompt)
	c.keys("taskctl get pick:th\t")
	c.expect("taskctl get pick:that:0 ")
	c.line("")
	c.expect("pick:that:0", "COMPLETED", prompt)
	c.keys("taskctl get pick\t\t")
	c.expect("pick-this", "customer.create COMPLETED")
}

// watchInATerminal checks that taskctl watch prints past events and then new ones.
func (p *binaries) watchInATerminal(t *testing.T) {
	p.rule(t, "slow", `{"entity":"/customers"}`, `"do":"hold"`)
	if got := taskctl(t, p.env, "submit", "customer.create", "--execution-id=seen"); got.code != command.ExitOK {
		t.Fatalf("%+v", got)
	}
	p.control(t, "GET", "rules/slow?for=reached&wait=30s", "")
	c := openConsole(t, p, 100)
	c.line("taskctl watch seen")
	c.expect("created", "\x1b[33mRUNNING\x1b[0m", "worker-1/", "fence 1", "\r\x1b[K", "seen", "claim RUNNING")
	p.control(t, "POST", "rules/slow/release", `{"action":"go"}`)
	c.expect("worker-1/", "completed", "\x1b[32mCOMPLETED\x1b[0m", prompt)
	p.control(t, "DELETE", "rules/slow", "")
	if shown, code := c.run("NO_COLOR=1 taskctl watch seen"); code != "0" || !strings.Contains(shown, "COMPLETED") || strings.Contains(shown, "\x1b[3") {
		t.Errorf("code %s, %q", code, shown)
	}
	wide := openConsole(t, p, 200)
	for c, lifelines := range map[*console]bool{c: false, wide: true} { // the diagram adapts to the width
		shown, code := c.run("taskctl timeline seen")
		if code != "0" || !strings.Contains(shown, "Idempotency-Key: seen") || strings.Contains(shown, "│") != lifelines {
			t.Errorf("lifelines %t: code %s\n%s", lifelines, code, shown)
		}
	}
}

// replayInATerminal checks that an interrupted bulk replay finishes the current task and prints how to resume.
// Resuming does not replay a task that has failed again, even if the command was killed.
func (p *binaries) replayInATerminal(t *testing.T) {
	var ids []string
	p.rule(t, "refused", `{"entity":"/customers"}`, `"do":"answer","status":400`)
	defer p.control(t, "DELETE", "rules/refused", "")
	for i := range 4 {
		ids = append(ids, fmt.Sprintf("batch-%d", i))
		if got := taskctl(t, p.env, "submit", "customer.create", "--execution-id="+ids[i], "--watch"); got.code != command.ExitFailed {
			t.Fatalf("%+v", got)
		}
	}
	p.wantLetters(t, ids, 1)
	c := openConsole(t, p, 120)

	var end string
	p.holdReplayOf(t, ids[2], "reached", func() {
		c.line("taskctl dead-letters replay --all --reason 'it isn'\\''t down'")
	}, func() {
		c.expect("--through ", ids[0], "\x1b[32mreplayed\x1b[0m", ids[1], "\x1b[32mreplayed\x1b[0m", "3 of 4", ids[2])
		c.keys("\x03")
		c.expect("interrupted", ids[2])
		p.control(t, "POST", "rules/held/release", `{"action":"go"}`)
		end = c.expect(ids[2], "replayed", "3 replayed", "0 rejected", "3 of 4", "next:", prompt)
	})
	resume := regexp.MustCompile(`taskctl dead-letters replay --all --from \d+ --through \d+ --reason .*'`).FindString(end)
	p.wantLetters(t, ids[:3], 2) // the three replayed tasks have failed again
	if shown, code := c.run(resume); code != "0" || !prose.Names(shown, ids[3]+" | 1 replayed & 0 rejected") {
		t.Errorf("%s\ncode %s: %q", resume, code, shown)
	}
	ids = p.wantLetters(t, ids, 2) // sorts ids into the order of their new dead letters

	var through string
	p.holdReplayOf(t, ids[1], "peer-gone", func() {
		c.line("taskctl dead-letters replay --all --reason again & pid=$!")
		c.expect(prompt)
		started := c.expect("--through ", ids[0], "replayed", "2 of 4", ids[1])
		through = regexp.MustCompile(`--through (\d+)`).FindStringSubmatch(started)[1]
		p.control(t, "GET", "rules/held?for=reached&wait=30s", "")
		c.line("kill -9 $pid; wait $pid; echo over=$?.")
		c.expect("over=137.", prompt)
	}, func() {})
	p.wantLetters(t, ids[:1], 3)
	if shown, code := c.run("taskctl dead-letters replay --all --reason again --through " + through); code != "0" || !prose.Names(shown, "3 replayed & 0 rejected") {
		t.Errorf("code %s: %q", code, shown)
	}
	p.wantLetters(t, ids, 3)
}

// holdReplayOf adds a fault rule that holds the Cosmos DB write which replays an execution. It runs the first
// callback, waits until the rule reaches the given state, and runs the second callback.
func (p *binaries) holdReplayOf(t *testing.T, id, until string, start, then func()) {
	t.Helper()
	p.rule(t, "held", fmt.Sprintf(`{"service":"cosmos","operation":"batch","entity":"executions","key":%q}`, id), `"do":"hold","times":1`)
	start()
	p.control(t, "GET", "rules/held?for="+until+"&wait=30s", "")
	then()
	p.control(t, "DELETE", "rules/held", "")
}

// wantLetters waits until the given run of each execution in ids has a dead letter, and returns the ids in queue
// order. It fails the test if an execution had a later run.
func (p *binaries) wantLetters(t *testing.T, ids []string, run int) (found []string) {
	t.Helper()
	p.until(t, "dead letters", func() bool {
		got := taskctl(t, p.env, "dead-letters", "list", "-o=json")
		var page struct {
			DeadLetters []client.DeadLetter `json:"deadLetters"`
		}
		if err := json.Unmarshal([]byte(got.out), &page); err != nil {
			t.Fatalf("%v: %+v", err, got)
		}
		found = nil
		for _, l := range page.DeadLetters {
			if !slices.Contains(ids, l.ExecutionID) {
				continue
			}
			if l.CurrentRun > run {
				t.Fatalf("%s has had run %d, want %d", l.ExecutionID, l.CurrentRun, run)
			}
			if l.Run == run && l.Verdict == string(deadletter.Safe) {
				found = append(found, l.ExecutionID)
			}
		}
		return len(found) == len(ids)
	})
	return found
}
