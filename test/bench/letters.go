package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/message"
	"oneeffect/measure"
)

const (
	rejectedPayload = `{"fail":400}` // the downstream emulator rejects it
	unreadableShare = 10             // one dead letter in this many has no key, and cannot be replayed
	unpaced         = 1_000_000_000  // a budget of Service Bus credits so high that it never slows a command
)

// commandCost is the duration and peak memory of one taskctl command.
type commandCost struct {
	name               string
	seconds, megabytes float64
}

// measureLetters lists and replays the dead letters of an existing queue.
func (b *bench) measureLetters(ctx context.Context) error {
	return b.compareLetters(func(n int) (_ []commandCost, err error) {
		s, err := b.newSite(ctx, "letters")
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, s.close(ctx)) }()
		s.plain = true
		const runs = 10 // the unreadable messages are spread over the queue in this many groups
		unreadable := n / unreadableShare / runs
		for range runs {
			if err := errors.Join(s.fill(ctx, unreadable, "{}", false), s.fill(ctx, n/runs-unreadable, rejectedPayload, false)); err != nil {
				return nil, err
			}
		}
		if err := b.failAll(ctx, s, "-queue="+message.Tasks, "-format=json", "-key=if .body.fail then .messageId else null end", "-type="+keylessType); err != nil {
			return nil, err
		}
		return b.runTaskctl(ctx, s, []string{"--cosmos-endpoint=" + s.cosmosURL()},
			counted{"dead-letters list --queue=" + message.Tasks, "\n", n + 1}, counted{"dead-letters replay --all --queue=" + message.Tasks, " replayed ", n - runs*unreadable})
	})
}

// measureTaskLetters lists and replays the dead letters of the task queue, through the orchestrator.
func (b *bench) measureTaskLetters(ctx context.Context) error {
	return b.compareLetters(func(n int) (used []commandCost, err error) {
		err = b.withOrchestrator(ctx, "task-letters", false, func(o *office) error {
			s := o.site
			var lines strings.Builder
			for i := range n {
				fmt.Fprintf(&lines, `{"executionId":"letter-%d","type":%q,"payload":%s}`+"\n", i, keylessType, rejectedPayload)
			}
			file, url := filepath.Join(b.work, "letters.jsonl"), "--orchestrator-url=http://"+o.server.HTTP
			if err := os.WriteFile(file, []byte(lines.String()), 0o600); err != nil {
				return err
			}
			if _, err := peakMemory(exec.CommandContext(ctx, b.binary("taskctl"), "submit", "--file", file, url)); err != nil {
				return err
			}
			s.sent = n
			if err := errors.Join(b.failAll(ctx, s), o.awaitFailed(ctx, n)); err != nil {
				return err
			}
			used, err = b.runTaskctl(ctx, s, []string{url}, counted{"dead-letters list", "\n", n + 1}, counted{"dead-letters replay --all", " replayed ", n})
			return err
		})
		return used, err
	})
}

// compareLetters calls run for two numbers of dead letters: 5,000 and 50,000 with the default -tasks.
func (b *bench) compareLetters(run func(n int) ([]commandCost, error)) error {
	n := b.tasks * 5 / 4 / 10 * 10
	few, err := run(n)
	if err != nil {
		return err
	}
	many, err := run(10 * n)
	for i, u := range many {
		for count, u := range []commandCost{few[i], u} {
			name := fmt.Sprintf("%s, %d dead letters: ", u.name, n+9*n*count)
			b.table.Row(name+"time", "s", measure.Goal{}, "").Add(u.seconds)
			b.table.Row(name+"memory", "MB", measure.Goal{}, "").Add(u.megabytes)
		}
		b.table.Row(u.name+": time growth", "", measure.AtMost(12), "").Add(u.seconds / few[i].seconds)
		b.table.Row(u.name+": memory growth", "", measure.AtMost(1.5), "").Add(u.megabytes / few[i].megabytes)
	}
	return err
}

// failAll runs a worker until every message that was sent to the emulator s is dead-lettered.
func (b *bench) failAll(ctx context.Context, s *site, flags ...string) (err error) {
	options := servicebus.Options{ConnectionString: s.connectionString()}
	manager, err := servicebus.Manage(options)
	if err != nil {
		return err
	}
	bus, err := servicebus.Dial(options)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bus.Close(ctx)) }()
	w, err := b.hire(ctx, s, append(flags, "-slots=64", "-log-level=error")...)
	if err != nil {
		return err
	}
	return errors.Join(poll(ctx, func() (bool, error) {
		last, err := bus.DeadLetters(message.Tasks).Browse(ctx, int64(s.sent), 1)
		if err != nil || len(last) == 0 {
			return false, err
		}
		active, err := manager.Active(ctx, message.Tasks)
		return active == 0, err
	}), w.Stop())
}

// awaitFailed waits until the orchestrator has recorded the failures of n dead letters. It checks only the last 100,
// whose executions must no longer be RUNNING.
func (o *office) awaitFailed(ctx context.Context, n int) error {
	return poll(ctx, func() (bool, error) {
		page, err := o.ask(ctx, http.MethodGet, fmt.Sprintf("/v1/dead-letters?limit=100&from=%d", max(n-99, 0)), "", http.StatusOK)
		return !bytes.Contains(page, []byte("RUNNING")), err
	})
}

func poll(ctx context.Context, reached func() (bool, error)) error {
	for {
		if done, err := reached(); done || err != nil {
			return err
		}
		if err := message.Pause(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// counted is a taskctl command whose output must contain a text a given number of times.
type counted struct {
	command, text string
	times         int
}

func (b *bench) runTaskctl(ctx context.Context, s *site, flags []string, commands ...counted) (used []commandCost, err error) {
	for _, c := range commands {
		args := append(strings.Fields(c.command), flags...)
		args = append(args, "--servicebus-credits="+strconv.Itoa(unpaced))
		if strings.Contains(c.command, "replay") {
			args = append(args, "--reason=bench")
		}
		var out bytes.Buffer
		cmd := exec.CommandContext(ctx, b.binary("taskctl"), args...)
		cmd.Env, cmd.Stdout = s.environment(), &out
		began := time.Now()
		peak, err := peakMemory(cmd)
		if err != nil {
			return nil, err
		}
		used = append(used, commandCost{c.command, time.Since(began).Seconds(), peak})
		if got := bytes.Count(out.Bytes(), []byte(c.text)); got != c.times {
			return nil, fmt.Errorf("taskctl %s printed %q %d times, want %d: %.300s", c.command, c.text, got, c.times, out.Bytes())
		}
	}
	return used, nil
}
