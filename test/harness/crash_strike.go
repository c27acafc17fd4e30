package harness

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"

	"oneeffect/internal/message"
)

// strike kills, pauses or stops the process at the crash point, as the test case specifies, and lets the system
// recover.
func (s *stage) strike(ctx context.Context) error {
	switch s.cell.mode {
	case sigkill:
		return s.kill(ctx)
	case sigstop:
		return s.pause(ctx)
	case sigterm:
		return s.terminate(ctx)
	}
	if s.cell.point.late {
		if _, err := s.events.await(ctx, settledOf(message.Tasks, s.id)); err != nil {
			return err
		}
	}
	return s.letGo(ctx, "go")
}

// letGo continues ("go") or discards ("drop") the operation that is blocked at the crash point. If a downstream
// call is blocked too, that call always continues.
func (s *stage) letGo(ctx context.Context, action string) error {
	if s.held {
		if err := s.release(ctx, pointRule, s.cell.point.at.Service, action, s.cell.point.after); err != nil {
			return err
		}
	}
	if when := s.cell.point.call; when != "" {
		return s.release(ctx, callRule, calls.Service, "go", when == "after")
	}
	return nil
}

// release unblocks the operation that a fault rule has intercepted, and waits for its result. It reads the result from
// the event log, because the process that sent the operation may be dead or paused. It does not wait if the operation
// is dropped or was already applied.
func (s *stage) release(ctx context.Context, name, service, action string, applied bool) error {
	if err := s.events.release(ctx, name, action); err != nil || action == "drop" || applied {
		return err
	}
	released, err := s.events.await(ctx, func(e event) bool { return e.Kind == "rule-released" && e.Rule == name })
	if err == nil {
		_, err = s.events.await(ctx, func(e event) bool {
			return e.Seq > released.Seq && e.Service == service && e.Client == s.victim.name && slices.Contains(deeds, e.Kind)
		})
	}
	if err != nil {
		return fmt.Errorf("wait for the released operation to finish: %w", err)
	}
	return nil
}

// deeds are the kinds of event that record the result of an operation.
var deeds = []string{"request", "reply", "enqueued", "duplicate-dropped", "settled", "settle-refused", "dead-lettered"}

func (s *stage) kill(ctx context.Context) error {
	s.victim.kill()
	if !s.victim.killed() {
		return fmt.Errorf("%s was not terminated by SIGKILL: %w", s.victim.name, s.victim.err)
	}
	_, err := s.events.await(ctx, func(e event) bool { return e.Kind == "peer-gone" && e.Rule == pointRule })
	if err != nil {
		return fmt.Errorf("wait for %s to disconnect from the emulators: %w", s.victim.name, err)
	}
	if err := s.events.jump(ctx, allExpired); err != nil {
		return err
	}
	if err := s.succeed(ctx); err != nil || !s.cell.point.late {
		return err
	}
	if err := s.takenOver(ctx); err != nil {
		return err
	}
	return s.letGo(ctx, "go")
}

func (s *stage) succeed(ctx context.Context) error {
	c, err := s.launch(ctx, s.cell.point.program, 2)
	if err == nil {
		s.successor = c.name
	}
	return err
}

// takenOver waits until a second process has finished the work of the process under test.
func (s *stage) takenOver(ctx context.Context) error {
	var last func(event) bool
	left := func([]event) bool { return false }
	switch p := s.cell.point; {
	case p.program == "projector":
		last = settledOf(stockEvents, reservationMessage)
	case p.program == "worker":
		// The message may be redelivered before the old lease has expired. The successor then schedules a retry and
		// settles the message without finishing the task. So also wait for the task queue to be empty.
		last = settledOf(message.Tasks, s.id)
		left = func(seen []event) bool {
			return slices.ContainsFunc(unsettled(seen), func(m string) bool { return strings.Contains(m, " in "+message.Tasks+",") })
		}
	// At these crash points, the orchestrator has already sent the task. Wait until its completion event is settled.
	case p.at.Entity == subscription || p.at.Operation == "patch" || p.at.Operation == "send" && p.after:
		last = settledOf(subscription, s.id+"/completed")
	default: // wait until the outbox relay has sent the message and deleted its entry
		last = func(e event) bool {
			return e.Entity == "executions" && e.Operation == "delete" && e.Status == http.StatusNoContent
		}
	}
	err := s.events.until(ctx, func(seen []event) bool {
		return slices.ContainsFunc(seen, by(s.successor, last)) && !left(seen)
	})
	if err != nil {
		return fmt.Errorf("wait for %s to take over: %w", s.successor, err)
	}
	return nil
}

// pause freezes the process under test with SIGSTOP until a successor has finished its work, which takes real
// time. It then sends SIGCONT and SIGTERM, so that the process under test continues from the crash point and
// exits.
func (s *stage) pause(ctx context.Context) error {
	if err := s.victim.stopped(); err != nil {
		return err
	}
	action := "go"
	if s.cell.point.drop {
		action = "drop"
	}
	if s.cell.point.early {
		if err := s.letGo(ctx, action); err != nil {
			return err
		}
	}
	if err := s.succeed(ctx); err != nil {
		return err
	}
	if err := s.takenOver(ctx); err != nil {
		return err
	}
	if !s.cell.point.early {
		if err := s.letGo(ctx, action); err != nil {
			return err
		}
	}
	if err := s.victim.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		return err
	}
	return s.end(ctx, s.victim)
}

// terminate sends SIGTERM to the process under test, releases the operations that fault rules are blocking, and
// waits for the process to exit.
func (s *stage) terminate(ctx context.Context) error {
	if err := s.victim.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	if err := s.letGo(ctx, "go"); err != nil {
		return err
	}
	return s.end(ctx, s.victim)
}

// end sends SIGTERM and waits for the process to exit. The exit status must be 0, unless the test case killed the
// process.
func (s *stage) end(ctx context.Context, c *child) error {
	_ = c.cmd.Process.Signal(syscall.SIGTERM) // fails harmlessly if the process has already exited
	select {
	case <-c.ended:
	case <-ctx.Done():
		return fmt.Errorf("wait for %s to exit: %w", c.name, context.Cause(ctx))
	}
	if meant := c == s.victim && s.cell.mode == sigkill; !meant && !c.cmd.ProcessState.Success() {
		return fmt.Errorf("%s exited with an error: %w", c.name, c.err)
	}
	return nil
}
